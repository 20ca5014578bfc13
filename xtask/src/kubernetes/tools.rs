//! Finds the cluster's programs. Missing ones are unpacked into the target folder, so that no
//! service is installed.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xshell::{Shell, cmd};

use crate::workspace;

/// Packages from conda-forge, each with a shell command that succeeds if the package is not needed.
const CONDA: &[(&str, &str)] = &[
    ("kubernetes-client=1.34", "which kubectl"),
    ("kubernetes-node=1.34", "which kubelet kube-proxy"),
    (
        "kubernetes-server=1.34",
        "which kube-apiserver kube-controller-manager kube-scheduler",
    ),
    ("etcd", "which etcd"),
    // Debian's Prometheus lacks the service discovery for Kubernetes.
    (
        "prometheus",
        r#"grep -q prometheus_sd_kubernetes "$(which prometheus)""#,
    ),
];

/// The same for Debian.
const DEBIAN: &[(&str, &str)] = &[
    ("containerd", "which containerd ctr runc"),
    ("containernetworking-plugins", "which host-local"),
    ("curl", "which curl"),
    ("iproute2", "which ip"),
    ("iptables", "which iptables"),
    ("jq", "which jq"),
    ("openssl", "which openssl"),
];

/// Makes all programs available to the commands of `sh`.
pub(super) fn ensure(sh: &Shell) -> Result<()> {
    let home = workspace::target(sh)?.join("tools/pods");
    let (conda, debian) = (home.join("conda"), home.join("debian"));
    let mut path = vec![conda.join("bin")];
    path.extend(std::env::split_paths(&sh.var("PATH")?));
    path.extend(["bin", "usr/bin", "usr/sbin", "usr/lib/cni"].map(|dir| debian.join(dir)));
    path.extend(["/usr/lib/cni", "/opt/cni/bin"].map(PathBuf::from));
    let versions = sh.read_dir("/usr/lib/postgresql").unwrap_or_default();
    path.extend(versions.iter().map(|dir| dir.join("bin")));
    sh.set_var("PATH", std::env::join_paths(path)?);

    if let Some(packages) = &find_missing(sh, CONDA) {
        let verb = if conda.exists() { "install" } else { "create" };
        let install = cmd!(
            sh,
            "micromamba {verb} -qy -p {conda} --override-channels -c conda-forge {packages...}"
        );
        install
            .run()
            .with_context(|| format!("missing programs; run `{install}`"))?;
    }
    if let Some(packages) = &find_missing(sh, DEBIAN) {
        let install = format!("apt-get update && apt-get install {}", packages.join(" "));
        unpack(sh, packages, &debian).context(format!("missing programs; run `{install}`"))?;
    }
    let libraries = debian.join("usr/lib/x86_64-linux-gnu");
    if libraries.join("xtables").exists() {
        sh.set_var("XTABLES_LIBDIR", libraries.join("xtables"));
        // The package's installation script would create these links.
        for name in ["iptables", "iptables-restore", "iptables-save"] {
            cmd!(sh, "ln -sf xtables-nft-multi {debian}/usr/sbin/{name}").read()?;
        }
    }
    sh.set_var("LD_LIBRARY_PATH", libraries);
    Ok(())
}

fn find_missing<'a>(sh: &Shell, packages: &[(&'a str, &str)]) -> Option<Vec<&'a str>> {
    let fails = |probe| cmd!(sh, "sh -c {probe}").output().is_err();
    let missing = packages.iter().filter(|(_, probe)| fails(probe));
    let missing: Vec<_> = missing.map(|&(package, _)| package).collect();
    (!missing.is_empty()).then_some(missing)
}

/// Unpacks Debian packages, and those of their dependencies that are not installed.
fn unpack(sh: &Shell, packages: &[&str], root: &Path) -> Result<()> {
    let plan = cmd!(
        sh,
        "apt-get install --simulate --reinstall --no-install-recommends {packages...}"
    )
    .read()?;
    let names = plan
        .lines()
        .filter_map(|line| line.strip_prefix("Inst ")?.split(' ').next());
    let downloads = sh.create_temp_dir()?;
    let _folder = sh.push_dir(downloads.path());
    cmd!(sh, "apt-get download {names...}").run()?;
    sh.create_dir(root)?;
    for file in sh.read_dir(".")? {
        cmd!(sh, "dpkg -x {file} {root}").run()?;
    }
    Ok(())
}

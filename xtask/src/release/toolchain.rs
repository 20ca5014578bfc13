//! Finds a Rust toolchain in rustup, or installs it from conda-forge.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use xshell::{Cmd, Shell, cmd};

/// An installed toolchain.
pub(super) struct Toolchain {
    sysroot: PathBuf,
}

impl Toolchain {
    /// Returns Rust `version`, such as `1.88`, with the standard libraries of the host and of
    /// `targets`.
    pub(super) fn ensure(sh: &Shell, home: &Path, version: &str, targets: &[&str]) -> Result<Self> {
        let host = cmd!(sh, "rustc --print host-tuple").read()?;
        let targets = [&[host.as_str()], targets].concat();
        let is_complete = |sysroot: &PathBuf| {
            let libraries = sysroot.join("lib/rustlib");
            targets.iter().all(|target| libraries.join(target).exists())
        };

        let release = format!("{version}.0");
        let in_rustup = [version, &release].into_iter().filter_map(|name| {
            let rustc = cmd!(sh, "rustup run {name} rustc --print sysroot");
            rustc.ignore_stderr().read().ok().map(PathBuf::from)
        });
        let sysroot = home.join(format!("rust-{release}"));
        if let Some(sysroot) = in_rustup.chain([sysroot.clone()]).find(is_complete) {
            return Ok(Self { sysroot });
        }

        // The dependencies are a C compiler and its libraries, which the host already has.
        cmd!(
            sh,
            "micromamba create -qy --no-deps -c conda-forge -p {sysroot}"
        )
        .arg(format!("rust={release}"))
        .args(
            targets
                .iter()
                .map(|target| format!("rust-std-{target}={release}")),
        )
        .run()
        .with_context(|| {
            let targets = targets.join(",");
            format!(
                "Rust {version} is required; install it:\n\n    \
                     rustup toolchain install {version} --profile minimal --target {targets}\n\n\
                     micromamba could not install it"
            )
        })?;
        Ok(Self { sysroot })
    }

    /// The `cargo check` command of this toolchain.
    pub(super) fn check<'a>(&self, sh: &'a Shell) -> Cmd<'a> {
        let sysroot = &self.sysroot;
        cmd!(sh, "{sysroot}/bin/cargo check --quiet --keep-going")
            .env("RUSTC", sysroot.join("bin/rustc"))
    }
}

//! Installs the Debian packages that CI needs. Without root or `apt-get` it prints the command
//! instead.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Error, Result, anyhow, bail, ensure};
use xshell::{Shell, cmd};

use crate::clock;

/// How long a call of `apt-get` waits for another installation.
const LOCK_TIMEOUT: Duration = Duration::from_mins(10);

/// A program or file that must be installed.
#[derive(Debug)]
pub(crate) struct Need {
    /// Its Debian package.
    package: &'static str,
    /// A shell command that succeeds if it is installed.
    probe: &'static str,
}

const fn need(package: &'static str, probe: &'static str) -> Need {
    Need { package, probe }
}

/// Python with `venv`, in which the ready-made tools are installed.
pub(crate) const PYTHON: Need = need("python3-venv", "python3 -c 'import ensurepip, venv'");

/// Git, which lists the files of the repository.
pub(crate) const GIT: Need = need("git", "git --version");

/// A C++ compiler, which builds libFuzzer.
pub(crate) const CPP: Need = need("g++", "c++ --version");

/// For a build with all features: the etcd client generates code from protobuf files, and diesel
/// links libpq.
pub(crate) const BUILD: &[&Need] = &[
    &need("protobuf-compiler", "protoc --version"),
    &need(
        "libprotobuf-dev",
        "ls /usr/include/google/protobuf/descriptor.proto",
    ),
    &need("libpq-dev", "ls /usr/include/postgresql/libpq-fe.h"),
];

/// For the recipes: the Kafka client builds librdkafka, and the MongoDB and S3 clients link
/// OpenSSL. Two recipes run against their brokers.
pub(crate) const RECIPES: &[&Need] = &[
    &CPP,
    &need("make", "make --version"),
    &PKG_CONFIG,
    &OPENSSL_HEADERS,
    &need("curl", "curl --version"),
    &need("mosquitto", "command -v mosquitto"),
    &need("mosquitto-clients", "command -v mosquitto_pub"),
    &need(
        "rabbitmq-server",
        "ls /usr/lib/rabbitmq/bin/rabbitmq-server",
    ),
];

/// For a crate that links OpenSSL.
pub(crate) const PKG_CONFIG: Need = need("pkg-config", "pkg-config --version");
pub(crate) const OPENSSL_HEADERS: Need = need("libssl-dev", "ls /usr/include/openssl/ssl.h");

/// The PostgreSQL server.
pub(crate) const POSTGRES: Need = need("postgresql", "ls /usr/lib/postgresql/*/bin/postgres");

/// The servers and clients that tests start.
pub(crate) const PEERS: &[&Need] = &[
    &POSTGRES,
    &need("openssl", "openssl version"),
    &need("pgbouncer", "pgbouncer --version"),
    &need("redis-server", "redis-server --version"),
    &need("mariadb-server", "mariadbd --version"),
    &need("etcd-server", "etcd --version"),
    &need("nats-server", "nats-server --version"),
    &need("chrony", "chronyd --version"),
    &need("nginx-light", "nginx -v"),
    &need("haproxy", "haproxy -v"),
    &need("prometheus", "promtool --version"),
    &need(
        "prometheus-alertmanager",
        "prometheus-alertmanager --version",
    ),
    &need(
        "prometheus-blackbox-exporter",
        "prometheus-blackbox-exporter --version",
    ),
    &need("curl", "curl --version"),
    &need("systemd", "systemd-analyze --version"),
    &need("dnsmasq-base", "dnsmasq --version"),
    &need("iproute2", "ip -Version"),
    &need("e2fsprogs", "ls /sbin/mkfs.ext4"),
    &need("faketime", "faketime --version"),
    &need("chromium", "chromium --version"),
    &need("chromium-driver", "chromedriver --version"),
];

/// Installs those of `needs` that are missing.
pub(crate) fn ensure(sh: &Shell, needs: &[&Need]) -> Result<()> {
    let missing = find_missing(sh, needs);
    if missing.is_empty() {
        return Ok(());
    }
    let has_apt = cmd!(sh, "apt-get --version").output().is_ok();
    ensure!(has_apt && is_root(sh), absent(&missing));
    apt_get(sh, &["update"])?;
    let install = ["install", "--yes", "--no-install-recommends"];
    apt_get(sh, &[&install[..], &missing].concat())?;
    let missing = find_missing(sh, needs);
    ensure!(missing.is_empty(), absent(&missing));
    Ok(())
}

/// Runs `apt-get`, and retries while another process holds one of its locks.
///
/// The `DPkg::Lock::Timeout` option is not enough: it covers neither the package lists nor the
/// download cache.
fn apt_get(sh: &Shell, arguments: &[&str]) -> Result<()> {
    let apt = || {
        cmd!(sh, "apt-get -qq {arguments...}")
            .env("DEBIAN_FRONTEND", "noninteractive")
            // Prevents the packages from starting their servers. Tests start their own.
            .env("RUNLEVEL", "1")
            // All failures have the same exit code, so only the English message identifies a held
            // lock.
            .env("LC_ALL", "C")
    };
    println!("$ {}", apt());
    let mut announced = String::new();
    let output = clock::retry(LOCK_TIMEOUT, || {
        let output = Command::from(apt()).stdout(Stdio::inherit()).output()?;
        let Some(lock) = held_lock(&String::from_utf8_lossy(&output.stderr)) else {
            return Ok(output);
        };
        if announced != lock {
            let limit = clock::display(LOCK_TIMEOUT);
            println!("waiting up to {limit} for the lock {lock}");
            announced.clone_from(&lock);
        }
        bail!("apt-get could not get the lock {lock}")
    })?;
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    let status = output.status;
    ensure!(status.success(), "`{}` failed ({status})", apt());
    Ok(())
}

/// The lock and its holder, if `apt-get` reports that another process holds it.
fn held_lock(stderr: &str) -> Option<String> {
    let mut lines = stderr.lines();
    let lock = lines.find_map(|line| line.strip_prefix("E: Could not get lock "));
    lock.map(str::to_owned)
}

/// The packages of `needs` that are not installed.
fn find_missing(sh: &Shell, needs: &[&Need]) -> Vec<&'static str> {
    let missing = needs
        .iter()
        .filter(|Need { probe, .. }| cmd!(sh, "sh -c {probe}").output().is_err());
    missing.map(|need| need.package).collect()
}

fn is_root(sh: &Shell) -> bool {
    cmd!(sh, "id -u").read().is_ok_and(|user| user == "0")
}

fn absent(packages: &[&str]) -> Error {
    let packages = packages.join(" ");
    anyhow!("packages are missing; run: apt-get install {packages}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_absent_packages_are_missing() {
        let sh = &Shell::new().unwrap();
        let (present, absent) = (need("dash", "true"), need("nosuch", "no-such-program"));
        assert_eq!(find_missing(sh, &[&present, &absent]), ["nosuch"]);
        assert!(ensure(sh, &[&present]).is_ok());
    }

    #[test]
    fn only_a_held_lock_is_waited_for() {
        for (stderr, expected) in [
            (
                "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt)\n\
                 E: Unable to lock directory /var/lib/apt/lists/\n",
                Some("/var/lib/apt/lists/lock. It is held by process 7 (apt)"),
            ),
            (
                "E: Could not open lock file /var/lib/dpkg/lock-frontend - open (13: Permission denied)\n",
                None,
            ),
            ("E: Unable to locate package nosuch\n", None),
            ("", None),
        ] {
            assert_eq!(held_lock(stderr).as_deref(), expected, "{stderr}");
        }
    }

    #[test]
    fn the_failure_names_the_command() {
        assert_eq!(
            absent(&["nosuch", "dash"]).to_string(),
            "packages are missing; run: apt-get install nosuch dash"
        );
    }
}

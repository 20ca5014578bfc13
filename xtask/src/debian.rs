//! Installs the Debian packages that CI needs. Without root or `apt-get` it prints the command instead.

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
    /// A command that succeeds if it is installed.
    probe: &'static [&'static str],
    /// What needs it.
    purpose: &'static str,
}

/// Python with `venv`, in which the ready-made tools are installed.
pub(crate) const PYTHON: Need = Need {
    package: "python3-venv",
    probe: &["python3", "-c", "import ensurepip, venv"],
    purpose: "the ready-made tools (typos, cargo-hack, cargo-deny, cargo-fuzz)",
};

/// Git, which lists the files of the repository.
pub(crate) const GIT: Need = Need {
    package: "git",
    probe: &["git", "--version"],
    purpose: "listing the files of the repository",
};

/// A C++ compiler, which builds libFuzzer.
pub(crate) const CPP: Need = Need {
    package: "g++",
    probe: &["c++", "--version"],
    purpose: "building the fuzz targets",
};

/// For a build with all features: the client of etcd generates code from protobuf files.
pub(crate) const BUILD: &[&Need] = &[
    &Need {
        package: "protobuf-compiler",
        probe: &["protoc", "--version"],
        purpose: "building the etcd checks",
    },
    &Need {
        package: "libprotobuf-dev",
        probe: &[
            "test",
            "-e",
            "/usr/include/google/protobuf/descriptor.proto",
        ],
        purpose: "building the etcd checks",
    },
    &Need {
        package: "libpq-dev",
        probe: &["test", "-e", "/usr/include/postgresql/libpq-fe.h"],
        purpose: "linking the test of diesel",
    },
];

/// The PostgreSQL server.
pub(crate) const POSTGRES: Need = server(
    "postgresql",
    &["sh", "-c", "ls /usr/lib/postgresql/*/bin/postgres"],
);

/// The servers and clients that tests start.
pub(crate) const PEERS: &[&Need] = &[
    &POSTGRES,
    &server("openssl", &["openssl", "version"]),
    &server("pgbouncer", &["pgbouncer", "--version"]),
    &server("redis-server", &["redis-server", "--version"]),
    &server("mariadb-server", &["mariadbd", "--version"]),
    &server("etcd-server", &["etcd", "--version"]),
    &server("nats-server", &["nats-server", "--version"]),
    &server("chrony", &["chronyd", "--version"]),
    &server("nginx-light", &["nginx", "-v"]),
    &server("haproxy", &["haproxy", "-v"]),
    &server("prometheus", &["promtool", "--version"]),
    &server(
        "prometheus-blackbox-exporter",
        &["prometheus-blackbox-exporter", "--version"],
    ),
    &server("curl", &["curl", "--version"]),
    &server("systemd", &["systemd-analyze", "--version"]),
    &server("dnsmasq-base", &["dnsmasq", "--version"]),
    &server("iproute2", &["ip", "-Version"]),
    &server("faketime", &["faketime", "--version"]),
    &browser("chromium", &["chromium", "--version"]),
    &browser("chromium-driver", &["chromedriver", "--version"]),
];

const fn browser(package: &'static str, probe: &'static [&'static str]) -> Need {
    Need {
        package,
        probe,
        purpose: "the tests of the page for people",
    }
}

const fn server(package: &'static str, probe: &'static [&'static str]) -> Need {
    Need {
        package,
        probe,
        purpose: "the tests against real servers and clients",
    }
}

/// Installs those of `needs` that are missing.
pub(crate) fn ensure(sh: &Shell, needs: &[&Need]) -> Result<()> {
    let missing = find_missing(sh, needs);
    if missing.is_empty() {
        return Ok(());
    }
    let has_apt = cmd!(sh, "apt-get --version").output().is_ok();
    ensure!(has_apt && is_root(sh), absent(&missing));
    for need in &missing {
        println!("installing {} for {}", need.package, need.purpose);
    }
    apt_get(sh, &["update"])?;
    let mut install = vec!["install", "--yes", "--no-install-recommends"];
    install.extend(missing.iter().map(|need| need.package));
    apt_get(sh, &install)?;
    let missing = find_missing(sh, needs);
    ensure!(missing.is_empty(), absent(&missing));
    Ok(())
}

/// Runs `apt-get`, and retries while another process holds one of its locks.
///
/// The option `DPkg::Lock::Timeout` is not enough: it covers neither the package lists nor the download cache.
fn apt_get(sh: &Shell, arguments: &[&str]) -> Result<()> {
    let apt = || {
        cmd!(sh, "apt-get -qq {arguments...}")
            .env("DEBIAN_FRONTEND", "noninteractive")
            // Prevents the packages from starting their servers. Tests start their own.
            .env("RUNLEVEL", "1")
            // All failures have the same exit code, so only the English message identifies a held lock.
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

fn find_missing<'a>(sh: &Shell, needs: &[&'a Need]) -> Vec<&'a Need> {
    let is_missing = |need: &&Need| sh.cmd("env").args(need.probe).output().is_err();
    needs.iter().copied().filter(is_missing).collect()
}

fn is_root(sh: &Shell) -> bool {
    cmd!(sh, "id -u").read().is_ok_and(|user| user == "0")
}

fn absent(needs: &[&Need]) -> Error {
    let describe = |need: &&Need| {
        (
            format!("{}, for {}", need.package, need.purpose),
            need.package,
        )
    };
    let (what, packages): (Vec<_>, Vec<_>) = needs.iter().map(describe).unzip();
    let (what, packages) = (what.join("; "), packages.join(" "));
    anyhow!("missing: {what}; run: apt-get install {packages}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const ABSENT: Need = Need {
        package: "nosuch",
        probe: &["no-such-program-here"],
        purpose: "a test",
    };
    const PRESENT: Need = Need {
        package: "dash",
        probe: &["sh", "-c", "exit 0"],
        purpose: "a test",
    };

    #[test]
    fn only_absent_packages_are_missing() {
        let sh = &Shell::new().unwrap();
        let missing: Vec<_> = find_missing(sh, &[&PRESENT, &ABSENT])
            .iter()
            .map(|need| need.package)
            .collect();
        assert_eq!(missing, ["nosuch"]);
        assert!(ensure(sh, &[&PRESENT]).is_ok());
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
            absent(&[&ABSENT, &PRESENT]).to_string(),
            "missing: nosuch, for a test; dash, for a test; run: apt-get install nosuch dash"
        );
    }
}

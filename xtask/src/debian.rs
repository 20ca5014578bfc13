//! Installs the Debian packages that CI needs. Without root or `apt-get` it prints the command instead.

use anyhow::{Error, Result, anyhow, ensure};
use xshell::{Shell, cmd};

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
    cmd!(sh, "apt-get update").run()?;
    cmd!(sh, "apt-get install --yes --no-install-recommends")
        .args(missing.iter().map(|need| need.package))
        .env("DEBIAN_FRONTEND", "noninteractive")
        // Prevents the packages from starting their servers. Tests start their own.
        .env("RUNLEVEL", "1")
        .run()?;
    let missing = find_missing(sh, needs);
    ensure!(missing.is_empty(), absent(&missing));
    Ok(())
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
    fn the_failure_names_the_command() {
        assert_eq!(
            absent(&[&ABSENT, &PRESENT]).to_string(),
            "missing: nosuch, for a test; dash, for a test; run: apt-get install nosuch dash"
        );
    }
}

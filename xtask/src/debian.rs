//! Installs the Debian packages that CI needs. Without root or `apt-get` it prints the command instead.

use crate::failure::Failure;
use crate::invocation::Invocation;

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
    purpose: "the ready-made tools (typos, cargo-hack, cargo-deny, cargo-fuzz, envoy)",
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
];

/// The servers and clients that tests start.
pub(crate) const PEERS: &[&Need] = &[
    &server(
        "postgresql",
        &["sh", "-c", "ls /usr/lib/postgresql/*/bin/postgres"],
    ),
    &server("pgbouncer", &["pgbouncer", "--version"]),
    &server("redis-server", &["redis-server", "--version"]),
    &server("mariadb-server", &["mariadbd", "--version"]),
    &server("etcd-server", &["etcd", "--version"]),
    &server("nats-server", &["nats-server", "--version"]),
    &server("chrony", &["chronyd", "--version"]),
    &server("nginx-light", &["nginx", "-v"]),
    &server("haproxy", &["haproxy", "-v"]),
    &server("varnish", &["varnishd", "-V"]),
    &server("prometheus", &["promtool", "--version"]),
    &server("prometheus-alertmanager", &["amtool", "--version"]),
    &server(
        "prometheus-blackbox-exporter",
        &["prometheus-blackbox-exporter", "--version"],
    ),
    &server("curl", &["curl", "--version"]),
    &server("systemd", &["systemd-analyze", "--version"]),
    &server("dnsmasq-base", &["dnsmasq", "--version"]),
    &server("iproute2", &["ip", "-Version"]),
    &server("faketime", &["faketime", "--version"]),
    &server("openssl", &["openssl", "version"]),
    &Need {
        package: "prometheus",
        probe: &["promtool", "--version"],
        purpose: "comparing forecasts with those of Prometheus",
    },
    &Need {
        package: "monitoring-plugins-basic",
        probe: &["test", "-x", "/usr/lib/nagios/plugins/check_load"],
        purpose: "the tests of the command check",
    },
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
pub(crate) fn ensure(needs: &[&Need]) -> Result<(), Failure> {
    let missing = find_missing(needs);
    if missing.is_empty() {
        return Ok(());
    }
    let packages: Vec<_> = missing.iter().map(|need| need.package).collect();
    let install = Invocation::new("apt-get", &["install", "--yes", "--no-install-recommends"])
        .args(&packages)
        .env("DEBIAN_FRONTEND", "noninteractive")
        // Prevents the packages from starting their servers. Tests start their own.
        .env("RUNLEVEL", "1");
    if !(is_root() && Invocation::new("apt-get", &["--version"]).succeeds()) {
        return Err(absent(&missing));
    }
    for need in &missing {
        println!("installing {} for {}", need.package, need.purpose);
    }
    Invocation::new("apt-get", &["update"]).run()?;
    install.run()?;
    let still = find_missing(needs);
    if still.is_empty() {
        Ok(())
    } else {
        Err(absent(&still))
    }
}

fn find_missing<'a>(needs: &[&'a Need]) -> Vec<&'a Need> {
    let is_installed = |need: &Need| match need.probe.split_first() {
        Some((program, arguments)) => Invocation::new(program, arguments).succeeds(),
        None => true,
    };
    needs
        .iter()
        .copied()
        .filter(|need| !is_installed(need))
        .collect()
}

fn is_root() -> bool {
    Invocation::new("id", &["-u"])
        .output()
        .is_ok_and(|user| user.trim() == "0")
}

fn absent(needs: &[&Need]) -> Failure {
    let list = |part: fn(&Need) -> String, between: &str| {
        let parts: Vec<_> = needs.iter().map(|need| part(need)).collect();
        parts.join(between)
    };
    Failure::Missing {
        what: list(
            |need| format!("{}, for {}", need.package, need.purpose),
            "; ",
        ),
        remedy: format!(
            "apt-get install {}",
            list(|need| need.package.to_owned(), " ")
        ),
    }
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
        let missing: Vec<_> = find_missing(&[&PRESENT, &ABSENT])
            .iter()
            .map(|need| need.package)
            .collect();
        assert_eq!(missing, ["nosuch"]);
        assert!(ensure(&[&PRESENT]).is_ok());
    }

    #[test]
    fn the_failure_names_the_command() {
        assert_eq!(
            absent(&[&ABSENT, &PRESENT]).to_string(),
            "missing: nosuch, for a test; dash, for a test; run: apt-get install nosuch dash"
        );
    }
}

//! `cargo xtask servers`: runs the tests of the database crates on newer servers from conda-forge.

use std::env::{join_paths, split_paths};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use xshell::{Shell, cmd};

use crate::{debian, workspace};

/// The integration tests of a crate.
struct Suite {
    /// The name of the crate.
    name: &'static str,
    /// The environment variable from which the tests take the path of their server.
    variable: &'static str,
}

const POSTGRES: Suite = Suite {
    name: "health-postgres",
    variable: "HEALTH_POSTGRES",
};
const MYSQL: Suite = Suite {
    name: "health-mysql",
    variable: "HEALTH_MYSQL",
};
const REDIS: Suite = Suite {
    name: "health-redis",
    variable: "HEALTH_REDIS",
};

/// A release of a server.
struct Server {
    /// Its package in conda-forge, as `name=version`.
    package: &'static str,
    program: &'static str,
    suite: Suite,
}

const fn server(package: &'static str, program: &'static str, suite: Suite) -> Server {
    Server {
        package,
        program,
        suite,
    }
}

/// `docs/compatibility.md` lists these versions.
const SERVERS: &[Server] = &[
    server("postgresql=18.6", "postgres", POSTGRES),
    server("mysql-server=8.4.2", "mysqld", MYSQL),
    server("mysql-server=9.6.0", "mysqld", MYSQL),
    server("redis-server=8.8.0", "redis-server", REDIS),
    server("valkey-server=9.1.0", "valkey-server", REDIS),
];

/// Tests every server, even if the tests fail on an earlier one.
pub(crate) fn run(sh: &Shell) -> Result<()> {
    cmd!(sh, "micromamba --version").output().context(
        "micromamba is required; install it as described at \
         https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html",
    )?;
    // The tests also use other programs, such as PgBouncer.
    debian::ensure(sh, &[debian::BUILD, debian::PEERS].concat())?;
    let mut failed = Vec::new();
    for server in SERVERS {
        if let Err(error) = server.test(sh) {
            eprintln!("xtask: {}: {error:#}", server.package);
            failed.push(server.package);
        }
    }
    ensure!(failed.is_empty(), "failed on {}", failed.join(", "));
    Ok(())
}

impl Server {
    /// Returns the folder with the server's programs. Installs the server if necessary.
    fn ensure(&self, sh: &Shell) -> Result<PathBuf> {
        let package = self.package;
        let tools = workspace::target(sh)?.join("tools");
        let home = tools.join(package.replace('=', "-"));
        let stamp = home.join("installed");
        if !stamp.exists() || !home.join("bin").join(self.program).exists() {
            // An interrupted installation may have left files.
            sh.remove_path(&home)?;
            cmd!(sh, "micromamba create --quiet --yes --prefix {home}")
                .args(["--override-channels", "--channel=conda-forge", package])
                .run()?;
            sh.write_file(stamp, package)?;
        }
        Ok(home.join("bin"))
    }

    fn test(&self, sh: &Shell) -> Result<()> {
        let Suite { name, variable } = self.suite;
        let folder = self.ensure(sh)?;
        // The tests get the full path, because a search of `PATH` could find Debian's server
        // instead.
        let program = folder.join(self.program);
        cmd!(sh, "{program} --version").run()?;
        // Clients such as `pg_receivewal` must match the server.
        let path = join_paths([folder].into_iter().chain(split_paths(&sh.var("PATH")?)))?;
        cmd!(sh, "cargo test --package {name} --all-features --test it")
            .args(["--", "--skip=::on_mariadb_"])
            .env(variable, program)
            .env("PATH", path)
            .run()?;
        Ok(())
    }
}

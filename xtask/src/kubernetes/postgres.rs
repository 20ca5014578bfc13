//! A PostgreSQL server on the cluster's node.

use anyhow::Result;
use xshell::{Shell, cmd};

pub(super) const URL: &str = "postgres://app:right@10.88.0.1/postgres";
pub(super) const WRONG_URL: &str = "postgres://app:wrong@10.88.0.1/postgres";

const DATA: &str = "/run/postgres";

/// Dropping it removes the server and its data.
pub(super) struct Postgres<'a>(&'a Shell);

impl<'a> Postgres<'a> {
    pub(super) fn new(sh: &'a Shell) -> Result<Self> {
        let server = Self(sh);
        sh.write_file("/run/password", "right")?;
        server.control(&[
            "init",
            "-o",
            "-U app --pwfile /run/password -A scram-sha-256",
        ])?;
        sh.write_file(
            format!("{DATA}/pg_hba.conf"),
            "host all all all scram-sha-256",
        )?;
        server.start()?;
        Ok(server)
    }

    pub(super) fn start(&self) -> Result<()> {
        self.control(&[
            "start",
            "-l",
            "/run/postgres.log",
            "-o",
            "-h 10.88.0.1 -k ''",
        ])
    }

    pub(super) fn crash(&self) -> Result<()> {
        self.control(&["stop", "--mode", "immediate"])
    }

    fn control(&self, arguments: &[&str]) -> Result<()> {
        // PostgreSQL refuses to run as root.
        let control = cmd!(
            self.0,
            "setpriv --reuid nobody env -C / pg_ctl -s -D {DATA}"
        );
        Ok(control.args(arguments).quiet().run()?)
    }
}

impl Drop for Postgres<'_> {
    fn drop(&mut self) {
        let _ = self.crash();
        let _ = self.0.remove_path(DATA);
    }
}

//! Copies the initial data directory of a database, which is much faster than initializing another.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use crate::harness::run_command;

/// An archive of a data directory. It is kept in memory, so that no file outlives the process.
pub(crate) struct DataTemplate(OnceLock<Vec<u8>>);

impl DataTemplate {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    /// Creates `data` in `directory`: with `initialize` in the first call, and as a copy
    /// afterwards.
    pub(crate) fn create(&self, directory: &Path, initialize: impl FnOnce()) {
        let mut tar = Command::new("tar");
        tar.current_dir(directory);
        let archive = self.0.get_or_init(|| {
            initialize();
            run_command(tar.args(["-cf", "-", "data"]))
        });
        if !directory.join("data").exists() {
            let mut tar = tar
                .args(["-xpf", "-"])
                .stdin(Stdio::piped())
                .spawn()
                .unwrap();
            tar.stdin.take().unwrap().write_all(archive).unwrap();
            assert!(tar.wait().unwrap().success());
        }
    }
}

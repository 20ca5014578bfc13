//! Reads a file of `docs/operations`, and replaces parts of it.

use std::path::{Path, PathBuf};

use crate::process::Directory;

/// The `docs/operations` folder.
pub(super) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operations")
}

/// The text of a file.
pub(super) struct File {
    name: &'static str,
    text: String,
}

impl File {
    pub(super) fn read(name: &'static str) -> Self {
        let text = std::fs::read_to_string(folder().join(name)).unwrap();
        Self { name, text }
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Replaces all occurrences of a text, which must exist.
    pub(super) fn with(mut self, from: &str, to: &str) -> Self {
        assert!(self.text.contains(from), "{} has no {from:?}", self.name);
        self.text = self.text.replace(from, to);
        self
    }

    /// Writes the file to `directory`.
    pub(super) fn put(&self, directory: &Directory) -> String {
        let path = directory.path(self.name);
        std::fs::write(&path, &self.text).unwrap();
        path.display().to_string()
    }
}

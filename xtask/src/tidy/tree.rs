//! The files of the repository, including new ones, with their text. Ignored files are left out.
//! A file that is not UTF-8 has no text.

use std::collections::BTreeMap;

use anyhow::Result;
use xshell::{Shell, cmd};

/// The text of each file, by its path from the root.
#[derive(Debug, Default)]
pub(super) struct Tree {
    files: BTreeMap<String, String>,
}

/// Reads the work tree in the current folder.
pub(super) fn read(sh: &Shell) -> Result<Tree> {
    let paths = cmd!(sh, "git ls-files -z --cached --others --exclude-standard").read()?;
    let mut files = BTreeMap::new();
    for path in paths.split_terminator('\0') {
        // A deleted file that git still lists, or a nested repository.
        let Ok(bytes) = sh.read_binary_file(path) else {
            continue;
        };
        files.insert(
            path.to_owned(),
            String::from_utf8(bytes).unwrap_or_default(),
        );
    }
    Ok(Tree { files })
}

impl Tree {
    /// The files, sorted by path.
    pub(super) fn files(&self) -> impl Iterator<Item = (&str, &str)> {
        self.files
            .iter()
            .map(|(path, text)| (path.as_str(), text.as_str()))
    }

    /// The files with this suffix, sorted by path.
    pub(super) fn ending<'a>(&'a self, end: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.files().filter(move |(path, _)| path.ends_with(end))
    }

    /// The text of a file.
    pub(super) fn text(&self, path: &str) -> Option<&str> {
        self.files.get(path).map(String::as_str)
    }

    /// Whether the file or folder exists. The root is `""`.
    pub(super) fn exists(&self, path: &str) -> bool {
        let path = path.trim_end_matches('/');
        let folder = format!("{path}/");
        path.is_empty()
            || self.files.contains_key(path)
            || self.files.keys().any(|file| file.starts_with(&folder))
    }

    /// A tree with these files.
    #[cfg(test)]
    pub(super) fn from_files(files: &[(&str, &str)]) -> Self {
        let owned = |(path, text): &(&str, &str)| ((*path).to_owned(), (*text).to_owned());
        Self {
            files: files.iter().map(owned).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_their_folders_exist() {
        let tree = Tree::from_files(&[("crates/a/src/lib.rs", "")]);
        for path in ["crates/a/src/lib.rs", "crates", "crates/a/", ""] {
            assert!(tree.exists(path), "{path}");
        }
        for path in ["crates/a/src/li", "crate", "src"] {
            assert!(!tree.exists(path), "{path}");
        }
    }
}

//! Removes the white space around the path of a database file.

use std::path::Path;

/// Returns `path` without the white space around it. A path that is not UTF-8 stays as it is.
///
/// Callers prefer a file at the untrimmed path, because SQLite creates one there for a program that
/// does not trim it.
pub(crate) fn trim(path: &Path) -> &Path {
    path.to_str().map_or(path, |text| Path::new(text.trim()))
}

//! Removes the white space and the byte order marks around the path of a database file. A path that
//! is not UTF-8 stays as it is.

use std::path::Path;

use health_core::integration::text;

pub(crate) fn trim(path: &Path) -> &Path {
    path.to_str()
        .map_or(path, |path| Path::new(text::trim(path)))
}

/// The paths to try before the trimmed one, because SQLite creates its file there for a program
/// that trims less.
pub(crate) fn untrimmed(path: &Path) -> Vec<&Path> {
    let paths = path.to_str().map_or_default(text::untrimmed);
    paths.into_iter().map(Path::new).collect()
}

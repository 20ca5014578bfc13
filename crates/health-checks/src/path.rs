//! Validates paths.

use std::path::PathBuf;

use crate::invalid::InvalidCheck;

/// The path that a check watches.
#[derive(Clone, Debug)]
pub(crate) struct WatchedPath {
    /// As the user wrote it, for messages.
    pub(crate) written: PathBuf,
    pub(crate) absolute: PathBuf,
}

impl WatchedPath {
    pub(crate) fn new(check: &'static str, path: impl Into<PathBuf>) -> Result<Self, InvalidCheck> {
        let written = path.into();
        Ok(Self {
            absolute: absolute(check, &written)?,
            written,
        })
    }
}

/// Makes `path` absolute, relative to the current working directory.
pub(crate) fn absolute(
    check: &'static str,
    path: impl Into<PathBuf>,
) -> Result<PathBuf, InvalidCheck> {
    let path = path.into();
    let problem = match std::path::absolute(&path) {
        _ if path.as_os_str().is_empty() => "the path is empty; give one".to_owned(),
        _ if path.as_os_str().as_encoded_bytes().contains(&0) => {
            "the path holds a zero byte; give one without".to_owned()
        }
        Ok(path) => return Ok(path),
        Err(error) => format!(
            "cannot tell where {} is ({error}); give an absolute path",
            path.display()
        ),
    };
    Err(InvalidCheck::new(check, problem))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_become_absolute() {
        assert!(absolute("disk", "data").unwrap().ends_with("data"));
        for (path, expected) in [
            ("", "disk: the path is empty; give one"),
            (
                "/var\0/data",
                "disk: the path holds a zero byte; give one without",
            ),
        ] {
            let refused = absolute("disk", path).unwrap_err();
            assert_eq!(refused.to_string(), expected);
        }
    }
}

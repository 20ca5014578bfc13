//! Reads the text files of `/proc`.

use std::io;

/// Reads the file at `path`, and extracts a value with `parse`.
pub(super) fn read<T>(path: &str, parse: fn(&str) -> Option<T>) -> io::Result<T> {
    let bytes = std::fs::read(path)
        .map_err(|error| io::Error::other(format!("{path}: {error}; mount /proc")))?;
    parse(&String::from_utf8_lossy(&bytes))
        .ok_or_else(|| io::Error::other(format!("{path} has an unknown format")))
}

/// The value of the line `KEY 123 kB`, in bytes.
pub(super) fn bytes(text: &str, key: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(key))?;
    let kibibytes: u64 = value.trim().strip_suffix("kB")?.trim_end().parse().ok()?;
    kibibytes.checked_mul(1024)
}

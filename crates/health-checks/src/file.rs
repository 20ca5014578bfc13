//! Reads a file of limited size, for the checks and for the `health` command.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// Reads a file, or returns `None` as soon as it has more than `max_bytes`. A device or a pipe may
/// be endless.
///
/// # Errors
///
/// Fails if the file cannot be read.
pub fn read_at_most(path: &Path, max_bytes: usize) -> io::Result<Option<Vec<u8>>> {
    let mut content = Vec::new();
    let mut file = File::open(path)?.take(max_bytes as u64 + 1);
    file.read_to_end(&mut content)?;
    Ok((content.len() <= max_bytes).then_some(content))
}

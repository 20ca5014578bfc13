//! Reads the files that the command line names.
//!
//! The errors omit the path, which may be the secret itself.

use std::path::Path;

use health_checks::file::read_at_most;
use health_core::integration::text::decode;

/// The limit of a token, and that of `health-cluster` for a document.
const MAX_TEXT_BYTES: usize = 64 << 10;
/// The same text in UTF-16, with a byte order mark.
const MAX_TEXT_FILE_BYTES: usize = 2 * (MAX_TEXT_BYTES + 1);
/// Many times the size of a system's root certificates.
const MAX_PEM_BYTES: usize = 4 << 20;

/// Reads a text file, without its byte order mark. `role` names the file in an error.
pub(crate) fn read_text(role: &str, file: &Path) -> Result<String, String> {
    let too_large = || format!("{role} is larger than {} KiB", MAX_TEXT_BYTES >> 10);
    let content = read(role, file, MAX_TEXT_FILE_BYTES)?.ok_or_else(too_large)?;
    let text = decode(&content).map_err(|_| format!("{role} is not UTF-8"))?;
    if text.len() > MAX_TEXT_BYTES {
        return Err(too_large());
    }
    Ok(text.into_owned())
}

/// Reads a file of certificates. `role` names the file in an error.
pub(crate) fn read_pem(role: &str, file: &Path) -> Result<Vec<u8>, String> {
    let too_large = || format!("{role} is larger than {} MiB", MAX_PEM_BYTES >> 20);
    read(role, file, MAX_PEM_BYTES)?.ok_or_else(too_large)
}

fn read(role: &str, file: &Path, max_bytes: usize) -> Result<Option<Vec<u8>>, String> {
    read_at_most(file, max_bytes).map_err(|error| format!("cannot read {role}: {error}"))
}

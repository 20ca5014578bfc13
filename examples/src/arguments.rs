//! Reads the command line and the files that it names.
//!
//! No error repeats a value. Any value may be a secret, if only because its flag is missing.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use health_core::integration::util::MASK;

/// More than a token, a key or a certificate chain takes.
const MAX_FILE_BYTES: usize = 1 << 20;

/// Parses the command line, or exits.
pub fn parse_flags<F: Parser>() -> F {
    F::try_parse().unwrap_or_else(|error| mask_value(error).exit())
}

fn mask_value(mut error: clap::Error) -> clap::Error {
    let place = match error.kind() {
        ErrorKind::UnknownArgument => ContextKind::InvalidArg,
        ErrorKind::InvalidSubcommand => ContextKind::InvalidSubcommand,
        _ => ContextKind::InvalidValue,
    };
    // clap reports a missing value as an empty one.
    let value = error.get(place).map_or_default(ToString::to_string);
    if !value.is_empty() && !is_flag_name(&value) {
        error.insert(place, ContextValue::String(MASK.to_owned()));
        // The tips quote the value.
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Whether `text` may be a misspelt flag. A token or a key can begin with hyphens too.
fn is_flag_name(text: &str) -> bool {
    const MAX_BYTES: usize = 24;
    let is_word = text.chars().all(|c| c.is_ascii_lowercase() || c == '-');
    text.starts_with('-') && is_word && text.len() <= MAX_BYTES
}

/// Reads a file of at most 1 MiB. A device or a pipe may be endless.
pub fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let mut file = File::open(path)?.take(MAX_FILE_BYTES as u64 + 1);
    file.read_to_end(&mut content)?;
    if content.len() > MAX_FILE_BYTES {
        let problem = format!("the file is larger than {} MiB", MAX_FILE_BYTES >> 20);
        return Err(io::Error::other(problem));
    }
    Ok(content)
}

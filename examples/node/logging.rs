//! Writes the log to stderr, as text or JSON, from the `info` level up.

use std::io;

use tracing::Level;

use crate::flags::Log;

/// Called once at the start.
pub(crate) fn install(form: Log) {
    let builder = tracing_subscriber::fmt()
        .with_max_level(Level::INFO)
        .with_writer(io::stderr)
        .with_ansi(false)
        // Otherwise errors of writing the log are printed to stderr, which panics.
        .log_internal_errors(false);
    match form {
        Log::Json => builder.json().flatten_event(true).init(),
        Log::Text => builder.init(),
    }
}

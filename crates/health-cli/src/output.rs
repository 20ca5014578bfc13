//! Writes to stdout and stderr, without a panic if the pipe is closed.

use std::io::{self, Write as _};

use crate::text::one_line;

pub(crate) fn print_error(error: &str) {
    let _ = writeln!(io::stderr(), "health: {}", one_line(error, usize::MAX));
}

pub(crate) fn print(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

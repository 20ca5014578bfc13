//! Aligns text in columns.

use std::io::Write;

use tabwriter::TabWriter;

/// Aligns the tab-separated cells of `lines`, with `gap` spaces between columns.
pub(crate) fn align(lines: &[String], gap: usize) -> Vec<String> {
    let mut table = TabWriter::new(Vec::new()).padding(gap).ansi(true);
    // Writing to memory cannot fail.
    let _ = writeln!(table, "{}", lines.join("\n"));
    let bytes = table.into_inner().unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.lines()
        .map(|line| line.trim_end().to_owned())
        .collect()
}

//! Prepares a server's text for one line of a terminal.

use health_core::integration::util::breaks_line;

/// Removes line breaks and control characters from `text`, and truncates it to `max_chars`.
pub(crate) fn one_line(text: &str, max_chars: usize) -> String {
    let words = text.split_whitespace();
    let words = words.flat_map(|word| " ".chars().chain(word.chars()));
    let mut chars = words.skip(1).filter(|c| !breaks_line(*c));

    let mut line: String = chars.by_ref().take(max_chars).collect();
    if chars.next().is_some() {
        line.push('…');
    }
    line
}

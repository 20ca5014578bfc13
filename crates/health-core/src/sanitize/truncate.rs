//! Shortens text without splitting a character.

/// Returns the longest prefix of `text` that has at most `max_bytes` bytes.
// `str::floor_char_boundary` needs Rust 1.91.
pub fn truncate(text: &str, max_bytes: usize) -> &str {
    (0..=max_bytes.min(text.len()))
        .rev()
        .find_map(|end| text.get(..end))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_character_is_split() {
        for (max_bytes, expected) in [(0, ""), (1, "a"), (3, "a"), (4, "a…"), (usize::MAX, "a…b")]
        {
            assert_eq!(truncate("a…b", max_bytes), expected);
        }
    }
}

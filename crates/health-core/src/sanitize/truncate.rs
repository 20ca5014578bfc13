//! Shortens text without splitting a character.

/// Returns the longest prefix of `text` that has at most `max_bytes` bytes.
pub fn truncate(text: &str, max_bytes: usize) -> &str {
    text.split_at(text.floor_char_boundary(max_bytes)).0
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

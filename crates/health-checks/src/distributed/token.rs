//! The unique message or value of a run.

/// Generates a random token: ASCII, always of the same length.
pub(super) fn generate() -> String {
    let high = fastrand::u128(..);
    let low = fastrand::u128(..);
    format!("health-probe {high:032x}{low:032x}")
}

/// Whether `received` is the `sent` token, unchanged or damaged, and not another message.
pub(super) fn resembles(sent: &[u8], received: &[u8]) -> bool {
    // Different tokens share the prefix, and one digit in 16 by chance: far less than half.
    let same = sent.iter().zip(received).filter(|(a, b)| a == b).count();
    same * 2 > sent.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn received_bytes_are_compared() {
        let sent = generate().into_bytes();
        let flipped = |at: usize| {
            let mut bytes = sent.clone();
            bytes[at] ^= 1;
            bytes
        };
        let mut doubled = sent.clone();
        doubled.extend_from_slice(&sent);
        for (received, expected) in [
            (sent.clone(), true),
            (generate().into_bytes(), false),
            (flipped(0), true),
            (flipped(sent.len() / 2), true),
            (flipped(sent.len() - 1), true),
            (sent[..sent.len() - 1].to_vec(), true),
            (sent[..10].to_vec(), false),
            (doubled, true),
            (Vec::new(), false),
            (vec![b'x'; 1_000_000], false),
            (b"health-probe ".to_vec(), false),
        ] {
            assert_eq!(resembles(&sent, &received), expected);
        }
    }
}

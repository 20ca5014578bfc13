//! The unique message or value of a run, with a checksum. It detects accidental changes, not attacks.

use std::hash::{DefaultHasher, Hasher};

/// The prefix of every token.
const MAGIC: &str = "health-probe ";

/// How received bytes compare with the token that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// They are the token.
    Same,
    /// They are the token of another run or process.
    Other,
    /// They are the token with changes.
    Changed,
    /// They are not a token.
    NoToken,
}

/// Generates a random token: ASCII, always of the same length.
pub(super) fn generate() -> String {
    let body = format!(
        "{MAGIC}{:032x}{:032x}",
        fastrand::u128(..),
        fastrand::u128(..)
    );
    format!("{body}{}", checksum(body.as_bytes()))
}

/// Compares what was received with the token that was sent.
pub(super) fn compare(sent: &[u8], received: &[u8]) -> Comparison {
    if sent == received {
        return Comparison::Same;
    }
    if is_token(received) {
        return Comparison::Other;
    }
    // Different tokens have the same magic, and one digit in 16 by chance: far less than half.
    let same = sent.iter().zip(received).filter(|(a, b)| a == b).count();
    if same * 2 > sent.len() {
        Comparison::Changed
    } else {
        Comparison::NoToken
    }
}

fn is_token(bytes: &[u8]) -> bool {
    let Some((body, sum)) = bytes.split_last_chunk::<16>() else {
        return false;
    };
    body.starts_with(MAGIC.as_bytes()) && checksum(body).as_bytes() == sum
}

fn checksum(body: &[u8]) -> String {
    let mut hasher = DefaultHasher::new();
    hasher.write(body);
    format!("{:016x}", hasher.finish())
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
            (sent.clone(), Comparison::Same),
            (generate().into_bytes(), Comparison::Other),
            (flipped(0), Comparison::Changed),
            (flipped(sent.len() / 2), Comparison::Changed),
            (flipped(sent.len() - 1), Comparison::Changed),
            (sent[..sent.len() - 1].to_vec(), Comparison::Changed),
            (sent[..10].to_vec(), Comparison::NoToken),
            (doubled, Comparison::Changed),
            (Vec::new(), Comparison::NoToken),
            (vec![b'x'; 1_000_000], Comparison::NoToken),
            (MAGIC.as_bytes().to_vec(), Comparison::NoToken),
        ] {
            assert_eq!(compare(&sent, &received), expected);
        }
    }
}

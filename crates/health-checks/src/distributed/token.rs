//! The unique message or value of a run, with a checksum. It detects accidental changes, not attacks.

use std::fmt::Write as _;
use std::hash::{BuildHasher, DefaultHasher, Hasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};

/// The prefix of every token.
const MAGIC: &str = "health-probe ";
/// Words of 16 hexadecimal digits before the checksum.
const WORDS: u64 = 4;

/// Generates tokens that are unique across processes.
#[derive(Debug, Default)]
pub(super) struct TokenGenerator {
    /// Its keys come from the operating system's randomness.
    random: RandomState,
    generated: AtomicU64,
}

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

impl TokenGenerator {
    /// The next token: ASCII, always of the same length.
    pub(super) fn token(&self) -> String {
        let generated = self.generated.fetch_add(1, Ordering::Relaxed);
        let mut token = String::from(MAGIC);
        for word in 0..WORDS {
            // Writing to a string cannot fail.
            let _ = write!(token, "{:016x}", self.random.hash_one((generated, word)));
        }
        token += &checksum(token.as_bytes());
        token
    }

    /// A short unique name.
    pub(super) fn id(&self) -> String {
        let generated = self.generated.fetch_add(1, Ordering::Relaxed);
        format!("{:016x}", self.random.hash_one((generated, WORDS)))
    }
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
        let tokens = TokenGenerator::default();
        let sent = tokens.token().into_bytes();
        let flipped = |at: usize| {
            let mut bytes = sent.clone();
            bytes[at] ^= 1;
            bytes
        };
        let mut doubled = sent.clone();
        doubled.extend_from_slice(&sent);
        for (received, expected) in [
            (sent.clone(), Comparison::Same),
            (tokens.token().into_bytes(), Comparison::Other),
            (
                TokenGenerator::default().token().into_bytes(),
                Comparison::Other,
            ),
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

    #[test]
    fn tokens_are_unique() {
        let tokens = [TokenGenerator::default(), TokenGenerator::default()];
        let generated = (0..500)
            .flat_map(|_| tokens.each_ref().map(|t| [t.token(), t.id()]))
            .flatten()
            .collect::<std::collections::HashSet<_>>();
        assert_eq!(generated.len(), 2000);
    }
}

//! Keeps positions in different units apart.

/// What a position counts.
#[derive(Clone, Copy, Debug)]
pub(super) enum Unit {
    Transactions,
    /// Only those that a channel lists as received.
    ReceivedTransactions,
    Bytes,
    Microseconds,
}

impl Unit {
    /// The unit above the 32 bits of the server id. Positions of different epochs are never compared,
    /// so a number of bytes cannot pass for a number of transactions.
    pub(super) fn epoch(self, primary_id: u64) -> u64 {
        (self as u64) << 32 | primary_id
    }
}

//! Decides whether a standby has the history of the server that it streams from.
//!
//! Two promotions give two histories with the same timeline number. A server accepts a standby of
//! the other history, and the standby disconnects only when it reads a record that does not
//! continue its log. Until then it looks like a standby that is merely behind. So a connection
//! counts only once the standby has replayed a record during it, or has been exactly at the end of
//! the server's log.

use health_lag::{Guarantee, Sample};

/// One connection of a standby to its upstream server.
#[derive(Debug)]
pub(super) struct Stream {
    /// Identifies the process that serves the connection.
    id: String,
    /// The position of the standby when the connection was first seen.
    start: u64,
    shares_history: bool,
}

impl Stream {
    /// `end` is the end of the server's log, if it is known.
    pub(super) fn after(earlier: Option<Self>, id: &str, applied: u64, end: Option<u64>) -> Self {
        let earlier = earlier.filter(|earlier| earlier.id == id);
        let mut stream = earlier.unwrap_or_else(|| Self {
            id: id.to_owned(),
            start: applied,
            shares_history: false,
        });
        stream.shares_history |= applied > stream.start || end == Some(applied);
        stream
    }

    /// Withdraws the guarantee of `sample` while the standby may have another history.
    pub(super) fn qualify(&self, sample: Sample) -> Sample {
        if self.shares_history {
            return sample;
        }
        sample
            .guarantee(Guarantee::Nothing)
            .unproven(sample.is_unproven())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_counts_once_the_standby_has_replayed_or_is_level() {
        let mut stream = None;
        for (event, id, applied, end, shares_history) in [
            ("ahead", "a", 500, Some(400), false),
            ("overtaken", "a", 500, Some(600), false),
            ("it reconnects", "b", 500, Some(700), false),
            ("rebuilt, with an idle primary", "c", 700, Some(700), true),
            ("it falls behind", "c", 700, Some(800), true),
            (
                "it has replayed from another server",
                "d",
                750,
                Some(800),
                false,
            ),
            ("and now from this one", "d", 760, Some(900), true),
            ("no message yet", "e", 900, None, false),
        ] {
            let next = Stream::after(stream, id, applied, end);
            let sample = Sample::new(1_000, applied);
            assert_eq!(next.qualify(sample) == sample, shares_history, "{event}");
            stream = Some(next);
        }
    }
}

//! Remembers which positions a leader wrote while samples were missing. Their age cannot be interpolated.

use std::ops::Range;
use std::time::Duration;

/// A gap is longer than this time, and than this many intervals between samples.
const MIN_LENGTH: Duration = Duration::from_secs(2);
const MIN_INTERVALS: u32 = 3;
/// At this multiple of its length a gap hardly affects a lag, and is forgotten. That bounds the number of gaps.
const MAX_AGE: u32 = 20;

#[derive(Debug, Default)]
pub(crate) struct Gaps {
    /// The newest position of the leader, and its time.
    newest: Option<(u64, Duration)>,
    recent: Vec<Gap>,
}

#[derive(Debug)]
struct Gap {
    positions: Range<u64>,
    end: Duration,
    length: Duration,
}

impl Gaps {
    /// Records a position of the leader. `interval` is the usual time between samples; zero if it is not known.
    pub(crate) fn observe(&mut self, position: u64, at: Duration, interval: Duration) {
        let (from, start) = self.newest.unwrap_or((position, at));
        self.newest = Some((position.max(from), at.max(start)));
        self.recent
            .retain(|it| at.saturating_sub(it.end) / MAX_AGE < it.length);
        let length = at.saturating_sub(start);
        if length > MIN_LENGTH && !interval.is_zero() && length / MIN_INTERVALS > interval {
            self.recent.push(Gap {
                positions: from..position,
                end: at,
                length,
            });
        }
    }

    /// The end of the gap in which the entry after `applied` was written.
    pub(crate) fn end_of(&self, applied: u64) -> Option<Duration> {
        let gap = self
            .recent
            .iter()
            .find(|it| it.positions.contains(&applied))?;
        Some(gap.end)
    }
}

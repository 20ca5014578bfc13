//! The stored record of a periodic job, and when its next round is due. Pure. Times are Unix milliseconds.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A round that was lost this many times in a row counts as failed, because it may be what kills its leaders.
const MAX_ATTEMPTS: u32 = 3;

/// The latest round of a job.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RoundRecord {
    /// The epoch of the leader that wrote the record.
    pub(crate) epoch: u64,
    started_ms: u64,
    /// `None` while the round has no result.
    ended_ms: Option<u64>,
    /// How often the round was started without a result, apart from planned handovers.
    attempts: u32,
    /// How the last round with a result failed, such as ``panicked on `a` ``.
    pub(crate) failure: Option<String>,
    /// When the last successful round ended.
    pub(crate) succeeded_ms: Option<u64>,
}

impl RoundRecord {
    /// The time until the next round is due.
    pub(crate) fn due_in(&self, period: Duration, now_ms: u64) -> Duration {
        let since = match (self.ended_ms, &self.failure) {
            (None, _) => return Duration::ZERO,
            (Some(ended_ms), Some(_)) => ended_ms,
            (Some(_), None) => self.started_ms,
        };
        let (since, now) = (Duration::from_millis(since), Duration::from_millis(now_ms));
        // A clock that was far ahead must not stop the job.
        if since > now.saturating_add(period) {
            return Duration::ZERO;
        }
        since.saturating_add(period).saturating_sub(now)
    }

    pub(crate) fn start(&mut self, now_ms: u64) {
        (self.started_ms, self.ended_ms) = (now_ms, None);
        self.attempts = self.attempts.saturating_add(1);
    }

    /// Records the result of the round: a success, unless there is a `failure`.
    pub(crate) fn end(&mut self, failure: Option<String>, now_ms: u64) {
        if failure.is_none() {
            self.succeeded_ms = Some(now_ms);
        }
        (self.ended_ms, self.attempts, self.failure) = (Some(now_ms), 0, failure);
    }

    /// Keeps the round due without counting its latest start, as for a planned handover.
    pub(crate) fn cancel_attempt(&mut self) {
        self.attempts = self.attempts.saturating_sub(1);
    }

    /// When the latest round started, if it has no result.
    pub(crate) fn interrupted_start(&self) -> Option<u64> {
        (self.ended_ms.is_none() && *self != Self::default()).then_some(self.started_ms)
    }

    /// The failure of a round that former leaders have lost too often.
    pub(crate) fn exhaustion(&self) -> Option<String> {
        (self.attempts >= MAX_ATTEMPTS)
            .then(|| format!("was interrupted by {MAX_ATTEMPTS} crashes or lost leases in a row"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays events that are 10 ms apart, the first at 1,000: a start, a success, a failure, or a handover.
    fn play(events: &str) -> RoundRecord {
        let mut record = RoundRecord::default();
        for (now, event) in (1_000..).step_by(10).zip(events.split_whitespace()) {
            match event {
                "start" => record.start(now),
                "ok" => record.end(None, now),
                "fail" => record.end(Some("failed".to_owned()), now),
                _ => record.cancel_attempt(),
            }
        }
        record
    }

    #[test]
    fn the_next_round_is_due_after_a_period() {
        for (events, period, now, due_in) in [
            ("", 100, 0, 0),
            ("start", 100, 1_001, 0),
            ("start handover", 100, 1_011, 0),
            ("start ok", 100, 1_020, 80),
            ("start fail", 100, 1_020, 90),
            ("start fail start", 100, 1_021, 0),
            ("start fail start ok", 100, 1_040, 80),
            // The period has changed.
            ("start ok", 30, 1_020, 10),
            // Many periods were missed.
            ("start ok", 100, 9_000, 0),
            // The clock is behind that of the former leader.
            ("start ok", 100, 900, 200),
            ("start ok", 100, 899, 0),
            ("start fail", 100, 909, 0),
        ] {
            let actual = play(events).due_in(Duration::from_millis(period), now);
            assert_eq!(actual.as_millis(), due_in, "{events} at {now}");
        }
        assert!(play("start ok").due_in(Duration::MAX, u64::MAX) > Duration::from_secs(1));
    }

    #[test]
    fn three_lost_attempts_in_a_row_are_a_failure() {
        for (events, is_exhausted) in [
            ("start start", false),
            ("start start start", true),
            ("start start start handover", false),
            ("start start handover start start", true),
            ("start start start ok start start", false),
            ("start start start fail", false),
        ] {
            assert_eq!(
                play(events).exhaustion().is_some(),
                is_exhausted,
                "{events}"
            );
        }
    }

    #[test]
    fn a_failure_lasts_until_the_next_success() {
        for (events, is_failing, succeeded_ms) in [
            ("start ok start fail start handover", true, Some(1_010)),
            ("start fail start ok", false, Some(1_030)),
        ] {
            let record = play(events);
            let actual = (record.failure.is_some(), record.succeeded_ms);
            assert_eq!(actual, (is_failing, succeeded_ms), "{events}");
        }
    }
}

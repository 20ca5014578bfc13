//! The stored record of a periodic job, and when its next attempt is due. Pure. Times are Unix
//! milliseconds.
//!
//! A *round* is the work of one period, and an *attempt* is one call of the job. A round is
//! repeated until an attempt succeeds. [`RoundRecord::pause`] is the table of the pauses between
//! attempts.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::millis;

const MINUTE: Duration = Duration::from_secs(60);
/// A job with a shorter period stores only the first attempt of a term, interruptions, changes of
/// its result, one success in this time, and the last success before a handover.
pub(crate) const MIN_STORED_PERIOD: Duration = MINUTE;
/// A further loss pauses the job.
const TOLERATED_LOSSES: u32 = 2;
/// Longer than the 10 minutes after which the kubelet forgets the backoff of a container that has
/// crashed.
const LONG_PAUSE: Duration = Duration::from_mins(15);

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Ending {
    Succeeded,
    /// The job returned an error, panicked, or exceeded its timeout.
    Failed,
    /// The member crashed, lost its lease, or stopped the job because of a failure. The job may be
    /// the cause.
    Lost,
    /// The member stopped the job for any other reason.
    #[serde(other)]
    HandedOver,
}

/// The latest attempt of a job, and what has happened since its last success.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct RoundRecord {
    /// The epoch of the leader that wrote the record.
    pub(crate) epoch: u64,
    pub(crate) started_ms: u64,
    /// The member that started the attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) member: Option<String>,
    /// `None` until the attempt has ended, like `ended_ms`.
    ending: Option<Ending>,
    ended_ms: Option<u64>,
    failures: u32,
    losses: u32,
    /// Why the job is failing, such as ``panicked on `a` ``.
    pub(crate) failure: Option<String>,
    /// When the first attempt since the last success started.
    unfinished_since_ms: Option<u64>,
    /// When the last successful attempt ended.
    pub(crate) succeeded_ms: Option<u64>,
    /// When the next round of a job with fixed times is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) due_ms: Option<u64>,
}

/// A round that has had an attempt, but no success.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unfinished {
    pub(crate) since_ms: u64,
    /// After this time the round is reported.
    pub(crate) deadline_ms: u64,
}

impl RoundRecord {
    pub(crate) fn start(&mut self, now_ms: u64) {
        self.started_ms = now_ms;
        self.ending = None;
        self.ended_ms = None;
        // A clock that was far ahead must not hide an unfinished round.
        let since_ms = self.unfinished_since_ms.unwrap_or(now_ms);
        self.unfinished_since_ms = Some(since_ms.min(now_ms));
    }

    /// Records how the attempt has ended. The caller then describes a failed attempt in `failure`.
    pub(crate) fn end(&mut self, ending: Ending, now_ms: u64) {
        self.ending = Some(ending);
        self.ended_ms = Some(now_ms);
        match ending {
            Ending::Succeeded => {
                self.failures = 0;
                self.losses = 0;
                self.failure = None;
                self.unfinished_since_ms = None;
                self.succeeded_ms = Some(now_ms);
            }
            Ending::Failed => self.failures = self.failures.saturating_add(1),
            Ending::Lost => {
                self.losses = self.losses.saturating_add(1);
                if self.losses > TOLERATED_LOSSES {
                    self.failure = Some(self.describe_losses());
                }
            }
            Ending::HandedOver => {}
        }
    }

    fn describe_losses(&self) -> String {
        let what = format!(
            "was interrupted {} times by a crash, a lost lease or a failure of its member",
            self.losses
        );
        match &self.member {
            Some(member) => format!("{what}, most recently on `{member}`"),
            None => what,
        }
    }

    /// The pause that the leader of `epoch` makes before the next attempt. It counts from the start
    /// of a successful attempt, and from the end of any other.
    pub(crate) fn pause(&self, period: Duration, epoch: u64) -> Duration {
        match self.ending {
            Some(Ending::Succeeded) => period,
            Some(Ending::Failed) => period.min(self.backoff(epoch).max(self.run_time())),
            Some(Ending::Lost) => match self.losses {
                0..=TOLERATED_LOSSES => Duration::ZERO,
                3 => MINUTE,
                4 => MINUTE * 2,
                5 => MINUTE * 4,
                6 => MINUTE * 8,
                7..=9 => LONG_PAUSE,
                10.. => LONG_PAUSE.max(period),
            },
            Some(Ending::HandedOver) | None => Duration::ZERO,
        }
    }

    /// One minute, then 4, 16 and so on. A new leader may have the repaired release, so it tries
    /// again soon.
    fn backoff(&self, epoch: u64) -> Duration {
        if epoch != self.epoch {
            return MINUTE;
        }
        MINUTE * 4_u32.saturating_pow(self.failures.saturating_sub(1))
    }

    fn run_time(&self) -> Duration {
        let ended_ms = self.ended_ms.unwrap_or_default();
        Duration::from_millis(ended_ms.saturating_sub(self.started_ms))
    }

    /// The rest of the [pause](Self::pause).
    pub(crate) fn due_in(&self, period: Duration, epoch: u64, now_ms: u64) -> Duration {
        let pause = self.pause(period, epoch);
        let since = Duration::from_millis(match self.ending {
            Some(Ending::Succeeded) => self.started_ms,
            _ => self.ended_ms.unwrap_or_default(),
        });
        let now = Duration::from_millis(now_ms);
        // A clock that was far ahead must not stop the job.
        if since > now.saturating_add(pause) {
            return Duration::ZERO;
        }
        since.saturating_add(pause).saturating_sub(now)
    }

    /// The time until the next attempt. `pause` is the rest of the [pause](Self::pause).
    ///
    /// A fixed time replaces the pause after a success, and ends the backoff after a failure. It
    /// does not end the pause after a loss, which protects the members.
    pub(crate) fn next_attempt_in(&self, pause: Duration, now_ms: u64) -> Duration {
        let Some(due_ms) = self.due_ms else {
            return pause;
        };
        let until_due = Duration::from_millis(due_ms.saturating_sub(now_ms));
        match self.ending {
            None | Some(Ending::Succeeded) => until_due,
            Some(Ending::Failed) => until_due.min(pause),
            Some(Ending::Lost | Ending::HandedOver) => pause,
        }
    }

    /// Whether an attempt has started and not ended.
    pub(crate) fn is_running(&self) -> bool {
        self.unfinished_since_ms.is_some() && self.ending.is_none()
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.ending == Some(Ending::Succeeded)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.ending == Some(Ending::Failed)
    }

    /// Whether the latest attempt was stopped before it had a result.
    pub(crate) fn was_interrupted(&self) -> bool {
        matches!(self.ending, Some(Ending::Lost | Ending::HandedOver))
    }

    /// Whether the next loss would pause the job. Such rounds take turns, so that one crash cannot
    /// pause two jobs.
    ///
    /// With a short period, the first of a series of crashes may not have been stored. Such a job
    /// takes turns one loss earlier, because it would otherwise crash beside a round that has been
    /// counted in full. That does not apply after a failed attempt, which its member has survived.
    pub(crate) fn needs_turn(&self, period: Duration) -> bool {
        let unstored = u32::from(period < MIN_STORED_PERIOD && !self.has_failed());
        self.losses >= TOLERATED_LOSSES - unstored
    }

    /// The current round, unless it has succeeded. It has its period and its timeout to do so. A
    /// period counts as at least a minute, because an ordinary deployment takes longer than a short
    /// period.
    pub(crate) fn unfinished(&self, period: Duration, timeout: Duration) -> Option<Unfinished> {
        let since_ms = self.unfinished_since_ms?;
        let limit = period.max(MINUTE).saturating_add(timeout);
        Some(Unfinished {
            since_ms,
            deadline_ms: since_ms.saturating_add(millis(limit)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);
    const DAY: u64 = 86_400;
    const SAME_LEADER: u64 = 0;
    const NEW_LEADER: u64 = 1;

    /// Plays attempts, one after the other from the second 100,000. Each lasts 10 s, apart from a
    /// `timeout` of 600 s.
    fn play(attempts: &str) -> RoundRecord {
        let mut record = RoundRecord::default();
        let mut now_ms = 100_000_000;
        for attempt in attempts.split_whitespace() {
            record.start(now_ms);
            now_ms += if attempt == "timeout" {
                600_000
            } else {
                10_000
            };
            match attempt {
                "ok" => record.end(Ending::Succeeded, now_ms),
                "error" | "timeout" => record.end(Ending::Failed, now_ms),
                "lost" => record.end(Ending::Lost, now_ms),
                "handover" => record.end(Ending::HandedOver, now_ms),
                _ => assert_eq!(attempt, "running"),
            }
        }
        record
    }

    #[test]
    fn the_ending_of_an_attempt_decides_the_pause() {
        // In seconds: the period, the pause of the same leader, and that of a new one.
        for (attempts, period, same, new) in [
            ("", DAY, 0, 0),
            ("ok", DAY, DAY, DAY),
            ("error", DAY, 60, 60),
            ("error error", DAY, 240, 60),
            ("error error error", DAY, 960, 60),
            ("error error error", 600, 600, 60),
            ("error", 5, 5, 5),
            ("timeout", DAY, 600, 600),
            ("timeout timeout timeout", DAY, 960, 600),
            ("error handover lost error", DAY, 240, 60),
            ("error error ok error", DAY, 60, 60),
            ("lost", DAY, 0, 0),
            ("lost lost", DAY, 0, 0),
            ("lost lost lost", DAY, 60, 60),
            ("lost error lost handover lost", DAY, 60, 60),
            ("lost lost ok lost lost", DAY, 0, 0),
            ("handover handover handover", DAY, 0, 0),
            ("lost lost lost handover", DAY, 0, 0),
        ] {
            let record = play(attempts);
            let period = Duration::from_secs(period);
            let pauses = [SAME_LEADER, NEW_LEADER].map(|epoch| record.pause(period, epoch));
            assert_eq!(pauses, [same, new].map(Duration::from_secs), "{attempts}");
        }
        let endless_errors = play(&"error ".repeat(100));
        assert_eq!(endless_errors.pause(HOUR, SAME_LEADER), HOUR);
    }

    #[test]
    fn the_pause_after_a_loss_doubles_up_to_15_minutes_and_reaches_the_period_at_the_tenth() {
        // In minutes, from the first loss on.
        for (period, expected) in [
            (MINUTE / 6, [0, 0, 1, 2, 4, 8, 15, 15, 15, 15, 15]),
            (HOUR, [0, 0, 1, 2, 4, 8, 15, 15, 15, 60, 60]),
        ] {
            for (losses, minutes) in (1..).zip(expected) {
                let pause = play(&"lost ".repeat(losses)).pause(period, NEW_LEADER);
                assert_eq!(pause, MINUTE * minutes, "{losses} losses, {period:?}");
            }
        }
    }

    #[test]
    fn a_pause_counts_from_the_start_of_a_success_and_from_the_end_of_anything_else() {
        for (attempts, period, now, due_in) in [
            ("", 100, 0, 0),
            ("running", 100, 100_001, 0),
            ("ok", 100, 100_020, 80),
            ("error", 100, 100_020, 50),
            ("lost lost lost", 100, 100_040, 50),
            // The period has changed.
            ("ok", 30, 100_020, 10),
            // Many periods were missed.
            ("ok", 100, 900_000, 0),
            // The clock is behind that of the former leader.
            ("ok", 100, 99_900, 200),
            ("ok", 100, 99_899, 0),
            ("error", 100, 99_949, 0),
        ] {
            let period = Duration::from_secs(period);
            let actual = play(attempts).due_in(period, NEW_LEADER, now * 1000);
            assert_eq!(actual.as_secs(), due_in, "{attempts} at {now}");
        }
        assert!(play("ok").due_in(Duration::MAX, NEW_LEADER, u64::MAX) > MINUTE);
    }

    #[test]
    fn a_fixed_time_replaces_the_period_and_limits_the_backoff() {
        // In seconds: the rest of the pause, the time until the fixed time, and the result.
        for (attempts, pause, until_due, expected) in [
            ("", 0, Some(500), 500),
            ("ok", 100, Some(500), 500),
            ("ok", 900, Some(500), 500),
            ("ok", 900, None, 900),
            ("error", 100, Some(500), 100),
            ("error", 900, Some(500), 500),
            ("lost lost lost", 900, Some(500), 900),
            ("handover", 0, Some(500), 0),
        ] {
            let mut record = play(attempts);
            record.due_ms = until_due.map(|seconds| seconds * 1000);
            let found = record.next_attempt_in(Duration::from_secs(pause), 0);
            assert_eq!(found.as_secs(), expected, "{attempts} {pause}");
        }
    }

    #[test]
    fn a_round_takes_turns_after_two_losses_and_is_failing_from_the_third_until_a_success() {
        for (attempts, needs_turn, is_failing) in [
            ("lost handover handover", false, false),
            ("lost lost", true, false),
            ("lost lost lost", true, true),
            ("lost lost lost handover running", true, true),
            ("lost lost lost ok", false, false),
        ] {
            let record = play(attempts);
            assert_eq!(record.needs_turn(MINUTE), needs_turn, "{attempts}");
            assert_eq!(record.failure.is_some(), is_failing, "{attempts}");
        }
        for (attempts, needs_turn) in [
            ("lost", true),
            ("lost handover", true),
            ("lost error", false),
            ("lost lost error", true),
            ("lost ok handover", false),
        ] {
            assert_eq!(
                play(attempts).needs_turn(MINUTE / 2),
                needs_turn,
                "{attempts}"
            );
        }
    }

    #[test]
    fn the_losses_name_the_last_member_if_the_record_has_it() {
        for (member, ending) in [(Some("c"), "most recently on `c`"), (None, "of its member")] {
            let mut record = play("lost lost running");
            record.member = member.map(str::to_owned);
            record.end(Ending::Lost, 0);
            assert!(record.failure.unwrap().ends_with(ending), "{member:?}");
        }
    }

    #[test]
    fn a_round_has_its_period_and_its_timeout_from_its_first_attempt() {
        let timeout = Duration::from_secs(20);
        for (attempts, period, deadline) in [
            ("", 100, None),
            ("handover ok", 100, None),
            ("running", 100, Some(100_120)),
            ("handover lost error running", 100, Some(100_120)),
            ("handover ok handover", 100, Some(100_140)),
            ("handover", 1, Some(100_080)),
        ] {
            let round = play(attempts).unfinished(Duration::from_secs(period), timeout);
            let actual = round.map(|round| round.deadline_ms / 1000);
            assert_eq!(actual, deadline, "{attempts}");
        }
        let mut ahead = play("handover");
        ahead.start(5);
        assert_eq!(ahead.unfinished(HOUR, timeout).unwrap().since_ms, 5);
    }
}

//! Distinguishes a stop of replication that heals by itself from one that lasts or keeps returning.
//!
//! A restart of the leader stops its followers for some seconds. So stops are tolerated until their
//! total duration reaches a limit. The total is reset once the follower has replicated for a
//! minute.

use std::time::Duration;

const RENEWAL: Duration = Duration::from_secs(60);

/// Whether a follower is stopped, and what that means for the check and the alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StopState {
    #[default]
    Running,
    /// The alert waits, and the check is only degraded.
    Tolerated,
    /// The follower has been stopped since its first sample, or since it had no data, and so
    /// perhaps for long. The alert waits, but the check is unhealthy.
    Inherited,
    /// The follower has used up its tolerance.
    Overdue,
}

/// The stops of one follower.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stops {
    phase: Phase,
    has_replicated: bool,
    /// How long the follower has been stopped since the last renewal.
    total: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Unknown,
    Replicating {
        since: Duration,
    },
    Stopped {
        last_sample: Duration,
    },
}

impl Stops {
    /// Records a sample. A follower that was never seen to replicate also gets its
    /// `report_interval`, because only its next report can show that it advances.
    pub(crate) fn observe(
        &mut self,
        at: Duration,
        is_stopped: bool,
        tolerance: Duration,
        report_interval: Duration,
    ) -> StopState {
        match self.phase {
            Phase::Stopped { last_sample } => self.total += at.saturating_sub(last_sample),
            Phase::Replicating { since } if at >= since + RENEWAL => self.total = Duration::ZERO,
            Phase::Replicating { .. } | Phase::Unknown => {}
        }
        if is_stopped {
            self.phase = Phase::Stopped { last_sample: at };
        } else if !matches!(self.phase, Phase::Replicating { .. }) {
            self.phase = Phase::Replicating { since: at };
            self.has_replicated = true;
        }
        if !is_stopped {
            StopState::Running
        } else if self.has_replicated && self.total < tolerance {
            StopState::Tolerated
        } else if !self.has_replicated && self.total < tolerance.saturating_add(report_interval) {
            StopState::Inherited
        } else {
            StopState::Overdue
        }
    }

    /// Records that samples are missing. That time has its own alert, so it counts neither as
    /// stopped nor as replicating.
    pub(crate) fn lose_track(&mut self) {
        self.phase = Phase::Unknown;
        self.has_replicated = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOLERANCE: Duration = Duration::from_secs(4);

    /// Plays one letter for each second: `.` replicating, `s` stopped, `?` no data. Returns the
    /// last state.
    fn play(seconds: &str, report_interval: Duration) -> StopState {
        let mut stops = Stops::default();
        let mut state = StopState::Running;
        for (second, letter) in (0..).zip(seconds.chars()) {
            let at = Duration::from_secs(second);
            match letter {
                '?' => stops.lose_track(),
                _ => state = stops.observe(at, letter == 's', TOLERANCE, report_interval),
            }
        }
        state
    }

    #[test]
    fn a_follower_may_be_stopped_for_its_tolerance_between_two_minutes_of_replicating() {
        let replicating = |seconds| ".".repeat(seconds);
        for (seconds, expected) in [
            ("..".to_owned(), StopState::Running),
            (".ssss".to_owned(), StopState::Tolerated),
            (".sssss".to_owned(), StopState::Overdue),
            ("ssss".to_owned(), StopState::Inherited),
            ("sssss".to_owned(), StopState::Overdue),
            (".s.s.s.s".to_owned(), StopState::Tolerated),
            (".s.s.s.s.s".to_owned(), StopState::Overdue),
            (format!(".sssss{}s", replicating(59)), StopState::Overdue),
            (format!(".sssss{}s", replicating(60)), StopState::Tolerated),
            (".s??????????ss".to_owned(), StopState::Inherited),
            (format!(".sssss.{}s", "?".repeat(60)), StopState::Overdue),
        ] {
            assert_eq!(play(&seconds, Duration::ZERO), expected, "{seconds}");
        }
    }

    #[test]
    fn only_an_inherited_stop_also_waits_for_the_next_report() {
        for (seconds, expected) in [
            ("sssssss", StopState::Inherited),
            ("ssssssss", StopState::Overdue),
            (".sssss", StopState::Overdue),
        ] {
            assert_eq!(play(seconds, Duration::from_secs(3)), expected, "{seconds}");
        }
    }
}

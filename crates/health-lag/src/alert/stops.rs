//! Distinguishes a stop of replication that heals by itself from one that lasts or keeps returning. Pure.
//!
//! A restart of the leader stops its followers for some seconds. So a follower may be stopped for a tolerance in total,
//! which renews once it has replicated for a minute.

use std::time::Duration;

const RENEWAL: Duration = Duration::from_secs(60);

/// What a follower's stop means for the check and the alert.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Excuse {
    /// The follower is not stopped, or has used up its tolerance.
    #[default]
    None,
    /// The alert waits, and the check is only degraded.
    Brief,
    /// The follower has been stopped since the first sample, perhaps for long. The alert waits, but the check does not.
    NewMonitor,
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
    /// Records a sample.
    pub(crate) fn observe(
        &mut self,
        at: Duration,
        is_stopped: bool,
        tolerance: Duration,
    ) -> Excuse {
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
        if !is_stopped || self.total >= tolerance {
            Excuse::None
        } else if self.has_replicated {
            Excuse::Brief
        } else {
            Excuse::NewMonitor
        }
    }

    /// Records that samples are missing. That time has its own alert, so it counts neither as stopped nor as replicating.
    pub(crate) fn lose_track(&mut self) {
        self.phase = Phase::Unknown;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays one letter for each second: `.` replicating, `s` stopped, `?` no data. Returns the last excuse.
    fn play(seconds: &str) -> Excuse {
        let mut stops = Stops::default();
        let mut excuse = Excuse::None;
        for (second, letter) in (0..).zip(seconds.chars()) {
            let at = Duration::from_secs(second);
            match letter {
                '?' => stops.lose_track(),
                _ => excuse = stops.observe(at, letter == 's', Duration::from_secs(4)),
            }
        }
        excuse
    }

    #[test]
    fn a_follower_may_be_stopped_for_its_tolerance_between_two_minutes_of_replicating() {
        let replicating = |seconds| ".".repeat(seconds);
        for (seconds, expected) in [
            ("..".to_owned(), Excuse::None),
            (".ssss".to_owned(), Excuse::Brief),
            (".sssss".to_owned(), Excuse::None),
            ("ssss".to_owned(), Excuse::NewMonitor),
            ("sssss".to_owned(), Excuse::None),
            (".s.s.s.s".to_owned(), Excuse::Brief),
            (".s.s.s.s.s".to_owned(), Excuse::None),
            (format!(".sssss{}s", replicating(59)), Excuse::None),
            (format!(".sssss{}s", replicating(60)), Excuse::Brief),
            (".s??????????ss".to_owned(), Excuse::Brief),
            (format!(".sssss.{}s", "?".repeat(60)), Excuse::None),
        ] {
            assert_eq!(play(&seconds), expected, "{seconds}");
        }
    }
}

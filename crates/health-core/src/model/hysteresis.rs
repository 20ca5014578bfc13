//! Decides when results in a row change the status of a check. Pure.

use serde::Serialize;

use crate::model::status::Status;

/// The number of results in a row that change the status of a check.
/// [`CheckExt::thresholds`](crate::CheckExt::thresholds) sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Thresholds {
    /// How many worse results in a row lower the status; at least 1.
    pub down: u32,
    /// How many better results in a row raise the status; at least 1.
    pub up: u32,
}

impl Default for Thresholds {
    fn default() -> Self {
        Self { down: 1, up: 1 }
    }
}

impl Thresholds {
    fn needed(self, worse: bool) -> u32 {
        let threshold = if worse { self.down } else { self.up };
        threshold.max(1)
    }
}

/// The progress towards a threshold, such as 1 of 3 failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Confirmation {
    /// How many results in a row have disagreed with the status.
    pub count: u32,
    /// How many results in a row change the status.
    pub needed: u32,
}

/// The status after the thresholds, and the run of results that may change it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hysteresis {
    status: Option<Status>,
    /// Consecutive results that are all better, or all worse, than `status`.
    streak: Option<Streak>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Streak {
    worse: bool,
    length: u32,
    nearest: Status,
    last: Status,
    /// Whether the result before it was on the other side of `status`.
    reversed: bool,
}

impl Hysteresis {
    pub(crate) fn status(self) -> Option<Status> {
        self.status
    }

    /// The progress towards a threshold; `None` if the last result agreed with the status.
    pub(crate) fn confirmation(self, thresholds: Thresholds) -> Option<Confirmation> {
        self.streak.map(|streak| Confirmation {
            count: streak.length,
            needed: thresholds.needed(streak.worse),
        })
    }

    /// Whether to confirm the last result soon: it disagrees with the status. Results that
    /// alternate between better and worse are not confirmed, because that might never end.
    pub(crate) fn wants_confirmation(self) -> bool {
        self.streak
            .is_some_and(|streak| !streak.reversed || streak.length > 1)
    }

    /// Whether the last result was unhealthy, while the status is not.
    pub(crate) fn has_unconfirmed_failure(self) -> bool {
        self.streak
            .is_some_and(|streak| streak.last == Status::Unhealthy)
    }

    /// Makes the next unhealthy result reach its threshold.
    pub(crate) fn skip_to_last_failure(&mut self, thresholds: Thresholds) {
        if let Some(streak) = self.streak.as_mut().filter(|streak| streak.worse) {
            streak.length = thresholds.needed(true) - 1;
            streak.nearest = Status::Unhealthy;
        }
    }

    /// Keeps the next unhealthy result from lengthening a streak of worse ones.
    pub(crate) fn excuse_next_failure(&mut self) {
        if let Some(streak) = self.streak.as_mut().filter(|streak| streak.worse) {
            streak.length = streak.length.saturating_sub(1);
        }
    }

    /// The first result applies at once. Then: `down` consecutive results worse
    /// than the status lower it to the mildest of them, `up`
    /// consecutive better ones raise it to the worst of them.
    pub(crate) fn observe(self, raw: Status, thresholds: Thresholds) -> Self {
        let Some(status) = self.status.filter(|status| *status != raw) else {
            return Self {
                status: Some(raw),
                streak: None,
            };
        };
        let worse = raw > status;
        let new_streak = Streak {
            worse,
            length: 1,
            nearest: raw,
            last: raw,
            reversed: false,
        };
        let streak = match self.streak {
            Some(run) if run.worse == worse => Streak {
                length: run.length.saturating_add(1),
                nearest: if worse {
                    run.nearest.min(raw)
                } else {
                    run.nearest.max(raw)
                },
                last: raw,
                ..run
            },
            previous => Streak {
                reversed: previous.is_some(),
                ..new_streak
            },
        };
        if streak.length < thresholds.needed(worse) {
            return Self {
                status: Some(status),
                streak: Some(streak),
            };
        }
        // If the last result differs from the new status too, it begins the next streak.
        Self {
            status: Some(streak.nearest),
            streak: (raw != streak.nearest).then_some(new_streak),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Status::{Degraded as D, Healthy as H, Unhealthy as U};

    fn run(results: &[Status], down: u32, up: u32) -> Vec<Status> {
        let mut state = Hysteresis::default();
        results
            .iter()
            .map(|raw| {
                state = state.observe(*raw, Thresholds { down, up });
                state.status().unwrap()
            })
            .collect()
    }

    #[test]
    fn tables() {
        assert_eq!(run(&[U], 3, 2), [U], "the first result applies at once");
        assert_eq!(
            run(&[H, U, H, D], 1, 1),
            [H, U, H, D],
            "1 and 1 follow the raw status"
        );
        assert_eq!(run(&[H, U, U, U], 3, 2), [H, H, H, U]);
        assert_eq!(
            run(&[H, U, D, U], 3, 2),
            [H, H, H, D],
            "down: the mildest of them"
        );
        assert_eq!(run(&[U, H, D], 3, 2), [U, U, D], "up: the worst of them");
        assert_eq!(
            run(&[H, U, U, H, U, U], 3, 2),
            [H; 6],
            "an equal result breaks the run"
        );
        assert_eq!(
            run(&[D, U, H, U, H], 2, 2),
            [D; 5],
            "a better one breaks a worse run"
        );
        assert_eq!(
            run(&[H, U, D, U, U, U], 3, 1),
            [H, H, H, D, D, U],
            "then again from the new status, with the result that went beyond it"
        );
        assert_eq!(run(&[H, U], 0, 0), [H, U], "zero reads as one");
    }

    #[test]
    fn what_is_confirmed_soon() {
        let thresholds = Thresholds { down: 3, up: 2 };
        for (results, expected, soon) in [
            (&[H][..], None, false),
            (&[U], None, false),
            (&[H, U], Some((1, 3)), true),
            (&[H, U, U], Some((2, 3)), true),
            (&[H, U, U, U], None, false),
            (&[H, U, D, U], Some((1, 3)), true),
            (&[H, U, H], None, false),
            (&[U, H], Some((1, 2)), true),
            (&[D, U], Some((1, 3)), true),
            (&[D, U, H], Some((1, 2)), false),
            (&[D, U, H, U], Some((1, 3)), false),
            (&[D, U, H, U, U], Some((2, 3)), true),
        ] {
            let state = results.iter().fold(Hysteresis::default(), |state, raw| {
                state.observe(*raw, thresholds)
            });
            let confirmation = state.confirmation(thresholds);
            let shown = confirmation.map(|progress| (progress.count, progress.needed));
            assert_eq!(shown, expected, "{results:?}");
            assert_eq!(state.wants_confirmation(), soon, "{results:?}");
        }
    }
}

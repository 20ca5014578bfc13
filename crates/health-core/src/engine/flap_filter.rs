//! Detects that a status flaps, and then passes on a summary instead of each change.

use std::mem::{replace, take};
use std::time::Duration;

use crate::model::moment::Moment;

/// Changes belong to one burst while they are less than this apart. It is also the time between two
/// summaries.
const WINDOW: Duration = Duration::from_secs(10);
/// This many changes of a burst are told at once. With the next one the status counts as flapping.
const MAX_BURST: u32 = 6;

/// What an observed status means for the timeline and for the log.
#[derive(Debug)]
pub(super) struct Observation<S> {
    /// The status that was observed before, if it differs.
    pub(super) changed_from: Option<S>,
    /// Whether earlier changes are still waiting for their summary.
    pub(super) continues_summary: bool,
    /// If the status is to be told now: the status that was told last, and the number of changes
    /// since.
    pub(super) told: Option<(S, u32)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct FlapFilter<S> {
    /// The status that was told last, and when.
    told: S,
    told_at: Option<Moment>,
    present: S,
    /// The status that was observed last. Unlike `present`, a [skip](Self::skip) keeps it.
    observed: S,
    changed_at: Moment,
    /// The number of changes in the current burst.
    burst: u32,
    /// The number of changes that have not been told.
    untold: u32,
}

impl<S: Copy + PartialEq> FlapFilter<S> {
    /// `status` is what a reader assumes before anything is told.
    pub(super) fn new(status: S) -> Self {
        Self {
            told: status,
            told_at: None,
            present: status,
            observed: status,
            changed_at: Moment(0),
            burst: 0,
            untold: 0,
        }
    }

    /// Whether nothing has been told yet.
    pub(super) fn is_new(&self) -> bool {
        self.told_at.is_none()
    }

    /// Records the present status. Call it for each change, and when a summary is
    /// [due](Self::due).
    pub(super) fn observe(&mut self, status: S, now: Moment) -> Observation<S> {
        let before = replace(&mut self.observed, status);
        let continues_summary = self.untold > 0;
        Observation {
            changed_from: (before != status).then_some(before),
            continues_summary,
            told: self.filter(status, now),
        }
    }

    fn filter(&mut self, status: S, now: Moment) -> Option<(S, u32)> {
        if status != self.present {
            let is_same_burst = now.since(self.changed_at) < WINDOW;
            self.burst = if is_same_burst {
                self.burst.saturating_add(1)
            } else {
                1
            };
            self.untold = self.untold.saturating_add(1);
            self.present = status;
            self.changed_at = now;
        }
        if now < self.due() {
            return None;
        }
        self.told_at = Some(now);
        Some((replace(&mut self.told, status), take(&mut self.untold)))
    }

    /// When the present status is to be told.
    pub(super) fn due(&self) -> Moment {
        match self.told_at {
            _ if self.untold == 0 => Moment::NEVER,
            Some(at) if self.burst > MAX_BURST => at.after(WINDOW),
            _ => Moment(0),
        }
    }

    /// Passes over a status that is not worth telling. The next one is compared with the status
    /// that was told last.
    pub(super) fn skip(&mut self) {
        self.present = self.told;
        self.untold = 0;
    }

    /// Ends the burst, so that untold changes are due at once.
    pub(super) fn reset(&mut self) {
        self.burst = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes one status per second: `.` repeats the last one, `?` is skipped, and `!` resets the
    /// filter. Returns what is told, as second, previous status, status and number of changes.
    fn told(statuses: &str) -> String {
        let mut filter = FlapFilter::new('h');
        let mut status = 'h';
        let mut lines = Vec::new();
        for (second, step) in (0..).zip(statuses.chars()) {
            match step {
                '.' => {}
                '!' => filter.reset(),
                _ => status = step,
            }
            let now = Moment(0).after(Duration::from_secs(second));
            if status == '?' {
                filter.skip();
            } else if let Some((from, count)) = filter.observe(status, now).told {
                lines.push(format!("{second}:{from}{status}{count}"));
            }
            assert!(now < filter.due(), "{statuses}: overdue at {second} s");
        }
        lines.join(" ")
    }

    #[test]
    fn a_change_is_told_at_once() {
        for (statuses, expected) in [
            ("h...", ""),
            ("uh", "0:hu1 1:uh1"),
            (".du.h", "1:hd1 2:du1 4:uh1"),
            ("u?u?h", "0:hu1 4:uh1"),
        ] {
            assert_eq!(told(statuses), expected, "{statuses}");
        }
    }

    #[test]
    fn flapping_is_summarized_and_its_last_status_is_told() {
        let burst = "0:hu1 1:uh1 2:hu1 3:uh1 4:hu1 5:uh1";
        for (statuses, expected) in [
            ("u..............", "15:hu1"),
            ("uhd............", "15:hd3"),
            ("uh.............", "15:hh2"),
            ("uhuhuhuhuhuhu..........", "15:hh10 25:hu3"),
            ("uhu!", "9:hu3"),
            ("uhu?............u", "22:hu1"),
            // After a calm window, changes are told at once again.
            (".........uh", "15:hu1 16:uh1"),
            ("........uh", "15:hh2"),
        ] {
            let statuses = format!("uhuhuh{statuses}");
            assert_eq!(told(&statuses), format!("{burst} {expected}"), "{statuses}");
        }
    }
}

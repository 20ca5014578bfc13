//! A pure state machine that decides which changes of a state are logged.
//!
//! There is at most one line per [`LOG_INTERVAL`]. The first change is logged at once. Later ones are counted until the time
//! is over, and then the present state is logged, if it differs from that in the last line. So each state that lasts is
//! logged.

use std::time::Duration;

use crate::model::moment::Moment;

/// The minimum time between two lines about the same thing.
pub(crate) const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// One line: the state that was logged last, and how many changes were not logged since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Change<S> {
    pub(crate) from: S,
    pub(crate) suppressed: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct TransitionLog<S> {
    logged: S,
    present: S,
    /// When the last line was written.
    at: Option<Moment>,
    /// Changes since the last line.
    changes: u32,
}

impl<S: Copy + PartialEq> TransitionLog<S> {
    /// `state` is what a reader of the log assumes without any line.
    pub(crate) fn new(state: S) -> Self {
        Self {
            logged: state,
            present: state,
            at: None,
            changes: 0,
        }
    }

    /// Whether no line was written yet.
    pub(crate) fn is_new(&self) -> bool {
        self.at.is_none()
    }

    /// The state that was logged last.
    pub(crate) fn logged(&self) -> S {
        self.logged
    }

    /// Treats `state` as logged: a reader of the log assumes it.
    pub(crate) fn assume(&mut self, state: S) {
        (self.logged, self.present, self.changes) = (state, state, 0);
    }

    /// Drops the line that is due.
    pub(crate) fn drop_due(&mut self) {
        self.present = self.logged;
    }

    /// Holds lines back as if one had just been written.
    pub(crate) fn hold(&mut self, now: Moment) {
        self.at = Some(now);
    }

    /// Lets the next change be logged at once, however soon it comes after the last line.
    pub(crate) fn release(&mut self) {
        self.at = None;
    }

    /// Records the present state; `Some` if it is to be logged now. To be called at each
    /// change, and when [`due`](Self::due).
    pub(crate) fn observe(&mut self, state: S, now: Moment) -> Option<Change<S>> {
        if state != self.present {
            self.present = state;
            self.changes = self.changes.saturating_add(1);
        }
        self.due().filter(|due| *due <= now)?;
        self.at = Some(now);
        Some(Change {
            from: std::mem::replace(&mut self.logged, state),
            suppressed: std::mem::take(&mut self.changes).saturating_sub(1),
        })
    }

    /// When the present state is to be logged; `None` if the last line named it.
    pub(crate) fn due(&self) -> Option<Moment> {
        (self.present != self.logged)
            .then(|| self.at.map_or(Moment(0), |at| at.after(LOG_INTERVAL)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is observed when, in seconds, and the line that is written then: the state it
    /// comes from, and how many changes were suppressed.
    type Case<'a> = (&'a str, &'a [(u64, char, Option<(char, u32)>)]);

    #[test]
    fn logged_late_if_it_lasts() {
        let cases: &[Case<'_>] = &[
            (
                "changes far apart are logged at once",
                &[
                    (5, 'u', Some(('h', 0))),
                    (60, 'h', Some(('u', 0))),
                    (90, 'h', None),
                ],
            ),
            (
                "a change soon after another is logged late if it lasts",
                &[
                    (0, 'u', Some(('h', 0))),
                    (3, 'h', None),
                    (10, 'h', Some(('u', 0))),
                ],
            ),
            (
                "a state that came back has its line already",
                &[
                    (0, 'u', Some(('h', 0))),
                    (3, 'h', None),
                    (5, 'u', None),
                    (10, 'u', None),
                    (40, 'h', Some(('u', 2))),
                ],
            ),
            (
                "flapping costs a line in ten seconds",
                &[
                    (0, 'u', Some(('h', 0))),
                    (4, 'h', None),
                    (8, 'u', None),
                    (12, 'h', Some(('u', 2))),
                    (16, 'u', None),
                    (20, 'h', None),
                    (24, 'u', Some(('h', 2))),
                ],
            ),
            (
                "the last of several states is logged",
                &[
                    (0, 'd', Some(('h', 0))),
                    (1, 'u', None),
                    (2, '?', None),
                    (10, '?', Some(('d', 1))),
                ],
            ),
        ];
        for (story, steps) in cases {
            let mut log = TransitionLog::new('h');
            for (second, state, expected) in *steps {
                let line = log.observe(*state, Moment(second * 1_000_000_000));
                let expected = expected.map(|(from, suppressed)| Change { from, suppressed });
                assert_eq!(line, expected, "{story}: {state} at {second} s");
                let due = log.due().map(|due| due.0 / 1_000_000_000);
                assert!(
                    due.is_none_or(|due| due > *second && due <= second + 10),
                    "{story}: due at {due:?}"
                );
            }
        }
    }

    #[test]
    fn what_is_due_is_the_present_state() {
        let mut log = TransitionLog::new('h');
        assert_eq!((log.due(), log.is_new()), (None, true));
        assert!(log.observe('u', Moment(5)).is_some());
        assert_eq!((log.due(), log.is_new()), (None, false));
        assert_eq!(log.observe('h', Moment(6)), None);
        assert_eq!(log.due(), Some(Moment(5).after(LOG_INTERVAL)));
        assert_eq!(log.observe('u', Moment(7)), None);
        assert_eq!(log.due(), None);

        let mut log = TransitionLog::new('s');
        log.hold(Moment(5));
        assert_eq!(log.observe('d', Moment(5)), None);
        assert_eq!(log.due(), Some(Moment(5).after(LOG_INTERVAL)));
        log.assume('h');
        assert_eq!((log.due(), log.logged()), (None, 'h'));

        let mut log = TransitionLog::new('h');
        assert!(log.observe('u', Moment(5)).is_some());
        assert_eq!(log.observe('h', Moment(6)), None);
        log.drop_due();
        assert_eq!((log.due(), log.logged()), (None, 'u'));
        assert!(log.observe('h', Moment(5).after(LOG_INTERVAL)).is_some());
    }
}

//! Decides from its attempts whether a worker is working, failing or hung. Pure.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use crate::human_duration::HumanDuration;
use crate::sanitize::breaks_line;

/// The shortest and the longest time between two observations of a worker.
const MIN_TICK: Duration = Duration::from_millis(10);
const MAX_TICK: Duration = Duration::from_secs(1);
/// A worker's attempts may be silent for this many timeouts. Only a restart repairs a deadlock or a
/// silent connection.
const TIMEOUTS_UNTIL_HUNG: u32 = 10;

/// What an attempt does, in the user's words, such as `send a mail`. It is displayed on one line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Action(pub(super) &'static str);

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut chars = self.0.chars();
        chars.try_for_each(|c| f.write_char(if breaks_line(c) { ' ' } else { c }))
    }
}

/// The state of a worker, as its supervisor reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerState {
    /// The worker works or waits.
    Working,
    /// An attempt has failed or is overdue. The text completes a sentence that begins with the
    /// worker.
    Failing(String),
    /// An attempt is running, and none has begun, ended or beaten for too long.
    Hung(Hang),
}

/// Where a worker hangs, and for how long it was allowed to be silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hang {
    /// The action of the newest running attempt.
    pub action: Action,
    /// The silence that the worker has exceeded.
    pub limit: Duration,
}

/// An attempt that has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedAttempt {
    /// What the attempt tried to do.
    pub action: Action,
    /// The redacted error. It may contain a secret that redaction cannot recognize, so endpoints
    /// must not serve it.
    pub error: String,
}

/// Identifies an attempt within its worker. A later attempt has a greater id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AttemptId(u64);

/// How an attempt has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum AttemptResult {
    Succeeded,
    Failed,
    /// The job was dropped before it returned.
    Cancelled,
}

/// What a worker is doing, and what has failed.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// How many times an attempt has begun or ended.
    changes: u64,
    /// The actions of the running attempts, the newest last.
    running: BTreeMap<AttemptId, Action>,
    /// The actions whose latest result is a failure, each with the value of `changes` at that
    /// failure, and its error.
    failing: BTreeMap<Action, (u64, String)>,
}

impl Attempts {
    pub(super) fn begin(&mut self, action: Action) -> AttemptId {
        self.changes += 1;
        let id = AttemptId(self.changes);
        self.running.insert(id, action);
        id
    }

    /// Ends an attempt. `error` is kept only if the attempt has failed.
    pub(super) fn end(&mut self, id: AttemptId, result: AttemptResult, error: String) {
        self.changes += 1;
        let Some(action) = self.running.remove(&id) else {
            return;
        };
        match result {
            AttemptResult::Succeeded => _ = self.failing.remove(&action),
            AttemptResult::Failed => _ = self.failing.insert(action, (self.changes, error)),
            AttemptResult::Cancelled => {}
        }
    }

    /// The action of the newest running attempt. Of nested attempts, that is the innermost.
    pub(super) fn newest_action(&self) -> Option<Action> {
        self.running.values().next_back().copied()
    }

    /// The last failure among the actions that have not succeeded since.
    pub(super) fn last_failure(&self) -> Option<FailedAttempt> {
        let (action, (_, error)) = self.failing.iter().max_by_key(|(_, (at, _))| *at)?;
        Some(FailedAttempt {
            action: *action,
            error: error.clone(),
        })
    }
}

/// Times the attempts of a worker. It counts ticks and reads no clock, so a suspension of the
/// process counts as one tick, however long it lasts.
#[derive(Debug)]
pub struct HangDetector {
    timeout: Duration,
    /// The worker's counters at the last observation.
    beats: usize,
    changes: u64,
    /// For each running attempt, the time since it began or since the last beat.
    ages: BTreeMap<AttemptId, Duration>,
    /// The time since any attempt began, ended or beat.
    silence: Duration,
}

impl HangDetector {
    /// A detector for a worker whose attempts are overdue after `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            beats: 0,
            changes: 0,
            ages: BTreeMap::new(),
            silence: Duration::ZERO,
        }
    }

    /// The time between two observations.
    pub fn tick(&self) -> Duration {
        (self.timeout / 10).clamp(MIN_TICK, MAX_TICK)
    }

    /// For how long the oldest running attempt has run without a beat.
    pub fn oldest_attempt(&self) -> Duration {
        self.ages.values().copied().max().unwrap_or_default()
    }

    /// Advances the clocks by one tick, and returns the state of a worker that has beaten `beats`
    /// times so far.
    pub(super) fn observe(&mut self, attempts: &Attempts, beats: usize) -> WorkerState {
        let tick = self.tick();
        if beats != self.beats {
            self.ages.clear();
        }
        let age = |id| self.ages.get(id).map_or(Duration::ZERO, |age| *age + tick);
        self.ages = attempts.running.keys().map(|id| (*id, age(id))).collect();
        if beats == self.beats && attempts.changes == self.changes {
            self.silence += tick;
        } else {
            self.silence = Duration::ZERO;
        }
        self.beats = beats;
        self.changes = attempts.changes;
        self.judge(attempts)
    }

    fn judge(&self, attempts: &Attempts) -> WorkerState {
        let timeout = self.timeout;
        let limit = timeout.saturating_mul(TIMEOUTS_UNTIL_HUNG);
        if let Some(action) = attempts.newest_action()
            && self.silence >= limit
        {
            return WorkerState::Hung(Hang { action, limit });
        }
        let mut problems = Vec::new();
        if let Some((id, _)) = self.ages.iter().rfind(|(_, age)| **age >= timeout)
            && let Some(action) = attempts.running.get(id)
        {
            let timeout = HumanDuration(timeout);
            problems.push(format!("has been trying to {action} for over {timeout}"));
        }
        let failures = attempts.failing.keys();
        problems.extend(failures.map(|action| format!("failed to {action}")));
        if problems.is_empty() {
            WorkerState::Working
        } else {
            WorkerState::Failing(problems.join(", and "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays the events of a worker, and describes its last state.
    ///
    /// `+read` begins an attempt. `ok`, `error` and `cancel` end the newest one. A number stands
    /// for one observation, and then that many ticks of 1 s.
    fn play(events: &'static str, timeout: Duration) -> String {
        let mut detector = HangDetector::new(timeout);
        let mut attempts = Attempts::default();
        let mut running = Vec::new();
        let mut beats = 0;
        let mut state = None;
        for event in events.split_whitespace() {
            let mut end = |result| attempts.end(running.pop().unwrap(), result, String::new());
            match event {
                "beat" => beats += 1,
                "ok" => end(AttemptResult::Succeeded),
                "error" => end(AttemptResult::Failed),
                "cancel" => end(AttemptResult::Cancelled),
                _ if event.starts_with('+') => running.push(attempts.begin(Action(&event[1..]))),
                ticks => {
                    for _ in 0..=ticks.parse::<u32>().unwrap() {
                        state = Some(detector.observe(&attempts, beats));
                    }
                }
            }
        }
        match state.unwrap() {
            WorkerState::Working => "working".to_owned(),
            WorkerState::Failing(problem) => problem,
            WorkerState::Hung(hang) => format!("hung in {} after {:?}", hang.action, hang.limit),
        }
    }

    #[test]
    fn the_state_follows_from_the_attempts_and_their_clocks() {
        const READ_IS_OVERDUE: &str = "has been trying to read for over 10 s";
        const SEND_IS_OVERDUE: &str = "has been trying to send for over 10 s";
        #[rustfmt::skip]
        let cases = [
            // The time outside of an attempt does not count.
            ("999", "working"),
            ("999 +read 9", "working"),
            ("+read 99 ok 999", "working"),
            ("+read 99 cancel 999", "working"),
            // A failure lasts until the same action succeeds.
            ("+send error 0", "failed to send"),
            ("+send error 999", "failed to send"),
            ("+send error +send ok 0", "working"),
            ("+send error +read ok 0", "failed to send"),
            ("+send error +read error +send error 0", "failed to read, and failed to send"),
            ("+send error +send 9", "failed to send"),
            ("+send error +send cancel 0", "failed to send"),
            // One attempt at a time.
            ("+read 9", "working"),
            ("+read 10", READ_IS_OVERDUE),
            ("+read 9 ok +read 9", "working"),
            ("+send error +read 99", "has been trying to read for over 10 s, and failed to send"),
            ("+read 100", "hung in read after 100s"),
            // Each attempt is overdue by its own clock.
            ("+read +send 10", SEND_IS_OVERDUE),
            ("+read 5 +send 5", READ_IS_OVERDUE),
            ("+read 5 +send ok 5", READ_IS_OVERDUE),
            ("+send 5 +send ok 5", SEND_IS_OVERDUE),
            ("+read +send +read ok 10", SEND_IS_OVERDUE),
            // A beat restarts all clocks.
            ("+read +send 99 beat 9", "working"),
            ("+read 99 beat 10", READ_IS_OVERDUE),
            ("+read 99 beat 100", "hung in read after 100s"),
            // The worker is hung only if no attempt begins or ends.
            ("+read 99 +send 99", SEND_IS_OVERDUE),
            ("+read +send 99 ok 99", READ_IS_OVERDUE),
            ("+read +send 99 cancel 99", READ_IS_OVERDUE),
            ("+read 99 +send 100", "hung in send after 100s"),
            ("+read +send 99 ok 100", "hung in read after 100s"),
        ];
        for (events, expected) in cases {
            assert_eq!(play(events, Duration::from_secs(10)), expected, "{events}");
        }
    }

    #[test]
    fn the_last_failure_is_that_of_an_action_that_has_not_succeeded_since() {
        use AttemptResult::{Cancelled, Failed, Succeeded};
        let mut attempts = Attempts::default();

        for (action, result, error, expected) in [
            ("send", Succeeded, "", None),
            ("send", Failed, "refused", Some("refused")),
            ("read", Failed, "locked", Some("locked")),
            ("send", Failed, "reset", Some("reset")),
            ("send", Cancelled, "", Some("reset")),
            ("send", Succeeded, "", Some("locked")),
            ("read", Succeeded, "", None),
        ] {
            let id = attempts.begin(Action(action));
            attempts.end(id, result, error.to_owned());
            let last = attempts.last_failure().map(|failure| failure.error);
            assert_eq!(last.as_deref(), expected, "{action} {result:?}");
        }
    }

    #[test]
    fn the_longest_timeout_does_not_overflow() {
        assert_eq!(play("+read 1", Duration::MAX), "working");
    }
}

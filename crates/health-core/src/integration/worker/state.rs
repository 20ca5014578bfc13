//! Decides whether a worker is working, failing or hung. Pure.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// The shortest and the longest time between two observations of a worker.
const MIN_TICK: Duration = Duration::from_millis(10);
const MAX_TICK: Duration = Duration::from_secs(1);
/// An attempt may be silent for this many timeouts. Only a restart repairs a deadlock or a silent connection.
const TIMEOUTS_PER_ATTEMPT: u32 = 10;

/// The state of a worker, as its supervisor reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WorkerState {
    /// The worker works or waits.
    Working,
    /// An attempt has failed or is overdue. The text completes a sentence that begins with the worker.
    Failing(String),
    /// The worker has been silent for too long.
    Hung(Hang),
}

/// Where a worker hangs, and for how long it was allowed to be silent there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hang {
    /// Where the worker is.
    pub location: WorkerLocation,
    /// The silence that the worker has exceeded.
    pub limit: Duration,
}

/// The part of its loop in which a busy worker is. `Display` completes "the worker was …".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerLocation {
    /// In `wait`, although the worker must stop.
    Wait,
    /// In an attempt with this action.
    Attempt(&'static str),
    /// Anywhere else.
    Job,
}

impl fmt::Display for WorkerLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wait => f.write_str(
                "in `wait`, for example on a channel that still had a sender or was full",
            ),
            Self::Attempt(action) => write!(f, "in an attempt to {action}"),
            Self::Job => f.write_str("in a job"),
        }
    }
}

/// What a worker is doing, and what has failed.
#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// Whether the worker is in `wait`, although it must stop.
    pub(super) is_in_last_wait: bool,
    /// The actions of the running attempts, the newest last. Attempts may be nested or joined.
    running: Vec<&'static str>,
    /// The actions whose latest attempt has failed.
    failing: BTreeSet<&'static str>,
}

impl Jobs {
    pub(super) fn begin_attempt(&mut self, action: &'static str) {
        self.running.push(action);
    }

    pub(super) fn end_attempt(&mut self, action: &'static str) {
        if let Some(index) = self.running.iter().rposition(|other| *other == action) {
            self.running.remove(index);
        }
    }

    pub(super) fn record_success(&mut self, action: &'static str) {
        self.failing.remove(action);
    }

    pub(super) fn record_failure(&mut self, action: &'static str) {
        self.failing.insert(action);
    }

    pub(super) fn location(&self) -> WorkerLocation {
        match self.running.last() {
            Some(action) => WorkerLocation::Attempt(action),
            None if self.is_in_last_wait => WorkerLocation::Wait,
            None => WorkerLocation::Job,
        }
    }

    /// The state of a worker with this `timeout` that has shown no progress for `silence`.
    pub(super) fn judge(&self, silence: Duration, timeout: Duration) -> WorkerState {
        let location = self.location();
        let limit = match location {
            WorkerLocation::Attempt(_) => timeout.saturating_mul(TIMEOUTS_PER_ATTEMPT),
            WorkerLocation::Wait | WorkerLocation::Job => timeout,
        };
        if silence >= limit {
            return WorkerState::Hung(Hang { location, limit });
        }
        let mut problems = Vec::new();
        if let WorkerLocation::Attempt(action) = location
            && silence >= timeout
        {
            problems.push(format!("has been trying to {action} for over {timeout:?}"));
        }
        let failures = self.failing.iter();
        problems.extend(failures.map(|action| format!("failed to {action}")));
        if problems.is_empty() {
            WorkerState::Working
        } else {
            WorkerState::Failing(problems.join(", and "))
        }
    }
}

/// Measures for how long a worker has been silent. It counts ticks and reads no clock, so a suspension of the process
/// counts as one tick, however long it lasts.
#[derive(Debug)]
pub struct HangDetector {
    timeout: Duration,
    beats: Option<usize>,
    silence: Duration,
}

impl HangDetector {
    /// A detector for a worker that may be silent for `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            beats: None,
            silence: Duration::ZERO,
        }
    }

    /// The time between two observations.
    pub fn tick(&self) -> Duration {
        (self.timeout / 10).clamp(MIN_TICK, MAX_TICK)
    }

    /// Records the number of the worker's beats, which is `None` while the worker is idle. Returns its state.
    pub(super) fn observe(&mut self, beats: Option<usize>, jobs: &Jobs) -> WorkerState {
        if beats.is_some() && beats == self.beats {
            self.silence += self.tick();
        } else {
            self.silence = Duration::ZERO;
        }
        self.beats = beats;
        jobs.judge(self.silence, self.timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_hung_after_ten_silent_ticks() {
        // A character for each tick: the number of beats, or `.` for idle.
        for (ticks, expected) in [
            ("000000000000", Some(10)),
            ("00000000001111111111", None),
            ("....................", None),
            ("00000.111111111111", Some(16)),
        ] {
            let mut detector = HangDetector::new(Duration::from_secs(1));
            let beats = ticks.chars().map(|tick| tick.to_string().parse().ok());
            let mut states = beats.map(|count| detector.observe(count, &Jobs::default()));
            assert_eq!(
                states.position(|state| matches!(state, WorkerState::Hung(_))),
                expected,
                "{ticks}"
            );
        }
    }

    /// Plays events such as `begin:read`. An attempt that only ends was cancelled.
    fn play(events: &'static str) -> Jobs {
        let mut jobs = Jobs::default();
        for event in events.split_whitespace() {
            match event.split_once(':').unwrap() {
                ("begin", action) => jobs.begin_attempt(action),
                ("end", action) => jobs.end_attempt(action),
                ("ok", action) => jobs.record_success(action),
                ("error", action) => jobs.record_failure(action),
                _ => panic!("{event}"),
            }
        }
        jobs
    }

    #[test]
    fn the_state_follows_from_the_attempts_and_the_silence() {
        // The timeout is 10 s.
        #[rustfmt::skip]
        let cases = [
            ("", 9, "working"),
            ("", 10, "hung in a job after 10s"),
            ("error:send", 0, "failed to send"),
            ("error:send", 10, "hung in a job after 10s"),
            ("error:send ok:send", 0, "working"),
            ("error:send ok:read", 0, "failed to send"),
            ("error:send error:read error:send", 0, "failed to read, and failed to send"),
            ("error:send begin:send", 9, "failed to send"),
            ("error:send begin:send end:send", 0, "failed to send"),
            ("begin:read", 9, "working"),
            ("begin:read", 10, "has been trying to read for over 10s"),
            ("error:send begin:read", 99, "has been trying to read for over 10s, and failed to send"),
            ("begin:read", 100, "hung in an attempt to read after 100s"),
            ("begin:read end:read", 10, "hung in a job after 10s"),
            // Nested and joined attempts.
            ("begin:read begin:send", 10, "has been trying to send for over 10s"),
            ("begin:read begin:send end:send", 10, "has been trying to read for over 10s"),
            ("begin:read begin:send begin:read end:read", 10, "has been trying to send for over 10s"),
            ("begin:send begin:send end:send", 10, "has been trying to send for over 10s"),
        ];
        for (events, silence, expected) in cases {
            let state = play(events).judge(Duration::from_secs(silence), Duration::from_secs(10));
            let actual = match state {
                WorkerState::Working => "working".to_owned(),
                WorkerState::Failing(problem) => problem,
                WorkerState::Hung(hang) => format!("hung {} after {:?}", hang.location, hang.limit),
            };
            assert_eq!(actual, expected, "{events}, silent for {silence} s");
        }
    }

    #[test]
    fn the_longest_timeout_does_not_overflow() {
        let state = play("begin:read").judge(MAX_TICK, Duration::MAX);
        assert_eq!(state, WorkerState::Working);
    }
}

//! One check or reporter: its evidence, its status and its schedule.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::{Notify, oneshot};

use crate::model::history::History;
use crate::model::hysteresis::Hysteresis;
use crate::model::moment::{Moment, Now};
use crate::model::spec::Spec;
use crate::model::state::CheckState;
use crate::model::status::{Cause, CheckStatus, Impact, Lifecycle, Probe, Probes, Status};
use crate::sanitize::Sanitized;

use super::effect::LogLine;
use super::transition_log::{Change, TransitionLog};

/// Identifies one registration: a number from 0. A later one of the same name has another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key(pub(super) u64);

/// Names of checks, sorted.
pub(super) type Names = BTreeSet<Arc<str>>;

/// If a heartbeat's deadline is noticed this late, the whole process was suspended. The reporter then gets another
/// heartbeat period.
const SUSPENSION: Duration = Duration::from_millis(250);

/// If a check blocks its thread, the engine reports the timeout this long after the deadline.
pub(super) const TIMEOUT_GRACE: Duration = Duration::from_millis(100);

/// A run in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) began: Moment,
    pub(super) deadline: Moment,
    /// Its result does not count any more.
    pub(super) abandoned: bool,
}

/// The heartbeat of a reporter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Heartbeat {
    NotExpected,
    Due(Moment),
    Missed,
}

/// Whether there is a result that counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validity {
    /// There is no result yet. From the given moment, the check counts as unknown.
    Pending(Moment),
    /// The first result is late.
    Missing,
    /// The latest result counts until then.
    Valid(Moment),
    /// The latest result is too old.
    Stale,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: Key,
    pub(super) name: Arc<str>,
    pub(super) spec: Arc<Spec>,
    /// What readers see.
    pub(super) state: Arc<CheckState>,
    pub(super) history: History,
    /// The probes and groups in which it counts, each with its impact there.
    pub(super) memberships: Vec<(usize, Impact)>,
    pub(super) enabled: bool,
    pub(super) validity: Validity,
    heartbeat: Heartbeat,
    hysteresis: Hysteresis,
    /// How many runs in a row have left its status unhealthy. A success below the threshold counts too, so that a
    /// flapping check backs off.
    pub(super) unhealthy_runs: u32,
    /// The cause of the latest result.
    cause: Cause,
    /// The private error of the latest result, for the log.
    error: Option<String>,
    /// Whether it was ever healthy or degraded. A replacement inherits this.
    pub(super) has_passed: bool,
    /// The status of a reporter that is stopping or whose handle was dropped.
    pub(super) ending: Option<CheckStatus>,
    pub(super) log: TransitionLog<CheckStatus>,

    /// When its timer fires; `NEVER` if it has none.
    pub(super) timer: Moment,
    /// Wakes the task of the check when its schedule changes.
    pub(super) wake: Arc<Notify>,
    pub(super) run: Option<Run>,
    pub(super) started_runs: u64,
    /// Selects its slot in the schedule, so that not all checks start at once.
    pub(super) index: u64,
    /// When it starts next by its schedule.
    pub(super) starts_at: Moment,
    /// A caller has requested a run that has not started yet.
    pub(super) requested: bool,
    /// Callers that wait for the next result.
    pub(super) waiting: Vec<oneshot::Sender<Arc<CheckState>>>,
}

impl Entry {
    /// A disabled entry.
    pub(super) fn new(key: Key, spec: Spec, reporter: bool, since: SystemTime) -> Self {
        let status = if reporter {
            CheckStatus::Starting
        } else {
            CheckStatus::Unknown
        };
        let spec = Arc::new(spec);
        Self {
            key,
            name: spec.name.as_str().into(),
            history: History::new(spec.history),
            state: Arc::new(CheckState::new(&spec, reporter, status, since)),
            spec,
            memberships: Vec::new(),
            enabled: false,
            validity: Validity::Pending(Moment::NEVER),
            heartbeat: Heartbeat::NotExpected,
            hysteresis: Hysteresis::default(),
            unhealthy_runs: 0,
            cause: Cause::Pending,
            error: None,
            has_passed: false,
            ending: None,
            log: TransitionLog::new(status),
            timer: Moment::NEVER,
            wake: Arc::default(),
            run: None,
            started_runs: 0,
            index: 0,
            starts_at: Moment::NEVER,
            requested: false,
            waiting: Vec::new(),
        }
    }

    pub(super) fn is_reporter(&self) -> bool {
        self.state.reporter
    }

    pub(super) fn has_result(&self) -> bool {
        matches!(self.validity, Validity::Valid(_) | Validity::Stale)
    }

    /// Whether it is a critical or startup check that has never passed, so that the node is not ready.
    pub(super) fn holds_readiness(&self) -> bool {
        let is_critical = self.spec.impact == Impact::Critical && self.spec.probes != Probes::NONE;
        self.enabled && !self.has_passed && (is_critical || self.is_for_startup())
    }

    pub(super) fn is_for_startup(&self) -> bool {
        self.spec.probes.contains(Probe::Startup)
    }

    /// Whether the node is shown as starting because of it. A critical check that has failed makes the node unhealthy
    /// instead, and the startup probe passes: a restart would not repair a dependency.
    pub(super) fn is_awaited(&self) -> bool {
        self.holds_readiness() && (self.is_for_startup() || !self.has_result())
    }

    /// When its result expires, or its first result is late; `None`: never.
    pub(super) fn expires(&self) -> Option<Moment> {
        match self.validity {
            Validity::Pending(at) | Validity::Valid(at) if self.enabled && at != Moment::NEVER => {
                Some(at)
            }
            _ => None,
        }
    }

    /// When the run in progress counts as timed out, even if its task is blocked.
    pub(super) fn run_overdue_at(&self) -> Option<Moment> {
        let run = self.run.filter(|run| !run.abandoned)?;
        Some(run.deadline.after(TIMEOUT_GRACE))
    }

    /// When something is due next.
    pub(super) fn next_change(&self) -> Moment {
        [
            self.run_overdue_at(),
            self.heartbeat_due(),
            self.expires(),
            self.log.due(),
        ]
        .into_iter()
        .flatten()
        .min()
        .unwrap_or(Moment::NEVER)
    }

    fn heartbeat_due(&self) -> Option<Moment> {
        match self.heartbeat {
            Heartbeat::Due(at) if self.enabled => Some(at),
            _ => None,
        }
    }

    fn expect_heartbeat(&mut self, now: Moment) {
        self.heartbeat = match self.spec.max_age {
            Some(period) if self.is_reporter() && self.ending.is_none() => {
                Heartbeat::Due(now.after(period))
            }
            _ => Heartbeat::NotExpected,
        };
    }

    pub(super) fn expire(&mut self, now: Moment) {
        match self.heartbeat_due() {
            Some(due) if now.since(due) > SUSPENSION => self.expect_heartbeat(now),
            Some(due) if due <= now => self.heartbeat = Heartbeat::Missed,
            _ => {}
        }
        if self.expires().is_some_and(|at| at <= now) {
            self.validity = if self.has_result() {
                Validity::Stale
            } else {
                Validity::Missing
            };
        }
    }

    /// Expects the first result. If `unknown` is set, the check counts as unknown until then. Otherwise
    /// it does not count during a grace period.
    pub(super) fn expect_result(&mut self, unknown: bool, now: Moment) {
        if !self.has_result() {
            self.expect_heartbeat(now);
            let grace = self
                .spec
                .initial_delay
                .saturating_add(self.spec.jitter)
                .saturating_add(self.spec.timeout);
            self.validity = if unknown {
                Validity::Missing
            } else {
                Validity::Pending(now.after(grace))
            };
        }
    }

    /// Drops the results when the check is enabled or disabled. A reporter that is stopping, that has
    /// no handle, or that has no heartbeat may never report again, so its last report stays.
    pub(super) fn forget(&mut self) {
        let lasts = self.is_reporter() && self.validity == Validity::Valid(Moment::NEVER);
        if self.ending.is_none() && !lasts {
            self.heartbeat = Heartbeat::NotExpected;
            self.hysteresis = Hysteresis::default();
            self.unhealthy_runs = 0;
            self.validity = Validity::Pending(Moment::NEVER);
        }
    }

    /// Records a result.
    pub(super) fn record(&mut self, result: Sanitized, latency: Option<Duration>, now: Now) {
        let Sanitized {
            mut outcome,
            details_dropped,
            error,
        } = result;
        if let Some(took) = latency
            && let Some((status, limit)) = self.spec.judge_latency(took)
            && status > outcome.status
        {
            outcome.status = status;
            outcome.message = format!("slow: took {took:.1?}, limit {limit:?}").into();
        }
        let status = outcome.status;
        self.expire(now.mono);
        if self.validity == Validity::Stale {
            self.hysteresis = Hysteresis::default();
        }
        let thresholds = self.spec.thresholds;
        self.hysteresis = self.hysteresis.observe(status, thresholds);
        self.unhealthy_runs = match self.hysteresis.effective() {
            Some(Status::Unhealthy) => self.unhealthy_runs.saturating_add(1),
            _ => 0,
        };
        self.validity = self.validity_from(now.mono);
        self.expect_heartbeat(now.mono);
        self.has_passed |= status != Status::Unhealthy;
        self.cause = outcome.cause;
        self.error = error;

        self.history
            .push(now.wall, latency.unwrap_or_default(), &outcome);
        let state = Arc::make_mut(&mut self.state);
        state.record(outcome, details_dropped, latency, now.wall);
        state.score = self.history.score();
    }

    fn validity_from(&self, now: Moment) -> Validity {
        let until = match (self.is_reporter(), self.spec.max_age) {
            (false, _) => now.after(self.spec.effective_max_age()),
            // The last status of a reporter stays: there are no more heartbeats.
            (true, Some(heartbeat)) if self.ending.is_none() => now.after(heartbeat),
            (true, _) => Moment::NEVER,
        };
        if until <= now {
            Validity::Stale
        } else {
            Validity::Valid(until)
        }
    }

    /// Extends the validity of the last report of a reporter.
    pub(super) fn beat(&mut self, now: Moment) {
        if self.has_result() {
            self.validity = self.validity_from(now);
            self.expect_heartbeat(now);
        }
    }

    /// Keeps the last report of a reporter valid forever.
    pub(super) fn freeze(&mut self) {
        if self.has_result() {
            self.validity = Validity::Valid(Moment::NEVER);
            self.heartbeat = Heartbeat::NotExpected;
        }
    }

    /// How soon the latest result should be confirmed by another run; `None`: as scheduled.
    pub(super) fn confirms_after(&self) -> Option<Duration> {
        let confirms = self.validity != Validity::Stale && self.hysteresis.wants_confirmation();
        let interval = self.spec.effective_confirm_interval()?;
        confirms.then_some(interval)
    }

    fn status_and_cause(&self) -> (CheckStatus, Cause) {
        match (self.ending, self.validity) {
            _ if !self.enabled => (CheckStatus::Unknown, Cause::Disabled),
            (Some(ending), _) => (ending, self.cause),
            _ if self.heartbeat == Heartbeat::Missed => (CheckStatus::Unhealthy, Cause::Stale),
            (None, Validity::Stale) => (CheckStatus::Unknown, Cause::Stale),
            (None, Validity::Valid(_)) => (self.hysteresis.effective().into(), self.cause),
            (None, _) if self.is_reporter() => (CheckStatus::Starting, Cause::Pending),
            (None, _) => (CheckStatus::Unknown, Cause::Pending),
        }
    }

    /// Updates what readers see.
    pub(super) fn update_state(&mut self, now: Now) {
        let (status, cause) = self.status_and_cause();
        let (counted, effective) = match self.validity {
            _ if !self.enabled => (false, None),
            _ if self.heartbeat == Heartbeat::Missed => (true, Some(Status::Unhealthy)),
            Validity::Pending(_) => (false, None),
            Validity::Missing | Validity::Stale => (true, None),
            Validity::Valid(_) => (true, self.hysteresis.effective()),
        };
        let confirms = self.enabled && self.ending.is_none() && self.validity != Validity::Stale;
        let confirmation = self.hysteresis.confirmation(self.spec.thresholds);
        let state = Arc::make_mut(&mut self.state);
        if status != state.status {
            state.since = now.wall;
        }
        state.enabled = self.enabled;
        state.status = status;
        state.cause = cause;
        state.counted = counted;
        state.effective = effective;
        state.confirmation = confirmation.filter(|_| confirms);
    }

    /// The line that is to be logged now, if any.
    pub(super) fn log_line(&mut self, lifecycle: Lifecycle, now: Moment) -> Option<LogLine> {
        let state = &self.state;
        // Not logged: a check that has yet to give a result, and a reporter that ends with the node.
        let is_pending = state.cause == Cause::Pending && !state.counted;
        let ends_with_node = lifecycle >= Lifecycle::Stopping && state.cause == Cause::Dropped;
        if !self.enabled || is_pending || ends_with_node || lifecycle == Lifecycle::Stopped {
            self.log.drop_due();
            return None;
        }
        // A check that is healthy at first is not logged.
        if self.log.is_new() && state.healthy() {
            self.log.assume(state.status);
            return None;
        }
        let Change { from, suppressed } = self.log.observe(state.status, now)?;
        Some(LogLine::Check {
            state: Arc::clone(state),
            from,
            error: self.error.clone(),
            suppressed,
        })
    }
}

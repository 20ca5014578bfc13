//! Holds the state of one check or reporter. That state has three parts, each derived from the one
//! before:
//!
//! 1. the latest result;
//! 2. the status after the thresholds, which changes only when enough results in a row agree;
//! 3. how it [counts](Entry::counts) for the node: with that status while the result is valid, and
//!    usually as unknown otherwise. A missed heartbeat counts as unhealthy, and a check in its
//!    grace period does not count.
//!
//! [`Validity`] decides between those cases. The [`CheckState`] only shows these parts to readers.
//!
//! # While a check starts
//!
//! Two independent properties describe a new check. A disabled check has neither.
//!
//! | the check is | while | effect |
//! |---|---|---|
//! | [pending](Entry::is_pending) | it has no result, and the first one is not late yet | its status is not logged |
//! | [awaited](Entry::is_awaited) | the node waits for it; see below | health and readiness fail as `starting` |
//!
//! The node waits only for a check that has never [passed](Entry::has_passed):
//!
//! | kind of check | awaited until | the startup probe |
//! |---|---|---|
//! | startup check | its first healthy or degraded result | fails while the check is awaited |
//! | other critical check with a probe | its first result, even an unhealthy one | depends only on the lifecycle |
//! | any other check | never awaited | depends only on the lifecycle |
//!
//! A pending check counts as unknown, except during a grace period, when it does not count at all.
//! Every pending check is in its grace period until `Health::start` is called. A check that is
//! added or enabled on a running node gets one too, unless it is awaited or replaces a failing
//! check. A group whose members are all in their grace period counts them as unknown, unless one
//! has replaced a passing check.
//!
//! A check that has not run proves nothing. If the node did not wait for a check that is registered
//! late, such as that of a migration, it could be ready before the migration has succeeded. The
//! grace period exists only so that adding a check does not briefly change the status of a healthy
//! node.
//!
//! A [waiting](CheckState::is_waiting) check shows the same cause as a pending one, but has a
//! result. It counts as unhealthy, except for liveness.
//!
//! The lifecycle changes from `Starting` to `Running` as soon as `Health::start` was called and no
//! check is awaited. The startup probe fails until then. The lifecycle never goes back: a check
//! that is awaited later fails the probes as shown above, and the node stays `Running`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::human_duration::HumanDuration;
use crate::model::history::{self, History};
use crate::model::hysteresis::Hysteresis;
use crate::model::moment::{Moment, Now};
use crate::model::spec::Spec;
use crate::model::state::CheckState;
use crate::model::status::{Cause, CheckStatus, Impact, Probe, Probes, Status};
use crate::sanitize::Sanitized;

use super::flap_filter::FlapFilter;
use super::schedule::Schedule;

/// Identifies one registration. A later one of the same name has another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key(pub(super) u64);

/// If a heartbeat's deadline is noticed this late, the whole process was suspended. The reporter
/// then gets another heartbeat period.
const SUSPENSION: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: Key,
    pub(super) spec: Arc<Spec>,
    pub(super) enabled: bool,

    latest: Option<Latest>,
    pub(super) hysteresis: Hysteresis,
    validity: Validity,
    /// When the validity ends, unless a result or a heartbeat arrives.
    deadline: Moment,
    /// Whether any result was healthy or degraded. A check that replaces this one inherits it; a
    /// reporter does not.
    pub(super) has_passed: bool,
    /// Whether it has replaced a check that was [passing](Self::is_passing), and was not disabled
    /// since.
    pub(super) replaces_passing: bool,

    /// The snapshot that readers see.
    pub(super) state: Arc<CheckState>,
    pub(super) history: History,
    pub(super) filter: FlapFilter<CheckStatus>,
    pub(super) schedule: Schedule,
}

/// The parts of the latest result that the snapshot does not always show.
#[derive(Debug)]
struct Latest {
    cause: Cause,
    /// The private error, for the log.
    error: Option<String>,
    /// The status of a reporter that is stopping or whose handle was dropped.
    ending: Option<CheckStatus>,
}

/// Whether there is a result that can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Validity {
    /// There is no result yet. The check counts as unknown, or not at all if it has a grace period.
    Pending { has_grace: bool },
    /// The latest result counts.
    Valid,
    /// The latest result is too old, or the first one is late. A heartbeat that was missed during a
    /// suspension of the process counts as this too.
    Expired,
    /// A reporter has missed its heartbeat, and counts as unhealthy.
    MissedHeartbeat,
}

/// How a check counts for probes and groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counts {
    NotAtAll,
    AsUnknown,
    As(Status),
}

/// Everything about a check that a result can change and that verdicts or the log read, apart from
/// its score and its deadline.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct VerdictInputs {
    validity: Validity,
    counts: Counts,
    status: CheckStatus,
    cause: Cause,
    is_awaited: bool,
    /// The reason, if a verdict may quote it.
    reason: Option<String>,
}

impl Entry {
    pub(super) fn new(key: Key, spec: Spec, reporter: bool, slot: u64, since: SystemTime) -> Self {
        let spec = Arc::new(spec);
        let state = Arc::new(CheckState::new(&spec, reporter, since));
        Self {
            key,
            enabled: spec.enabled,
            latest: None,
            hysteresis: Hysteresis::default(),
            validity: Validity::Pending { has_grace: true },
            deadline: Moment::NEVER,
            has_passed: false,
            replaces_passing: false,
            history: History::new(spec.history),
            filter: FlapFilter::new(state.status),
            state,
            schedule: Schedule::new(slot),
            spec,
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.spec.name
    }

    pub(super) fn is_reporter(&self) -> bool {
        self.state.reporter
    }

    pub(super) fn has_result(&self) -> bool {
        self.latest.is_some()
    }

    pub(super) fn is_valid(&self) -> bool {
        self.validity == Validity::Valid
    }

    /// Whether the check waits for a first result that is not late yet.
    pub(super) fn is_pending(&self) -> bool {
        self.enabled && matches!(self.validity, Validity::Pending { .. })
    }

    pub(super) fn error(&self) -> Option<&str> {
        self.latest.as_ref()?.error.as_deref()
    }

    pub(super) fn latest_cause(&self) -> Option<Cause> {
        Some(self.latest.as_ref()?.cause)
    }

    pub(super) fn ending(&self) -> Option<CheckStatus> {
        self.latest.as_ref()?.ending
    }

    pub(super) fn counts(&self) -> Counts {
        match (self.validity, self.hysteresis.status()) {
            _ if !self.enabled => Counts::NotAtAll,
            (Validity::Pending { has_grace: true }, _) => Counts::NotAtAll,
            (Validity::Valid, Some(status)) => Counts::As(status),
            (Validity::MissedHeartbeat, _) => Counts::As(Status::Unhealthy),
            _ => Counts::AsUnknown,
        }
    }

    pub(super) fn verdict_inputs(&self) -> VerdictInputs {
        let is_awaited = self.is_awaited();
        let is_critical = |probe| self.state.impact_for(probe) == Some(Impact::Critical);
        let fails_probe =
            self.is_failing() && (is_critical(Probe::Ready) || is_critical(Probe::Live));
        VerdictInputs {
            validity: self.validity,
            counts: self.counts(),
            status: self.state.status,
            cause: self.state.cause,
            is_awaited,
            reason: (is_awaited || fails_probe).then(|| self.state.reason().into_owned()),
        }
    }

    /// The score, from 0 to 1. Runs are samples over time, so their mean describes the recent past.
    /// A reporter may report only changes: the mean of its reports would keep an old failure
    /// forever, and hide a lasting one.
    pub(super) fn score(&self) -> f64 {
        match self.counts() {
            Counts::As(status) if self.is_reporter() => history::score_of(status),
            Counts::As(_) => self.history.score(),
            Counts::AsUnknown | Counts::NotAtAll => 0.0,
        }
    }

    /// Whether it counts as unhealthy or unknown.
    pub(super) fn is_failing(&self) -> bool {
        matches!(
            self.counts(),
            Counts::AsUnknown | Counts::As(Status::Unhealthy)
        )
    }

    /// Whether it counts as healthy or degraded. In its grace period, the check that it has
    /// replaced decides.
    pub(super) fn is_passing(&self) -> bool {
        match self.counts() {
            Counts::NotAtAll => self.enabled && self.replaces_passing,
            _ => !self.is_failing(),
        }
    }

    pub(super) fn is_for_startup(&self) -> bool {
        self.spec.probes.contains(Probe::Startup)
    }

    /// Whether the node is shown as starting because of this check. A critical check that has
    /// failed makes the node unhealthy instead, and the startup probe passes: a restart would not
    /// repair a dependency.
    pub(super) fn is_awaited(&self) -> bool {
        if !self.enabled || self.has_passed {
            return false;
        }
        let is_critical = self.spec.impact == Impact::Critical && self.spec.probes != Probes::NONE;
        self.is_for_startup() || (is_critical && !self.has_result())
    }

    /// When [`counts`](Self::counts) may change without a new result.
    pub(super) fn expires(&self) -> Moment {
        if self.enabled {
            self.deadline
        } else {
            Moment::NEVER
        }
    }

    /// The period within which a reporter must report again. There is none after it has announced
    /// its end.
    fn heartbeat(&self) -> Option<Duration> {
        let is_expected = self.is_reporter() && self.ending().is_none();
        self.spec.max_age.filter(|_| is_expected)
    }

    /// Ends the validity if its deadline has passed.
    pub(super) fn expire(&mut self, now: Moment) {
        if now < self.expires() {
            return;
        }
        match self.heartbeat() {
            None => {
                self.validity = Validity::Expired;
                self.deadline = Moment::NEVER;
            }
            Some(period) if now.since(self.deadline) > SUSPENSION => {
                self.validity = Validity::Expired;
                self.deadline = now.after(period);
            }
            Some(_) => {
                self.validity = Validity::MissedHeartbeat;
                self.deadline = Moment::NEVER;
            }
        }
    }

    /// Sets the deadline of the first result. An awaited check gets no grace period.
    pub(super) fn expect_result(&mut self, may_have_grace: bool, now: Moment) {
        if self.has_result() {
            return;
        }
        let has_grace = may_have_grace && !self.is_awaited();
        self.validity = Validity::Pending { has_grace };
        let spec = &self.spec;
        let first_run_ends = now
            .after(spec.initial_delay)
            .after(spec.jitter)
            .after(spec.timeout);
        self.deadline = self
            .heartbeat()
            .map_or(first_run_ends, |period| now.after(period));
    }

    /// Enables or disables the check, and drops the results that must not count afterwards.
    pub(super) fn set_enabled(&mut self, enabled: bool, now: Moment) {
        self.enabled = enabled;
        self.replaces_passing = false;
        // A disabled reporter can still freeze its report. One whose report never expires may never
        // report again.
        let never_expires = self.is_valid() && self.deadline == Moment::NEVER;
        if self.is_reporter() && (!enabled || never_expires) {
            return;
        }
        if self.is_reporter() && self.hysteresis.status() > Some(Status::Healthy) {
            // Without this report, the next heartbeat would make the reporter healthy.
            self.renew(now);
        } else {
            self.latest = None;
            self.hysteresis = Hysteresis::default();
            self.validity = Validity::Pending { has_grace: true };
            self.deadline = Moment::NEVER;
        }
    }

    /// Records a result. `latency` is that of a check's run, and `ending` overrides the status of a
    /// reporter.
    pub(super) fn record(
        &mut self,
        result: Sanitized,
        latency: Option<Duration>,
        ending: Option<CheckStatus>,
        now: Now,
    ) {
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
            let took = HumanDuration::compared(took, limit);
            outcome.message = format!("slow: took {took}, limit {}", HumanDuration(limit)).into();
        }
        if !self.is_valid() || self.state.is_waiting() {
            // Thresholds protect a known status. Without one, as after a wait for data, the result
            // applies at once.
            self.hysteresis = Hysteresis::default();
        }
        self.hysteresis = self
            .hysteresis
            .observe(outcome.status, self.spec.thresholds);
        self.has_passed |= outcome.status != Status::Unhealthy;
        let has_private_cause = error.is_some() && outcome.has_generic_message();
        self.latest = Some(Latest {
            cause: outcome.cause,
            error,
            ending,
        });
        self.renew(now.mono);

        self.history
            .push(now.wall, latency.unwrap_or_default(), &outcome);
        let state = Arc::make_mut(&mut self.state);
        state.has_private_cause = has_private_cause;
        state.record(outcome, details_dropped, latency, now.wall);
    }

    /// Makes the latest result valid from `now` on.
    pub(super) fn renew(&mut self, now: Moment) {
        self.validity = Validity::Valid;
        self.deadline = match self.heartbeat() {
            Some(period) => now.after(period),
            None if self.is_reporter() => Moment::NEVER,
            None => now.after(self.spec.effective_max_age()),
        };
    }

    /// Keeps the last report of a reporter valid forever.
    pub(super) fn freeze(&mut self) {
        if self.has_result() {
            self.validity = Validity::Valid;
            self.deadline = Moment::NEVER;
        }
    }

    fn status_and_cause(&self) -> (CheckStatus, Cause) {
        match (&self.latest, self.validity) {
            _ if !self.enabled => (CheckStatus::Unknown, Cause::Disabled),
            (_, Validity::MissedHeartbeat) => (CheckStatus::Unhealthy, Cause::Stale),
            (Some(latest), Validity::Valid) => {
                let status = latest.ending.unwrap_or(self.hysteresis.status().into());
                (status, latest.cause)
            }
            (Some(_), _) => (CheckStatus::Unknown, Cause::Stale),
            (None, _) if self.is_reporter() => (CheckStatus::Starting, Cause::Pending),
            (None, _) => (CheckStatus::Unknown, Cause::Pending),
        }
    }

    /// Updates the snapshot. Returns the previous status if it has changed.
    pub(super) fn update_state(&mut self, now: Now) -> Option<CheckStatus> {
        let (status, cause) = self.status_and_cause();
        let counted = self.counts() != Counts::NotAtAll;
        let confirmation = self.hysteresis.confirmation(self.spec.thresholds);
        let confirmation = confirmation.filter(|_| self.enabled && self.is_valid());
        let score = self.score();
        let old = &self.state;
        let from = old.status;
        // Reports share the snapshot, so changing it means copying it.
        if status != from
            || cause != old.cause
            || counted != old.counted
            || confirmation != old.confirmation
            || score.total_cmp(&old.score).is_ne()
        {
            let state = Arc::make_mut(&mut self.state);
            state.status = status;
            state.cause = cause;
            state.enabled = self.enabled;
            state.counted = counted;
            state.confirmation = confirmation;
            state.score = score;
            if status != from {
                state.since = now.wall;
            }
        }
        (status != from).then_some(from)
    }
}

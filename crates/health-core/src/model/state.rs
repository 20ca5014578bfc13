//! The state of a check or reporter. It is an immutable snapshot, which the engine replaces on each
//! change.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value};

use crate::human_duration::HumanDuration;
use crate::model::hysteresis::Confirmation;
use crate::model::outcome::Outcome;
use crate::model::readiness::KeptReady;
use crate::model::spec::Spec;
use crate::model::status::{Cause, CheckStatus, Impact, Probe, Status};

/// A snapshot of a check or reporter. Get one from
/// [`Health::check_state`](crate::Health::check_state), a [`Report`](crate::Report) or an
/// [`Event`](crate::Event).
///
/// The [`status`](Self::status) has the thresholds applied. The cause, the message and the latency
/// belong to the latest result, even if that result has not changed the status yet. The state
/// serializes as one check of the JSON at `/health`.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct CheckState {
    pub(crate) spec: Arc<Spec>,
    pub(crate) reporter: bool,
    pub(crate) enabled: bool,
    pub(crate) status: CheckStatus,
    pub(crate) raw: Option<Status>,
    pub(crate) confirmation: Option<Confirmation>,
    pub(crate) cause: Cause,
    pub(crate) message: Cow<'static, str>,
    /// Whether the cause of the latest result is only in its private error.
    pub(crate) has_private_cause: bool,
    pub(crate) details: Option<Arc<Map<String, Value>>>,
    pub(crate) details_dropped: u32,
    pub(crate) kept_ready: Option<KeptReady>,
    pub(crate) latency: Option<Duration>,
    pub(crate) at: Option<SystemTime>,
    pub(crate) since: SystemTime,
    pub(crate) runs: u64,
    pub(crate) totals: Totals,
    pub(crate) consecutive_failures: u64,
    pub(crate) last_success: Option<SystemTime>,
    pub(crate) counted: bool,
    pub(crate) score: f64,
}

/// The number of results of a check or reporter since it was registered. Each result is in exactly
/// one count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Totals {
    /// Healthy results.
    pub healthy: u64,
    /// Degraded results.
    pub degraded: u64,
    /// Unhealthy results.
    pub unhealthy: u64,
    /// Runs without a result in time.
    pub timeouts: u64,
    /// Runs that panicked.
    pub panics: u64,
}

impl Totals {
    fn count(&mut self, status: Status, cause: Cause) {
        match (cause, status) {
            (Cause::Timeout, _) => self.timeouts += 1,
            (Cause::Panic, _) => self.panics += 1,
            (_, Status::Healthy) => self.healthy += 1,
            (_, Status::Degraded) => self.degraded += 1,
            (_, Status::Unhealthy) => self.unhealthy += 1,
        }
    }
}

impl CheckState {
    /// The state before the first result.
    pub(crate) fn new(spec: &Arc<Spec>, reporter: bool, since: SystemTime) -> Self {
        let status = if reporter && spec.enabled {
            CheckStatus::Starting
        } else {
            CheckStatus::Unknown
        };
        Self {
            spec: Arc::clone(spec),
            reporter,
            enabled: spec.enabled,
            status,
            raw: None,
            confirmation: None,
            cause: Cause::Pending,
            message: Cow::Borrowed(""),
            has_private_cause: false,
            details: None,
            details_dropped: 0,
            kept_ready: None,
            latency: None,
            at: None,
            since,
            runs: 0,
            totals: Totals::default(),
            consecutive_failures: 0,
            last_success: None,
            score: 0.0,
            counted: false,
        }
    }

    /// Stores a sanitized outcome as the latest result. The engine then updates `status` and
    /// `cause`.
    pub(crate) fn record(
        &mut self,
        outcome: Outcome,
        details_dropped: u32,
        latency: Option<Duration>,
        at: SystemTime,
    ) {
        // Lists every field, so that the compiler reports a new one.
        let Outcome {
            status,
            cause,
            message,
            details,
            error: _,
            silence: _,
        } = outcome;
        let has_details = !details.is_empty() || details_dropped > 0;
        let keeps_details = cause != Cause::Reported || self.reporter;
        if has_details || !keeps_details {
            self.details = has_details.then(|| Arc::new(details));
            self.details_dropped = details_dropped;
        }
        self.raw = Some(status);
        self.message = message;
        self.latency = latency.or(self.latency);
        self.at = Some(at);
        self.runs += 1;
        self.totals.count(status, cause);
        if status == Status::Unhealthy {
            self.consecutive_failures += 1;
        } else {
            self.consecutive_failures = 0;
            self.last_success = Some(at);
        }
    }

    /// Returns the name of the check.
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Returns the options with which the check was registered. For a reporter, `interval` has no
    /// meaning, `timeout` limits the wait for the first report, and `max_age` is its heartbeat.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// Returns whether this is a [`Reporter`](crate::Reporter), which pushes its results, rather
    /// than a check.
    pub fn is_reporter(&self) -> bool {
        self.reporter
    }

    /// Returns whether the check is [enabled](crate::Health::enable) now.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Returns the status, with the thresholds applied.
    pub fn status(&self) -> CheckStatus {
        self.status
    }

    /// Returns the progress towards a threshold, while the latest result disagrees with the status.
    pub fn confirmation(&self) -> Option<Confirmation> {
        self.confirmation
    }

    /// Returns how the latest result came about, or why there is no valid one.
    pub fn cause(&self) -> Cause {
        self.cause
    }

    /// Returns the public message of the latest result, which may be empty. To show the state to a
    /// person, prefer [`reason`](Self::reason).
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the public details of the latest result. After a timeout, a panic, or a reporter's
    /// update without details, the previous details remain.
    pub fn details(&self) -> Option<&Map<String, Value>> {
        self.details.as_deref()
    }

    /// Returns how many parts of the details were dropped because they exceeded the size limit.
    pub fn details_dropped(&self) -> u32 {
        self.details_dropped
    }

    /// Returns why a cluster's readiness budget keeps the node ready if this critical check fails.
    /// The value can be `Some` even while the check passes.
    pub fn kept_ready(&self) -> Option<KeptReady> {
        self.kept_ready
    }

    /// Returns how long the latest run took. A reporter has no latency.
    pub fn latency(&self) -> Option<Duration> {
        self.latency
    }

    /// Returns when the latest result arrived.
    pub fn at(&self) -> Option<SystemTime> {
        self.at
    }

    /// Returns when the check entered its present status.
    pub fn since(&self) -> SystemTime {
        self.since
    }

    /// Returns the number of results since the check was registered.
    pub fn runs(&self) -> u64 {
        self.runs
    }

    /// Returns the number of results of each kind since the check was registered.
    pub fn totals(&self) -> Totals {
        self.totals
    }

    /// Returns how many of the latest results in a row were unhealthy.
    pub fn consecutive_failures(&self) -> u64 {
        self.consecutive_failures
    }

    /// Returns when the last healthy or degraded result arrived.
    pub fn last_success(&self) -> Option<SystemTime> {
        self.last_success
    }

    /// Returns whether the check counts for its probes and groups. A disabled check does not count,
    /// and a check that is added to a running node may not count until its first result arrives or
    /// is overdue.
    pub fn is_counted(&self) -> bool {
        self.counted
    }

    /// Returns the share of healthy results in the history, from 0 to 1. A degraded result counts
    /// half. When a check stops [waiting for data](Cause::Pending), its earlier results no longer
    /// count for the score.
    ///
    /// A reporter may report only changes, so its score is that of its current status: 1, 0.5 or 0.
    /// The score is 0 without a recent result, and while the check is disabled.
    pub fn score(&self) -> f64 {
        self.score
    }

    /// Returns whether the status is healthy. A degraded check is not healthy.
    pub fn is_healthy(&self) -> bool {
        self.status == CheckStatus::Healthy
    }

    /// Whether the check is unhealthy only because it is [waiting for data](Cause::Pending).
    pub(crate) fn is_waiting(&self) -> bool {
        self.status == CheckStatus::Unhealthy && self.cause == Cause::Pending
    }

    /// Returns the impact of the check on `probe`, or `None` if it does not count for that probe.
    /// While the node is [kept ready](Self::kept_ready), a critical check can only degrade it. A
    /// check that is unhealthy only because it is [waiting for data](Cause::Pending) does not count
    /// for liveness.
    pub fn impact_for(&self, probe: Probe) -> Option<Impact> {
        if probe == Probe::Live && self.is_waiting() {
            return None;
        }
        let impact = self.spec.impact_for(probe)?;
        let is_kept_ready = self.kept_ready.is_some() && probe != Probe::Live;
        Some(match impact {
            Impact::Critical if is_kept_ready => Impact::NonCritical,
            impact => impact,
        })
    }

    /// Explains the status to a person: returns the latest message, or the cause if there is no
    /// message.
    ///
    /// If the latest result has not changed the status yet, the text begins with the progress
    /// towards the threshold, as in `failing 1 of 3: connection refused`. If a readiness budget
    /// keeps the node ready despite the failure, the text ends with an explanation of that.
    pub fn reason(&self) -> Cow<'_, str> {
        let reason = self.status_reason();
        let fails = !matches!(self.status, CheckStatus::Healthy | CheckStatus::Degraded);
        match &self.kept_ready {
            Some(why) if fails => Cow::Owned(format!("{reason}; {why}")),
            _ => reason,
        }
    }

    fn status_reason(&self) -> Cow<'_, str> {
        let has_no_result = matches!(self.status, CheckStatus::Unknown | CheckStatus::Starting);
        let message = match (self.cause, self.message.as_ref()) {
            (Cause::Stale, _) if self.reporter => {
                let max_age = HumanDuration(self.spec.effective_max_age());
                return format!("no heartbeat within {max_age}").into();
            }
            (Cause::Stale, _) => "no fresh result: the last one is past its max age",
            (Cause::Pending, _) if has_no_result => "no result yet",
            (Cause::Disabled, _) => "disabled",
            (Cause::Timeout, "") => "no result in time",
            (Cause::Panic, "") => "check panicked",
            (_, message) => message,
        };
        match self.confirmation {
            None if message.is_empty() => Cow::Borrowed(self.status.as_str()),
            None => Cow::Borrowed(message),
            Some(Confirmation { count, needed }) => {
                let change = match (self.raw, self.status) {
                    (Some(Status::Degraded), CheckStatus::Healthy) => "degraded",
                    (Some(Status::Unhealthy), _) => "failing",
                    _ => "recovering",
                };
                let colon = if message.is_empty() { "" } else { ": " };
                Cow::Owned(format!("{change} {count} of {needed}{colon}{message}"))
            }
        }
    }

    /// Returns the [`reason`](Self::reason) if the check or its latest result is not healthy. Use
    /// it to list only what needs attention.
    pub fn problem(&self) -> Option<Cow<'_, str>> {
        (!self.is_healthy() || self.confirmation.is_some()).then(|| self.reason())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_result_is_counted_once() {
        let mut totals = Totals::default();
        for (status, cause) in [
            (Status::Healthy, Cause::Reported),
            (Status::Degraded, Cause::Reported),
            (Status::Unhealthy, Cause::Reported),
            (Status::Unhealthy, Cause::Timeout),
            (Status::Unhealthy, Cause::Panic),
        ] {
            totals.count(status, cause);
        }
        let expected = Totals {
            healthy: 1,
            degraded: 1,
            unhealthy: 1,
            timeouts: 1,
            panics: 1,
        };
        assert_eq!(totals, expected);
    }

    fn state(status: CheckStatus) -> CheckState {
        let spec = Arc::new(Spec::new("db"));
        CheckState {
            status,
            ..CheckState::new(&spec, true, SystemTime::UNIX_EPOCH)
        }
    }

    #[test]
    fn a_result_without_a_message_is_explained_by_its_status() {
        let mut state = state(CheckStatus::Degraded);
        state.cause = Cause::Reported;
        assert_eq!(state.reason(), "degraded");
    }

    #[test]
    fn details_that_were_all_dropped_replace_the_previous_ones() {
        let mut state = state(CheckStatus::Healthy);
        let at = SystemTime::UNIX_EPOCH;
        state.record(Outcome::healthy().detail("old", 1), 0, None, at);
        state.record(Outcome::healthy(), 2, None, at);
        assert_eq!(
            (state.details.unwrap().len(), state.details_dropped),
            (0, 2)
        );
    }
}

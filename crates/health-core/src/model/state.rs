//! The state of a check or reporter. It is an immutable snapshot, which the engine replaces on each change.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::{Map, Value};

use crate::model::hysteresis::Confirmation;
use crate::model::outcome::Outcome;
use crate::model::readiness::KeptReady;
use crate::model::spec::Spec;
use crate::model::status::{Cause, CheckStatus, Impact, Probe, Status};

/// The state of a check or reporter at one moment.
///
/// `status` has the thresholds applied. `cause`, `message`, `latency`, `at` and `consecutive_failures` belong to the
/// latest result, also while a threshold still holds the status.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CheckState {
    /// How it is registered. For a reporter, `interval` has no meaning, `timeout` limits the wait for the first
    /// report, and `max_age` is its heartbeat.
    pub spec: Arc<Spec>,
    /// Whether it is a reporter, and not a check.
    pub reporter: bool,
    /// Whether it is enabled.
    pub enabled: bool,
    /// The status, with the thresholds applied.
    pub status: CheckStatus,
    /// The status of the latest result, before thresholds.
    pub(crate) raw: Option<Status>,
    /// The progress towards a threshold, while the latest result disagrees with the status.
    pub confirmation: Option<Confirmation>,
    /// How the latest result came about, or why there is none that counts.
    pub cause: Cause,
    /// The public message of the latest result; empty when there is none.
    pub message: Cow<'static, str>,
    /// The public details of the latest result. A timeout, a panic or a report without details keeps the previous
    /// details.
    pub details: Option<Arc<Map<String, Value>>>,
    /// How many parts of its details did not fit the bound.
    pub details_dropped: u32,
    /// Why a failure of this critical check leaves the node ready; `None` if the failure counts as usual. Also set
    /// while the check passes.
    pub kept_ready: Option<KeptReady>,
    /// How long the last run took.
    pub latency: Option<Duration>,
    /// When the last result was measured.
    pub at: Option<SystemTime>,
    /// When it entered this status.
    pub since: SystemTime,
    /// How many results it has given.
    pub runs: u64,
    /// How many of them there were of each kind.
    pub totals: Totals,
    /// How many of the latest results in a row were unhealthy.
    pub consecutive_failures: u64,
    /// When it was last healthy or degraded.
    pub last_success: Option<SystemTime>,
    /// Whether it counts: a disabled check does not, nor does a new check during its grace period.
    pub counted: bool,
    /// The share of healthy results in its history, in 0..=1. A degraded result counts half. It is 0 before the
    /// first result.
    pub score: f64,
}

/// The results of a check or reporter since it was registered. Each result is in one of the counts.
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
        *match (cause, status) {
            (Cause::Timeout, _) => &mut self.timeouts,
            (Cause::Panic, _) => &mut self.panics,
            (_, Status::Healthy) => &mut self.healthy,
            (_, Status::Degraded) => &mut self.degraded,
            (_, Status::Unhealthy) => &mut self.unhealthy,
        } += 1;
    }
}

impl CheckState {
    /// The state before the first result.
    pub(crate) fn new(
        spec: &Arc<Spec>,
        reporter: bool,
        status: CheckStatus,
        since: SystemTime,
    ) -> Self {
        Self {
            spec: Arc::clone(spec),
            reporter,
            enabled: spec.enabled,
            status,
            raw: None,
            confirmation: None,
            cause: Cause::Pending,
            message: Cow::Borrowed(""),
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

    /// Stores a sanitized outcome as the latest result. The engine then updates `status` and `cause`.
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

    /// The name.
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Whether there is fresh evidence that it is healthy. Degraded is not healthy.
    pub fn healthy(&self) -> bool {
        self.status == CheckStatus::Healthy
    }

    /// Its impact on `probe`; `None` if it does not count for it. If the node is kept ready, a critical check can
    /// only degrade it.
    pub fn impact_for(&self, probe: Probe) -> Option<Impact> {
        let impact = self.spec.impact_for(probe)?;
        let is_kept_ready = self.kept_ready.is_some() && probe != Probe::Live;
        Some(match impact {
            Impact::Critical if is_kept_ready => Impact::NonCritical,
            impact => impact,
        })
    }

    /// Explains the status: the latest message, or the cause if there is none. While a threshold
    /// holds the status, it begins with the progress towards that threshold:
    /// `failing 1 of 3: connection refused`, or `recovering 1 of 2`. It ends with why the node stays
    /// ready, if it does.
    pub fn reason(&self) -> Cow<'_, str> {
        let reason = self.status_reason();
        let fails = !matches!(self.status, CheckStatus::Healthy | CheckStatus::Degraded);
        match &self.kept_ready {
            Some(why) if fails => Cow::Owned(format!("{reason}; {why}")),
            _ => reason,
        }
    }

    fn status_reason(&self) -> Cow<'_, str> {
        let message = match (self.cause, self.message.as_ref()) {
            (Cause::Stale, _) if self.reporter => {
                return format!("no heartbeat within {:?}", self.spec.effective_max_age()).into();
            }
            (Cause::Stale, _) => "no fresh result: the last one is past its max age",
            (Cause::Pending, _) => "no result yet",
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

    /// The [`reason`](Self::reason), if there is something to report: the check is not
    /// healthy, or its latest result was not.
    pub fn problem(&self) -> Option<Cow<'_, str>> {
        (!self.healthy() || self.confirmation.is_some()).then(|| self.reason())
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
        CheckState::new(
            &Arc::new(Spec::new("db")),
            true,
            status,
            SystemTime::UNIX_EPOCH,
        )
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

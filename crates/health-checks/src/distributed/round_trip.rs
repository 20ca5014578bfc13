//! The steps of a round trip, which both checks share, and how they fail.

use std::fmt;
use std::future::Future;
use std::time::{Duration, Instant};

use health_connection::Validation;
use health_connection::limits::StatusLimits;
use health_core::integration::util::{HumanDuration, millis};
use health_core::{BoxError, CheckContext, Outcome, Status};
use tokio::time::timeout_at;

use crate::clock;

pub(super) const LIMITS: StatusLimits<Duration> =
    StatusLimits::rising(Duration::from_secs(1), Duration::MAX);

pub(super) fn validate_limits(limits: StatusLimits<Duration>) -> Validation {
    if limits.is_ordered() && limits.judge(Duration::ZERO).0 == Status::Healthy {
        return Ok(());
    }
    let refusal = limits.refusal("limits", |limit| HumanDuration(limit).to_string());
    Err(format!("{refusal}, both over 0"))
}

/// The outcome of a round trip that succeeded.
pub(super) fn arrived(what: &str, latency: Duration, limits: StatusLimits<Duration>) -> Outcome {
    let (status, limit) = limits.judge(latency);
    let took = format!(
        "the {what} took {}",
        HumanDuration::compared(latency, limit)
    );
    match status {
        Status::Healthy => Outcome::healthy().with_message(took),
        _ => Outcome::new(status, format!("{took}, limit {}", HumanDuration(limit))),
    }
}

/// The start and the deadline of a round trip.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadline {
    started: Instant,
    pub(super) at: Instant,
}

impl Deadline {
    /// A deadline that leaves the time of the run, divided by `divisor`, for the steps after it.
    pub(super) fn new(started: Instant, cx: &CheckContext, divisor: u32) -> Self {
        let at = clock::before(started, cx.deadline(), divisor);
        Self { started, at }
    }

    /// Awaits a step until the deadline.
    pub(super) async fn limit<T>(
        self,
        step: RoundTripStep,
        call: impl Future<Output = Result<T, BoxError>>,
    ) -> Result<T, RoundTripError> {
        match timeout_at(self.at.into(), call).await {
            Ok(done) => done.map_err(|error| RoundTripError::Failed(step, error)),
            Err(_elapsed) => Err(self.missed(step)),
        }
    }

    pub(super) fn missed(self, step: RoundTripStep) -> RoundTripError {
        RoundTripError::Timeout(step, self.at.saturating_duration_since(self.started))
    }
}

/// The error of an adapter whose server still works for the service. It only degrades the check.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Warning(pub String);

/// Why a round trip failed.
#[derive(Debug)]
pub(super) enum RoundTripError {
    /// The step timed out after this time.
    Timeout(RoundTripStep, Duration),
    /// The step ended with an error.
    Failed(RoundTripStep, BoxError),
    /// The message or value came back changed.
    Changed,
    /// The subscription ended.
    Ended,
}

impl RoundTripError {
    /// Describes the failure. `what` names the thing that was sent.
    pub(super) fn outcome(&self, what: &str) -> Outcome {
        match self {
            Self::Timeout(RoundTripStep::Wait, waited) => Outcome::timeout(format!(
                "the {what} did not arrive within {}",
                HumanDuration::rounded(*waited)
            )),
            Self::Timeout(step, waited) => Outcome::timeout(format!(
                "{step} timed out after {}",
                HumanDuration::rounded(*waited)
            )),
            Self::Failed(_, error) if error.is::<Warning>() => Outcome::degraded(error.to_string()),
            Self::Failed(step, error) => Outcome::unhealthy(format!("{step} failed: {error}")),
            Self::Changed => {
                Outcome::unhealthy(format!("integrity violation: the {what} came back changed"))
            }
            Self::Ended => Outcome::unhealthy("the subscription ended before the message arrived"),
        }
    }

    /// Whether a call of the client failed or timed out, as opposed to returning a wrong result.
    pub(super) fn is_of_client(&self) -> bool {
        matches!(self, Self::Timeout(step, _) | Self::Failed(step, _) if *step != RoundTripStep::Wait)
    }

    /// The value of the `result` detail.
    pub(super) fn result(&self) -> &'static str {
        match self {
            Self::Timeout(..) => "timeout",
            Self::Changed => "corrupt",
            Self::Failed(..) | Self::Ended => "failed",
        }
    }
}

/// Adds the latency of a completed round trip, and for the log the first error among `failures`.
pub(super) fn finish(
    outcome: Outcome,
    latency: Option<Duration>,
    failures: impl Iterator<Item = RoundTripError>,
) -> Outcome {
    let outcome = outcome.detail_if_known("latency_ms", latency.map(millis));
    for failure in failures {
        if let RoundTripError::Failed(_, error) = failure {
            return outcome.with_error(error);
        }
    }
    outcome
}

/// A step of a round trip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RoundTripStep {
    Subscribe,
    Publish,
    /// Waiting for the message to arrive, or for the value to be visible.
    Wait,
    Unsubscribe,
    Put,
    Get,
    /// Deleting the key of this or an earlier run.
    Delete,
}

impl fmt::Display for RoundTripStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Subscribe => "subscribing",
            Self::Publish => "publishing",
            Self::Wait => "waiting",
            Self::Unsubscribe => "ending the subscription",
            Self::Put => "putting",
            Self::Get => "getting",
            Self::Delete => "deleting the key of an earlier run",
        })
    }
}

//! Reporters: a part of the service reports its own health.

use std::sync::Arc;
use std::time::Duration;

use crate::check::options::common_options;
use crate::driver::Shared;
use crate::engine::Key;
use crate::model::outcome::Outcome;
use crate::model::spec::Spec;
use crate::model::status::{Cause, CheckStatus, Kind, Status};
use crate::sanitize::Sanitized;

/// How a reporter is registered: see [`Registration`](crate::Registration) for
/// what impact, probes and thresholds mean.
///
/// Until its first report a reporter is `starting`, and so is the node if it is critical.
#[derive(Clone, Debug)]
#[must_use = "a reporter spec does nothing until it is registered"]
pub struct ReporterSpec {
    pub(crate) spec: Spec,
}

impl ReporterSpec {
    /// A non-critical reporter without a heartbeat.
    pub fn new(name: impl Into<String>) -> Self {
        let mut spec = Spec::new(name);
        spec.kind = Kind::Passive;
        Self { spec }
    }

    common_options!();

    /// After `ttl` without a report or a [`Reporter::beat`] the reporter is unhealthy, also for liveness and for a
    /// critical shutdown if it counts for them. The first `ttl` begins at the start of the node.
    ///
    /// After a suspension of the whole process the reporter is unknown, and has another `ttl` to report. A loop
    /// that blocks every thread of the runtime looks the same; `Shutdown::spawn_worker` of `health-shutdown` detects that.
    pub fn heartbeat(mut self, ttl: Duration) -> Self {
        self.spec.max_age = Some(ttl);
        self.spec.interval = ttl;
        self.spec.timeout = ttl;
        self
    }
}

/// The owner's handle on a reporter.
///
/// Dropping it shows the reporter as `stopped`, or as `panicked` if a panic is
/// what drops it; the name can then be registered again by a restarted task.
///
/// # Examples
///
/// ```
/// use health_core::{CheckStatus, Health, ReporterSpec};
///
/// let health = Health::new();
/// let ingest = health.reporter(ReporterSpec::new("ingest").critical())?;
/// ingest.set_healthy();
/// assert_eq!(health.check("ingest").unwrap().status, CheckStatus::Healthy);
/// ingest.set_degraded("queue 83 % full");
/// drop(ingest);
/// assert_eq!(health.check("ingest").unwrap().status, CheckStatus::Stopped);
/// # Ok::<(), health_core::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "dropping the handle shows the reporter as stopped"]
pub struct Reporter {
    shared: Arc<Shared>,
    key: Key,
    frozen: bool,
}

impl Reporter {
    pub(crate) fn new(shared: Arc<Shared>, key: Key) -> Self {
        Self {
            shared,
            key,
            frozen: false,
        }
    }

    /// Reports that this part of the service works.
    pub fn set_healthy(&self) {
        self.report(Outcome::healthy());
    }

    /// Reports that this part works, but not as it should.
    pub fn set_degraded(&self, message: impl Into<std::borrow::Cow<'static, str>>) {
        self.report(Outcome::degraded(message));
    }

    /// Reports that this part does not work.
    pub fn set_unhealthy(&self, message: impl Into<std::borrow::Cow<'static, str>>) {
        self.report(Outcome::unhealthy(message));
    }

    /// Reports a whole outcome: status, message, details, private error. Without details the last
    /// ones stay.
    pub fn report(&self, outcome: impl Into<Outcome>) {
        self.record(outcome.into(), None);
    }

    /// Announces that it stops; dropping the handle then shows it as stopped.
    pub fn set_stopping(&self, message: impl Into<std::borrow::Cow<'static, str>>) {
        self.record(Outcome::unhealthy(message), Some(CheckStatus::Stopping));
    }

    /// Sends a heartbeat, which keeps the last report valid. Before the first report it makes the reporter healthy.
    pub fn beat(&self) {
        self.shared.update(|engine, now| engine.beat(self.key, now));
    }

    /// Keeps the last report valid forever, and gives up the handle. For work that is done once,
    /// such as a migration at start.
    pub fn freeze(mut self) {
        self.frozen = true;
        self.shared
            .update(|engine, now| engine.freeze(self.key, now));
    }

    fn record(&self, outcome: Outcome, ending: Option<CheckStatus>) {
        let result = Sanitized::new(outcome, &self.shared.redaction);
        self.shared
            .update(|engine, now| engine.report(self.key, result, ending, now));
    }
}

impl Drop for Reporter {
    fn drop(&mut self) {
        if self.frozen {
            return;
        }
        let (cause, ending, message) = if std::thread::panicking() {
            (Cause::Panic, CheckStatus::Panicked, "its task panicked")
        } else {
            (
                Cause::Dropped,
                CheckStatus::Stopped,
                "the part of the service that reported it has ended",
            )
        };
        let result = Sanitized::trusted(Status::Unhealthy, cause, message);
        self.shared
            .update(|engine, now| engine.report(self.key, result, Some(ending), now));
    }
}

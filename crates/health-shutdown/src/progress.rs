//! The state of a shutdown that has begun. The running plan updates it; the report, the metrics,
//! systemd and the watchdog read it.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use health_core::integration::{Redaction, lock};

use crate::clock;
use crate::report::{Reason, ShutdownReport, StepReport};

/// The number of a step, in the order in which the steps were added.
pub(crate) type StepId = usize;

#[derive(Debug)]
pub(crate) struct ShutdownProgress {
    pub(crate) began: Instant,
    pub(crate) reason: Reason,
    pub(crate) drain_delay: Duration,
    report: Mutex<ShutdownReport>,
    redaction: Redaction,
}

impl ShutdownProgress {
    pub(crate) fn new(
        reason: Reason,
        drain_delay: Duration,
        steps: Vec<StepReport>,
        redaction: Redaction,
    ) -> Self {
        Self {
            began: clock::instant(),
            reason: reason.clone(),
            drain_delay,
            report: Mutex::new(ShutdownReport {
                steps,
                ..ShutdownReport::new(reason, clock::wall())
            }),
            redaction,
        }
    }

    pub(crate) fn redact(&self, text: &str) -> String {
        self.redaction.line(text)
    }

    pub(crate) fn elapsed(&self) -> Duration {
        clock::instant().saturating_duration_since(self.began)
    }

    /// The report as of now.
    pub(crate) fn report(&self) -> ShutdownReport {
        lock(&self.report).as_of(self.elapsed())
    }

    /// The name and the time of the slowest step that has ended.
    pub(crate) fn slowest_step(&self) -> Option<(String, Duration)> {
        let report = lock(&self.report);
        let step = report.steps.iter().max_by_key(|step| step.elapsed)?;
        Some((step.name.clone(), step.elapsed?))
    }

    /// Changes the report. The closure also gets the time since the beginning.
    pub(crate) fn update(&self, change: impl FnOnce(&mut ShutdownReport, Duration)) {
        change(&mut lock(&self.report), self.elapsed());
    }

    /// Changes the report of a step, and returns the closure's result.
    pub(crate) fn update_step<T>(
        &self,
        step: StepId,
        change: impl FnOnce(&mut StepReport, Duration) -> T,
    ) -> Option<T> {
        let elapsed = self.elapsed();
        let mut report = lock(&self.report);
        Some(change(report.steps.get_mut(step)?, elapsed))
    }
}

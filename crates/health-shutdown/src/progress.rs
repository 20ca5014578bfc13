//! The state of a shutdown that has begun. The running plan updates it; the report, the metrics, the page,
//! systemd and the watchdog read it.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use health_core::integration::Redaction;

use crate::clock;
use crate::report::{Reason, ShutdownReport, StepReport};

/// The number of a step, in the order in which the steps were added.
pub(crate) type StepId = usize;

#[derive(Debug)]
pub(crate) struct ShutdownProgress {
    pub(crate) began: Instant,
    pub(crate) reason: Reason,
    report: Mutex<ShutdownReport>,
    redaction: Redaction,
    writer: OnceLock<ReportWriter>,
}

/// The final report is written once: by
/// [`Shutdown::run`](crate::Shutdown::run), or by the watchdog at the deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportWriter {
    Service,
    Watchdog,
}

impl ShutdownProgress {
    pub(crate) fn new(reason: Reason, steps: Vec<StepReport>, redaction: Redaction) -> Self {
        Self {
            began: clock::instant(),
            reason: reason.clone(),
            report: Mutex::new(ShutdownReport {
                steps,
                ..ShutdownReport::new(reason, clock::wall())
            }),
            redaction,
            writer: OnceLock::new(),
        }
    }

    pub(crate) fn redact(&self, text: &str) -> String {
        self.redaction.line(text)
    }

    pub(crate) fn elapsed(&self) -> Duration {
        clock::instant().saturating_duration_since(self.began)
    }

    fn lock(&self) -> MutexGuard<'_, ShutdownReport> {
        self.report.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The report as of now.
    pub(crate) fn report(&self) -> ShutdownReport {
        self.lock().as_of(self.elapsed())
    }

    /// Changes the report. The closure also gets the time since the beginning.
    pub(crate) fn update(&self, change: impl FnOnce(&mut ShutdownReport, Duration)) {
        change(&mut self.lock(), self.elapsed());
    }

    pub(crate) fn update_step(&self, step: StepId, change: impl FnOnce(&mut StepReport, Duration)) {
        if let Some(step) = self.lock().steps.get_mut(step) {
            change(step, self.elapsed());
        }
    }

    /// Whether `writer` writes the final report. The first caller does.
    pub(crate) fn claim_report(&self, writer: ReportWriter) -> bool {
        *self.writer.get_or_init(|| writer) == writer
    }
}

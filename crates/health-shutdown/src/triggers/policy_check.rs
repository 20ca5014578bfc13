//! Degrades the node while the names in its critical policy do not fit its checks.

use health_core::integration::shutdown::report_deferring_logs;
use health_core::integration::{emit, peek};
use health_core::{Health, Outcome, Reporter, ReporterSpec};

use super::policy::CriticalPolicy;
use crate::log::BackgroundLog;

const NAME: &str = "critical-policy";

/// The check that shows the mismatch. It is registered only while there is one.
#[derive(Debug, Default)]
pub(crate) struct PolicyCheck {
    reporter: Option<Reporter>,
    mismatch: Option<String>,
    has_logged_warnings: bool,
}

impl PolicyCheck {
    /// Compares the policy with the checks.
    pub(crate) fn update(&mut self, policy: &CriticalPolicy, health: &Health, log: &BackgroundLog) {
        let report = peek::report(health);
        if !self.has_logged_warnings {
            self.has_logged_warnings = true;
            for warning in policy.warnings(&report) {
                let warning = health.redact(&warning);
                log.write(move || emit::warn!("{warning}"));
            }
        }

        let mismatch = policy.mismatch(&report);
        if mismatch != self.mismatch {
            match &mismatch {
                Some(mismatch) => self.show(mismatch, health, log),
                None => self.remove(health),
            }
            self.mismatch = mismatch;
        }
    }

    fn show(&mut self, mismatch: &str, health: &Health, log: &BackgroundLog) {
        if self.reporter.is_none() {
            self.reporter = health.register_reporter(ReporterSpec::new(NAME)).ok();
        }

        if let Some(reporter) = &self.reporter {
            let lines = report_deferring_logs(reporter, Outcome::degraded(mismatch.to_owned()));
            log.write(|| lines.write());
        } else {
            // The service has a check of the same name.
            let mismatch = health.redact(mismatch);
            log.write(move || emit::error!("{mismatch}"));
        }
    }

    fn remove(&mut self, health: &Health) {
        // The reporter is dropped after its check is gone, or the check would fail first.
        if let Some(_reporter) = self.reporter.take() {
            let _ = health.unregister(NAME);
        }
    }
}

//! Degrades the node while the names in its critical policy do not fit its checks.

use health_core::integration::{emit, lock, peek, report_deferring_logs};
use health_core::{Outcome, Reporter, ReporterSpec};

use crate::state::Inner;

const NAME: &str = "critical-policy";

/// The check that shows the mismatch. It is registered only while there is one.
#[derive(Debug, Default)]
pub(crate) struct PolicyCheck {
    reporter: Option<Reporter>,
    mismatch: Option<String>,
    has_logged_warnings: bool,
}

/// Compares the policy with the checks. Does nothing during the start, which may register more.
pub(crate) fn update(shutdown: &Inner) {
    let Some(policy) = &shutdown.policy else {
        return;
    };
    let is_starting = !shutdown.run_called.is_completed() || shutdown.has_pending_startup_task();
    if is_starting || shutdown.is_triggered() {
        return;
    }

    let mut check = lock(&shutdown.policy_check);
    let report = peek::report(&shutdown.health);
    if !check.has_logged_warnings {
        check.has_logged_warnings = true;
        for warning in policy.warnings(&report) {
            let warning = shutdown.health.redact(&warning);
            shutdown.log.write(move || emit::warn!("{warning}"));
        }
    }

    let mismatch = policy.mismatch(&report);
    if mismatch != check.mismatch {
        match &mismatch {
            Some(mismatch) => check.show(shutdown, mismatch),
            None => check.remove(shutdown),
        }
        check.mismatch = mismatch;
    }
}

impl PolicyCheck {
    fn show(&mut self, shutdown: &Inner, mismatch: &str) {
        let health = &shutdown.health;
        if self.reporter.is_none() {
            self.reporter = health.register_reporter(ReporterSpec::new(NAME)).ok();
        }

        if let Some(reporter) = &self.reporter {
            let lines = report_deferring_logs(reporter, Outcome::degraded(mismatch.to_owned()));
            shutdown.log.write(|| lines.write());
        } else {
            // The service has a check of the same name.
            let mismatch = health.redact(mismatch);
            shutdown.log.write(move || emit::error!("{mismatch}"));
        }
    }

    fn remove(&mut self, shutdown: &Inner) {
        // The reporter is dropped after its check is gone, or the check would fail first.
        if let Some(_reporter) = self.reporter.take() {
            let _ = shutdown.health.unregister(NAME);
        }
    }
}

//! Hooks for `health-shutdown`.

use std::time::Duration;

use crate::driver::resource::close_all;
use crate::health::Health;
use crate::log::PendingLogs;
use crate::model::change::Subject;
use crate::model::outcome::Outcome;
use crate::model::status::NodeStatus;
use crate::reporter::Reporter;

pub use crate::driver::stall::{runtime_stall, watch_runtime};
pub use crate::engine::node::LIVENESS_STALL;
pub use crate::startup_gate::StartupGate;

/// Like [`Health::begin_shutdown`], but liveness fails after `deadline`, so that an orchestrator
/// ends a shutdown that hangs.
///
/// Returns the log lines instead of writing them, for a caller that must not wait for a blocked
/// log. The caller knows the reason, so it logs that the node is shutting down.
pub fn begin_shutdown_deferring_logs(health: &Health, deadline: Duration) -> PendingLogs {
    let PendingLogs(mut lines) = health.shared().update_deferring_logs(|engine, now| {
        engine.begin_shutdown(now.mono.after(deadline), now);
    });
    lines.retain(|line| {
        !matches!(
            line.subject,
            Subject::Probe {
                to: NodeStatus::Stopping,
                ..
            }
        )
    });
    PendingLogs(lines)
}

/// Like [`Reporter::report`], but returns the log lines, for a caller that may have logged the
/// failure already.
pub fn report_deferring_logs(reporter: &Reporter, outcome: Outcome) -> PendingLogs {
    reporter.record_deferring_logs(outcome, None)
}

/// Disables the checks that [hold a resource](super::checks::holds_resource), and waits at most 1 s until they
/// have closed it. The other checks keep running. It never waits for the log.
pub async fn close_resources(health: &Health) {
    let resources = health.tasks().take_resources();
    for held in &resources {
        let shared = health.shared();
        // An error means that the check was unregistered meanwhile.
        let _ = shared.read(|engine, now| engine.set_enabled(&held.check, false, now));
    }
    close_all(resources).await;
}

/// The node's startup gate.
pub fn startup_gate(health: &Health) -> &StartupGate {
    &health.shared().startup_gate
}

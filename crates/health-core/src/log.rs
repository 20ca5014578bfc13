//! Writes changes to the log.

use std::sync::Arc;

use tracing::{debug, error, info, warn};

use crate::model::change::{Change, Subject};
use crate::model::status::{Cause, CheckStatus, NodeStatus, Probe};

/// Log lines that are not written yet, for a caller that must not wait for a log that blocks.
#[derive(Debug)]
#[must_use = "call `write` on a thread that may block"]
pub struct PendingLogs(pub(crate) Vec<Arc<Change>>);

impl PendingLogs {
    /// Writes the lines. Waits for the subscriber, and passes on its panics.
    pub fn write(self) {
        for change in self.0 {
            match &change.subject {
                Subject::Check {
                    name, to, cause, ..
                } => write_check(&change, name, *to, *cause),
                Subject::Probe { probe, from, to } => write_probe(&change, *probe, *from, *to),
            }
        }
    }
}

/// The number of changes that a line summarizes; `None` for a single change.
fn flaps(change: &Change) -> Option<u32> {
    (change.count > 1).then_some(change.count)
}

fn write_check(change: &Change, check: &str, to: CheckStatus, cause: Cause) {
    let (error, flaps) = (change.error.as_deref(), flaps(change));
    let reason = change
        .reason
        .as_deref()
        .filter(|reason| *reason != to.as_str());
    match to {
        _ if cause == Cause::Disabled => info!(check, flaps, "check was disabled"),
        CheckStatus::Healthy => info!(check, flaps, "check recovered"),
        CheckStatus::Degraded | CheckStatus::Stopping => {
            warn!(check, reason, error, flaps, "check is {to}");
        }
        CheckStatus::Unhealthy => error!(check, reason, error, flaps, "check is unhealthy"),
        CheckStatus::Unknown | CheckStatus::Starting => {
            error!(check, reason, flaps, "check has no current result");
        }
        CheckStatus::Stopped | CheckStatus::Panicked => {
            error!(check, reason, flaps, "check has {to}");
        }
    }
}

fn write_probe(change: &Change, probe: Probe, from: NodeStatus, to: NodeStatus) {
    use NodeStatus::{Degraded, Healthy, Maintenance, Starting, Stopping};
    let (reason, flaps) = (change.reason.as_deref(), flaps(change));
    match (probe, from, to) {
        (Probe::Ready, _, Stopping) => info!("shutting down"),
        (Probe::Ready, _, Healthy) => info!(flaps, "became ready"),
        (Probe::Ready, Healthy, Maintenance | Starting) => info!(reason, flaps, "no longer ready"),
        (Probe::Ready, Healthy, _) => warn!(reason, flaps, "no longer ready"),
        (Probe::Ready, ..) => warn!(reason, flaps, "not ready"),
        (Probe::Live, _, Healthy) => info!(flaps, "liveness recovered"),
        (Probe::Live, ..) => error!(reason, flaps, "liveness is failing"),
        (_, _, Degraded) => warn!(reason, flaps, "the node is degraded"),
        (_, Degraded, Healthy) => info!(flaps, "the node is healthy again"),
        // The line about readiness says the same.
        _ => debug!(reason, flaps, "the node is {to}"),
    }
}

//! The state of the node itself: its lifecycle, maintenance and stalls.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::model::moment::Moment;
use crate::model::readiness::ReadinessOverride;
use crate::model::status::{Lifecycle, Probe};

/// How long the application's runtime may be stalled before readiness fails.
const READINESS_STALL: Duration = Duration::from_secs(3);
/// How long the application's runtime may be stalled before liveness fails.
pub const LIVENESS_STALL: Duration = Duration::from_secs(10);

/// What began a maintenance. Each source ends only its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MaintenanceSource {
    Operator,
    Call,
    File,
}

/// What the answers of probes depend on, besides the results of the checks.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) lifecycle: Lifecycle,
    /// Whether `Health::start` was called. The lifecycle stays `Starting` after that while a check
    /// is awaited.
    pub(super) is_started: bool,
    /// Whether the lifecycle has ever been `Running`. A node that stops while it is starting skips
    /// that stage.
    pub(super) was_running: bool,
    /// From this moment on, liveness of a stopping node fails.
    pub(super) shutdown_deadline: Moment,
    /// The reasons for maintenance, indexed by [`MaintenanceSource`].
    pub(super) maintenance: [Option<Arc<str>>; 3],
    /// When the maintenance of an operator expires, for display.
    pub(super) maintenance_expiry: Option<SystemTime>,
    /// How long the application's runtime has not responded.
    pub(super) stall: Duration,
}

impl Default for Node {
    fn default() -> Self {
        Self {
            lifecycle: Lifecycle::Starting,
            is_started: false,
            was_running: false,
            shutdown_deadline: Moment::NEVER,
            maintenance: Default::default(),
            maintenance_expiry: None,
            stall: Duration::ZERO,
        }
    }
}

impl Node {
    pub(super) fn is_in_maintenance(&self) -> bool {
        self.maintenance.iter().any(Option::is_some)
    }

    /// When the maintenance ends by itself. That of a call or a file has no known end.
    pub(super) fn maintenance_end(&self) -> Option<SystemTime> {
        match self.maintenance {
            [Some(_), None, None] if self.lifecycle < Lifecycle::Stopping => {
                self.maintenance_expiry
            }
            _ => None,
        }
    }

    /// The maintenance or stall that fails a probe whatever the checks report. `None` stands for a
    /// group.
    pub(super) fn overriding(&self, probe: Option<Probe>) -> Option<ReadinessOverride> {
        let limit = match (probe, self.maintenance.iter().flatten().next()) {
            (Some(Probe::Health | Probe::Ready), Some(reason)) => {
                return Some(ReadinessOverride::Maintenance(Arc::clone(reason)));
            }
            (Some(Probe::Startup), _) => return None,
            (Some(Probe::Live), _) => LIVENESS_STALL,
            _ => READINESS_STALL,
        };
        // The application may block while it starts or stops.
        let is_stalled = self.lifecycle == Lifecycle::Running && self.stall >= limit;
        is_stalled.then_some(ReadinessOverride::Stalled {
            duration: self.stall,
            fails_liveness: self.stall >= LIVENESS_STALL,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_of_a_running_node_fails_readiness_and_later_liveness() {
        for (lifecycle, seconds, expected) in [
            (Lifecycle::Running, 2, [false, false, false]),
            (Lifecycle::Running, 3, [true, false, false]),
            (Lifecycle::Running, 9, [true, false, false]),
            (Lifecycle::Running, 10, [true, true, false]),
            (Lifecycle::Starting, 10, [false, false, false]),
            (Lifecycle::Stopping, 10, [false, false, false]),
        ] {
            let node = Node {
                lifecycle,
                stall: Duration::from_secs(seconds),
                ..Node::default()
            };
            let fails = [Probe::Ready, Probe::Live, Probe::Startup]
                .map(|probe| node.overriding(Some(probe)).is_some());
            assert_eq!(fails, expected, "{lifecycle}, {seconds} s");
        }
    }
}

//! The state of the node itself: its lifecycle, maintenance and stalls.

use std::sync::Arc;

use crate::model::moment::Moment;
use crate::model::readiness::{ReadinessOverride, Stall};
use crate::model::status::{Lifecycle, Probe};

use super::entry::Names;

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
    /// Whether the checks were started.
    pub(super) started: bool,
    /// Whether the node has been running, which the startup probe remembers.
    pub(super) has_run: bool,
    /// The checks that keep the node in `Starting`.
    pub(super) awaited: Names,
    pub(super) shutdown_deadline: Moment,
    /// Whether the shutdown is past its deadline.
    pub(super) shutdown_overrun: bool,
    /// The reasons for maintenance, indexed by [`MaintenanceSource`].
    pub(super) maintenance: [Option<Arc<str>>; 3],
    pub(super) stall: Option<Stall>,
}

impl Default for Node {
    fn default() -> Self {
        Self {
            lifecycle: Lifecycle::Starting,
            started: false,
            has_run: false,
            awaited: Names::new(),
            shutdown_deadline: Moment::NEVER,
            shutdown_overrun: false,
            maintenance: Default::default(),
            stall: None,
        }
    }
}

impl Node {
    /// The maintenance or stall that fails a probe whatever the checks report. `None` stands for a group.
    pub(super) fn overriding(&self, probe: Option<Probe>) -> Option<ReadinessOverride> {
        // The application may block while it starts or stops.
        let stall = self.stall.filter(|_| self.lifecycle == Lifecycle::Running);
        match (probe, self.maintenance.iter().flatten().next()) {
            (Some(Probe::Ready), Some(reason)) if self.lifecycle < Lifecycle::Stopping => {
                Some(ReadinessOverride::Maintenance(Arc::clone(reason)))
            }
            (Some(Probe::Startup), _) => None,
            (Some(Probe::Live), _) => stall
                .filter(|stall| stall.fails_liveness)
                .map(ReadinessOverride::Stalled),
            _ => stall.map(ReadinessOverride::Stalled),
        }
    }
}

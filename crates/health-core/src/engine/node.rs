//! The state of the node itself: its lifecycle, maintenance and stalls.

use std::sync::Arc;
use std::time::Duration;

use crate::model::moment::Moment;
use crate::model::readiness::ReadinessOverride;
use crate::model::status::{Lifecycle, Probe};

use super::entry::{Entry, Names};

/// How long the application's runtime may be stalled before readiness fails, and before liveness does.
const READINESS_STALL: Duration = Duration::from_secs(3);
const LIVENESS_STALL: Duration = Duration::from_secs(10);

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
    /// The startup checks that have not passed.
    pub(super) awaited_startup: Names,
    /// The other critical checks that have never had a result.
    pub(super) awaited_critical: Names,
    pub(super) shutdown_deadline: Moment,
    /// Whether the shutdown is past its deadline.
    pub(super) shutdown_overrun: bool,
    /// The reasons for maintenance, indexed by [`MaintenanceSource`].
    pub(super) maintenance: [Option<Arc<str>>; 3],
    /// How long the application's runtime has not responded.
    pub(super) stall: Duration,
}

impl Default for Node {
    fn default() -> Self {
        Self {
            lifecycle: Lifecycle::Starting,
            started: false,
            has_run: false,
            awaited_startup: Names::new(),
            awaited_critical: Names::new(),
            shutdown_deadline: Moment::NEVER,
            shutdown_overrun: false,
            maintenance: Default::default(),
            stall: Duration::ZERO,
        }
    }
}

impl Node {
    /// Records whether the node waits for this check, and returns whether that has changed.
    pub(super) fn set_awaited(&mut self, check: &Entry) -> bool {
        let names = if check.is_for_startup() {
            &mut self.awaited_startup
        } else {
            &mut self.awaited_critical
        };
        if check.is_awaited() {
            names.insert(Arc::clone(&check.name))
        } else {
            names.remove(&check.name)
        }
    }

    /// The names of the awaited checks, and their number.
    pub(super) fn awaited(&self) -> (impl Iterator<Item = &str>, usize) {
        let (startup, critical) = (&self.awaited_startup, &self.awaited_critical);
        let names = startup.iter().chain(critical).map(AsRef::as_ref);
        (names, startup.len() + critical.len())
    }

    /// Whether the node waits for any check.
    pub(super) fn is_waiting(&self) -> bool {
        !self.awaited_startup.is_empty() || !self.awaited_critical.is_empty()
    }

    pub(super) fn is_in_maintenance(&self) -> bool {
        self.maintenance.iter().any(Option::is_some)
    }

    /// Whether the startup probe passes.
    pub(super) fn has_started(&self) -> bool {
        self.has_run && self.awaited_startup.is_empty()
    }

    /// The lifecycle as a probe sees it. A check that is added to a running node starts the node again for the probes
    /// that wait for that check. `None` stands for a group.
    pub(super) fn lifecycle_for(&self, probe: Option<Probe>) -> Lifecycle {
        let waits = match probe {
            Some(Probe::Health | Probe::Ready) => self.is_waiting(),
            Some(Probe::Startup) => !self.has_started(),
            Some(Probe::Live) | None => false,
        };
        match self.lifecycle {
            Lifecycle::Running if waits => Lifecycle::Starting,
            lifecycle => lifecycle,
        }
    }

    /// The maintenance or stall that fails a probe whatever the checks report. `None` stands for a group.
    pub(super) fn overriding(&self, probe: Option<Probe>) -> Option<ReadinessOverride> {
        // The application may block while it starts or stops.
        let stalled_for = |limit| {
            (self.lifecycle == Lifecycle::Running && self.stall >= limit).then_some(
                ReadinessOverride::Stalled {
                    duration: self.stall,
                    fails_liveness: self.stall >= LIVENESS_STALL,
                },
            )
        };
        match (probe, self.maintenance.iter().flatten().next()) {
            (Some(Probe::Health | Probe::Ready), Some(reason))
                if self.lifecycle < Lifecycle::Stopping =>
            {
                Some(ReadinessOverride::Maintenance(Arc::clone(reason)))
            }
            (Some(Probe::Startup), _) => None,
            (Some(Probe::Live), _) => stalled_for(LIVENESS_STALL),
            _ => stalled_for(READINESS_STALL),
        }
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

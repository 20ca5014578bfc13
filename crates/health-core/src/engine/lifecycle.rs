//! The lifecycle of the node: `Starting`, `Running`, `Stopping`, `Stopped`. It never goes back.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::error::Error;
use crate::model::event::EventKind;
use crate::model::moment::{Moment, Now};
use crate::model::status::Lifecycle;

use super::Engine;
use super::effect::Effect;
use super::node::MaintenanceSource;

impl Engine {
    /// Starts the schedules of all checks, unless the node was started or is stopping.
    pub(crate) fn start(&mut self, now: Now) -> Result<(), Error> {
        if self.node.is_started || self.node.lifecycle >= Lifecycle::Stopping {
            return Ok(());
        }
        for entry in &self.groups {
            self.check_members(&entry.group)?;
        }
        self.node.is_started = true;
        for index in 0..self.checks.len() {
            self.expect_result(index, false, now);
        }
        self.update_checks(now);
        self.recompute(now);
        Ok(())
    }

    pub(crate) fn is_started(&self) -> bool {
        self.node.is_started
    }

    /// Begins the maintenance of `source`, or ends it if there is no `reason`.
    pub(crate) fn set_maintenance(
        &mut self,
        source: MaintenanceSource,
        reason: Option<Arc<str>>,
        now: Now,
    ) {
        if let Some(current) = self.node.maintenance.get_mut(source as usize)
            && *current != reason
        {
            *current = reason;
            self.recompute(now);
        }
    }

    /// Sets when the maintenance of an operator expires. This does not end it.
    pub(crate) fn set_maintenance_expiry(&mut self, expiry: Option<SystemTime>) {
        self.node.maintenance_expiry = expiry;
    }

    /// Sets how long the application's runtime has not responded.
    pub(crate) fn set_stall(&mut self, stall: Duration, now: Now) {
        if std::mem::replace(&mut self.node.stall, stall) != stall {
            self.recompute(now);
        }
    }

    /// Enters `Stopping`. Liveness fails from `deadline` on.
    pub(crate) fn begin_shutdown(&mut self, deadline: Moment, now: Now) {
        self.flush_changes(now);
        self.node.shutdown_deadline = self.node.shutdown_deadline.min(deadline);
        if self.node.lifecycle < Lifecycle::Stopping {
            self.enter_lifecycle(Lifecycle::Stopping, now);
        }
        self.recompute(now);
    }

    /// Enters `Stopped`, and ends all runs.
    pub(crate) fn stop(&mut self, now: Now) {
        self.begin_shutdown(Moment::NEVER, now);
        if self.node.lifecycle != Lifecycle::Stopped {
            self.enter_lifecycle(Lifecycle::Stopped, now);
            for entry in &mut self.checks {
                entry.schedule.cancel();
                self.effects
                    .push(Effect::Wake(Arc::clone(&entry.schedule.wake)));
            }
            self.recompute(now);
        }
    }

    pub(super) fn enter_lifecycle(&mut self, to: Lifecycle, now: Now) {
        let from = std::mem::replace(&mut self.node.lifecycle, to);
        self.emit(EventKind::Lifecycle { from, to }, now);
    }
}

//! The lifecycle of the node: `Starting`, `Running`, `Stopping`, `Stopped`. It never goes back.

use std::sync::Arc;
use std::time::Duration;

use crate::error::Error;
use crate::model::event::EventKind;
use crate::model::moment::{Moment, Now};
use crate::model::status::Lifecycle;

use super::Engine;
use super::effect::{Effect, LogLine};
use super::node::MaintenanceSource;
use super::scope::ScopeKind;

impl Engine {
    /// Starts the schedules of all checks, unless the node was started or is stopping.
    pub(crate) fn start(&mut self, now: Now) -> Result<(), Error> {
        if self.node.started || self.node.lifecycle >= Lifecycle::Stopping {
            return Ok(());
        }
        for scope in &self.scopes {
            if let ScopeKind::Group { name, members } = &scope.kind {
                self.check_members(name, members, scope.check.is_some())?;
            }
        }
        self.node.started = true;
        for key in self.entries.keys().copied().collect::<Vec<_>>() {
            self.expect_result(key, false, now);
        }
        self.update_lifecycle(now);
        Ok(())
    }

    pub(crate) fn is_started(&self) -> bool {
        self.node.started
    }

    /// Enters `Running` if no check is awaited any more. Otherwise the messages of the probes are updated:
    /// they name the awaited checks.
    pub(super) fn update_lifecycle(&mut self, now: Now) {
        if self.node.lifecycle == Lifecycle::Starting
            && self.node.started
            && !self.node.is_waiting()
        {
            self.node.has_run = true;
            self.enter_lifecycle(Lifecycle::Running, now);
        } else {
            self.evaluate_all(now);
        }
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
            self.evaluate_all(now);
        }
    }

    /// Sets how long the application's runtime has not responded.
    pub(crate) fn set_stall(&mut self, stall: Duration, now: Now) {
        if std::mem::replace(&mut self.node.stall, stall) != stall {
            self.evaluate_all(now);
        }
    }

    /// Enters `Stopping`. Liveness fails from `deadline` on.
    pub(crate) fn begin_shutdown(&mut self, deadline: Moment, now: Now) {
        self.node.shutdown_deadline = self.node.shutdown_deadline.min(deadline);
        if self.node.lifecycle < Lifecycle::Stopping {
            self.enter_lifecycle(Lifecycle::Stopping, now);
        } else {
            self.evaluate_all(now);
        }
        self.catch_up(now);
    }

    /// Enters `Stopped`, and ends all runs.
    pub(crate) fn stop(&mut self, now: Now) {
        self.begin_shutdown(Moment::NEVER, now);
        if self.node.lifecycle != Lifecycle::Stopped {
            self.enter_lifecycle(Lifecycle::Stopped, now);
            for entry in self.entries.values_mut() {
                // A run in progress is dropped. It must not be reported as timed out later.
                entry.run = None;
                entry.waiting.clear();
                self.effects.push(Effect::Wake(Arc::clone(&entry.wake)));
            }
        }
    }

    fn enter_lifecycle(&mut self, to: Lifecycle, now: Now) {
        let from = std::mem::replace(&mut self.node.lifecycle, to);
        self.emit(EventKind::Lifecycle { from, to }, now);
        let line = LogLine::Lifecycle { from, to };
        self.effects.push(Effect::Log(line));
        self.evaluate_all(now);
    }
}

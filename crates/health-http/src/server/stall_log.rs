//! Reports stalls of the application in the log and in the timeline of the page.

use std::thread::{Builder, JoinHandle};

use health_core::model::Lifecycle;
use health_core::{Health, NodeStatus, Probe};

use super::Stall;
#[cfg(feature = "ui")]
use crate::page::Timeline;

/// Reports the beginning and the end of each stall once.
#[derive(Debug)]
pub(crate) struct StallLog {
    health: Health,
    logged: Stall,
    writer: Option<JoinHandle<()>>,
    #[cfg(feature = "ui")]
    pub(crate) timeline: Option<Timeline>,
    #[cfg(feature = "ui")]
    in_timeline: Stall,
}

impl StallLog {
    pub(crate) fn new(health: &Health) -> Self {
        Self {
            health: health.clone(),
            logged: Stall::default(),
            writer: None,
            #[cfg(feature = "ui")]
            timeline: None,
            #[cfg(feature = "ui")]
            in_timeline: Stall::default(),
        }
    }

    /// Reports what has changed.
    ///
    /// The log may block for the same reason as the application, so a thread of its own writes it. What
    /// changes while it writes is logged afterwards.
    pub(crate) fn report(&mut self, stall: Stall) {
        // In a shutdown the application may block, so the end of a stall is not known.
        if self.health.lifecycle() != Lifecycle::Running {
            return;
        }
        let status = |probe| self.health.verdict(probe).status;
        #[cfg(feature = "ui")]
        if let Some(timeline) = &self.timeline {
            for (probe, status) in changes(self.in_timeline, stall, status) {
                timeline.add_stall(probe, status, stall);
            }
            self.in_timeline = stall;
        }
        let changes = changes(self.logged, stall, status);
        let is_writing = self.writer.as_ref().is_some_and(|it| !it.is_finished());
        if changes.is_empty() || is_writing {
            return;
        }
        let write = move || {
            for (probe, status) in changes {
                log(probe, status, stall);
            }
        };
        let thread = Builder::new().name("health-http-log".to_owned());
        if let Ok(writer) = thread.spawn(write) {
            self.writer = Some(writer);
            self.logged = stall;
        }
    }
}

/// The probes that a stall or its end has changed, with their status now. Without a stall that is the
/// `status` by the checks, which may have failed meanwhile.
fn changes(
    before: Stall,
    now: Stall,
    status: impl Fn(Probe) -> NodeStatus,
) -> Vec<(Probe, NodeStatus)> {
    let mut changes = Vec::new();
    for (probe, failed, fails) in [
        (Probe::Ready, before.readiness, now.readiness),
        (Probe::Live, before.liveness, now.liveness),
    ] {
        if fails && !failed {
            changes.push((probe, NodeStatus::Unhealthy));
        } else if failed && !fails {
            changes.push((probe, status(probe)));
        }
    }
    changes
}

fn log(probe: Probe, status: NodeStatus, stall: Stall) {
    let fails = match probe {
        Probe::Live => stall.liveness,
        _ => stall.readiness,
    };
    let (probe, to) = (probe.as_str(), status.as_str());
    if fails {
        let reason = stall.message();
        tracing::warn!(probe, to, reason, "the application is stalled");
    } else {
        tracing::info!(probe, to, "the application responds again");
    }
}

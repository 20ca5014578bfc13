//! Hooks for `health-http` and `health-grpc`, which serve a node's state.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use crate::engine::Engine;
use crate::health::Health;
use crate::integration::{emit, peek};
use crate::log::LogTarget;
use crate::model::history::HistoryEntry;
use crate::model::readiness::ReadinessOverride;
use crate::model::state::CheckState;
use crate::model::status::{Lifecycle, NodeStatus, Probe};
use crate::sync::spawn_thread;
use crate::verdict::Verdict;

pub use crate::model::change::{Change, Subject};
pub use crate::model::overview::{Overview, ProbeFailure};
pub use crate::model::timeline::Timeline;

/// Whether `probe` would pass if the `excluded` checks were healthy.
///
/// Exclusions have no effect while the node is starting, stopping, stalled or in maintenance.
pub fn passes_without(health: &Health, probe: Probe, excluded: &BTreeSet<String>) -> bool {
    let shared = health.shared();
    shared.read(|engine, now| engine.passes_without(probe, excluded, now))
}

/// Like [`Health::group_verdict`], but a failing group is judged again as if the `excluded` checks
/// were healthy. It keeps failing if all of its checks are excluded.
pub fn group_verdict_without(
    health: &Health,
    name: &str,
    excluded: &BTreeSet<String>,
) -> Option<Verdict> {
    let shared = health.shared();
    shared.read(|engine, now| engine.group_verdict_without(name, excluded, now))
}

/// Whether a group named `liveness` decides. It must not hide a failure of the probe, or cause a
/// restart during startup, maintenance, shutdown or a stall that the probe still tolerates.
pub fn liveness_group_counts(health: &Health) -> bool {
    let is_excused = match peek::verdict(health, Probe::Ready).status {
        NodeStatus::Maintenance | NodeStatus::Stopping => true,
        NodeStatus::Unhealthy => matches!(
            peek::report(health).readiness_override,
            Some(ReadinessOverride::Stalled { .. })
        ),
        _ => false,
    };
    health.verdict(Probe::Live).passing && health.verdict(Probe::Startup).passing && !is_excused
}

/// The latest changes of the checks, the probes and the leader.
pub fn timeline(health: &Health) -> Timeline {
    health.shared().read(|engine, _| engine.timeline())
}

/// The report, the reasons why probes fail, and the timeline, all of the same moment.
pub fn overview(health: &Health) -> Overview {
    health.shared().read(Engine::overview)
}

/// The [reason](CheckState::reason) of a check for the page. It refers to the log if only the log
/// has the cause.
pub fn page_reason(check: &CheckState) -> Cow<'_, str> {
    // A result below the threshold is not logged.
    if !check.has_private_cause || check.confirmation.is_some() {
        return check.reason();
    }

    let mut shown = check.clone();
    shown.message = format!("{} (details in the log)", check.message).into();
    shown.reason().into_owned().into()
}

/// The last `count` results of the check called `name`, oldest first. Unlike [`Health::history`],
/// this does not copy the older ones.
pub fn last_runs(health: &Health, name: &str, count: usize) -> Vec<HistoryEntry> {
    let shared = health.shared();
    let runs = shared.read(|engine, _| engine.last_runs(name, count));
    runs.unwrap_or_default()
}

/// Logs one warning if the node was not started. Servers call this when they respond to a probe.
pub fn warn_if_unstarted(health: &Health) {
    let shared = health.shared();
    if health.lifecycle() == Lifecycle::Starting
        && !shared.warned_unstarted.swap(true, Ordering::Relaxed)
        && !shared.read(|engine, _| engine.is_started())
    {
        // The log may be blocked, and a probe must not wait for it.
        let log = LogTarget::current();
        let _ = spawn_thread("health-log", move || {
            log.in_scope(|| {
                emit::warn!(
                    "no check runs and the node is not ready until `Health::start` is called"
                );
            });
        });
    }
}

//! Hooks for `health-cluster`.

use std::time::SystemTime;

use crate::health::Health;
use crate::model::change::Subject;
use crate::model::readiness::KeptReady;
use crate::reporter::ReporterSpec;

/// Keeps the node ready while the critical check called `name` fails. `reason` is shown with the
/// check; `None` lets the check fail readiness again.
///
/// Liveness and groups do not change. Has no effect if there is no such check.
pub fn keep_ready(health: &Health, name: &str, reason: Option<KeptReady>) {
    health.update(|engine, now| engine.keep_ready(name, reason, now));
}

/// Exempts a reporter from critical policies and recovery actions, because a restart cannot repair
/// its failure.
pub fn forbid_restart(mut reporter: ReporterSpec) -> ReporterSpec {
    reporter.spec.allows_restart = false;
    reporter
}

/// When the node's maintenance ends by itself, if it does.
pub fn maintenance_end(health: &Health) -> Option<SystemTime> {
    health.shared().read(|engine, _| engine.maintenance_end())
}

/// Adds a change of the cluster's leader to the timeline. Each leader is a name and an epoch, and
/// `None` means that no leader is known. It never waits for the log.
pub fn record_leader_change(
    health: &Health,
    from: Option<(String, u64)>,
    to: Option<(String, u64)>,
) {
    let reason = match &to {
        Some((_, epoch)) => format!("epoch {epoch}"),
        None => "no leader is known".to_owned(),
    };
    let name = |(name, _): (String, u64)| health.redact(&name);
    let subject = Subject::Leader {
        from: from.map(name),
        to: to.map(name),
    };
    let shared = health.shared();
    shared.read(|engine, now| engine.tell_leader(subject, Some(reason), now));
}

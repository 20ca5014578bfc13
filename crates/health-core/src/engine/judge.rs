//! Computes the verdict of a probe from the checks and the state of the node.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::model::aggregation::{Aggregation, Input};
use crate::model::moment::Moment;
use crate::model::readiness::ReadinessOverride;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::verdict::Verdict;

use super::entry::{Counts, Entry};
use super::messages;
use super::node::Node;

/// The names of the checks that count as healthy whatever they report, as in `/readyz?exclude=db`.
pub(crate) type Excluded = BTreeSet<String>;

/// The verdict of `probe`. The state of the node comes first; while the node is running, the checks
/// decide.
pub(super) fn judge(
    checks: &[Entry],
    node: &Node,
    probe: Probe,
    excluded: &Excluded,
    now: Moment,
) -> Verdict {
    if node.lifecycle >= Lifecycle::Stopping {
        return judge_stopping(checks, node, Some(probe), now);
    }
    match node.overriding(Some(probe)) {
        // The report still explains the state of the checks.
        Some(reason @ ReadinessOverride::Maintenance(_)) if probe == Probe::Health => {
            let details = judge_checks(checks, node, probe, excluded).message;
            Verdict::failing(NodeStatus::Maintenance, format!("{reason}; {details}"))
        }
        Some(reason @ ReadinessOverride::Maintenance(_)) => {
            Verdict::failing(NodeStatus::Maintenance, reason.to_string())
        }
        Some(stall) => Verdict::failing(NodeStatus::Unhealthy, stall.to_string()),
        None => judge_checks(checks, node, probe, excluded),
    }
}

/// The verdict that the state of the node gives every group; `None` while their members decide.
pub(super) fn group_override(checks: &[Entry], node: &Node, now: Moment) -> Option<Verdict> {
    match node.lifecycle {
        Lifecycle::Starting => Some(judge_starting(checks, node)),
        Lifecycle::Running => {
            let stall = node.overriding(None)?;
            Some(Verdict::failing(NodeStatus::Unhealthy, stall.to_string()))
        }
        Lifecycle::Stopping | Lifecycle::Stopped => Some(judge_stopping(checks, node, None, now)),
    }
}

fn judge_starting(checks: &[Entry], node: &Node) -> Verdict {
    let message = messages::starting(node.is_started, &awaited(checks));
    Verdict::failing(NodeStatus::Starting, message)
}

fn judge_stopping(checks: &[Entry], node: &Node, probe: Option<Probe>, now: Moment) -> Verdict {
    let message = node.lifecycle.as_str();
    let (passing, message) = match probe {
        // A restart would cut the drain short, but a shutdown that hangs has to end.
        Some(Probe::Live) if node.shutdown_deadline <= now => (false, messages::OVERRUN),
        Some(Probe::Live) => (true, message),
        Some(Probe::Startup) => (passes_startup(checks, node), message),
        _ => (false, message),
    };
    Verdict {
        passing,
        status: NodeStatus::Stopping,
        message: message.into(),
    }
}

fn judge_checks(checks: &[Entry], node: &Node, probe: Probe, excluded: &Excluded) -> Verdict {
    match probe {
        Probe::Live => judge_liveness(checks, node, excluded),
        Probe::Startup if passes_startup(checks, node) => {
            Verdict::passing(NodeStatus::Healthy, "started")
        }
        Probe::Startup => judge_starting(checks, node),
        _ if node.lifecycle == Lifecycle::Starting => judge_starting(checks, node),
        // A critical or startup check may also be added to a running node.
        _ if checks.iter().any(Entry::is_awaited) => judge_starting(checks, node),
        _ => {
            let inputs = inputs(members(checks, probe), excluded);
            let status = Aggregation::WorstOf.status(&inputs);
            // The report describes all checks. Readiness names only those that fail it.
            let message = if probe == Probe::Ready && status == Status::Unhealthy {
                messages::failures(&failing(checks, probe, excluded))
            } else {
                messages::checks(Aggregation::WorstOf, &inputs)
            };
            Verdict::from_status(status, message)
        }
    }
}

fn judge_liveness(checks: &[Entry], node: &Node, excluded: &Excluded) -> Verdict {
    let mut inputs = inputs(members(checks, Probe::Live), excluded);
    // Liveness never fails for lack of a result.
    inputs.retain(|input| input.status.is_some());
    let status = Aggregation::WorstOf.status(&inputs);
    let message = match status {
        Status::Unhealthy => messages::failures(&failing(checks, Probe::Live, excluded)),
        _ => messages::checks(Aggregation::WorstOf, &inputs),
    };
    match status {
        // A restart would disturb the work of the operator, and might end the maintenance.
        Status::Unhealthy if node.is_in_maintenance() => {
            Verdict::passing(NodeStatus::Degraded, message)
        }
        Status::Unhealthy => Verdict::failing(NodeStatus::Unhealthy, message),
        _ if node.lifecycle == Lifecycle::Starting => {
            Verdict::passing(NodeStatus::Starting, "alive, starting")
        }
        _ if inputs.is_empty() => Verdict::passing(NodeStatus::Healthy, "alive"),
        _ => Verdict::passing(status.into(), message),
    }
}

/// The checks because of which readiness or liveness fails. There are none if the state of the node
/// decides.
pub(super) fn causes<'a>(checks: &'a [Entry], node: &Node, probe: Probe) -> Vec<&'a Entry> {
    if node.lifecycle >= Lifecycle::Stopping || node.overriding(Some(probe)).is_some() {
        return Vec::new();
    }

    let awaited = awaited(checks);
    match probe {
        Probe::Ready if !node.is_started => Vec::new(),
        Probe::Ready if !awaited.is_empty() => awaited,
        _ => failing(checks, probe, &Excluded::new()),
    }
}

/// The checks that a starting node waits for, the startup checks first.
fn awaited(checks: &[Entry]) -> Vec<&Entry> {
    let awaited = checks.iter().filter(|check| check.is_awaited());
    let (startup, others): (Vec<_>, Vec<_>) = awaited.partition(|check| check.is_for_startup());
    [startup, others].concat()
}

/// The checks that fail `probe`, the unhealthy ones before the unknown ones.
fn failing<'a>(checks: &'a [Entry], probe: Probe, excluded: &Excluded) -> Vec<&'a Entry> {
    let (unknown, unhealthy): (Vec<_>, Vec<_>) = members(checks, probe)
        .filter(|(check, impact)| *impact == Impact::Critical && check.is_failing())
        .map(|(check, _)| check)
        .filter(|check| !excluded.contains(check.name()))
        .partition(|check| check.counts() == Counts::AsUnknown);
    match probe {
        Probe::Live => unhealthy,
        _ => [unhealthy, unknown].concat(),
    }
}

/// Whether the startup probe passes: the node has been running, and no startup check is awaited.
fn passes_startup(checks: &[Entry], node: &Node) -> bool {
    let mut startup_checks = checks.iter().filter(|check| check.is_for_startup());
    node.was_running && !startup_checks.any(Entry::is_awaited)
}

pub(super) fn aggregate(aggregation: Aggregation, inputs: &[Input<'_>]) -> (Status, Arc<str>) {
    (
        aggregation.status(inputs),
        messages::checks(aggregation, inputs),
    )
}

/// The checks that belong to `probe`, each with its impact there. Disabled and informational checks
/// belong to none.
pub(super) fn members(checks: &[Entry], probe: Probe) -> impl Iterator<Item = (&Entry, Impact)> {
    let enabled = checks.iter().filter(|check| check.enabled);
    enabled.filter_map(move |check| {
        let impact = check.state.impact_for(probe)?;
        (impact != Impact::Informational).then_some((check, impact))
    })
}

/// Those of the `members` of a probe or group that count now.
pub(super) fn inputs<'a>(
    members: impl Iterator<Item = (&'a Entry, Impact)>,
    excluded: &Excluded,
) -> Vec<Input<'a>> {
    let mut inputs = Vec::with_capacity(members.size_hint().1.unwrap_or_default());
    for (check, impact) in members {
        let (status, rating) = match check.counts() {
            Counts::NotAtAll => continue,
            _ if excluded.contains(check.name()) => (Some(Status::Healthy), 1.0),
            Counts::AsUnknown => (None, 0.0),
            Counts::As(status) => (Some(status), check.score()),
        };
        inputs.push(Input {
            name: check.name(),
            impact,
            status,
            score: rating,
            is_stale: status.is_none() && check.has_result(),
        });
    }
    inputs
}

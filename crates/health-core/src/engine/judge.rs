//! Computes the verdict of a probe or group from the checks and the state of the node.

use std::collections::BTreeSet;
use std::iter::repeat_n;
use std::sync::Arc;

use crate::model::aggregation::{Aggregation, Input};
use crate::model::group::Group;
use crate::model::moment::Moment;
use crate::model::readiness::ReadinessOverride;
use crate::model::status::{Cause, Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::verdict::Verdict;

use super::entry::{Counts, Entry};
use super::messages;
use super::node::Node;

/// What a verdict is about.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scope<'a> {
    Probe(Probe),
    Group(&'a Group),
}

/// The names of the checks that count as healthy whatever they report, as in `/readyz?exclude=db`.
pub(crate) type Excluded = BTreeSet<String>;

/// The verdict of `scope`. The state of the node comes first; while the node is running, the checks
/// decide.
pub(super) fn judge(
    checks: &[Entry],
    node: &Node,
    scope: Scope<'_>,
    excluded: &Excluded,
    now: Moment,
) -> Verdict {
    let probe = match scope {
        Scope::Probe(probe) => Some(probe),
        Scope::Group(_) => None,
    };
    if node.lifecycle >= Lifecycle::Stopping {
        return judge_stopping(checks, node, probe, now);
    }
    match node.overriding(probe) {
        // The report still explains the state of the checks.
        Some(reason @ ReadinessOverride::Maintenance(_)) if probe == Some(Probe::Health) => {
            let details = judge_checks(checks, node, scope, excluded).message;
            Verdict::failing(NodeStatus::Maintenance, format!("{reason}; {details}"))
        }
        Some(reason @ ReadinessOverride::Maintenance(_)) => {
            Verdict::failing(NodeStatus::Maintenance, reason.to_string())
        }
        Some(stall) => Verdict::failing(NodeStatus::Unhealthy, stall.to_string()),
        None => judge_checks(checks, node, scope, excluded),
    }
}

fn judge_starting(checks: &[Entry], node: &Node) -> Verdict {
    let message = messages::starting(node.is_started, checks);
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

fn judge_checks(checks: &[Entry], node: &Node, scope: Scope<'_>, excluded: &Excluded) -> Verdict {
    let (status, message) = match scope {
        Scope::Probe(Probe::Live) => return judge_liveness(checks, node, excluded),
        Scope::Probe(Probe::Startup) if passes_startup(checks, node) => {
            (Status::Healthy, "started".into())
        }
        Scope::Probe(Probe::Startup) => return judge_starting(checks, node),
        _ if node.lifecycle == Lifecycle::Starting => return judge_starting(checks, node),
        // A critical or startup check may also be added to a running node.
        Scope::Probe(_) if checks.iter().any(Entry::is_awaited) => {
            return judge_starting(checks, node);
        }
        Scope::Probe(_) => aggregate(Aggregation::WorstOf, &inputs(checks, scope, excluded)),
        Scope::Group(group) => aggregate_group(checks, group, excluded),
    };
    Verdict {
        passing: status != Status::Unhealthy,
        status: status.into(),
        message,
    }
}

fn judge_liveness(checks: &[Entry], node: &Node, excluded: &Excluded) -> Verdict {
    let mut inputs = inputs(checks, Scope::Probe(Probe::Live), excluded);
    // Liveness never fails for lack of a result.
    inputs.retain(|input| input.status.is_some());
    let (status, message) = aggregate(Aggregation::WorstOf, &inputs);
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

/// Whether the startup probe passes: the node has been running, and no startup check is awaited.
fn passes_startup(checks: &[Entry], node: &Node) -> bool {
    let mut startup_checks = checks.iter().filter(|check| check.is_for_startup());
    node.was_running && !startup_checks.any(Entry::is_awaited)
}

/// The result that a critical group reports to the node; `None` while it waits for results of its
/// members.
///
/// Before the group has passed once, it waits as long as members without a result would fail it.
/// Afterwards it waits only for members in their grace period, and only if they can save it.
pub(super) fn judge_critical_group(
    checks: &[Entry],
    group: &Group,
    has_passed: bool,
) -> Option<(Status, Arc<str>)> {
    let scope = Scope::Group(group);
    let counted = inputs(checks, scope, &Excluded::new());
    let in_grace = members(checks, scope).count() - counted.len();
    let needs_results = if has_passed {
        // A quorum of 2 has one healthy member, and the other one was just replaced: keep the last
        // result.
        let is_undecided = counted.is_empty() || fails(group, &counted);
        in_grace > 0
            && is_undecided
            && !fails(
                group,
                &with_assumed(&counted, in_grace, Some(Status::Healthy)),
            )
    } else {
        // A quorum of 2 has one healthy member, and the other one has not run yet: the node is
        // still starting.
        let all = with_assumed(&counted, in_grace, None);
        all.iter().any(|input| input.status.is_none()) && fails(group, &all)
    };
    if needs_results {
        return None;
    }
    Some(aggregate_group(checks, group, &Excluded::new()))
}

/// The cause of a critical group's result. A group that fails only because of waiting members is
/// waiting too.
pub(super) fn group_cause(checks: &[Entry], group: &Group) -> Cause {
    let waiting = checks.iter().filter(|check| check.state.is_waiting());
    let waiting: Excluded = waiting.map(|check| check.name().to_owned()).collect();
    let scope = Scope::Group(group);
    if !waiting.is_empty()
        && fails(group, &inputs(checks, scope, &Excluded::new()))
        && !fails(group, &inputs(checks, scope, &waiting))
    {
        Cause::Pending
    } else {
        Cause::Reported
    }
}

/// Whether `group` is unhealthy with these inputs.
fn fails(group: &Group, inputs: &[Input<'_>]) -> bool {
    group.effective_aggregation().status(inputs) == Status::Unhealthy
}

/// Returns `inputs`, followed by `count` non-critical members that are assumed to have `status`.
fn with_assumed<'a>(inputs: &[Input<'a>], count: usize, status: Option<Status>) -> Vec<Input<'a>> {
    let assumed = repeat_n(Input::new(Impact::NonCritical, status), count);
    inputs.iter().copied().chain(assumed).collect()
}

fn aggregate_group(checks: &[Entry], group: &Group, excluded: &Excluded) -> (Status, Arc<str>) {
    let scope = Scope::Group(group);
    if members(checks, scope).all(|(check, _)| excluded.contains(check.name())) {
        return (Status::Unhealthy, messages::EMPTY_GROUP.into());
    }
    aggregate(
        group.effective_aggregation(),
        &inputs(checks, scope, excluded),
    )
}

fn aggregate(aggregation: Aggregation, inputs: &[Input<'_>]) -> (Status, Arc<str>) {
    (
        aggregation.status(inputs),
        messages::checks(aggregation, inputs),
    )
}

/// The checks that belong to `scope`, each with its impact there. Disabled and informational checks
/// belong to none.
pub(super) fn members<'a>(
    checks: &'a [Entry],
    scope: Scope<'a>,
) -> impl Iterator<Item = (&'a Entry, Impact)> {
    let enabled = checks.iter().filter(|check| check.enabled);
    enabled.filter_map(move |check| {
        let impact = match scope {
            Scope::Probe(probe) => check.state.impact_for(probe)?,
            Scope::Group(group) if group.members.contains(&check.spec) => check.spec.impact,
            Scope::Group(_) => return None,
        };
        (impact != Impact::Informational).then_some((check, impact))
    })
}

/// The members of `scope` that count now.
pub(super) fn inputs<'a>(
    checks: &'a [Entry],
    scope: Scope<'a>,
    excluded: &Excluded,
) -> Vec<Input<'a>> {
    let mut inputs = Vec::with_capacity(checks.len());
    for (check, impact) in members(checks, scope) {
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

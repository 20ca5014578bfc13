//! Counts the checks of a probe or group, and computes its answer.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::engine::messages;
use crate::model::aggregation::Aggregation;
use crate::model::group::{Group, Members};
use crate::model::moment::Moment;
use crate::model::readiness::ReadinessOverride;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Impact, Lifecycle, NodeStatus, Probe, Status};
use crate::model::tallies::Tallies;
use crate::verdict::{Answer, Answers, Expiries, ScopeVerdict, stale_message};

use super::entry::{Entry, Key, Names};
use super::node::Node;

/// A scope belongs to a probe or to a group.
#[derive(Clone, Debug)]
pub(super) enum ScopeKind {
    Probe(Probe),
    Group { name: Arc<str>, members: Members },
}

/// The checks that count for a probe or group, and its answer.
#[derive(Debug)]
pub(super) struct Scope {
    pub(super) kind: ScopeKind,
    pub(super) tallies: Tallies,
    /// How many checks can count, also if their first result is pending.
    countable: usize,
    critical_expiries: ExpiryQueue,
    non_critical_expiries: ExpiryQueue,
    /// The checks that are not healthy, by severity, the worst first.
    failing: [Names; 5],
    pub(super) verdict: ScopeVerdict,
    /// The entry that shows the status of a critical group.
    pub(super) check: Option<Key>,
    /// The last report on the group.
    pub(super) report: Option<Arc<Report>>,
}

/// Checks in the order in which their results expire.
type ExpiryQueue = BTreeSet<(Moment, Key)>;

impl Scope {
    fn new(kind: ScopeKind, aggregation: Aggregation, node: &Node) -> Self {
        let mut scope = Self {
            kind,
            tallies: Tallies::EMPTY,
            countable: 0,
            critical_expiries: ExpiryQueue::new(),
            non_critical_expiries: ExpiryQueue::new(),
            failing: Default::default(),
            verdict: ScopeVerdict {
                aggregation,
                ..ScopeVerdict::default()
            },
            check: None,
            report: None,
        };
        scope.update(node);
        scope
    }

    pub(super) fn for_probe(probe: Probe, node: &Node) -> Self {
        Self::new(ScopeKind::Probe(probe), Aggregation::WorstOf, node)
    }

    pub(super) fn for_group(group: Group, node: &Node) -> Self {
        let kind = ScopeKind::Group {
            name: group.name.into(),
            members: group.members,
        };
        let aggregation = match group.aggregation {
            Aggregation::WorstOf if group.is_critical => Aggregation::All,
            aggregation => aggregation,
        };
        Self::new(kind, aggregation, node)
    }

    /// The probe; `None` for a group.
    pub(super) fn probe(&self) -> Option<Probe> {
        match self.kind {
            ScopeKind::Probe(probe) => Some(probe),
            ScopeKind::Group { .. } => None,
        }
    }

    fn is_live(&self) -> bool {
        self.probe() == Some(Probe::Live)
    }

    /// Whether it is a group in which no check can count. Such a group is unhealthy.
    fn is_empty_group(&self) -> bool {
        self.probe().is_none() && self.countable == 0
    }

    /// Counts a check.
    pub(super) fn add(&mut self, check: &Entry, impact: Impact) {
        let state = &check.state;
        self.countable += usize::from(state.can_count());
        if self.counts(state) {
            self.tallies.add(impact, state.effective, state.score);
            if let Some(failing) = self.failing(impact, state.effective) {
                failing.insert(Arc::clone(&check.name));
            }
        }
        if let Some((expiries, at)) = self.expiries(impact).zip(check.expires()) {
            expiries.insert((at, check.key));
        }
    }

    /// Undoes [`add`](Self::add). The check must not have changed since.
    pub(super) fn remove(&mut self, check: &Entry, impact: Impact) {
        let state = &check.state;
        self.countable -= usize::from(state.can_count());
        if self.counts(state) {
            self.tallies.remove(impact, state.effective, state.score);
            if let Some(failing) = self.failing(impact, state.effective) {
                failing.remove(&*check.name);
            }
        }
        if let Some((expiries, at)) = self.expiries(impact).zip(check.expires()) {
            expiries.remove(&(at, check.key));
        }
    }

    /// The list for checks with this result; `None` if they are not a reason for the status.
    fn failing(&mut self, impact: Impact, status: Option<Status>) -> Option<&mut Names> {
        let rank = match (impact.node_status(status), status) {
            (Status::Healthy, _) => return None,
            (Status::Unhealthy, Some(_)) => 0,
            (Status::Unhealthy, None) => 1,
            (Status::Degraded, Some(Status::Unhealthy)) => 2,
            (Status::Degraded, None) => 3,
            (Status::Degraded, _) => 4,
        };
        self.failing.get_mut(rank)
    }

    /// Liveness never fails for lack of evidence.
    fn counts(&self, check: &CheckState) -> bool {
        check.counted && (check.effective.is_some() || !self.is_live())
    }

    /// The queue for checks of `impact`; `None` if their expiry cannot change the answer.
    fn expiries(&mut self, impact: Impact) -> Option<&mut ExpiryQueue> {
        match impact {
            _ if self.is_live() => None,
            Impact::Critical => Some(&mut self.critical_expiries),
            Impact::NonCritical => Some(&mut self.non_critical_expiries),
            Impact::Informational => None,
        }
    }

    /// Brings the verdict up to date.
    pub(super) fn update(&mut self, node: &Node) {
        self.verdict.answers = self.answers(node);
        let overriding = node.overriding(self.probe());
        self.verdict.is_overridden = overriding.is_some();
        self.verdict.message = match overriding {
            // The report still explains the state of the checks.
            Some(reason @ ReadinessOverride::Maintenance(_))
                if self.probe() == Some(Probe::Health) =>
            {
                format!("{reason}; {}", self.message(node)).into()
            }
            Some(reason) => reason.to_string().into(),
            None => self.message(node),
        };
        self.update_expiries(node);
    }

    /// Updates the expiries of the verdict, and returns whether they have changed.
    pub(super) fn update_expiries(&mut self, node: &Node) -> bool {
        let first = |queue: &ExpiryQueue| queue.first().map_or(Moment::NEVER, |(at, _)| *at);
        let mut expiries = Expiries::NEVER;
        if node.lifecycle < Lifecycle::Stopping {
            expiries.critical = first(&self.critical_expiries);
            expiries.non_critical = first(&self.non_critical_expiries);
        } else if self.is_live() {
            expiries.critical = node.shutdown_deadline;
        }
        std::mem::replace(&mut self.verdict.expiries, expiries) != expiries
    }

    pub(super) fn answers(&self, node: &Node) -> Answers {
        Answers::from_fn(|expired| self.answer(node, expired))
    }

    /// The answer if the results of all checks with an impact in `expired` have expired.
    fn answer(&self, node: &Node, expired: &[Impact]) -> Answer {
        match node.overriding(self.probe()) {
            Some(ReadinessOverride::Maintenance(_)) => return (NodeStatus::Maintenance, false),
            Some(_) => return (NodeStatus::Unhealthy, false),
            None => {}
        }
        match (node.lifecycle_for(self.probe()), self.probe()) {
            // A restart would cut the drain short, but a shutdown that hangs has to end.
            (Lifecycle::Stopping | Lifecycle::Stopped, Some(Probe::Live)) => (
                NodeStatus::Stopping,
                expired.is_empty() && !node.shutdown_overrun,
            ),
            (Lifecycle::Stopping | Lifecycle::Stopped, Some(Probe::Startup)) => {
                (NodeStatus::Stopping, node.has_started())
            }
            (Lifecycle::Stopping | Lifecycle::Stopped, _) => (NodeStatus::Stopping, false),
            // A restart would disturb the work of the operator, and might end the maintenance.
            (_, Some(Probe::Live))
                if node.is_in_maintenance()
                    && self.status_without(expired) == Status::Unhealthy =>
            {
                (NodeStatus::Degraded, true)
            }
            (Lifecycle::Starting, Some(Probe::Live)) => match self.status_without(expired) {
                Status::Unhealthy => (NodeStatus::Unhealthy, false),
                _ => (NodeStatus::Starting, true),
            },
            (Lifecycle::Starting, _) => (NodeStatus::Starting, false),
            (Lifecycle::Running, Some(Probe::Startup)) => (NodeStatus::Healthy, true),
            (Lifecycle::Running, _) => {
                let status = self.status_without(expired);
                (status.into(), status != Status::Unhealthy)
            }
        }
    }

    /// The status if all checks of these impacts were unknown.
    ///
    /// A reader knows that evidence has expired, but not for how many checks. If only one of them
    /// counted as unknown, a quorum would still count the others.
    fn status_without(&self, impacts: &[Impact]) -> Status {
        if self.is_empty_group() {
            return Status::Unhealthy;
        }
        let tallies = impacts.iter().fold(self.tallies, |tallies, impact| {
            tallies.with_all_unknown(*impact)
        });
        self.verdict.aggregation.status(&tallies)
    }

    /// The sentence that explains what a probe or group answers.
    fn message(&self, node: &Node) -> Arc<str> {
        let (_, passing) = self.verdict.answers.fresh;
        match (node.lifecycle_for(self.probe()), self.probe()) {
            (Lifecycle::Starting, Some(Probe::Live)) if passing => "alive, starting".into(),
            (Lifecycle::Starting, Some(Probe::Live)) => self.describe_checks(),
            (Lifecycle::Starting, _) => messages::starting(node.started, node.awaited()),
            (Lifecycle::Stopping | Lifecycle::Stopped, Some(Probe::Live)) if !passing => {
                stale_message(NodeStatus::Stopping).into()
            }
            (Lifecycle::Stopping, _) => "stopping".into(),
            (Lifecycle::Stopped, _) => "stopped".into(),
            (_, Some(Probe::Startup)) => "started".into(),
            (_, Some(Probe::Live)) if self.tallies.total() == 0 => "alive".into(),
            _ => self.describe_checks(),
        }
    }

    fn describe_checks(&self) -> Arc<str> {
        match self.verdict.aggregation {
            _ if self.is_empty_group() => messages::EMPTY_GROUP.into(),
            Aggregation::Quorum(needed) if (1..needed).contains(&self.tallies.total()) => {
                messages::too_few(&self.tallies, needed)
            }
            _ => {
                let failing = self.failing.iter().flatten().map(AsRef::as_ref);
                let count = self.failing.iter().map(Names::len).sum();
                messages::checks(&self.tallies, failing, count)
            }
        }
    }

    /// The result of a critical group; `None` while it waits for results of its members.
    ///
    /// A member in its grace period cannot fail the group. Until the group has passed, neither can any other member
    /// without a result, nor is it left out.
    pub(super) fn result(&self, has_passed: bool) -> Option<(Status, Arc<str>)> {
        let in_grace = self.countable - self.tallies.total() as usize;
        let with_those = |status| {
            (0..in_grace).fold(self.tallies, |tallies, _| {
                tallies.with(Impact::NonCritical, status)
            })
        };
        let fails =
            |tallies: &Tallies| self.verdict.aggregation.status(tallies) == Status::Unhealthy;
        let is_waiting = if has_passed {
            let is_undecided = self.tallies.total() == 0 || fails(&self.tallies);
            in_grace > 0 && is_undecided && !fails(&with_those(Some(Status::Healthy)))
        } else {
            let pending = with_those(None);
            pending.counted(None) > 0 && fails(&pending)
        };
        (!is_waiting).then(|| (self.status_without(&[]), self.describe_checks()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_answers_of_a_probe_follow_lifecycle_and_expiry() {
        use NodeStatus as N;
        let verdicts = |probe, lifecycle, cells: &[(Impact, Status)]| {
            let node = Node {
                lifecycle,
                has_run: true,
                ..Node::default()
            };
            let mut scope = Scope::for_probe(probe, &node);
            scope.tallies = cells
                .iter()
                .fold(Tallies::EMPTY, |t, (i, s)| t.with(*i, Some(*s)));
            let answers = scope.answers(&node);
            [
                answers.fresh,
                answers.critical_expired,
                answers.non_critical_expired,
                answers.all_expired,
            ]
        };
        let fine = &[(Impact::Critical, Status::Healthy)][..];
        let bad = &[(Impact::Critical, Status::Unhealthy)][..];
        let (down, degraded) = ((N::Unhealthy, false), (N::Degraded, true));
        for (probe, lifecycle, cells, expected) in [
            (
                Probe::Ready,
                Lifecycle::Running,
                fine,
                [(N::Healthy, true), down, degraded, down],
            ),
            (Probe::Ready, Lifecycle::Running, bad, [down; 4]),
            (
                Probe::Ready,
                Lifecycle::Starting,
                fine,
                [(N::Starting, false); 4],
            ),
            (
                Probe::Ready,
                Lifecycle::Stopping,
                fine,
                [(N::Stopping, false); 4],
            ),
            (
                Probe::Health,
                Lifecycle::Stopped,
                fine,
                [(N::Stopping, false); 4],
            ),
            (
                Probe::Live,
                Lifecycle::Starting,
                fine,
                [(N::Starting, true), down, (N::Starting, true), down],
            ),
            (Probe::Live, Lifecycle::Starting, bad, [down; 4]),
            (Probe::Live, Lifecycle::Running, bad, [down; 4]),
            (
                Probe::Live,
                Lifecycle::Stopping,
                bad,
                [
                    (N::Stopping, true),
                    (N::Stopping, false),
                    (N::Stopping, false),
                    (N::Stopping, false),
                ],
            ),
            (
                Probe::Startup,
                Lifecycle::Starting,
                fine,
                [(N::Starting, false); 4],
            ),
            (
                Probe::Startup,
                Lifecycle::Running,
                bad,
                [(N::Healthy, true); 4],
            ),
            (
                Probe::Startup,
                Lifecycle::Stopping,
                bad,
                [(N::Stopping, true); 4],
            ),
        ] {
            assert_eq!(
                verdicts(probe, lifecycle, cells),
                expected,
                "{probe} {lifecycle} {cells:?}"
            );
        }
    }
}

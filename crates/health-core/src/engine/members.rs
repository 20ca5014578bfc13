//! Computes the status of a group from its members.

use std::iter::repeat_n;
use std::sync::Arc;

use crate::model::aggregation::{Aggregation, Input, mean_score};
use crate::model::status::{Cause, Impact, Status};

use super::entry::Entry;
use super::judge::{Excluded, aggregate, inputs};
use super::messages;

/// The members of a group that are neither disabled nor informational.
pub(super) struct GroupMembers<'a> {
    checks: Vec<&'a Entry>,
    aggregation: Aggregation,
}

impl<'a> GroupMembers<'a> {
    pub(super) fn new(checks: impl Iterator<Item = &'a Entry>, aggregation: Aggregation) -> Self {
        let can_count =
            |check: &&Entry| check.enabled && check.spec.impact != Impact::Informational;
        Self {
            checks: checks.filter(can_count).collect(),
            aggregation,
        }
    }

    /// The status of the group, and its message.
    pub(super) fn judge(&self, excluded: &Excluded) -> (Status, Arc<str>) {
        let mut names = self.checks.iter().map(|check| check.name());
        if names.all(|name| excluded.contains(name)) {
            return (Status::Unhealthy, messages::EMPTY_GROUP.into());
        }
        aggregate(self.aggregation, &self.evidence(excluded))
    }

    pub(super) fn score(&self) -> f64 {
        mean_score(&self.evidence(&Excluded::new()))
    }

    /// Whether a critical group waits for results of its members before it reports to the node.
    ///
    /// Before the group has passed once, it waits as long as members without a result would fail
    /// it. Afterwards it waits only for members in their grace period, and only if they can save
    /// it.
    pub(super) fn needs_results(&self, has_passed: bool) -> bool {
        let counted = self.counted(&Excluded::new());
        let in_grace = self.checks.len() - counted.len();
        if has_passed {
            // A quorum of 2 has one healthy member, and the other one was just replaced: keep the
            // last result.
            let is_undecided = counted.is_empty() || self.fails(&counted);
            let at_best = with_assumed(&counted, in_grace, Some(Status::Healthy));
            in_grace > 0 && is_undecided && !self.fails(&at_best)
        } else {
            // A quorum of 2 has one healthy member, and the other one has not run yet: the node is
            // still starting.
            let all = with_assumed(&counted, in_grace, None);
            all.iter().any(|input| input.status.is_none()) && self.fails(&all)
        }
    }

    /// The cause of a critical group's result. A group that fails only because of waiting members
    /// is waiting too.
    pub(super) fn cause(&self) -> Cause {
        let waiting = self.checks.iter().filter(|check| check.state.is_waiting());
        let waiting: Excluded = waiting.map(|check| check.name().to_owned()).collect();
        if !waiting.is_empty()
            && self.fails(&self.counted(&Excluded::new()))
            && !self.fails(&self.counted(&waiting))
        {
            Cause::Pending
        } else {
            Cause::Reported
        }
    }

    /// The inputs by which the group is judged.
    ///
    /// Members in their grace period do not count. If that leaves none, they count as unknown,
    /// unless one of them has replaced a check that was passing.
    fn evidence(&self, excluded: &Excluded) -> Vec<Input<'a>> {
        let counted = self.counted(excluded);
        if !counted.is_empty() || self.checks.iter().any(|check| check.is_passing()) {
            return counted;
        }
        let assumed = self.checks.iter().map(|check| {
            let status = excluded.contains(check.name()).then_some(Status::Healthy);
            Input {
                name: check.name(),
                ..Input::new(check.spec.impact, status)
            }
        });
        assumed.collect()
    }

    /// The members that count now.
    fn counted(&self, excluded: &Excluded) -> Vec<Input<'a>> {
        let members = self.checks.iter().map(|check| (*check, check.spec.impact));
        inputs(members, excluded)
    }

    /// Whether the group is unhealthy with these inputs.
    fn fails(&self, inputs: &[Input<'_>]) -> bool {
        self.aggregation.status(inputs) == Status::Unhealthy
    }
}

/// Returns `inputs`, followed by `count` non-critical members that are assumed to have `status`.
fn with_assumed<'a>(inputs: &[Input<'a>], count: usize, status: Option<Status>) -> Vec<Input<'a>> {
    let assumed = repeat_n(Input::new(Impact::NonCritical, status), count);
    inputs.iter().copied().chain(assumed).collect()
}

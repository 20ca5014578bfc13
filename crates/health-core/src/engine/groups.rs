//! Adds groups, keeps their verdicts current, and shows the status of a critical group as a check.
//!
//! A group knows the positions of its members, and is judged again only when one of them changes.

use std::mem;
use std::sync::Arc;

use crate::error::Error;
use crate::model::aggregation::Aggregation;
use crate::model::group::{Group, Members};
use crate::model::moment::Now;
use crate::model::report::Report;
use crate::model::spec::Spec;
use crate::model::status::{Impact, Kind, NodeStatus};
use crate::sanitize::Sanitized;
use crate::validate::validate_name;
use crate::verdict::Verdict;

use super::Engine;
use super::entry::{Entry, Key};
use super::judge::Excluded;
use super::members::GroupMembers;
use super::messages;

#[derive(Debug)]
pub(super) struct GroupEntry {
    pub(super) group: Group,
    /// The indices of the members in the engine's checks, sorted.
    indices: Vec<usize>,
    /// The verdict of the members, which the state of the node may override.
    pub(super) verdict: Verdict,
    /// Whether a member was added, updated or removed since that verdict.
    pub(super) is_outdated: bool,
    /// The reporter that shows the status of a critical group.
    check: Option<Key>,
    /// The last report on the group.
    pub(super) report: Option<Arc<Report>>,
}

impl GroupEntry {
    pub(super) fn members<'a>(&self, checks: &'a [Entry]) -> GroupMembers<'a> {
        let members = self.indices.iter().filter_map(|index| checks.get(*index));
        GroupMembers::new(members, self.group.effective_aggregation())
    }

    /// Whether the verdict depends on the score of the check at `index`.
    pub(super) fn uses_score_of(&self, index: usize) -> bool {
        matches!(self.group.aggregation, Aggregation::Score { .. })
            && self.indices.binary_search(&index).is_ok()
    }

    /// Follows the insertion of a check at `index`.
    pub(super) fn check_inserted(&mut self, index: usize, spec: &Spec) {
        let position = self.indices.partition_point(|member| *member < index);
        for later in self.indices.iter_mut().skip(position) {
            *later += 1;
        }
        if self.group.members.contains(spec) {
            self.indices.insert(position, index);
            self.is_outdated = true;
        }
    }

    /// Follows an update of the check at `index`.
    pub(super) fn check_updated(&mut self, index: usize) {
        self.is_outdated |= self.indices.binary_search(&index).is_ok();
    }

    /// Follows the removal of the check at `index`.
    pub(super) fn check_removed(&mut self, index: usize) {
        self.check_updated(index);
        self.indices.retain(|member| *member != index);
        for later in self.indices.iter_mut().filter(|member| **member > index) {
            *later -= 1;
        }
    }
}

impl Engine {
    pub(crate) fn add_group(&mut self, group: Group, now: Now) -> Result<(), Error> {
        validate_name(&group.name)?;
        if self.verdicts.groups.contains_key(&group.name) {
            return Err(Error::Taken(group.name.to_string()));
        }
        if self.node.is_started {
            self.check_members(&group)?;
        }
        let spec = Spec {
            impact: Impact::Critical,
            kind: Kind::Passive,
            ..Spec::new(&*group.name)
        };
        let check = if group.is_critical {
            Some(self.register_reporter(spec, now)?)
        } else {
            None
        };

        let checks = self.checks.iter().enumerate();
        let members = checks.filter(|(_, check)| group.members.contains(&check.spec));
        self.groups.push(GroupEntry {
            indices: members.map(|(index, _)| index).collect(),
            group,
            verdict: Verdict::failing(NodeStatus::Unhealthy, messages::EMPTY_GROUP),
            is_outdated: true,
            check,
            report: None,
        });
        self.recompute(now);
        Ok(())
    }

    /// Every check that a group lists must be registered. A critical group cannot list a critical
    /// group, because in a cycle they would keep each other healthy.
    pub(super) fn check_members(&self, group: &Group) -> Result<(), Error> {
        let Members::Listed(names) = &group.members else {
            return Ok(());
        };
        for name in names {
            let Some(member) = self.entry(name) else {
                return Err(Error::UnknownMember {
                    group: group.name.to_string(),
                    check: name.clone(),
                });
            };
            if group.is_critical && self.is_critical_group(member.key) {
                return Err(Error::InvalidOption {
                    check: group.name.to_string(),
                    problem: format!("a critical group cannot list the critical group `{name}`"),
                });
            }
        }
        Ok(())
    }

    /// Whether `key` belongs to the reporter that shows the status of a critical group.
    fn is_critical_group(&self, key: Key) -> bool {
        self.groups.iter().any(|entry| entry.check == Some(key))
    }

    /// Judges the groups that are outdated. Before the start, the node decides their verdicts.
    pub(super) fn update_groups(&mut self, now: Now) {
        if !self.node.is_started {
            return;
        }
        // The second pass is for the groups that list a critical group.
        for _ in 0..2 {
            for position in 0..self.groups.len() {
                self.update_group(position, now);
            }
        }
    }

    /// Judges a group if it is outdated, and records the result of a critical group that has
    /// changed.
    fn update_group(&mut self, position: usize, now: Now) {
        let Some(entry) = self.groups.get_mut(position) else {
            return;
        };
        if !mem::take(&mut entry.is_outdated) {
            return;
        }

        let members = entry.members(&self.checks);
        let (status, message) = members.judge(&Excluded::new());
        entry.verdict = Verdict::from_status(status, Arc::clone(&message));

        let Some(index) = entry.check.and_then(|key| self.keys.get(key)) else {
            return;
        };
        let Some(check) = self.checks.get(index) else {
            return;
        };
        let cause = members.cause();
        let is_new = check.state.raw != Some(status)
            || check.latest_cause() != Some(cause)
            || *check.state.message != *message;
        if is_new && !members.needs_results(check.has_passed) {
            let result = Sanitized::trusted(status, cause, message.to_string());
            if let Some(check) = self.checks.get_mut(index) {
                check.record(result, None, None, now);
            }
            self.update_check(index, now);
            self.announce_result(index, now);
        }
    }
}

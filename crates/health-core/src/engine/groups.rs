//! Adds groups, and shows the status of a critical group as a check.

use std::sync::Arc;

use crate::error::Error;
use crate::model::group::{Group, Members};
use crate::model::moment::Now;
use crate::model::report::Report;
use crate::model::spec::Spec;
use crate::model::status::{Impact, Kind};
use crate::sanitize::Sanitized;
use crate::validate::validate_name;

use super::Engine;
use super::entry::Key;
use super::judge::{group_cause, judge_critical_group};

#[derive(Debug)]
pub(super) struct GroupEntry {
    pub(super) group: Group,
    /// The reporter that shows the status of a critical group.
    check: Option<Key>,
    /// The last report on the group.
    pub(super) report: Option<Arc<Report>>,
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
        self.groups.push(GroupEntry {
            group,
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

    /// Records the results of the critical groups that have changed.
    pub(super) fn record_critical_groups(&mut self, now: Now) {
        if !self.node.is_started {
            return;
        }
        let groups = self.groups.iter();
        let changed: Vec<_> = groups.filter_map(|group| self.new_result(group)).collect();
        for (index, result) in changed {
            if let Some(check) = self.checks.get_mut(index) {
                check.record(result, None, None, now);
            }
            self.update_check(index, now);
            self.announce_result(index, now);
        }
    }

    /// The index of a critical group's reporter, and the group's result if it differs from the
    /// latest one.
    fn new_result(&self, entry: &GroupEntry) -> Option<(usize, Sanitized)> {
        let mut checks = self.checks.iter().enumerate();
        let key = entry.check?;
        let (index, check) = checks.find(|(_, check)| check.key == key)?;
        let (status, message) = judge_critical_group(&self.checks, &entry.group, check.has_passed)?;
        let cause = group_cause(&self.checks, &entry.group);
        let is_new = check.state.raw != Some(status)
            || check.latest_cause() != Some(cause)
            || *check.state.message != *message;
        is_new.then(|| {
            (
                index,
                Sanitized::trusted(status, cause, message.to_string()),
            )
        })
    }
}

//! Adds groups, and shows the status of a critical group as a check.

use crate::error::Error;
use crate::model::group::{Group, Members};
use crate::model::moment::{Moment, Now};
use crate::model::spec::Spec;
use crate::model::status::{Cause, Impact, Kind};
use crate::sanitize::Sanitized;
use crate::validate::validate_name;

use super::Engine;
use super::entry::Entry;
use super::scope::{Scope, ScopeKind};

impl Engine {
    pub(crate) fn group(&mut self, group: Group, now: Now) -> Result<(), Error> {
        validate_name(&group.name)?;
        if self.group_index(&group.name).is_some() {
            return Err(Error::Taken(group.name));
        }
        if self.node.started {
            self.check_members(&group.name, &group.members, group.is_critical)?;
        }
        let spec = Spec {
            impact: Impact::Critical,
            kind: Kind::Passive,
            ..Spec::new(&group.name)
        };
        let check = group.is_critical.then(|| self.register_reporter(spec, now));
        let index = self.scopes.len();
        let members = group.members.clone();
        let mut scope = Scope::for_group(group, &self.node);
        scope.check = check.transpose()?;
        for entry in self.entries.values_mut() {
            if members.contains(&entry.spec) {
                let impact = entry.spec.impact;
                entry.memberships.push((index, impact));
                scope.add(entry, impact);
            }
        }
        self.scopes.push(scope);
        self.evaluate(index, now);
        Ok(())
    }

    pub(super) fn group_index(&self, name: &str) -> Option<usize> {
        self.scopes.iter().position(
            |scope| matches!(&scope.kind, ScopeKind::Group { name: group, .. } if group.as_ref() == name),
        )
    }

    /// Every check that a group lists must be registered. A critical group cannot list a critical group, because
    /// in a cycle they would keep each other healthy.
    pub(super) fn check_members(
        &self,
        group: &str,
        members: &Members,
        is_critical: bool,
    ) -> Result<(), Error> {
        let Members::Listed(names) = members else {
            return Ok(());
        };
        for name in names {
            let Some(member) = self.entry(name) else {
                return Err(Error::UnknownMember {
                    group: group.to_owned(),
                    check: name.clone(),
                });
            };
            if is_critical && self.scopes.iter().any(|it| it.check == Some(member.key)) {
                return Err(Error::InvalidOption {
                    check: group.to_owned(),
                    problem: format!("a critical group cannot list the critical group `{name}`"),
                });
            }
        }
        Ok(())
    }

    fn check_of(&self, scope: &Scope) -> Option<&Entry> {
        self.entries.get(&scope.check?)
    }

    /// Records the result of a critical group, if it has changed.
    pub(super) fn record_group(&mut self, index: usize, now: Now) {
        let changed = self.scopes.get(index).and_then(|scope| {
            let check = self.check_of(scope).filter(|_| self.node.started)?;
            let (status, message) = scope.result(check.has_passed)?;
            (check.state.raw != Some(status) || *check.state.message != *message)
                .then_some((check.key, status, message))
        });
        if let Some((key, status, message)) = changed {
            let result = Sanitized::trusted(status, Cause::Reported, message.to_string());
            self.report(key, result, None, now);
        }
    }

    /// When the first result expires on which a critical group depends.
    pub(super) fn critical_groups_expire(&self) -> Moment {
        let counts = |scope: &&Scope| self.check_of(scope).is_some_and(|check| check.enabled);
        let groups = self.scopes.iter().filter(counts);
        groups
            .map(|scope| scope.verdict.expiries)
            .map(|expiries| expiries.critical.min(expiries.non_critical))
            .min()
            .unwrap_or(Moment::NEVER)
    }
}

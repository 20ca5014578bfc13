//! The state that operators have asked for: maintenance by member name, and the end of a leader's
//! term. Pure.
//!
//! All of it is in one record, so compare-and-set serializes the operators' commands.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::membership::member::Member;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DesiredState {
    /// Increases with each change that a member must act on. Heartbeats announce it.
    pub(super) revision: u64,
    /// The latest setting of each member, by name.
    pub(super) maintenance: BTreeMap<String, Maintenance>,
    /// The epoch whose leader must step down.
    pub(super) step_down: Option<u64>,
    /// The fields of later releases, which a write must keep.
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// Whether a member is in maintenance. The end of a maintenance is a setting too, so a lost record
/// ends none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Maintenance {
    /// Orders the settings of one member. It follows Unix time in milliseconds, which orders a
    /// setting that was made without the store.
    pub(super) version: u64,
    /// `None` if the member is in service.
    pub(super) reason: Option<String>,
    pub(super) until_unix_ms: Option<u64>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

impl Maintenance {
    /// The setting that replaces this one at `unix_ms`.
    pub(super) fn next(&self, reason: Option<String>, for_ms: Option<u64>, unix_ms: u64) -> Self {
        Self {
            version: unix_ms.max(self.version.saturating_add(1)),
            reason,
            until_unix_ms: for_ms.map(|ms| unix_ms.saturating_add(ms)),
            unknown: Map::new(),
        }
    }

    /// The setting after this one has expired. It supersedes no later command.
    pub(super) fn expired(&self) -> Self {
        self.next(None, None, 0)
    }

    pub(super) fn is_on(&self) -> bool {
        self.reason.is_some()
    }

    pub(super) fn supersedes(&self, other: &Self) -> bool {
        (self.version, self.is_on()) > (other.version, other.is_on())
    }
}

impl DesiredState {
    pub(super) fn maintenance_of(&self, name: &str) -> Maintenance {
        self.maintenance.get(name).cloned().unwrap_or_default()
    }

    /// Whether a ready member remains without `name`. The `live` members must have been read after
    /// this record.
    pub(super) fn has_substitute(&self, name: &str, live: &[Member]) -> bool {
        live.iter().any(|member| {
            member.ready && member.id != name && !self.maintenance_of(&member.id).is_on()
        })
    }

    /// Starts a revision. It exceeds the `announced` one even if the store has lost the record.
    pub(super) fn revise(&mut self, announced: u64) {
        self.revision = self.revision.max(announced).saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::member_list::tests::parse;

    #[test]
    fn the_later_setting_wins() {
        let on = |before: &Maintenance, unix_ms| before.next(Some("disk".into()), None, unix_ms);
        let first = on(&Maintenance::default(), 100);
        for (case, later, earlier) in [
            ("a slow clock", first.next(None, None, 5), first.clone()),
            ("no store", first.next(None, None, 300), on(&first, 200)),
            ("an expiry", first.expired(), first.clone()),
            ("an extension", on(&first, 5), first.expired()),
        ] {
            assert!(later.supersedes(&earlier), "{case}");
            assert!(!earlier.supersedes(&later), "{case}");
            assert!(!later.supersedes(&later), "{case}");
        }
    }

    #[test]
    fn a_revision_exceeds_the_stored_and_the_announced_one() {
        let mut desired = DesiredState::default();
        for (announced, expected) in [(5, 6), (0, 7)] {
            desired.revise(announced);
            assert_eq!(desired.revision, expected);
        }
    }

    #[test]
    fn a_substitute_is_another_ready_member_that_is_not_about_to_enter_maintenance() {
        let mut desired = DesiredState::default();
        let on = Maintenance::default().next(Some("disk".into()), None, 1);
        desired.maintenance.insert("c".into(), on);
        for (members, expected) in [("a b", true), ("a b:out", false), ("a c", false)] {
            let live: Vec<_> = parse(members)
                .iter()
                .map(|other| other.member.clone())
                .collect();
            assert_eq!(desired.has_substitute("a", &live), expected, "{members}");
        }
    }
}

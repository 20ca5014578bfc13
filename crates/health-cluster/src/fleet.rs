//! Tracks the members from their records and their direct responses. A pure state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::time::Duration;

use health_core::CheckStatus;

use crate::election::MemberId;
use crate::member::Member;
use crate::restart;
use crate::store::{Records, Version};

/// The key of a member is this prefix, its name and its incarnation.
const PREFIX: &str = "member/";
/// A member is silent after this many intervals without a new record or a response.
const SILENT_INTERVALS: u32 = 5;
/// The record of a member is deleted after this much silence.
const GONE_AFTER: Duration = Duration::from_mins(10);

/// The known members. All times are by the clock of this member.
#[derive(Debug)]
pub(crate) struct Fleet {
    me: MemberId,
    interval: Duration,
    /// When the store or another member last answered.
    updated: Duration,
    members: BTreeMap<MemberId, TrackedMember>,
    expected: BTreeSet<String>,
    /// The record of the members that restart, and since when it is unchanged.
    restarts: Option<(Version, Duration)>,
}

#[derive(Debug)]
struct TrackedMember {
    version: Version,
    /// When the record last changed, or the member last answered.
    since: Duration,
    /// How long the member has been silent. Time in which this node was isolated does not count.
    silence: Duration,
    /// Whether the record has changed since this member joined.
    has_changed: bool,
    member: Member,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Present,
    Silent,
    /// The member stopped, was restarted, or has been silent for long.
    Gone,
}

/// The key of the record of a member.
pub(crate) fn key(id: &MemberId) -> String {
    format!("{PREFIX}{}/{}", id.name, id.incarnation)
}

impl Fleet {
    pub(crate) fn new(me: MemberId, interval: Duration) -> Self {
        Self {
            me,
            interval,
            updated: Duration::ZERO,
            members: BTreeMap::new(),
            expected: BTreeSet::new(),
            restarts: None,
        }
    }

    /// Sets the names of the expected members.
    pub(crate) fn expect(&mut self, names: BTreeSet<String>) {
        self.expected = names;
    }

    /// Merges the records that were read. Those that are not readable are ignored.
    pub(crate) fn observe(&mut self, records: &Records, now: Duration) {
        let elapsed = self.advance(now);
        let restarts = records.get(restart::KEY).map(|record| record.version);
        if restarts != self.restarts.map(|(version, _)| version) {
            self.restarts = restarts.map(|version| (version, now));
        }
        let mut before = std::mem::take(&mut self.members);
        for (key, record) in records {
            let id = key.strip_prefix(PREFIX);
            let Some((name, incarnation)) = id.and_then(|id| id.rsplit_once('/')) else {
                continue;
            };
            let id = MemberId {
                name: name.to_owned(),
                incarnation: incarnation.to_owned(),
            };
            let tracked = match before.remove(&id) {
                Some(tracked) if tracked.version == record.version => TrackedMember {
                    silence: tracked.silence + elapsed,
                    ..tracked
                },
                other => match serde_json::from_slice(&record.value) {
                    Ok(member) => TrackedMember {
                        version: record.version,
                        since: now,
                        silence: Duration::ZERO,
                        has_changed: other.is_some(),
                        member,
                    },
                    Err(_) => continue,
                },
            };
            self.members.insert(id, tracked);
        }
    }

    /// The members that restart. A record that is unchanged for long does not count.
    pub(crate) fn restarting(&self, records: &Records, now: Duration) -> BTreeSet<String> {
        let is_old = |(_, since)| now.saturating_sub(since) > GONE_AFTER;
        let record = records
            .get(restart::KEY)
            .filter(|_| !self.restarts.is_some_and(is_old));
        let names = record.and_then(|record| serde_json::from_slice(&record.value).ok());
        names.unwrap_or_default()
    }

    /// The version of the record of this member, as far as is known.
    pub(crate) fn own_version(&self) -> Option<Version> {
        self.members.get(&self.me).map(|tracked| tracked.version)
    }

    /// The addresses that the other members have published.
    pub(crate) fn addresses(&self) -> Vec<(MemberId, String)> {
        let others = self.members.iter().filter(|(id, tracked)| {
            **id != self.me && self.presence(id, tracked) != Presence::Gone
        });
        let addresses = others.filter_map(|(id, tracked)| {
            let address = tracked.member.address.clone()?;
            Some((id.clone(), address))
        });
        addresses.collect()
    }

    /// Merges what members have answered; `None`: there was no answer.
    pub(crate) fn observe_answers(
        &mut self,
        answers: Vec<(MemberId, Option<Member>)>,
        now: Duration,
    ) {
        let elapsed = self.advance(now);
        for (id, answer) in answers {
            let Some(tracked) = self.members.get_mut(&id) else {
                continue;
            };
            match answer {
                Some(member) => {
                    (tracked.member, tracked.since, tracked.silence) =
                        (member, now, Duration::ZERO);
                }
                None => tracked.silence += elapsed,
            }
        }
    }

    /// Whether neither the store nor a member has answered for long.
    pub(crate) fn is_isolated(&self, now: Duration) -> bool {
        now.saturating_sub(self.updated) > self.interval * SILENT_INTERVALS
    }

    /// Returns the time since the last update. It is capped, so that an isolation of this member is
    /// not mistaken for silence of the others.
    fn advance(&mut self, now: Duration) -> Duration {
        let elapsed = now.saturating_sub(self.updated).min(self.interval * 2);
        self.updated = now;
        elapsed
    }

    /// All members that are not gone, sorted by name. `me` comes first among members of the same
    /// name, because a peer that queries this member uses the first match.
    pub(crate) fn members(&self, me: Member, now: Duration) -> Vec<Member> {
        let others = self.members.iter().filter(|(id, _)| **id != self.me);
        let others = others.filter_map(|(id, tracked)| {
            let mut member = tracked.member.clone();
            member.id.clone_from(&id.name);
            member.seen = Some(now.saturating_sub(tracked.since));
            match self.presence(id, tracked) {
                Presence::Present => {}
                Presence::Silent => {
                    (member.status, member.ready) = (CheckStatus::Unknown, false);
                }
                Presence::Gone => return None,
            }
            Some(member)
        });
        let mut members: Vec<_> = iter::once(me).chain(others).collect();
        let is_listed = |name: &&String| members.iter().any(|member| member.id == **name);
        let missing = self.expected.iter().filter(|name| !is_listed(name));
        let missing: Vec<_> = missing.cloned().map(Member::missing).collect();
        members.extend(missing);
        members.sort_by(|a, b| a.id.cmp(&b.id));
        members
    }

    /// The records of the members that are gone.
    pub(crate) fn gone(&self) -> Vec<(String, Version)> {
        let members = self.members.iter();
        let gone = members.filter(|(id, tracked)| self.presence(id, tracked) == Presence::Gone);
        gone.map(|(id, tracked)| (key(id), tracked.version))
            .collect()
    }

    /// The position of this member among the candidates to succeed `leader`. Members that are
    /// stopping or have probably crashed are not candidates.
    pub(crate) fn rank(&self, leader: &str) -> usize {
        let may_lead = |tracked: &TrackedMember| {
            tracked.member.status != CheckStatus::Stopping && tracked.silence <= self.interval * 2
        };
        let before = self.members.range(..&self.me);
        let before = before.filter(|(id, tracked)| id.name != leader && may_lead(tracked));
        before.count()
    }

    /// Whether another process uses the name of this member. One that was restarted does not count: its
    /// old record does not change any more.
    pub(crate) fn has_duplicate(&self) -> bool {
        self.same_name(&self.me)
            .any(|tracked| tracked.has_changed && !self.is_silent(tracked))
    }

    fn presence(&self, id: &MemberId, tracked: &TrackedMember) -> Presence {
        if !self.is_silent(tracked) {
            return Presence::Present;
        }
        let stopped = tracked.member.status == CheckStatus::Stopping;
        let restarted = || self.same_name(id).any(|other| !self.is_silent(other));
        if stopped || tracked.silence > GONE_AFTER || restarted() {
            Presence::Gone
        } else {
            Presence::Silent
        }
    }

    fn is_silent(&self, tracked: &TrackedMember) -> bool {
        tracked.silence > self.interval * SILENT_INTERVALS
    }

    /// Other processes of the same name.
    fn same_name<'a>(&'a self, id: &'a MemberId) -> impl Iterator<Item = &'a TrackedMember> {
        let members = self.members.iter();
        let same_name = members.filter(move |(other, _)| other.name == id.name && *other != id);
        same_name.map(|(_, tracked)| tracked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Record;

    fn fleet() -> Fleet {
        let me = MemberId {
            name: "a".to_owned(),
            incarnation: "2".to_owned(),
        };
        Fleet::new(me, Duration::from_secs(1))
    }

    fn records(records: &[(&str, &str)]) -> Records {
        let records = records.iter().zip(1..).map(|((key, value), version)| {
            let (version, value) = (Version(version), value.as_bytes().to_vec());
            ((*key).to_owned(), Record { version, value })
        });
        records.collect()
    }

    #[test]
    fn a_member_of_another_release_is_listed() {
        let mut fleet = fleet();
        let record = r#"{"id": "b", "status": "healthy", "ready": true, "zone": "west"}"#;
        fleet.observe(&records(&[("member/b/1", record)]), Duration::ZERO);
        let members = fleet.members(Member::missing("a".to_owned()), Duration::ZERO);
        assert!(members[1].ready, "{members:?}");
    }

    #[test]
    fn members_that_stop_or_crash_are_not_candidates() {
        let mut fleet = fleet();
        fleet.me.name = "z".to_owned();
        let record = |status| format!(r#"{{"status": "{status}"}}"#);
        let [healthy, stopping] = ["healthy", "stopping"].map(record);
        let records = records(&[
            ("member/leader/1", &healthy),
            ("member/next/1", &healthy),
            ("member/old/1", &stopping),
        ]);
        fleet.observe(&records, Duration::ZERO);
        assert_eq!(fleet.rank("leader"), 1);
        for seconds in 1..=3 {
            fleet.observe(&records, Duration::from_secs(seconds));
        }
        assert_eq!(fleet.rank("leader"), 0, "all of them are silent");
    }

    #[test]
    fn a_restarted_member_is_listed_before_its_old_record() {
        let mut fleet = fleet();
        let record = r#"{"id": "a", "status": "healthy", "ready": true}"#;
        fleet.observe(&records(&[("member/a/1", record)]), Duration::ZERO);
        let members = fleet.members(Member::missing("a".to_owned()), Duration::ZERO);
        assert_eq!((members.len(), members[0].ready), (2, false));
    }
}

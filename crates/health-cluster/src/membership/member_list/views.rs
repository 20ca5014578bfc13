//! Selects the members that each decision may rely on, and those that operators see.

use std::collections::BTreeSet;
use std::iter;
use std::time::Duration;

use health_core::CheckStatus;

use super::entry::Entry;
use super::{FRESH_INTERVALS, MemberList, SILENT_INTERVALS, Source};
use crate::membership::member::{Heartbeat, Member, MemberId, Rank};

/// While the store works, a member has queried its whole sample within this many intervals.
const PROBED_INTERVALS: u32 = 70;

/// The last known state of another member, as evidence for a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) member: &'a Member,
    pub(crate) is_silent: bool,
    pub(crate) is_fresh: bool,
}

impl MemberList {
    /// All members that are expected or not gone, sorted by name, as decisions see them: a silent
    /// member is unknown.
    pub(crate) fn members(&self, me: Member, now: Duration) -> Vec<Member> {
        self.list(me, now, Entry::is_silent)
    }

    /// The same members as operators see them: an unseen member is unknown too.
    pub(crate) fn shown_members(&self, me: Member, now: Duration) -> Vec<Member> {
        self.list(me, now, |entry| entry.is_silent() || entry.is_unseen(now))
    }

    fn list(&self, me: Member, now: Duration, is_unknown: impl Fn(&Entry) -> bool) -> Vec<Member> {
        let others = self.listed().map(|(_, entry)| {
            let mut member = entry.heartbeat.member.clone();
            member.seen = Some(now.saturating_sub(entry.seen_at));
            member.may_be_ready = member.ready && !entry.is_confirmed;
            member.ready &= entry.is_confirmed;
            if is_unknown(entry) {
                member.status = CheckStatus::Unknown;
                member.ready = false;
            }
            member
        });
        let mut members: Vec<_> = iter::once(me).chain(others).collect();
        let mut missing = self.expected.clone();
        for member in &members {
            missing.remove(&member.id);
        }
        members.extend(missing.into_iter().map(Member::missing));
        members.sort_by(|a, b| a.id.cmp(&b.id));
        members
    }

    /// The members on which a decision is based: all of them, or without the store the sample.
    pub(crate) fn observed(&self, source: Source, now: Duration) -> Vec<Observed<'_>> {
        let entries = if source == Source::Peers {
            self.sample()
        } else {
            self.listed().collect()
        };
        let current = entries
            .into_iter()
            .filter(|(id, entry)| !self.is_replaced(id, entry));
        current
            .map(|(_, entry)| Observed {
                member: &entry.heartbeat.member,
                is_silent: entry.is_silent(),
                is_fresh: entry.is_fresh(now) && (source != Source::Peers || entry.is_responsive()),
            })
            .collect()
    }

    /// The heartbeat of each other member; `None` for a silent one.
    pub(crate) fn heartbeats(&self) -> impl Iterator<Item = Option<&Heartbeat>> {
        self.current()
            .map(|entry| (!entry.is_silent()).then_some(&entry.heartbeat))
    }

    /// The other members that are neither silent nor stopping.
    pub(crate) fn live(&self) -> impl Iterator<Item = &Member> {
        let members = self.heartbeats().flatten().map(|other| &other.member);
        members.filter(|member| member.status != CheckStatus::Stopping)
    }

    /// The last known state of each other member, also of a silent one.
    pub(crate) fn last_known(&self) -> impl Iterator<Item = &Member> {
        self.current().map(|entry| &entry.heartbeat.member)
    }

    /// The recent heartbeats that did not come in a summary, and when they arrived.
    pub(crate) fn received(&self, now: Duration) -> impl Iterator<Item = (&Heartbeat, Duration)> {
        let recent = self.others.values().filter(move |entry| {
            entry.is_responsive() && entry.is_within(entry.received_at, PROBED_INTERVALS, now)
        });
        recent.filter_map(|entry| Some((&entry.heartbeat, entry.received_at?)))
    }

    /// The names of the members on this member's side of a partition, including its own.
    pub(crate) fn seen(&self, source: Option<Source>, now: Duration) -> BTreeSet<String> {
        self.names(|entry| match source {
            Some(Source::Peers) => entry.is_responsive() && !entry.is_silent(),
            _ => entry.may_reach_store(now),
        })
    }

    /// Whether a majority of `size` members is proven to write to this member's store. A peer that
    /// only responds to queries may use another copy of the store.
    pub(crate) fn has_quorum(&self, size: usize, now: Duration) -> bool {
        let writers = self.names(|entry| entry.reaches_store(now));
        writers.len() > size / 2
    }

    /// The name of this member, and those of the processes that `counts` accepts.
    fn names(&self, counts: impl Fn(&Entry) -> bool) -> BTreeSet<String> {
        let others = self.others.iter().filter(|(_, entry)| counts(entry));
        let ids = others.map(|(id, _)| id).chain([&self.me]);
        ids.map(|id| id.name.clone()).collect()
    }

    /// The member that has published this certificate in the store.
    pub(crate) fn owner(&self, fingerprint: &str) -> Option<&MemberId> {
        self.others
            .iter()
            .find(|(_, entry)| entry.heartbeat.fingerprint.as_deref() == Some(fingerprint))
            .map(|(id, _)| id)
    }

    /// The notices of the members that are not silent.
    #[cfg(feature = "admin")]
    pub(crate) fn notices(&self) -> impl Iterator<Item = &crate::membership::member::Notices> {
        let live = self.others.values().filter(|entry| !entry.is_silent());
        live.map(|entry| &entry.heartbeat.notices)
    }

    /// Whether the process of a `heartbeat` that was just read is known to run.
    #[cfg(feature = "admin")]
    pub(crate) fn is_alive(&self, heartbeat: &Heartbeat, now: Duration) -> bool {
        let id = heartbeat.member.member_id();
        // A summary omits the members that are gone, even if their records remain.
        let Some(entry) = self.others.get(&id) else {
            return self.has_just_listed(now);
        };
        let has_changed = self.has_just_listed(now) && heartbeat.beat != entry.stored_beat;
        (entry.is_confirmed || has_changed)
            && entry.has_short_silence()
            && !self.is_replaced(&id, entry)
    }

    /// Whether this member, or another one that is not gone, has this name.
    #[cfg(feature = "admin")]
    pub(crate) fn lists(&self, name: &str) -> bool {
        name == self.me.name || self.listed().any(|(id, _)| id.name == name)
    }

    /// The highest epoch that another member has seen.
    pub(crate) fn epoch(&self) -> u64 {
        let epochs = self.others.values().map(|entry| entry.heartbeat.epoch);
        epochs.max().unwrap_or_default()
    }

    /// The other members that are fresh, and when each was last heard.
    pub(crate) fn fresh(&self, now: Duration) -> impl Iterator<Item = (&Member, Duration)> {
        let fresh = self.current().filter(move |entry| entry.is_fresh(now));
        fresh.map(|entry| (&entry.heartbeat.member, entry.last_seen()))
    }

    /// The other members that run, and have a fresh heartbeat in the store.
    pub(crate) fn electable(&self, now: Duration) -> impl Iterator<Item = &Member> {
        self.others
            .values()
            .filter(move |entry| entry.is_within(entry.stored_at, FRESH_INTERVALS, now))
            .map(|entry| &entry.heartbeat.member)
            .filter(|member| member.is_running())
    }

    /// Whether an [electable](Self::electable) member is fitter to lead.
    pub(crate) fn has_fitter(&self, rank: Rank, now: Duration) -> bool {
        self.electable(now)
            .any(|member| Rank::new(member.fitness(), member.jobs.len()) > rank)
    }

    /// The other ready members that could succeed `leader`, in an order on which all members agree.
    pub(crate) fn candidates(&self, leader: &MemberId) -> impl Iterator<Item = &MemberId> {
        let needs_jobs = self.others.get(leader).is_some_and(Entry::has_jobs);
        self.others
            .iter()
            .filter(move |(id, entry)| {
                *id != leader
                    && entry.heartbeat.member.ready
                    && (entry.has_jobs() || !needs_jobs)
                    && entry.has_short_silence()
            })
            .map(|(id, _)| id)
    }

    /// Whether another running process uses the name of this member.
    pub(crate) fn has_duplicate(&self) -> bool {
        // The leader may take the former process of this member for running until that is silent.
        self.named(&self.me.name).any(|entry| {
            let overlap = self.longest_interval() * (SILENT_INTERVALS + FRESH_INTERVALS);
            !entry.is_silent() && entry.last_seen() > entry.first_seen + overlap
        })
    }

    /// The longest interval of this member and of those that are not silent.
    pub(crate) fn longest_interval(&self) -> Duration {
        let live = self.others.values().filter(|entry| !entry.is_silent());
        live.map(Entry::interval).fold(self.interval, Duration::max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::member::Fitness;
    #[cfg(feature = "config")]
    use crate::membership::member_list::Liveness;
    use crate::membership::member_list::tests::{
        SECOND, assert_timeline, heartbeat, id, member_list, namesake,
    };

    #[test]
    fn without_the_store_a_member_is_shown_as_unknown_but_does_not_fall_silent() {
        fn is_shown(list: &MemberList, now: Duration, index: usize) -> bool {
            list.shown_members(Member::default(), now)[index].is_present()
        }

        // The store is down from 2 s to 20 s. `b` writes once more at its start, and crashes.
        assert_timeline(
            30,
            |list, at, now| {
                if !(2..20).contains(&at) {
                    let heartbeats =
                        vec![heartbeat("b", at.min(2), true), heartbeat("c", at, true)];
                    list.observe_store(heartbeats, now);
                }
            },
            &[
                ("b shown", 0..7, |list, now| is_shown(list, now, 1)),
                ("c unknown", 7..21, |list, now| !is_shown(list, now, 2)),
                ("b counts for decisions", 0..26, |list, now| {
                    list.members(Member::default(), now)[1].is_present()
                }),
            ],
        );
    }

    #[test]
    fn each_decision_trusts_the_last_heartbeat_for_its_own_time() {
        // The record of `b` changes once, at 1 s.
        assert_timeline(
            80,
            |list, at, now| list.observe_store(vec![heartbeat("b", at.min(1), true)], now),
            &[
                ("ready", 1..7, |list, now| {
                    list.members(Member::default(), now)[1].ready
                }),
                ("fresh", 1..4, |list, now| {
                    list.observed(Source::Store, now)[0].is_fresh
                }),
                ("live", 0..7, |list, _| {
                    list.heartbeats()
                        .flatten()
                        .any(|other| other.member.id == "b")
                }),
                ("known", 0..80, |list, _| {
                    list.last_known().any(|member| member.id == "b")
                }),
                ("quorum of 3", 1..7, |list, now| list.has_quorum(3, now)),
                ("fitter than its equal", 0..0, |list, now| {
                    list.has_fitter(Rank::new(Fitness::Ready, 0), now)
                }),
                ("quorum of 4", 0..0, |list, now| list.has_quorum(4, now)),
                ("seen", 0..7, |list, now| list.seen(None, now).contains("b")),
                ("seen as a peer", 0..7, |list, now| {
                    list.seen(Some(Source::Peers), now).contains("b")
                }),
                ("candidate", 0..4, |list, _| {
                    list.candidates(&id("a")).eq([&id("b")])
                }),
                ("received", 1..72, |list, now| {
                    list.received(now).count() == 1
                }),
                #[cfg(feature = "admin")]
                ("alive", 1..4, |list, now| {
                    list.is_alive(&list.others[&id("b")].heartbeat, now)
                }),
                #[cfg(feature = "admin")]
                ("notices", 0..7, |list, _| list.notices().count() == 1),
                #[cfg(feature = "config")]
                ("fresh process", 1..4, |list, now| {
                    list.processes(Member::default(), now)[1].liveness == Liveness::Fresh
                }),
            ],
        );
    }

    #[test]
    fn a_namesake_that_keeps_running_is_a_duplicate() {
        assert_timeline(
            20,
            |list, at, now| list.observe_store(vec![namesake("a", at.min(10))], now),
            &[
                ("duplicate", 8..16, |list, _| list.has_duplicate()),
                ("counts", 1..16, |list, _| list.last_known().count() == 1),
            ],
        );
    }

    #[test]
    fn a_successor_is_ready_and_has_jobs_if_the_leader_has_some() {
        let mut list = member_list();
        let heartbeats = [
            ("b", true, true),
            ("c", true, true),
            ("d", true, false),
            ("e", true, false),
            ("f", false, true),
        ];
        let heartbeats = heartbeats.map(|(name, ready, has_job)| {
            let mut heartbeat = heartbeat(name, 1, ready);
            heartbeat.member.jobs.extend(has_job.then(Default::default));
            heartbeat
        });
        list.observe_store(heartbeats.into(), SECOND);
        for (leader, expected) in [("b", "c"), ("d", "bce")] {
            let leader = id(leader);
            let names: String = list
                .candidates(&leader)
                .map(|candidate| &*candidate.name)
                .collect();
            assert_eq!(names, expected);
        }
    }

    #[test]
    #[cfg(feature = "admin")]
    fn a_record_that_the_summary_omits_is_no_evidence_of_a_running_member() {
        let mut member_list = member_list();
        let b = heartbeat("b", 1, true);
        member_list.observe_store(Vec::new(), SECOND);
        assert!(member_list.is_alive(&b, SECOND), "it has just joined");
        member_list.observe_summary(&[], SECOND);
        assert!(!member_list.is_alive(&b, SECOND));
    }

    #[test]
    fn the_stored_heartbeats_name_the_certificates_and_the_highest_epoch() {
        let mut list = member_list();
        let heartbeats = [("b", 7), ("c", 3)].map(|(name, epoch)| Heartbeat {
            epoch,
            fingerprint: Some(name.repeat(2)),
            ..heartbeat(name, 1, true)
        });
        list.observe_store(heartbeats.into(), SECOND);
        assert_eq!([list.owner("cc"), list.owner("dd")], [Some(&id("c")), None]);
        assert_eq!(list.epoch(), 7);
    }
}

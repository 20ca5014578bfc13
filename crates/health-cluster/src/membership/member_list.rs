//! Tracks the other members from their heartbeats. A pure state machine.
//!
//! The list has one [`Entry`] for each process, so a member that has restarted has two for a while.
//! An *interval* is the heartbeat interval of that process or of this one, whichever is longer.
//!
//! # Sources
//!
//! A process is *heard* when a [`Source`] shows that it runs. That resets its two timers, *silence*
//! and *absence*.
//!
//! | source | a process is heard if | its silence grows if | its absence grows too |
//! |---|---|---|---|
//! | the store | its record has changed | its record is unchanged | yes |
//! | the leader's summary | the leader lists it as confirmed, and not as silent | the leader lists it as silent, and no heartbeat is recent | yes |
//! | peers | it responds, or sends a query | its queries fail while the store is down and another peer responds | no |
//!
//! # States
//!
//! | a process is | if | effect |
//! |---|---|---|
//! | confirmed | this member or the leader saw its record appear or change, or it has sent a heartbeat | it may be shown as ready |
//! | fresh | it was heard within the last 2 intervals | this member may rely on it to become unready |
//! | silent | its silence exceeds 5 intervals | it is shown as unknown and unready |
//! | unseen | nothing has shown it running within the last 5 intervals, by the clock | it is shown as unknown and unready, but no decision changes |
//! | replaced | it was not heard since another process of its name appeared | budgets, restarts and jobs ignore it |
//! | gone | its absence exceeds 10 minutes | it is no longer shown, and the leader deletes its record |
//!
//! An absence of more than 5 intervals is enough to be gone if the process was stopping, or if its
//! name is in use by this member or by a process that is not silent. The states overlap: a process
//! that is gone is also silent. A new record from the store is neither fresh nor silent at first.
//! Those of the first read are not confirmed either, because a dead process may have left them
//! behind.
//!
//! # Invariants
//!
//! - The summary confirms no process that is replaced, and a member does not hear an unconfirmed
//!   one. Otherwise each new leader would revive the processes that crashed before it.
//! - Only the store and the summary add and remove entries. A heartbeat from an unknown peer is
//!   ignored.
//! - Freshness expires by the clock. The timers advance only when a source is merged, and a gap
//!   between two merges counts as at most two of this member's intervals. So a member that is cut
//!   off soon has no fresh peers, and shows them as unknown, but does not conclude that they are
//!   silent.
//! - Absence does not grow while the store is down, because the successor of a process could not be
//!   seen.
//! - While a heartbeat is *recent*, which means that it came from the store or a peer within 5
//!   intervals, only a higher beat replaces it. After that the summary decides: if it lists the
//!   process as silent, the process is silent at once, and otherwise its state wins even with a
//!   lower beat.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::time::Duration;

use health_core::CheckStatus;
use serde::{Deserialize, Serialize};

use crate::membership::member::{Heartbeat, Member, MemberId, Rank};

/// A heartbeat is fresh for this many intervals.
const FRESH_INTERVALS: u32 = 2;
/// A member is silent after this many intervals without a heartbeat.
const SILENT_INTERVALS: u32 = 5;
/// While the store works, a member has queried its whole sample within this many intervals.
const PROBED_INTERVALS: u32 = 70;
/// A member is gone after this much absence.
const GONE_AFTER: Duration = Duration::from_secs(10 * 60);
/// How many responsive peers a member queries in each interval while the store is down.
const SAMPLE: usize = 12;

/// The other members. All times are by the clock of this member.
#[derive(Debug)]
pub(crate) struct MemberList {
    me: MemberId,
    interval: Duration,
    /// When silence was last counted.
    updated: Duration,
    /// When all heartbeats were last read, unless a summary came after that.
    listed_at: Option<Duration>,
    /// When the heartbeats or a summary were last read.
    read_at: Duration,
    others: BTreeMap<MemberId, Entry>,
    /// The names of the expected members.
    pub(crate) expected: BTreeSet<String>,
}

/// What is known about another process.
#[derive(Debug)]
struct Entry {
    /// The latest heartbeat from any source.
    heartbeat: Heartbeat,
    /// The interval at which this member reads the heartbeats.
    read_interval: Duration,
    first_seen: Duration,
    /// When the process was last known to run. The first read of a record does not prove that.
    heard_at: Option<Duration>,
    /// When the process was last seen running. It differs from `heard_at` after an outage of the
    /// store, because a record that has changed may be from the start of the outage.
    seen_at: Duration,
    /// Whether the record was seen to appear or change. Until then a dead process may have left it
    /// behind.
    is_confirmed: bool,
    /// When a new heartbeat last arrived from the store or a peer.
    received_at: Option<Duration>,
    /// The beat of the record in the store.
    stored_beat: u64,
    /// When the process was last known to write to the store.
    stored_at: Option<Duration>,
    /// For how long the process has not been heard, without the time in which this member was cut
    /// off.
    silence: Duration,
    /// The part of the silence that the store has confirmed.
    absence: Duration,
    /// `None` unless the latest direct query has failed.
    query_failure: Option<QueryFailure>,
}

/// A series of failed direct queries.
#[derive(Debug)]
struct QueryFailure {
    since: Duration,
    latest_error: String,
}

/// A member in the leader's summary.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SummaryEntry {
    pub(crate) heartbeat: Heartbeat,
    /// Whether the leader has seen the process run, and has not seen it replaced.
    is_confirmed: bool,
    is_silent: bool,
    reaches_store: bool,
}

impl SummaryEntry {
    /// The member without the values that change all the time.
    fn stable_member(&self) -> Member {
        let mut member = self.heartbeat.member.clone();
        member.lag = None;
        member.height = None;
        for rounds in member.jobs.values_mut().flat_map(|job| &mut job.rounds) {
            // A job with a short period changes the summary at most once a minute.
            rounds.succeeded_ms = rounds.succeeded_ms.map(|ms| ms / 60_000);
            rounds.ended_ms = rounds.ended_ms.map(|ms| ms / 60_000);
            rounds.due_ms = None;
        }
        member
    }
}

/// Ignores the beat and the measured values, so that the summary of a quiet cluster does not
/// change.
impl PartialEq for SummaryEntry {
    fn eq(&self, other: &Self) -> bool {
        self.stable_member() == other.stable_member()
            && self.heartbeat.notices == other.heartbeat.notices
            && self.is_confirmed == other.is_confirmed
            && self.is_silent == other.is_silent
            && self.reaches_store == other.reaches_store
    }
}

/// The last known state of another member, as evidence for a decision.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed<'a> {
    pub(crate) member: &'a Member,
    pub(crate) is_silent: bool,
    pub(crate) is_fresh: bool,
}

/// Where the latest heartbeats came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Store,
    Summary,
    Peers,
}

impl Entry {
    fn new(heartbeat: &Heartbeat, read_interval: Duration, now: Duration) -> Self {
        Self {
            heartbeat: heartbeat.clone(),
            read_interval,
            first_seen: now,
            heard_at: None,
            seen_at: now,
            is_confirmed: false,
            received_at: None,
            stored_beat: heartbeat.beat,
            stored_at: None,
            silence: Duration::ZERO,
            absence: Duration::ZERO,
            query_failure: None,
        }
    }

    /// Records that the process runs.
    fn hear(&mut self, now: Duration) {
        self.heard_at = Some(now);
        self.seen_at = now;
        self.silence = Duration::ZERO;
        self.absence = Duration::ZERO;
    }

    /// Merges a heartbeat that the process has just written or sent.
    fn receive(&mut self, heartbeat: Heartbeat, now: Duration) {
        self.hear(now);
        self.is_confirmed = true;
        if heartbeat.beat > self.heartbeat.beat {
            self.heartbeat = heartbeat;
            self.received_at = Some(now);
        }
    }

    /// Merges the record in the store, `elapsed` after the last update of the list.
    fn merge_record(&mut self, heartbeat: Heartbeat, elapsed: Duration, now: Duration) {
        // A summary may have a later beat than the record, because queries of peers increase it
        // too.
        if heartbeat.beat <= self.stored_beat {
            let elapsed = elapsed.min(now.saturating_sub(self.first_seen));
            self.silence += elapsed;
            self.absence += elapsed;
        } else {
            self.stored_beat = heartbeat.beat;
            self.stored_at = Some(now);
            self.receive(heartbeat, now);
        }
    }

    /// Merges the leader's view of the process, `elapsed` after the last update of the list.
    fn merge_summary(&mut self, summary: &SummaryEntry, elapsed: Duration, now: Duration) {
        let heartbeat = &summary.heartbeat;
        let has_recent_heartbeat = self.is_within(self.received_at, SILENT_INTERVALS, now);
        // A state that the leader never saw has passed, unless it is recent.
        let is_outdated = !has_recent_heartbeat
            && !summary.is_silent
            && heartbeat.member != self.heartbeat.member;
        if heartbeat.beat > self.heartbeat.beat || is_outdated {
            self.heartbeat = heartbeat.clone();
        }
        if summary.is_confirmed && !summary.is_silent {
            self.hear(now);
        } else if summary.is_silent && !has_recent_heartbeat {
            // The leader has already waited for the process to become silent.
            self.silence = self.silence.max(self.interval() * SILENT_INTERVALS) + elapsed;
            self.absence += elapsed;
        }
        self.is_confirmed |= summary.is_confirmed;
        self.stored_beat = self.stored_beat.max(heartbeat.beat);
        self.stored_at = summary.reaches_store.then_some(now);
    }

    /// Merges the result of a direct query.
    fn merge_response(&mut self, response: Result<Heartbeat, String>, now: Duration) {
        let earlier_failure = self.query_failure.take();
        match response {
            Ok(heartbeat) => self.receive(heartbeat, now),
            Err(latest_error) => {
                let since = earlier_failure.map_or(now, |failure| failure.since);
                self.query_failure = Some(QueryFailure {
                    since,
                    latest_error,
                });
            }
        }
    }

    /// The interval by which the process is judged. Its heartbeats arrive no faster than it writes
    /// them, or than this member reads them.
    fn interval(&self) -> Duration {
        Duration::from_millis(self.heartbeat.interval_ms).max(self.read_interval)
    }

    /// Whether `time` is at most this many `intervals` ago.
    fn is_within(&self, time: Option<Duration>, intervals: u32, now: Duration) -> bool {
        time.is_some_and(|time| now <= time + self.interval() * intervals)
    }

    /// When the process was last heard, or else first seen.
    fn last_seen(&self) -> Duration {
        self.heard_at.unwrap_or(self.first_seen)
    }

    fn is_fresh(&self, now: Duration) -> bool {
        self.is_within(self.heard_at, FRESH_INTERVALS, now)
    }

    fn is_silent(&self) -> bool {
        self.silence > self.interval() * SILENT_INTERVALS
    }

    fn is_unseen(&self, now: Duration) -> bool {
        !self.is_within(Some(self.seen_at), SILENT_INTERVALS, now)
    }

    /// Whether the silence is at most [`FRESH_INTERVALS`]. Unlike freshness, this needs no proof
    /// that the process runs.
    fn has_short_silence(&self) -> bool {
        self.silence <= self.interval() * FRESH_INTERVALS
    }

    /// Whether the process has responded to the latest direct query, or was never queried.
    fn is_responsive(&self) -> bool {
        self.query_failure.is_none()
    }

    /// Whether the process is proven to have written to the store recently.
    fn reaches_store(&self, now: Duration) -> bool {
        self.is_within(self.stored_at, SILENT_INTERVALS, now)
    }

    /// Whether the process has written to the store recently, or is too new to tell.
    fn may_reach_store(&self, now: Duration) -> bool {
        let stored_at = self.stored_at.unwrap_or(self.first_seen);
        self.is_within(Some(stored_at), SILENT_INTERVALS, now)
    }

    fn has_jobs(&self) -> bool {
        !self.heartbeat.member.jobs.is_empty()
    }
}

impl MemberList {
    pub(crate) fn new(me: MemberId, interval: Duration) -> Self {
        Self {
            me,
            interval,
            updated: Duration::ZERO,
            listed_at: None,
            read_at: Duration::ZERO,
            others: BTreeMap::new(),
            expected: BTreeSet::new(),
        }
    }

    /// Merges all heartbeats of the store. A member without one has left.
    pub(crate) fn observe_store(&mut self, heartbeats: Vec<Heartbeat>, now: Duration) {
        let elapsed = self.advance(now);
        let has_just_listed = self.has_just_listed(now);
        self.listed_at = Some(now);
        let last_read = std::mem::replace(&mut self.read_at, now);
        let follows_outage = now > last_read + self.interval * SILENT_INTERVALS;

        let mut before = std::mem::take(&mut self.others);
        for heartbeat in heartbeats {
            let id = heartbeat.member.member_id();
            let mut entry = before.remove(&id).unwrap_or_else(|| Entry {
                is_confirmed: has_just_listed,
                ..Entry::new(&heartbeat, self.interval, now)
            });
            let seen_at = entry.seen_at;
            entry.merge_record(heartbeat, elapsed, now);
            if follows_outage {
                entry.seen_at = seen_at;
            }
            self.others.insert(id, entry);
        }
        self.others.remove(&self.me);
    }

    /// Whether a record that this member does not know must have been written a moment ago.
    fn has_just_listed(&self, now: Duration) -> bool {
        self.listed_at
            .is_some_and(|at| now <= at + self.interval * FRESH_INTERVALS)
    }

    /// Merges a summary that the leader keeps up to date.
    pub(crate) fn observe_summary(&mut self, summary: &[SummaryEntry], now: Duration) {
        let elapsed = self.advance(now);
        self.listed_at = None;
        self.read_at = now;
        let mut before = std::mem::take(&mut self.others);
        let lists_me = summary
            .iter()
            .any(|entry| entry.heartbeat.member.incarnation == self.me.incarnation);
        for summarized in summary {
            let id = summarized.heartbeat.member.member_id();
            // A summary from before this process started cannot know that its predecessor was
            // replaced.
            if id.name == self.me.name && !lists_me {
                continue;
            }
            let mut entry = before
                .remove(&id)
                .unwrap_or_else(|| Entry::new(&summarized.heartbeat, self.interval, now));
            entry.merge_summary(summarized, elapsed, now);
            self.others.insert(id, entry);
        }
        self.others.remove(&self.me);
    }

    /// Merges a heartbeat that a peer has sent.
    pub(crate) fn observe_peer(&mut self, heartbeat: Heartbeat, now: Duration) {
        if let Some(entry) = self.others.get_mut(&heartbeat.member.member_id()) {
            entry.receive(heartbeat, now);
        }
    }

    /// Merges the results of direct queries. Without the store, they also decide which members are
    /// silent.
    pub(crate) fn observe_responses(
        &mut self,
        responses: Vec<(MemberId, Result<Heartbeat, String>)>,
        has_store: bool,
        now: Duration,
    ) {
        let has_peer = responses.iter().any(|(_, response)| response.is_ok());
        for (id, response) in responses {
            if let Some(entry) = self.others.get_mut(&id) {
                entry.merge_response(response, now);
            }
        }
        // If no peer responds, this member may be the one that is cut off.
        if has_store || !has_peer {
            return;
        }
        let elapsed = self.advance(now);
        for entry in self.others.values_mut() {
            if !entry.is_responsive() {
                entry.silence += elapsed;
            }
        }
    }

    /// Returns the time since the last update. It is capped, so that an isolation of this member is
    /// not mistaken for silence of the others.
    fn advance(&mut self, now: Duration) -> Duration {
        let before = std::mem::replace(&mut self.updated, now);
        now.saturating_sub(before).min(self.interval * 2)
    }

    /// All members that are not gone, for the other members.
    pub(crate) fn summary(&self, me: Heartbeat, now: Duration) -> Vec<SummaryEntry> {
        let others = self.listed().map(|(id, entry)| SummaryEntry {
            heartbeat: entry.heartbeat.clone().summarize(),
            is_confirmed: entry.is_confirmed && !self.is_replaced(id, entry),
            is_silent: entry.is_silent(),
            reaches_store: entry.may_reach_store(now),
        });
        let me = SummaryEntry {
            heartbeat: me.summarize(),
            is_confirmed: true,
            is_silent: false,
            reaches_store: true,
        };
        iter::once(me).chain(others).collect()
    }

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

    /// The members that follow this one on a ring, until [`SAMPLE`] of them are responsive.
    /// Incarnations order the ring, so the sample is random but stable.
    fn sample(&self) -> Vec<(&MemberId, &Entry)> {
        let mut ring: Vec<_> = self.listed().collect();
        ring.sort_by_key(|(id, _)| (id.incarnation < self.me.incarnation, &id.incarnation));
        let mut sample = Vec::new();
        let mut responsive = 0;
        for (id, entry) in ring {
            if responsive == SAMPLE {
                break;
            }
            if entry.is_responsive() {
                responsive += 1;
            }
            sample.push((id, entry));
        }
        sample
    }

    /// The peers to query in this `round`: at most twice [`SAMPLE`], and usually none while all is
    /// well.
    pub(crate) fn peers_to_query(&self, has_store: bool, round: usize) -> Vec<Heartbeat> {
        let sample = self.sample().into_iter().map(|(_, entry)| entry);
        let responsive = sample.filter(|entry| entry.is_responsive());
        let failed = self.others.values().filter(|entry| !entry.is_responsive());
        let mut peers = Vec::new();
        if has_store {
            // Tries the peers that an outage would need.
            let every = SILENT_INTERVALS as usize;
            if round.is_multiple_of(every) {
                peers.extend(rotate(responsive, round / every, 1));
            }
            peers.extend(rotate(failed.filter(|entry| !entry.is_silent()), round, 2));
        } else {
            peers.extend(responsive);
            peers.extend(rotate(failed, round, SAMPLE));
        }
        peers.iter().map(|entry| entry.heartbeat.clone()).collect()
    }

    /// The member that has published this certificate in the store.
    pub(crate) fn owner(&self, fingerprint: &str) -> Option<&MemberId> {
        self.others
            .iter()
            .find(|(_, entry)| entry.heartbeat.fingerprint.as_deref() == Some(fingerprint))
            .map(|(id, _)| id)
    }

    /// A member that keeps writing heartbeats but does not respond to direct queries, and the
    /// error.
    pub(crate) fn unreachable(&self, now: Duration) -> Option<(&Member, &str)> {
        for entry in self.others.values() {
            let Some(failure) = &entry.query_failure else {
                continue;
            };
            let member = &entry.heartbeat.member;
            // A member without a listener is not at fault.
            let has_listener = member.address.is_some();
            // A summary reports a crash only after the member has become silent.
            let crash_reported_by = failure.since + entry.interval() * SILENT_INTERVALS * 2;
            let has_outlived = entry.stored_at.is_some_and(|at| at > crash_reported_by);
            if has_listener && has_outlived && entry.reaches_store(now) {
                return Some((member, &failure.latest_error));
            }
        }
        None
    }

    /// The members whose records can be deleted.
    pub(crate) fn gone(&self) -> Vec<MemberId> {
        let gone = self
            .others
            .iter()
            .filter(|(id, entry)| self.is_gone(id, entry));
        gone.map(|(id, _)| id.clone()).collect()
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

    /// The processes that are not gone.
    fn listed(&self) -> impl Iterator<Item = (&MemberId, &Entry)> {
        self.others
            .iter()
            .filter(|(id, entry)| !self.is_gone(id, entry))
    }

    /// The processes that are neither gone nor replaced.
    fn current(&self) -> impl Iterator<Item = &Entry> {
        self.listed()
            .filter(|(id, entry)| !self.is_replaced(id, entry))
            .map(|(_, entry)| entry)
    }

    /// Whether the member has stopped, was restarted, or has been absent for long.
    fn is_gone(&self, id: &MemberId, entry: &Entry) -> bool {
        if entry.absence <= entry.interval() * SILENT_INTERVALS {
            return false;
        }
        entry.heartbeat.member.status == CheckStatus::Stopping
            || entry.absence > GONE_AFTER
            || self.is_name_in_use(&id.name)
    }

    /// Whether this member, or a process that is not silent, has this name.
    fn is_name_in_use(&self, name: &str) -> bool {
        name == self.me.name || self.named(name).any(|entry| !entry.is_silent())
    }

    /// Whether the process has not been heard since another one of the same name appeared.
    fn is_replaced(&self, id: &MemberId, entry: &Entry) -> bool {
        if id.name == self.me.name && entry.heard_at.is_none() {
            return true;
        }
        self.named(&id.name).any(|other| {
            // One read can bring both the last heartbeat of a process and the first of its
            // successor. A record that is not confirmed may be that of a predecessor instead.
            let is_successor =
                other.is_confirmed && other.heartbeat.member.incarnation != id.incarnation;
            other.first_seen > entry.last_seen()
                || is_successor && other.first_seen == entry.last_seen()
        })
    }

    /// The other processes with this name.
    fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Entry> {
        let first = MemberId {
            name: name.to_owned(),
            incarnation: String::new(),
        };
        self.others
            .range(first..)
            .take_while(move |(id, _)| id.name == name)
            .map(|(_, entry)| entry)
    }
}

/// A process with a heartbeat in the store, and its last known state.
#[cfg(feature = "config")]
#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) member: Member,
    pub(crate) liveness: Liveness,
}

#[cfg(feature = "config")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Liveness {
    Fresh,
    /// Neither known to run nor silent yet.
    Late,
    Silent,
    Gone,
}

#[cfg(feature = "config")]
impl MemberList {
    /// The last known state of each other process, even if it is replaced or gone.
    pub(crate) fn last_states(&self) -> impl Iterator<Item = &Member> {
        self.others.values().map(|entry| &entry.heartbeat.member)
    }

    /// All processes, including this one and those that are gone.
    pub(crate) fn processes(&self, me: Member, now: Duration) -> Vec<Process> {
        let others = self.others.iter().map(|(id, entry)| {
            let liveness = if self.is_gone(id, entry) {
                Liveness::Gone
            } else if entry.is_silent() {
                Liveness::Silent
            } else if entry.is_fresh(now) {
                Liveness::Fresh
            } else {
                Liveness::Late
            };
            Process {
                member: entry.heartbeat.member.clone(),
                liveness,
            }
        });
        let me = Process {
            member: me,
            liveness: Liveness::Fresh,
        };
        iter::once(me).chain(others).collect()
    }
}

/// Up to `count` of the items, round robin.
fn rotate<T>(items: impl Iterator<Item = T>, round: usize, count: usize) -> Vec<T> {
    let mut items: Vec<_> = items.collect();
    let start = round.wrapping_mul(count) % items.len().max(1);
    items.rotate_left(start);
    items.truncate(count);
    items
}

#[cfg(test)]
pub(crate) mod tests {
    use std::ops::Range;

    use super::*;
    use crate::membership::member::Fitness;

    /// Parses members such as `b c:db,out` for the tables of tests: `out` is unready, `new` is
    /// starting, `stop` is stopping, `maint` is in maintenance, `old` is not fresh, `-` is silent,
    /// and any other word is a failing check.
    pub(crate) fn parse(members: &str) -> Vec<Observed<'static>> {
        let members = members.split_whitespace().map(|text| {
            let (name, words) = text.split_once(':').unwrap_or((text, ""));
            let has = |word| words.split(',').any(|found| found == word);
            let member = Member {
                status: if has("new") {
                    CheckStatus::Starting
                } else if has("stop") {
                    CheckStatus::Stopping
                } else {
                    CheckStatus::Healthy
                },
                ready: !["out", "new", "stop", "maint"].into_iter().any(has),
                maintenance: has("maint").then(String::new),
                critical: ["db", "queue"]
                    .into_iter()
                    .filter(|check| has(check))
                    .map(str::to_owned)
                    .collect(),
                budgets: has("web").then(Vec::new),
                ..Member::missing(name.to_owned())
            };
            Observed {
                member: Box::leak(Box::new(member)),
                is_silent: has("-"),
                is_fresh: !has("-") && !has("old"),
            }
        });
        members.collect()
    }

    const SECOND: Duration = Duration::from_secs(1);

    fn heartbeat(name: &str, beat: u32, ready: bool) -> Heartbeat {
        let member = Member {
            incarnation: name.to_owned(),
            status: CheckStatus::Healthy,
            ready,
            ..Member::missing(name.to_owned())
        };
        Heartbeat {
            beat: beat.into(),
            member,
            ..Heartbeat::default()
        }
    }

    fn member_list() -> MemberList {
        MemberList::new(heartbeat("a", 0, true).member.member_id(), SECOND)
    }

    #[test]
    fn a_member_without_heartbeats_is_silent_and_then_gone() {
        let mut member_list = member_list();
        for at in 0..700 {
            // An hour in which this member is cut off counts as two intervals.
            let now = SECOND * (at + 3600 * u32::from(at > 1));
            member_list.observe_store(vec![heartbeat("b", at.min(1), true)], now);
            let is_silent = member_list
                .observed(Source::Store, now)
                .first()
                .map(|other| other.is_silent);
            assert_eq!(is_silent, (at <= 600).then_some(at > 5), "{at}");
            assert_eq!(
                member_list.has_fitter(Rank::new(Fitness::Unready, 0), now),
                at == 1,
                "{at}"
            );
        }
        assert_eq!(member_list.gone().len(), 1);
    }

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

    fn id(name: &str) -> MemberId {
        heartbeat(name, 0, true).member.member_id()
    }

    /// A question about the member list at a time.
    type Query = fn(&MemberList, Duration) -> bool;

    /// Calls `step` in each second, and asserts in which seconds each query holds.
    #[track_caller]
    fn assert_timeline(
        seconds: u32,
        mut step: impl FnMut(&mut MemberList, u32, Duration),
        expected: &[(&str, Range<u32>, Query)],
    ) {
        let mut list = member_list();
        for at in 0..seconds {
            let now = SECOND * (100 + at);
            step(&mut list, at, now);
            for (name, period, query) in expected {
                assert_eq!(query(&list, now), period.contains(&at), "{name} at {at}");
            }
        }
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
    fn a_follower_learns_from_the_summary_that_a_member_is_silent_and_then_gone() {
        let mut leader = MemberList::new(id("leader"), SECOND);
        assert_timeline(
            610,
            |list, at, now| {
                // The summary keeps `b`, as that of a leader that has just taken over.
                if at < 10 {
                    leader.observe_store(vec![heartbeat("b", at.min(1), true)], now);
                }
                list.observe_summary(&leader.summary(heartbeat("leader", at, true), now), now);
            },
            &[
                ("ready", 1..7, |list, now| {
                    list.members(Member::default(), now)
                        .iter()
                        .any(|member| member.id == "b" && member.ready)
                }),
                ("quorum", 0..7, |list, now| list.has_quorum(5, now)),
                ("silent", 7..607, |list, _| {
                    list.heartbeats().any(|other| other.is_none())
                }),
                ("gone", 607..610, |list, _| list.gone() == [id("b")]),
            ],
        );
    }

    #[test]
    fn only_a_change_of_state_changes_the_summary() {
        type Edit = fn(&mut SummaryEntry);
        let entry = &member_list().summary(heartbeat("b", 1, true), SECOND)[0];
        let edits: [(Edit, bool); 8] = [
            (|entry| entry.heartbeat.beat += 1, false),
            (|entry| entry.heartbeat.member.lag = Some(1.0), false),
            (|entry| entry.heartbeat.member.height = Some(1), false),
            (|entry| entry.heartbeat.member.ready = false, true),
            (|entry| entry.heartbeat.notices.revision += 1, true),
            (|entry| entry.is_confirmed = false, true),
            (|entry| entry.is_silent = true, true),
            (|entry| entry.reaches_store = false, true),
        ];
        for (edit, is_change) in edits {
            let mut edited = entry.clone();
            edit(&mut edited);
            assert_eq!(edited != *entry, is_change, "{edited:?}");
        }
    }

    /// A heartbeat of another process with the same name.
    fn namesake(name: &str, beat: u32) -> Heartbeat {
        let mut heartbeat = heartbeat(name, beat, true);
        heartbeat.member.incarnation.push('2');
        heartbeat
    }

    #[test]
    fn a_process_that_has_stopped_or_was_restarted_is_gone_as_soon_as_it_is_silent() {
        assert_timeline(
            20,
            |list, at, now| {
                let mut stopping = heartbeat("c", at.min(1), false);
                stopping.member.status = CheckStatus::Stopping;
                let mut heartbeats =
                    vec![namesake("a", 0), heartbeat("b", at.min(1), true), stopping];
                heartbeats.extend((at >= 3).then(|| namesake("b", at)));
                list.observe_store(heartbeats, now);
            },
            &[
                ("former a gone", 6..20, |list, _| {
                    list.gone().iter().any(|id| id.name == "a")
                }),
                ("former a counts", 0..0, |list, _| {
                    list.last_known().any(|member| member.id == "a")
                }),
                ("duplicate", 0..0, |list, _| list.has_duplicate()),
                ("former b gone", 7..20, |list, _| {
                    list.gone().contains(&id("b"))
                }),
                ("former b counts", 0..3, |list, _| {
                    list.last_known().any(|member| member.incarnation == "b")
                }),
                ("new b counts", 3..20, |list, _| {
                    list.last_known().any(|member| member.incarnation == "b2")
                }),
                ("c gone", 7..20, |list, _| list.gone().contains(&id("c"))),
                #[cfg(feature = "admin")]
                ("c listed", 0..7, |list, _| list.lists("c")),
                #[cfg(feature = "admin")]
                ("a listed", 0..20, |list, _| list.lists("a")),
            ],
        );
    }

    #[test]
    fn a_summary_revives_no_replaced_process_and_hides_no_running_one() {
        for (is_running, counts) in [(false, 0..0), (true, 4..20)] {
            let mut leader = MemberList::new(id("leader"), SECOND);
            let mut summary = Vec::new();
            assert_timeline(
                20,
                |list, at, now| {
                    // At 2 s this member and a second `b` appear. The summary reaches this member a
                    // second late.
                    if at >= 2 {
                        list.observe_summary(&summary, now);
                    }
                    let beat = if is_running { at } else { at.min(2) };
                    let mut heartbeats = vec![namesake("a", beat), namesake("b", beat)];
                    if at >= 2 {
                        heartbeats.extend([heartbeat("a", at, true), heartbeat("b", at, true)]);
                    }
                    leader.observe_store(heartbeats, now);
                    summary = leader.summary(heartbeat("leader", at, true), now);
                },
                &[
                    ("first a counts", counts.clone(), |list, _| {
                        list.last_known().any(|member| member.incarnation == "a2")
                    }),
                    ("first b counts beside the second", counts, |list, _| {
                        list.last_known().filter(|member| member.id == "b").count() == 2
                    }),
                ],
            );
        }
    }

    #[test]
    fn a_read_of_the_store_after_a_summary_revives_no_process() {
        // The summary omits the first `b` because it is gone, or has a later beat of it than the
        // store.
        for summarized in [vec![], vec![namesake("b", 9)]] {
            let mut leader = MemberList::new(id("leader"), SECOND);
            let mut list = member_list();
            for at in 0..3 {
                let mut heartbeats = summarized.clone();
                heartbeats.push(heartbeat("b", at, true));
                leader.observe_store(heartbeats, SECOND * at);
                let summary = leader.summary(heartbeat("leader", at, true), SECOND * at);
                list.observe_summary(&summary, SECOND * at);
            }
            let now = SECOND * 3;
            list.observe_store(vec![namesake("b", 8), heartbeat("b", 3, true)], now);
            let observed = list.observed(Source::Store, now);
            let fresh = observed.iter().filter(|other| other.is_fresh);
            let fresh: Vec<_> = fresh.map(|other| &other.member.incarnation).collect();
            assert_eq!(fresh, ["b"], "{summarized:?}");
        }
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
    fn a_member_is_unreachable_only_if_it_outlives_the_failed_queries() {
        assert_timeline(
            30,
            |list, at, now| {
                let mut b = heartbeat("b", at.min(15), true);
                b.member.address = Some("b:1".into());
                // `c` has no listener.
                list.observe_store(vec![b, heartbeat("c", at, true)], now);
                let responses = ["b", "c"].map(|name| (id(name), Err("refused".into())));
                list.observe_responses(responses.into(), true, now);
            },
            &[
                ("unreachable", 11..21, |list, now| {
                    list.unreachable(now)
                        .is_some_and(|(peer, error)| (&*peer.id, error) == ("b", "refused"))
                }),
                ("fresh in the store", 1..18, |list, now| {
                    list.observed(Source::Store, now)[0].is_fresh
                }),
                ("fresh as a peer", 0..0, |list, now| {
                    list.observed(Source::Peers, now)[0].is_fresh
                }),
                ("seen as a peer", 0..0, |list, now| {
                    list.seen(Some(Source::Peers), now).contains("b")
                }),
                ("received", 0..0, |list, now| list.received(now).count() > 0),
            ],
        );
    }

    #[test]
    fn without_the_store_silence_counts_only_while_another_peer_responds() {
        assert_timeline(
            30,
            |list, at, now| {
                let c = heartbeat("c", at, true);
                if at == 0 {
                    return list.observe_store(vec![heartbeat("b", 0, true), c], now);
                }
                let c = if at < 20 { Err(String::new()) } else { Ok(c) };
                let responses = vec![(id("b"), Err(String::new())), (id("c"), c)];
                list.observe_responses(responses, false, now);
            },
            &[("silent", 24..30, |list, now| {
                list.observed(Source::Peers, now)[0].is_silent
            })],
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
    fn with_the_store_peers_are_probed_in_turn_and_failed_ones_are_retried() {
        let mut list = member_list();
        // The ring begins after `a`.
        let names = ["0", "b", "c", "d", "e", "x", "y", "z"];
        list.observe_store(names.map(|name| heartbeat(name, 1, true)).into(), SECOND);
        let failed = ["x", "y", "z"].map(|name| (id(name), Err(String::new())));
        list.observe_responses(failed.into(), true, SECOND);
        for (round, expected) in [(0, "bxy"), (1, "zx"), (2, "yz"), (5, "cyz"), (20, "0yz")] {
            let peers = list.peers_to_query(true, round);
            let names: String = peers.iter().map(|peer| &*peer.member.id).collect();
            assert_eq!(names, expected, "{round}");
        }
    }

    #[test]
    fn a_member_is_judged_by_its_own_interval() {
        let mut member_list = member_list();
        for at in 0..100 {
            let slow = Heartbeat {
                interval_ms: 10_000,
                ..heartbeat("b", at.min(40) / 10, true)
            };
            member_list.observe_store(vec![slow], SECOND * at);
            let observed = member_list.observed(Source::Store, SECOND * at);
            assert_eq!(observed[0].is_silent, at > 90, "{at}");
            assert_eq!(member_list.longest_interval() > SECOND, at <= 90, "{at}");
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
    fn a_member_that_restarts_while_the_store_is_down_stays_away() {
        let mut member_list = member_list();
        let mut b = heartbeat("b", 1, false);
        let c = heartbeat("c", 1, true);
        b.member.status = CheckStatus::Stopping;
        member_list.observe_store(vec![b.clone(), c.clone()], SECOND);
        for at in 2..700 {
            let responses = vec![
                (b.member.member_id(), Err(String::new())),
                (c.member.member_id(), Ok(c.clone())),
            ];
            member_list.observe_responses(responses, false, SECOND * at);
        }
        assert!(member_list.observed(Source::Peers, SECOND * 700)[0].is_silent);
    }

    #[test]
    fn a_direct_heartbeat_overrides_older_ones_while_it_is_recent() {
        let mut member_list = member_list();
        let summary = member_list.summary(heartbeat("b", 1, true), SECOND);
        member_list.observe_summary(&summary, SECOND);
        member_list.observe_peer(heartbeat("b", 9, false), SECOND);
        member_list.observe_peer(heartbeat("stranger", 1, true), SECOND);
        member_list.observe_store(vec![heartbeat("b", 8, true)], SECOND);
        for (at, ready) in [(6, false), (7, true)] {
            member_list.observe_summary(&summary, SECOND * at);
            let observed = member_list.observed(Source::Summary, SECOND * at);
            assert_eq!((observed.len(), observed[0].member.ready), (1, ready));
        }
    }

    #[test]
    fn queries_are_bounded_and_move_past_unreachable_peers() {
        let mut member_list = member_list();
        member_list.observe_store(
            (0..100)
                .map(|number| heartbeat(&number.to_string(), 1, true))
                .collect(),
            SECOND,
        );
        let observed =
            [Source::Store, Source::Peers].map(|source| member_list.observed(source, SECOND).len());
        assert_eq!(observed, [100, SAMPLE]);
        let mut queried = BTreeSet::new();
        for round in 0..9 {
            let peers = member_list.peers_to_query(false, round);
            assert!(peers.len() <= 2 * SAMPLE);
            assert!(round > 0 || peers.len() == SAMPLE);
            let ids = || peers.iter().map(|peer| peer.member.member_id());
            queried.extend(ids());
            member_list.observe_responses(
                ids().map(|id| (id, Err(String::new()))).collect(),
                false,
                SECOND,
            );
        }
        assert_eq!(queried.len(), 100);
    }

    #[test]
    fn a_new_record_is_ready_at_once_only_if_it_has_just_appeared() {
        for (at, is_ready) in [(2, true), (3, false)] {
            let mut list = member_list();
            let now = SECOND * at;
            list.observe_store(Vec::new(), Duration::ZERO);
            list.observe_store(vec![heartbeat("b", 1, true)], now);
            assert_eq!(list.members(Member::default(), now)[1].ready, is_ready);
        }
    }

    #[test]
    fn a_later_heartbeat_in_the_summary_overrides_a_direct_one() {
        let mut list = member_list();
        list.observe_store(vec![heartbeat("b", 1, true)], SECOND);
        list.observe_peer(heartbeat("b", 2, true), SECOND);
        let summary = member_list().summary(heartbeat("b", 3, false), SECOND);
        list.observe_summary(&summary, SECOND);
        assert!(!list.observed(Source::Summary, SECOND)[0].member.ready);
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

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

mod entry;
#[cfg(feature = "config")]
mod processes;
mod queries;
mod summary;
#[cfg(test)]
pub(crate) mod tests;
mod views;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use health_core::CheckStatus;

use self::entry::Entry;
use crate::membership::member::{Heartbeat, MemberId};

#[cfg(feature = "config")]
pub(crate) use self::processes::{Liveness, Process};
pub(crate) use self::summary::SummaryEntry;
pub(crate) use self::views::Observed;

/// A heartbeat is fresh for this many intervals.
const FRESH_INTERVALS: u32 = 2;
/// A member is silent after this many intervals without a heartbeat.
const SILENT_INTERVALS: u32 = 5;
/// A member is gone after this much absence.
const GONE_AFTER: Duration = Duration::from_mins(10);

/// The other members. All times are by the clock of this member.
#[derive(Debug, Default)]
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

/// Where the latest heartbeats came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Store,
    Summary,
    Peers,
}

impl MemberList {
    pub(crate) fn new(me: MemberId, interval: Duration) -> Self {
        Self {
            me,
            interval,
            ..Self::default()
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

    /// Returns the time since the last update. It is capped, so that an isolation of this member is
    /// not mistaken for silence of the others.
    fn advance(&mut self, now: Duration) -> Duration {
        let before = std::mem::replace(&mut self.updated, now);
        now.saturating_sub(before).min(self.interval * 2)
    }

    /// The members whose records can be deleted.
    pub(crate) fn gone(&self) -> Vec<MemberId> {
        let gone = self
            .others
            .iter()
            .filter(|(id, entry)| self.is_gone(id, entry));
        gone.map(|(id, _)| id.clone()).collect()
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

    /// Whether `id` is another process that is replaced.
    pub(crate) fn has_successor(&self, id: &MemberId) -> bool {
        let entry = self.others.get(id);
        entry.is_some_and(|entry| self.is_replaced(id, entry))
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

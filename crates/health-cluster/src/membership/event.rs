//! Turns changes of the membership into events. Pure.

use std::collections::BTreeSet;

use crate::membership::member::{Member, MemberId};

/// A change that a member has observed; see [`Cluster::subscribe`](crate::Cluster::subscribe).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// The member of this name has joined, or is back after a silence.
    Joined(String),
    /// The member of this name has left, has become silent, or was restarted. After a restart `Joined` follows.
    Left(String),
    /// The name and the epoch of the new leader; `None` if no member leads.
    LeaderChanged(Option<(String, u64)>),
}

/// What the subscribers were last told.
#[derive(Debug, Default)]
pub(crate) struct EventTracker {
    present: BTreeSet<MemberId>,
    leader: Option<(String, u64)>,
}

impl EventTracker {
    pub(crate) fn observe(
        &mut self,
        members: &[Member],
        leader: Option<(String, u64)>,
    ) -> Vec<ClusterEvent> {
        let mut present: Vec<_> = members
            .iter()
            .filter(|it| it.is_present())
            .map(Member::member_id)
            .collect();
        // A process joins only after its predecessor has left, so the events of a name alternate.
        present.sort_by_cached_key(|id| (id.name.clone(), !self.present.contains(id)));
        present.dedup_by(|a, b| a.name == b.name);
        let present = BTreeSet::from_iter(present);
        let left = self
            .present
            .difference(&present)
            .map(|id| ClusterEvent::Left(id.name.clone()));
        let joined = present
            .difference(&self.present)
            .map(|id| ClusterEvent::Joined(id.name.clone()));
        let changed = (leader != self.leader).then(|| ClusterEvent::LeaderChanged(leader.clone()));
        let events = left.chain(joined).chain(changed).collect();
        *self = Self { present, leader };
        events
    }
}

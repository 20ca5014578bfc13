//! Turns changes of the membership into events. Pure.

use std::collections::BTreeSet;

use crate::membership::member::{Member, MemberId};

/// A change in the cluster, as delivered by [`Cluster::subscribe`](crate::Cluster::subscribe).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClusterEvent {
    /// A member has joined, or has resumed its heartbeats after a silence.
    #[non_exhaustive]
    Joined {
        /// The member's name.
        member: String,
    },
    /// A member has left, has become silent, or has restarted. After a restart, `Joined` follows.
    #[non_exhaustive]
    Left {
        /// The member's name.
        member: String,
    },
    /// A new term has begun, or the cluster has lost its leader.
    #[non_exhaustive]
    LeaderChanged {
        /// The leader's name, or `None` if there is no leader.
        leader: Option<String>,
        /// The leader's [epoch](crate::Cluster::epoch), or `None` if there is no leader.
        epoch: Option<u64>,
    },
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
            .filter(|member| member.is_present())
            .map(Member::member_id)
            .collect();
        // A process joins only after its predecessor has left, so the events of a name alternate.
        present.sort_by_cached_key(|id| (id.name.clone(), !self.present.contains(id)));
        present.dedup_by(|a, b| a.name == b.name);
        let present = BTreeSet::from_iter(present);

        let mut events = Vec::new();
        for id in self.present.difference(&present) {
            let member = id.name.clone();
            events.push(ClusterEvent::Left { member });
        }
        for id in present.difference(&self.present) {
            let member = id.name.clone();
            events.push(ClusterEvent::Joined { member });
        }
        if leader != self.leader {
            let (leader, epoch) = leader.clone().unzip();
            events.push(ClusterEvent::LeaderChanged { leader, epoch });
        }

        *self = Self { present, leader };
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use ClusterEvent::{Joined, LeaderChanged, Left};

    #[test]
    fn the_events_of_a_name_alternate() {
        let mut tracker = EventTracker::default();
        let leader = |epoch| ("a".to_owned(), epoch);
        let joined = |name: &str| Joined {
            member: name.into(),
        };
        let left = |name: &str| Left {
            member: name.into(),
        };
        let changed = |epoch: Option<u64>| LeaderChanged {
            leader: epoch.map(|_| "a".into()),
            epoch,
        };

        // A digit is the incarnation.
        for (processes, epoch, expected) in [
            ("a1 b2", None, vec![joined("a"), joined("b")]),
            ("a1 b2", Some(1), vec![changed(Some(1))]),
            ("a1 b1 b2", Some(1), vec![]),
            ("a1 b1", Some(1), vec![left("b"), joined("b")]),
            ("b1", None, vec![left("a"), changed(None)]),
        ] {
            let members = processes.split(' ').map(|text| Member {
                incarnation: text.to_owned(),
                status: health_core::CheckStatus::Healthy,
                ..Member::missing(text[..1].to_owned())
            });
            let members: Vec<_> = members.chain([Member::missing("z".into())]).collect();
            assert_eq!(
                tracker.observe(&members, epoch.map(leader)),
                expected,
                "{processes}"
            );
        }
    }
}

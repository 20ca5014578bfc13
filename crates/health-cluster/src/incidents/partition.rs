//! Detects a split brain: members that follow different leaders for longer than a failover
//! explains. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::membership::member::{Heartbeat, MemberId};
use crate::store::Timings;

/// The name of a leader, and its epoch.
type Leader = (String, u64);

#[derive(Debug, Default)]
pub(crate) struct SplitBrain {
    /// Since when a peer disagrees: the peer, this member's leader, and the peer's leader.
    disputes: BTreeMap<(MemberId, Leader, Leader), Duration>,
}

impl SplitBrain {
    /// Returns the other leader of each peer that keeps following one. `peers` has the latest
    /// heartbeats, and when they arrived.
    pub(crate) fn observe<'a>(
        &mut self,
        ours: Option<&Leader>,
        peers: impl Iterator<Item = (&'a Heartbeat, Duration)>,
        timings: Timings,
        now: Duration,
    ) -> BTreeMap<String, String> {
        // A peer follows a former leader for at most a lease, and its heartbeat takes time to
        // arrive.
        let failover = timings.lease * 2 + timings.interval * 3;
        let before = std::mem::take(&mut self.disputes);
        let mut confirmed = BTreeMap::new();
        for (peer, received) in peers {
            if let (Some(ours), Some(theirs)) = (ours, &peer.leader)
                && ours != theirs
            {
                let dispute = (peer.member.member_id(), ours.clone(), theirs.clone());
                let since = before.get(&dispute).copied().unwrap_or(now);
                self.disputes.insert(dispute, since);
                if received > since + failover {
                    confirmed.insert(peer.member.id.clone(), theirs.0.clone());
                }
            }
        }
        confirmed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disagreement_must_outlast_a_failover() {
        let secs = Duration::from_secs;
        // With the default timings, a failover takes up to 36 s.
        for (first, second, received, is_split) in [
            (("b", 2), ("b", 2), 136, false),
            (("b", 2), ("b", 2), 137, true),
            (("a", 1), ("a", 1), 137, false),
            (("b", 2), ("c", 3), 137, false),
        ] {
            let mut split_brain = SplitBrain::default();
            let ours = ("a".to_owned(), 1);
            let mut observe = |(name, epoch): (&str, u64), received, now| {
                let mut peer = Heartbeat::default();
                peer.member.id = "peer".into();
                peer.leader = Some((name.into(), epoch));
                let peers = [(&peer, secs(received))].into_iter();
                split_brain.observe(Some(&ours), peers, Timings::default(), secs(now))
            };
            assert!(observe(first, 100, 100).is_empty());
            let expected = BTreeMap::from_iter(is_split.then(|| ("peer".into(), "b".into())));
            assert_eq!(
                observe(second, received, 140),
                expected,
                "{second:?} at {received}"
            );
        }
    }
}

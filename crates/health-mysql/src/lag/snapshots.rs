//! Converts sets of transactions into positions.

use std::collections::VecDeque;
use std::time::Duration;

use health_lag::{Guarantee, Sample, Waitable};

use super::gtid_set::GtidSet;
use super::transactions::Transactions;

const MAX_SNAPSHOTS: usize = 256;

/// Counts what a replica has applied, up to its oldest missing transaction.
///
/// Parallel workers can commit out of order. A plain count would keep growing while one of them is
/// blocked, and hide the age of its transaction.
#[derive(Debug, Default)]
pub(super) struct LeaderSnapshots {
    /// Snapshots of the leader that the replica has not applied completely, oldest first.
    pending: VecDeque<GtidSet>,
    /// The newest snapshot that it has applied completely.
    complete: GtidSet,
}

impl LeaderSnapshots {
    pub(super) fn sample(&mut self, leader: &GtidSet, replica: &Transactions) -> Sample {
        self.record(leader);
        let applied = &replica.applied;
        while self
            .pending
            .front()
            .is_some_and(|snapshot| applied.contains(snapshot))
        {
            self.complete = self.pending.pop_front().unwrap_or_default();
        }
        // Either server may have been reset.
        if !(applied.contains(&self.complete) && leader.contains(&self.complete)) {
            self.complete = GtidSet::default();
        }
        let oldest = self.pending.front().unwrap_or(leader);
        let received = replica
            .received
            .as_ref()
            .map(|received| received.union(applied).count_in(leader));
        let sample = Sample::new(leader.count(), applied.count_in(oldest)).received(received);
        if replica.are_proven {
            let waitable = Waitable::ReadEarlier(self.complete.count());
            return sample.guarantee(Guarantee::Data(waitable, Duration::ZERO));
        }

        // What the replica lacks is evidence for an alert, but it never counts as caught up.
        sample
            .guarantee(Guarantee::Nothing)
            .unproven(sample.behind() == 0)
    }

    fn record(&mut self, leader: &GtidSet) {
        match self.pending.back() {
            Some(last) if last == leader => return,
            Some(last) if !leader.contains(last) => self.pending.clear(),
            _ => {}
        }
        if self.pending.len() >= MAX_SNAPSHOTS {
            self.pending = self.pending.drain(..).step_by(2).collect();
        }
        self.pending.push_back(leader.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_domain_does_not_hide_a_blocked_one() {
        let mut snapshots = LeaderSnapshots::default();
        let mut positions = |leader: [u64; 2], applied: [u64; 2]| {
            let [leader, applied] =
                [leader, applied].map(|sequences| GtidSet::of_domains((0..).zip(sequences)));
            let replica = Transactions {
                applied,
                received: None,
                are_from_primary: true,
                are_proven: true,
            };
            let sample = snapshots.sample(&leader, &replica);
            assert!(snapshots.pending.len() <= MAX_SNAPSHOTS);
            (sample.leader, sample.applied)
        };
        for busy in 10..1_000 {
            assert_eq!(positions([5, busy], [4, busy]), (5 + busy, 14));
        }
        assert_eq!(positions([5, 999], [5, 500]), (1_004, 505));
        // The leader was reset.
        assert_eq!(positions([2, 0], [2, 500]), (2, 2));
    }

    #[test]
    fn a_later_commit_does_not_count_for_a_missing_one() {
        let set = |ranges: &str| {
            GtidSet::parse(&format!("3e11fa47-71ca-11e1-9e33-c80aa9429562:{ranges}")).unwrap()
        };
        let mut snapshots = LeaderSnapshots::default();
        for (leader, applied, expected) in [
            ("1-100", "1-100", 100),
            ("1-102", "1-100:102", 100),
            ("1-103", "1-102", 102),
            ("1-103", "1-50", 0),
        ] {
            let replica = Transactions {
                applied: set(applied),
                received: None,
                are_from_primary: true,
                are_proven: true,
            };
            let sample = snapshots.sample(&set(leader), &replica);
            let expected = Guarantee::Data(Waitable::ReadEarlier(expected), Duration::ZERO);
            assert_eq!(sample.guarantee, expected, "{applied}");
        }
    }
}

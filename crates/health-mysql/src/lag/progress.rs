//! Converts sets of transactions into positions.

use std::collections::VecDeque;

use health_lag::Sample;

use super::gtid_set::GtidSet;
use super::transactions::Transactions;

const MAX_SNAPSHOTS: usize = 256;

/// Counts what a replica has applied, up to its oldest missing transaction.
///
/// Parallel workers can commit out of order. A plain count would keep growing while one of them is
/// blocked, and hide the age of its transaction.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Snapshots of the leader that the replica has not applied completely, oldest first.
    pending: VecDeque<GtidSet>,
}

impl Progress {
    pub(super) fn sample(&mut self, leader: &GtidSet, replica: &Transactions) -> Sample {
        self.record(leader);
        let applied = &replica.applied;
        while self.pending.front().is_some_and(|it| applied.contains(it)) {
            self.pending.pop_front();
        }
        let oldest = self.pending.front().unwrap_or(leader);
        let received = replica
            .received
            .as_ref()
            .map(|it| it.union(applied).count_in(leader));
        Sample::new(leader.count(), applied.count_in(oldest)).received(received)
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
        let mut progress = Progress::default();
        let mut positions = |leader: [u64; 2], applied: [u64; 2]| {
            let [leader, applied] = [leader, applied].map(|it| GtidSet::of_domains((0..).zip(it)));
            let replica = Transactions {
                applied,
                received: None,
                are_from_primary: true,
            };
            let sample = progress.sample(&leader, &replica);
            assert!(progress.pending.len() <= MAX_SNAPSHOTS);
            (sample.leader, sample.applied)
        };
        for busy in 10..1_000 {
            assert_eq!(positions([5, busy], [4, busy]), (5 + busy, 14));
        }
        assert_eq!(positions([5, 999], [5, 500]), (1_004, 505));
        // The leader was reset.
        assert_eq!(positions([2, 0], [2, 500]), (2, 2));
    }
}

//! Turns positions into lag, with the history of the leader that its followers share.

use std::time::Duration;

use crate::measure::guarantee::Evidence;
use crate::measure::proof::Checkpoints;
use crate::measure::sample::{Lag, Sample};
use crate::measure::timeline::PositionTimeline;

/// A history that no sample has confirmed for this long is replaced by that of the next sample.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(10);
/// If a poll takes less than this, the estimate assumes that its positions were read at its end.
const SLOW_POLL: Duration = Duration::from_millis(250);

/// When the reading of a sample began.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Started {
    At(Duration),
    /// At some time after the previous push.
    After(Duration),
    Unknown,
}

impl Started {
    pub(crate) fn earliest(self) -> Option<Duration> {
        match self {
            Self::At(time) | Self::After(time) => Some(time),
            Self::Unknown => None,
        }
    }
}

/// The previous sample of a follower, and the history of the leader that it belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PreviousSample {
    generation: u64,
    epoch: u64,
    leader: u64,
    applied: u64,
    /// The follower has applied all entries that end before this position.
    reached: u64,
    /// When the follower's first sample arrived.
    first_seen: Duration,
}

/// The lag at a sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MeasuredLag {
    /// The estimate.
    pub(crate) lag: Lag,
    /// How long before the end of its poll the positions were probably read.
    pub(crate) staleness: Duration,
    /// The proof: the lag is at most this. `None` if the positions give no bound.
    pub(crate) at_most: Option<Duration>,
    pub(crate) evidence: Evidence,
    /// The sample belongs to the current history of the leader.
    pub(crate) is_current: bool,
    /// The sample begins a new history: the follower's earlier samples no longer count.
    pub(crate) reset: bool,
}

/// The history of one leader, from the samples of its followers.
#[derive(Debug, Default)]
pub(crate) struct Leader {
    timeline: PositionTimeline,
    checkpoints: Checkpoints,
    epoch: Option<u64>,
    /// When the current history began, and when a sample last agreed with it.
    started: Duration,
    confirmed: Duration,
    /// The number of histories before the current one.
    generation: u64,
}

impl Leader {
    /// Adds a sample of a follower. `previous` is its previous one. The positions were read between
    /// `started` and `at`.
    pub(crate) fn measure(
        &mut self,
        previous: &mut Option<PreviousSample>,
        sample: &Sample,
        started: Started,
        at: Duration,
    ) -> MeasuredLag {
        if self.epoch.is_none() {
            self.epoch = Some(sample.epoch);
            self.started = at;
            self.confirmed = at;
        }

        let before = *previous;
        // The samples of one follower are in order. Those of different followers may not be.
        let went_back = before.is_some_and(|before| {
            before.generation == self.generation && sample.leader < before.leader
        });
        let changed_epoch = before.is_some_and(|before| before.epoch != sample.epoch);
        if self.epoch != Some(sample.epoch) {
            if changed_epoch || self.is_unconfirmed(at) {
                self.restart(sample.epoch, at);
            }
        } else if !changed_epoch && went_back {
            self.restart(sample.epoch, at);
        }

        let is_current = self.epoch == Some(sample.epoch);
        let read_at = self.estimate_read_time(sample.leader, started, at);
        if is_current {
            self.observe(sample, read_at);
            if let Some(earliest) = started.earliest() {
                self.checkpoints.observe(sample.leader, earliest);
            }
        }

        let reset = before.is_some_and(|before| {
            changed_epoch || before.generation != self.generation || sample.applied < before.applied
        });
        // The age of a partial entry counts from when the leader completes it.
        let reached = match before {
            _ if sample.partial_entry => sample.leader,
            Some(before) if !reset => before.reached.max(sample.applied),
            _ => sample.applied,
        };
        let first_seen = before.map_or(at, |before| before.first_seen);
        *previous = Some(PreviousSample {
            generation: self.generation,
            epoch: sample.epoch,
            leader: sample.leader,
            applied: sample.applied,
            reached,
            first_seen,
        });

        let by_positions = if is_current {
            self.timeline.lag(reached, read_at)
        } else {
            Lag::AtLeast(self.time_left_behind(first_seen, at))
        };
        let (lag, evidence) = weigh_evidence(by_positions, sample);
        let complete_until = self.checkpoints.complete_until(reached);
        let at_most = complete_until.map(|time| at.saturating_sub(time));
        MeasuredLag {
            lag,
            staleness: at.saturating_sub(read_at),
            at_most: at_most.filter(|_| is_current),
            evidence,
            is_current,
            reset,
        }
    }

    /// For how long a follower in another epoch is known to have applied nothing of the current
    /// history.
    ///
    /// Epochs have no order, so a follower that has joined during this history may be the first to
    /// report the next one. It is behind only for as long as other samples show that this history
    /// continues.
    fn time_left_behind(&self, first_seen: Duration, at: Duration) -> Duration {
        if first_seen < self.started {
            at.saturating_sub(self.started)
        } else {
            self.confirmed.saturating_sub(first_seen)
        }
    }

    /// A slow poll may have waited before or after it read `position`. The leader's recent rate
    /// gives an estimate of when it was at that position.
    fn estimate_read_time(&self, position: u64, started: Started, end: Duration) -> Duration {
        match started {
            Started::At(started) if end.saturating_sub(started) >= SLOW_POLL => {
                let expected = self.timeline.extrapolate(position);
                expected.map_or(started, |time| time.clamp(started, end))
            }
            _ => end,
        }
    }

    fn observe(&mut self, sample: &Sample, at: Duration) {
        if self.timeline.observe(sample.leader, at) {
            self.confirmed = at;
        } else if self.is_unconfirmed(at) {
            self.restart(sample.epoch, at);
            self.timeline.observe(sample.leader, at);
        }
    }

    fn is_unconfirmed(&self, at: Duration) -> bool {
        at.saturating_sub(self.confirmed) >= CONFIRMATION_TIMEOUT
    }

    fn restart(&mut self, epoch: u64, at: Duration) {
        self.timeline = PositionTimeline::default();
        self.checkpoints = Checkpoints::default();
        self.epoch = Some(epoch);
        self.started = at;
        self.confirmed = at;
        self.generation += 1;
    }
}

/// Combines the lag that follows from the positions with what the server reports.
fn weigh_evidence(by_positions: Lag, sample: &Sample) -> (Lag, Evidence) {
    let by_positions = match by_positions {
        Lag::AtLeast(bound) => Lag::AtLeast(bound.max(sample.min_age)),
        known => known,
    };
    let bound = by_positions.duration();
    let reported = sample.reported_lag.unwrap_or_default();
    match (sample.guarantee.for_alerts(), by_positions) {
        (Some(Evidence::Unprovable), _) => {
            (Lag::AtLeast(bound.max(reported)), Evidence::Unprovable)
        }
        (Some(evidence), _) => (Lag::AtLeast(bound), evidence),
        (None, Lag::Exact(_) | Lag::Estimated(_)) => (by_positions, Evidence::Leader),
        (None, _) if reported > bound => (Lag::AtLeast(reported), Evidence::Reported),
        (None, _) => (by_positions, Evidence::Incomplete),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// One leader with three followers.
    #[derive(Default)]
    struct Cluster {
        leader: Leader,
        followers: [Option<PreviousSample>; 3],
    }

    impl Cluster {
        /// The lag in seconds, whether it is exact, and whether the follower was reset.
        fn measure(&mut self, follower: usize, second: u64, sample: Sample) -> (f64, bool, bool) {
            let measured = self.leader.measure(
                &mut self.followers[follower],
                &sample,
                Started::At(at(second)),
                at(second),
            );
            let exact = matches!(measured.lag, Lag::Exact(_));
            (measured.lag.duration().as_secs_f64(), exact, measured.reset)
        }
    }

    #[test]
    fn only_the_positions_of_the_leader_give_an_exact_lag() {
        use Evidence::{Incomplete, Leader, Reported, Unprovable};
        use Lag::{AtLeast, Exact};
        for (by_positions, unproven, reported, expected) in [
            (Exact(at(5)), false, Some(99), (Exact(at(5)), Leader)),
            (AtLeast(at(3)), false, None, (AtLeast(at(3)), Incomplete)),
            (AtLeast(at(3)), false, Some(1), (AtLeast(at(3)), Incomplete)),
            (AtLeast(at(3)), false, Some(3), (AtLeast(at(3)), Incomplete)),
            (AtLeast(at(3)), false, Some(90), (AtLeast(at(90)), Reported)),
            (Exact(at(0)), true, None, (AtLeast(at(0)), Unprovable)),
            (Exact(at(0)), true, Some(70), (AtLeast(at(70)), Unprovable)),
            (Exact(at(5)), true, Some(1), (AtLeast(at(5)), Unprovable)),
        ] {
            let sample = Sample::new(0, 0)
                .unproven(unproven)
                .reported_lag(reported.map(at));
            assert_eq!(weigh_evidence(by_positions, &sample), expected);
        }
    }

    #[test]
    fn a_partial_entry_ages_once_it_is_complete() {
        let mut cluster = Cluster::default();
        cluster.measure(0, 0, Sample::new(90, 90));
        for second in 1..15 {
            let sample = Sample::new(100, 90).partial_entry(true);
            assert_eq!(cluster.measure(0, second, sample), (0.0, true, false));
        }
        assert_eq!(
            cluster.measure(0, 15, Sample::new(110, 90)),
            (1.0, true, false)
        );
    }

    #[test]
    fn followers_share_the_history_of_their_leader() {
        let mut cluster = Cluster::default();
        cluster.measure(0, 0, Sample::new(0, 0));
        cluster.measure(0, 10, Sample::new(100, 100));
        assert_eq!(
            cluster.measure(1, 20, Sample::new(200, 50)),
            (15.0, true, false)
        );
    }

    #[test]
    fn samples_of_different_followers_may_arrive_out_of_order() {
        let mut cluster = Cluster::default();
        cluster.measure(0, 0, Sample::new(100, 100));
        cluster.measure(1, 0, Sample::new(100, 100));
        cluster.measure(0, 1, Sample::new(300, 300));
        assert!(!cluster.measure(1, 2, Sample::new(290, 290)).2);
        assert!(!cluster.measure(0, 3, Sample::new(400, 400)).2);
    }

    #[test]
    fn a_leader_that_goes_back_resets_each_follower_once() {
        let mut cluster = Cluster::default();
        for second in 0..5 {
            cluster.measure(0, second, Sample::new(1_000 + second, 1_000));
            cluster.measure(1, second, Sample::new(1_000 + second, 990));
        }

        assert_eq!(
            cluster.measure(0, 5, Sample::new(10, 10)),
            (0.0, true, true)
        );
        assert_eq!(
            cluster.measure(1, 5, Sample::new(11, 9)),
            (0.0, false, true)
        );
        assert_eq!(
            cluster.measure(0, 6, Sample::new(20, 11)),
            (1.0, true, false)
        );
        assert!(!cluster.measure(1, 6, Sample::new(20, 11)).2);
    }

    #[test]
    fn a_new_epoch_resets_followers_and_one_in_the_old_epoch_falls_behind() {
        let mut cluster = Cluster::default();
        for second in 0..5 {
            cluster.measure(0, second, Sample::new(1_000 + second, 1_000).epoch(1));
            cluster.measure(1, second, Sample::new(1_000 + second, 990).epoch(1));
        }

        assert!(cluster.measure(0, 5, Sample::new(2_000, 2_000).epoch(2)).2);
        let outdated = Sample::new(1_004, 1_004).epoch(1);
        assert_eq!(cluster.measure(1, 8, outdated), (3.0, false, true));
        assert_eq!(cluster.measure(1, 9, outdated), (4.0, false, false));
        assert!(!cluster.measure(0, 9, Sample::new(2_010, 2_010).epoch(2)).2);

        assert!(cluster.measure(1, 10, Sample::new(2_010, 2_010).epoch(2)).2);
        assert!(!cluster.measure(1, 11, Sample::new(2_010, 2_010).epoch(2)).2);
    }

    #[test]
    fn a_new_follower_changes_the_epoch_only_if_it_is_unconfirmed() {
        let mut cluster = Cluster::default();
        cluster.measure(0, 0, Sample::new(10, 10).epoch(1));
        cluster.measure(1, 5, Sample::new(10, 10).epoch(2));
        assert_eq!(cluster.leader.epoch, Some(1));
        cluster.measure(1, 10, Sample::new(10, 10).epoch(2));
        assert_eq!(cluster.leader.epoch, Some(2));
    }

    #[test]
    fn a_position_that_is_never_confirmed_is_dropped() {
        let mut cluster = Cluster::default();
        cluster.measure(0, 0, Sample::new(u64::MAX, 5));
        cluster.measure(1, 1, Sample::new(10, 10));
        assert_eq!(cluster.leader.generation, 0);
        assert_eq!(
            cluster.measure(1, 11, Sample::new(20, 20)),
            (0.0, true, true)
        );
    }

    #[test]
    fn a_follower_that_goes_back_is_reset_and_no_other() {
        let mut cluster = Cluster::default();
        for second in 0..5 {
            cluster.measure(0, second, Sample::new(100 + second, 100));
            cluster.measure(1, second, Sample::new(100 + second, 90));
        }
        assert!(cluster.measure(0, 5, Sample::new(105, 50)).2);
        assert!(!cluster.measure(1, 5, Sample::new(105, 95)).2);
    }

    #[test]
    fn the_rate_of_the_leader_suggests_when_a_slow_poll_read_it() {
        let ms = Duration::from_millis;
        // The leader writes one position per millisecond, and the poll starts at 2 s.
        for (took, position, staleness) in [
            (249, 2_000, 0),
            (250, 2_000, 250),
            (900, 2_600, 300),
            (900, 9_000, 0),
        ] {
            let mut cluster = Cluster::default();
            cluster.measure(0, 0, Sample::new(0, 0));
            cluster.measure(0, 1, Sample::new(1_000, 0));

            let sample = Sample::new(position, 0);
            let end = ms(2_000 + took);
            let measured = cluster
                .leader
                .measure(&mut None, &sample, Started::At(at(2)), end);
            assert_eq!(measured.staleness, ms(staleness), "{took} ms, {position}");
        }
    }
}

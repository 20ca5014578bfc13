//! Recorded and simulated followers, for the tests of the prediction.

use std::time::Duration;

use health_lag::{Crossing, FollowerStatus, LagOptions, Sample};

use crate::{At, secs, unstarted_with};

/// The samples of a trace in the `data` folder, with their times.
pub(crate) fn recorded(trace: &str) -> impl Iterator<Item = (Duration, Sample)> {
    trace.lines().skip(1).map(|line| {
        let fields: Vec<_> = line.split(',').collect();
        let at = Duration::from_secs_f64(fields[0].parse().unwrap());
        let sample = Sample::new(fields[1].parse().unwrap(), fields[2].parse().unwrap());
        (at, sample)
    })
}

/// A sample in each second, with its time. The closures take the second, and return the position of
/// the leader and the number of positions that the follower can apply in that second.
pub(crate) fn simulated(
    seconds: u64,
    leader: impl Fn(u64) -> u64,
    capacity: impl Fn(u64) -> u64,
) -> impl Iterator<Item = (Duration, Sample)> {
    let mut applied = 0;
    (0..seconds).map(move |second| {
        applied = leader(second).min(applied + capacity(second));
        (secs(second), Sample::new(leader(second), applied))
    })
}

/// Returns the status after each sample.
pub(crate) fn replay(
    options: LagOptions,
    samples: impl Iterator<Item = (Duration, Sample)>,
) -> Vec<FollowerStatus> {
    let monitor = unstarted_with(options);
    let follower = monitor.register_follower("b").unwrap();
    let push = |(at, sample)| {
        follower.push_at(at, sample).unwrap();
        follower.status().unwrap()
    };
    samples.map(push).collect()
}

/// Replays [`simulated`] samples with the default limits.
pub(crate) fn simulate(
    seconds: u64,
    leader: impl Fn(u64) -> u64,
    capacity: impl Fn(u64) -> u64,
) -> Vec<FollowerStatus> {
    replay(LagOptions::new(), simulated(seconds, leader, capacity))
}

pub(crate) fn likely(crossing: Crossing) -> Option<Duration> {
    match crossing {
        Crossing::In { likely, .. } => Some(likely),
        _ => None,
    }
}

pub(crate) fn assert_no_catch_up(statuses: &[FollowerStatus]) {
    for status in statuses {
        assert_eq!(status.catch_up, Crossing::Never, "{status}");
    }
}

//! Compares `followers_within` and the status with the true lag, for polled and pushed samples in
//! paused time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use fastrand::Rng;
use health_lag::{
    Expected, FollowerReading, Lag, LagMonitor, LagSource, Readings, Sample, SourceError,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::{secs, started};

const END: u64 = 120_000;

fn millis(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// All times are in milliseconds since `start`.
struct Database {
    start: Instant,
    /// When each entry is written, and when each replica applies it.
    written: Vec<u64>,
    applied: Vec<Vec<u64>>,
}

impl Database {
    /// Steady writes, bursts and pauses. Each replica has a delay, and stops now and then.
    fn random(rng: &mut Rng) -> Self {
        let mut written = vec![0];
        while let Some(&last) = written.last().filter(|time| **time < END) {
            match rng.u8(..4) {
                0 => written.push(last + rng.u64(..3_000)),
                1 => written.extend([last + rng.u64(..500); 300]),
                _ => written.extend((1..rng.u64(..200)).map(|step| last + 10 * step)),
            }
        }
        let applied = [5, 400, 1_500, 6_000].map(|delay| {
            let (period, stop) = (rng.u64(15_000..40_000), rng.u64(..8_000));
            let apply = |at: u64| at.max(at - at % period + stop);
            written.iter().map(|at| apply(at + delay)).collect()
        });
        Self {
            start: Instant::now(),
            written,
            applied: applied.into(),
        }
    }

    fn now(&self) -> u64 {
        self.start.elapsed().as_millis().try_into().unwrap()
    }

    fn position(&self, times: &[u64]) -> usize {
        let now = self.now();
        times.partition_point(|at| *at <= now)
    }

    fn true_lag(&self, replica: usize) -> Duration {
        let next = self.written.get(self.position(&self.applied[replica]));
        millis(next.map_or(0, |at| self.now().saturating_sub(*at)))
    }
}

/// The delays of a poll: before it reads the replicas, before it reads the leader, and before it
/// responds. `None` if it fails.
type Delays = Option<[u64; 3]>;

struct Source<F>(Arc<Database>, Mutex<F>);

#[async_trait]
impl<F: FnMut(u64) -> Delays + Send + 'static> LagSource for Source<F> {
    fn expected(&self) -> Expected {
        Expected::AtLeast(0)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let database = &self.0;
        let delays = self.1.lock().unwrap()(database.now());
        let [request, between, response] = delays.ok_or_else(|| SourceError::new("lost"))?;
        sleep(millis(request)).await;
        let applied = database
            .applied
            .iter()
            .map(|time| database.position(time) as u64);
        let applied: Vec<_> = applied.collect();
        sleep(millis(between)).await;
        let leader = database.position(&database.written) as u64;
        sleep(millis(response)).await;
        let readings = applied.into_iter().enumerate().map(|(replica, applied)| {
            FollowerReading::new(replica.to_string(), Ok(Sample::new(leader, applied)))
        });
        Ok(readings.fold(Readings::new().leader(leader, 0), Readings::follower))
    }
}

/// How the samples reach the monitor.
#[derive(Clone, Copy, Debug)]
enum Feed {
    Polled,
    PushedWithTime,
    Pushed,
    PushedLag,
}

impl Feed {
    fn start<F>(self, monitor: &LagMonitor, source: Source<F>) -> JoinSet<()>
    where
        Source<F>: LagSource,
    {
        let mut tasks = JoinSet::new();
        if let Self::Polled = self {
            monitor.poll("primary", source).start().unwrap();
        } else {
            tasks.spawn(self.push(monitor.clone(), source));
        }
        tasks
    }

    /// The loop of the guide.
    async fn push<F>(self, monitor: LagMonitor, source: Source<F>)
    where
        Source<F>: LagSource,
    {
        let replicas = 0..source.0.applied.len();
        let register = |replica: usize| {
            monitor
                .register_follower_of(&replica.to_string(), "primary")
                .unwrap()
        };
        let followers: Vec<_> = replicas.clone().map(register).collect();
        loop {
            let started = Instant::now().into_std();
            let lags: Vec<_> = replicas
                .clone()
                .map(|replica| source.0.true_lag(replica))
                .collect();
            let readings = source.poll().await.unwrap_or_default();
            for (replica, reading) in readings.followers().iter().enumerate() {
                let (follower, sample) = (&followers[replica], reading.sample.clone().unwrap());
                let pushed = match self {
                    Self::PushedWithTime => follower.push(sample.started(started)),
                    Self::PushedLag => follower.push_lag(lags[replica], 1),
                    _ => follower.push(sample),
                };
                pushed.unwrap();
            }
            sleep(millis(250)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_follower_is_fresher_than_the_truth() {
    let feeds = [
        (Feed::Polled, 12),
        (Feed::PushedWithTime, 4),
        (Feed::Pushed, 4),
        (Feed::PushedLag, 2),
    ];
    for (feed, seed) in feeds
        .into_iter()
        .flat_map(|(feed, runs)| (0..runs).map(move |seed| (feed, seed)))
    {
        let (_health, monitor) = started();
        let mut rng = Rng::with_seed(seed);
        let database = Arc::new(Database::random(&mut rng));
        // The longest delays exceed the timeout.
        let delays = move |_| {
            let mut delays = [0; 3].map(|_| rng.u64(..20));
            match rng.u8(..60) {
                0 => return None,
                1 => delays[rng.usize(..3)] = rng.u64(..6_000),
                2..6 => delays[rng.usize(..3)] = rng.u64(..600),
                _ => {}
            }
            Some(delays)
        };
        let source = Source(Arc::clone(&database), Mutex::new(delays));
        let _tasks = feed.start(&monitor, source);

        let limits = [secs(1), secs(2), secs(5), secs(8)];
        let limits = &limits[usize::try_from(seed % 4).unwrap()..];
        let (mut fresh, mut routed) = (0, 0);
        while database.now() < END {
            sleep(millis(70)).await;
            for status in monitor.statuses() {
                let truth = database.true_lag(status.follower.parse().unwrap());
                let bound = status.lag_at_most.unwrap_or(Duration::MAX);
                assert!(
                    truth <= bound,
                    "seed {seed}, {feed:?}: {bound:?} for {truth:?}"
                );
            }
            for &limit in limits {
                fresh += (0..4)
                    .filter(|replica| database.true_lag(*replica) <= limit)
                    .count();
                for follower in monitor.followers_within(limit).unwrap() {
                    let truth = database.true_lag(follower.name().parse().unwrap());
                    assert!(
                        truth <= limit,
                        "seed {seed}, {feed:?}: {truth:?} is not within {limit:?}"
                    );
                    routed += 1;
                }
            }
        }
        assert!(
            2 * routed > fresh,
            "seed {seed}, {feed:?}: {routed} of {fresh}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn one_slow_poll_does_not_hide_a_lag() {
    let delays = [[4_000, 0, 0], [2_000, 0, 2_000], [0, 0, 4_000]];
    let feeds = [Feed::Polled, Feed::PushedWithTime];
    for (slow, feed) in delays
        .into_iter()
        .flat_map(|slow| feeds.map(|feed| (slow, feed)))
    {
        let (_health, monitor) = started();
        let written: Vec<_> = (0..END).collect();
        let database = Arc::new(Database {
            start: Instant::now(),
            applied: vec![written.iter().map(|at| at + 6_000).collect()],
            written,
        });
        let mut slow = Some(slow);
        let delays = move |now| slow.take_if(|_| now >= 20_000).or(Some([0; 3]));
        let source = Source(Arc::clone(&database), Mutex::new(delays));
        let _tasks = feed.start(&monitor, source);
        sleep(secs(10)).await;
        while database.now() < 40_000 {
            let status = &monitor.statuses()[0];
            let lag = status.lag_duration().unwrap();
            assert!(lag.abs_diff(secs(6)) < millis(10), "{status}");
            assert!(monitor.followers_within(millis(5_990)).unwrap().is_empty());
            sleep(millis(100)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_lag_of_a_burst_during_a_slow_poll_is_not_exact() {
    let (_health, monitor) = started();
    let written: Vec<_> = (0..20_000)
        .chain(std::iter::repeat_n(20_100, 4_000))
        .chain(24_000..END)
        .collect();
    let database = Arc::new(Database {
        start: Instant::now(),
        // The replica works through the burst at its usual rate.
        applied: vec![(6_000..END + 6_000).collect()],
        written,
    });
    let delays = |now| Some([0, 0, if now == 20_000 { 4_000 } else { 0 }]);
    let source = Source(Arc::clone(&database), Mutex::new(delays));
    monitor.poll("primary", source).start().unwrap();
    sleep(millis(10_001)).await;
    let mut estimates = 0;
    while database.now() < 40_000 {
        let (status, truth) = (&monitor.statuses()[0], database.true_lag(0));
        match status.lag.unwrap() {
            Lag::Exact(lag) => assert!(lag + millis(1_500) >= truth, "{status} for {truth:?}"),
            _ => estimates += 1,
        }
        sleep(secs(1)).await;
    }
    assert!(estimates > 0);
}

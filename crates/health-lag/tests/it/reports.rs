//! A follower that reports its position every 10 s, such as a logical PostgreSQL consumer.

use std::time::Duration;

use fastrand::Rng;
use health_core::CheckStatus;
use health_lag::{Condition, Follower, Level, Sample};
use tokio::time::sleep;

use crate::{secs, started};

/// Times are in milliseconds, and the leader writes one position in each.
struct Consumer {
    follower: Follower,
    rng: Rng,
    now: u64,
    delay: u64,
    confirmed: u64,
    next_report: u64,
}

impl Consumer {
    fn new(follower: Follower, seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let (last_report, delay) = (rng.u64(90_000..100_000), rng.u64(..500));
        Self {
            follower,
            rng,
            now: 100_000,
            delay,
            confirmed: last_report - delay,
            next_report: last_report + 10_000,
        }
    }

    /// Pushes a sample after about `interval`.
    async fn sample(&mut self, interval: u64) {
        let pause = self.rng.u64(interval * 9 / 10..=interval * 11 / 10);
        sleep(Duration::from_millis(pause)).await;
        self.now += pause;
        while self.next_report <= self.now {
            self.confirmed = self.next_report - self.delay;
            self.next_report += self.rng.u64(9_000..12_000);
        }
        let sample = Sample::new(self.now, self.confirmed).report_interval(secs(10));
        self.follower.push(sample).unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_healthy_consumer_raises_no_alarm_and_is_no_fresher_for_routing() {
    for (seed, interval) in (0..30).zip([250, 1_000, 5_000].into_iter().cycle()) {
        let (health, monitor) = started();
        let mut consumer = Consumer::new(monitor.register_follower("feed").unwrap(), seed);
        while consumer.now < 200_000 {
            consumer.sample(interval).await;
            let status = consumer.follower.status().unwrap();
            let is_quiet = status.level == Level::Normal && !status.breach_predicted;
            assert!(
                is_quiet && status.conditions.is_empty(),
                "seed {seed}: {status}"
            );
            // The consumer may have stopped just after its report.
            let possible = Duration::from_millis(consumer.now - consumer.confirmed);
            let limit = possible.saturating_sub(Duration::from_millis(2));
            assert!(
                monitor.followers_within(limit).unwrap().is_empty(),
                "seed {seed}"
            );
            let check = health.run_now("lag").await.unwrap();
            assert_eq!(
                check.status(),
                CheckStatus::Healthy,
                "seed {seed}: {status}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_consumer_that_stops_has_a_warning_after_15_s_and_is_stalled_after_30_s() {
    for (seed, healthy_samples) in (0..20).zip([0, 40].into_iter().cycle()) {
        let (_health, monitor) = started();
        let mut consumer = Consumer::new(monitor.register_follower("feed").unwrap(), seed);
        for _ in 0..healthy_samples {
            consumer.sample(1_000).await;
        }
        consumer.next_report = u64::MAX;
        let stopped = consumer.now;
        while consumer.now < stopped + 35_000 {
            consumer.sample(1_000).await;
            let (status, waited) = (consumer.follower.status().unwrap(), consumer.now - stopped);
            assert!(
                waited < 16_100 || status.level >= Level::Warning,
                "seed {seed}: {status}"
            );
            let is_stalled = status.conditions.contains(Condition::Stalled);
            assert!(waited < 31_100 || is_stalled, "seed {seed}: {status}");
        }
    }
}

//! A critical check does not pass for the first time while a follower may be arbitrarily far
//! behind.

use health_core::{Aggregation, CheckExt, CheckStatus, Group, Health, Probe};
use health_lag::{
    Expected, FollowerReading, LagMonitor, LagOptions, LagSource, Readings, Sample, SourceError,
    async_trait,
};
use tokio::time::{Instant, sleep};

use crate::{secs, started};

const HOUR: u64 = 3_600;

fn critical(options: LagOptions) -> (Health, LagMonitor) {
    let health = Health::new();
    let monitor = LagMonitor::with_check(&health, options, CheckExt::critical).unwrap();
    health.start().unwrap();
    (health, monitor)
}

/// The samples of a follower with a steady lag, whose leader writes one position per second.
fn behind(lag: u64) -> impl Fn(u64) -> Sample {
    move |second| Sample::new(HOUR + second, HOUR + second - lag)
}

/// Pushes a sample of follower `b` once a second. Returns the seconds in which the node was ready.
async fn ready_seconds(
    (health, monitor): &(Health, LagMonitor),
    seconds: u64,
    sample: impl Fn(u64) -> Sample,
) -> Vec<u64> {
    let follower = monitor.register_follower("b").unwrap();
    let mut ready = Vec::new();
    for second in 0..seconds {
        follower.push(sample(second)).unwrap();
        health.run_now("lag").await.unwrap();
        if health.verdict(Probe::Ready).passing {
            ready.push(second);
        }
        sleep(secs(1)).await;
    }
    follower.unregister();
    ready
}

#[tokio::test(start_paused = true)]
async fn readiness_waits_until_the_lag_is_known() {
    let default = LagOptions::new;
    let delayed = default().warning(secs(2 * HOUR)).critical(secs(3 * HOUR));
    for (options, lag, expected) in [
        (default(), 0, 0..400),
        (default(), 15, 15..400),
        (default(), HOUR, 0..0),
        (default().critical(secs(300)), HOUR, 0..0),
        (default().for_follower("b", delayed), HOUR, 0..400),
    ] {
        let ready = ready_seconds(&critical(options), 400, behind(lag)).await;
        assert_eq!(ready, expected.collect::<Vec<_>>(), "{lag} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_commits_every_5_s_is_ready_at_its_first_commit_unless_it_is_far_behind() {
    for (lag, expected) in [(1, 5..60), (HOUR, 0..0)] {
        let sample = |second| {
            let committed = HOUR + second / 5 * 5 - lag;
            Sample::new(HOUR + second, committed).report_interval(secs(5))
        };
        let ready = ready_seconds(&critical(LagOptions::new()), 60, sample).await;
        assert_eq!(ready, expected.collect::<Vec<_>>(), "{lag} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_before_the_follower_is_registered_is_no_first_pass() {
    let node = critical(LagOptions::new());
    sleep(secs(3)).await;
    assert_eq!(ready_seconds(&node, 10, behind(HOUR)).await, [0; 0]);
    let check = node.0.check_state("lag").unwrap();
    assert_eq!(
        check.reason(),
        "b: lag at least 9 s; waiting until the lag is known"
    );
}

#[tokio::test(start_paused = true)]
async fn runs_before_the_wait_do_not_let_a_critical_lag_pass_by_its_score() {
    // The wait ends after 30 s, when the lag is proven critical.
    for seconds in [20, 33] {
        let node = critical(LagOptions::new());
        let scored = Group::listed("scored", ["lag"]).aggregation(Aggregation::score());
        node.0.register_group(scored.critical()).unwrap();
        sleep(secs(20)).await;
        ready_seconds(&node, seconds, behind(HOUR)).await;
        let status = node.0.check_state("scored").unwrap().status();
        assert_eq!(status, CheckStatus::Unhealthy, "after {seconds} s");
    }
}

#[tokio::test(start_paused = true)]
async fn the_details_describe_the_awaited_follower_even_if_another_lags_more() {
    let (health, monitor) = critical(LagOptions::new());
    let known = monitor.register_follower("known").unwrap();
    let awaited = monitor.register_follower("awaited").unwrap();
    for second in 0..25 {
        known.push(behind(20)(second)).unwrap();
        if second >= 15 {
            awaited.push(behind(HOUR)(second)).unwrap();
        }
        sleep(secs(1)).await;
    }
    let check = health.check_state("lag").unwrap();
    assert!(check.message().starts_with("awaited: "), "{check:?}");
    let details = check.details().unwrap();
    assert_eq!(details["follower"], "awaited");
    assert_eq!(details["followers"], 2);
}

#[tokio::test(start_paused = true)]
async fn an_unknown_lag_only_degrades_a_check_that_is_not_critical_or_has_passed() {
    let has_passed = critical(LagOptions::new());
    ready_seconds(&has_passed, 3, behind(0)).await;
    for node in [has_passed, started()] {
        assert_eq!(ready_seconds(&node, 10, behind(HOUR)).await.len(), 10);
        assert_eq!(
            node.0.check_state("lag").unwrap().status(),
            CheckStatus::Degraded
        );
    }
}

/// A source whose node is elected after a minute, and then has a follower that is behind.
struct Elected(Instant);

#[async_trait]
impl LagSource for Elected {
    fn expected(&self) -> Expected {
        Expected::AtLeast(1)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        Ok(match self.0.elapsed().as_secs() {
            ..60 => Readings::inactive(),
            second => Readings::new().follower(FollowerReading::new("b", Ok(behind(15)(second)))),
        })
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_stays_ready_when_its_source_gets_its_first_follower() {
    let (health, monitor) = critical(LagOptions::new());
    monitor
        .poll("raft", Elected(Instant::now()))
        .start()
        .unwrap();
    for second in 1..90 {
        sleep(secs(1)).await;
        assert!(health.verdict(Probe::Ready).passing, "{second}");
    }
}

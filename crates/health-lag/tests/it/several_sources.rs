//! Several sources in one monitor: followers with the same name, and replicas that are the primary.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use health_core::{CheckStatus, Health};
use health_lag::{
    Expected, FollowerReading, LagError, LagMonitor, LagOptions, LagSource, Level, Polling,
    Readings, Sample, SourceError,
};
use tokio::time::sleep;

use crate::{alert_log, secs, started};

type PollResult = Result<Readings, SourceError>;

/// Returns the result that was set last.
#[derive(Clone)]
struct Source {
    expected: Expected,
    result: Arc<Mutex<PollResult>>,
}

impl Source {
    fn of_all(result: PollResult) -> Self {
        Self {
            expected: Expected::AtLeast(0),
            result: Arc::new(Mutex::new(result)),
        }
    }

    fn of_replica(name: &str, result: PollResult) -> Self {
        Self {
            expected: Expected::Named(name.to_owned()),
            ..Self::of_all(result)
        }
    }

    fn set(&self, result: PollResult) {
        *self.result.lock().unwrap() = result;
    }

    fn start(&self, monitor: &LagMonitor, leader: &str) -> Polling {
        monitor.poll(leader, self.clone()).start().unwrap()
    }
}

#[async_trait]
impl LagSource for Source {
    fn expected(&self) -> Expected {
        self.expected.clone()
    }

    async fn poll(&self) -> PollResult {
        self.result.lock().unwrap().clone()
    }
}

/// Lists `b` with this backlog, which identifies the source.
fn behind(backlog: u64) -> Readings {
    Readings::new().follower(FollowerReading::new("b", Ok(Sample::new(9, 9 - backlog))))
}

fn refused() -> PollResult {
    Err(SourceError::new("refused"))
}

/// The name and the backlog of each follower, after the next poll.
async fn backlogs(monitor: &LagMonitor) -> Vec<String> {
    sleep(secs(2)).await;
    let statuses = monitor.statuses().into_iter();
    statuses
        .map(|status| format!("{}={}", status.follower, status.behind.unwrap()))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_follower_does_not_depend_on_which_source_lists_it_first() {
    for second_leader in ["db", "other"] {
        let (_health, monitor) = started();
        let first = Source::of_all(Ok(Readings::new()));
        let polling = first.start(&monitor, "db");
        Source::of_all(Ok(behind(2))).start(&monitor, second_leader);
        assert_eq!(backlogs(&monitor).await, ["b=2"]);

        first.set(Ok(behind(1)));
        assert_eq!(backlogs(&monitor).await, ["b=1", "b:2=2"]);
        first.set(Ok(Readings::new()));
        assert_eq!(backlogs(&monitor).await, ["b:2=2"]);
        first.set(Ok(behind(1)));
        assert_eq!(backlogs(&monitor).await, ["b=1", "b:2=2"]);

        polling.stop().await;
        assert_eq!(backlogs(&monitor).await, ["b=2"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_for_one_replica_gets_the_name_that_reads_are_routed_by() {
    let (_health, monitor) = started();
    Source::of_all(Ok(behind(1))).start(&monitor, "db");
    sleep(secs(40)).await;
    let handle = monitor.follower("b").unwrap();
    monitor.take_alerts();

    // The renamed follower keeps its state, and its alerts continue under the new name.
    let old = Source::of_replica("b", Ok(behind(0))).start(&monitor, "db");
    let renamed = monitor.follower("b:1").unwrap().status().unwrap();
    assert_eq!(renamed.level, Level::Critical);
    let moved = [
        "b lag:resolved",
        "b stalled:resolved",
        "b:1 lag:firing",
        "b:1 stalled:firing",
    ];
    assert_eq!(alert_log(&monitor), moved);
    assert_eq!(backlogs(&monitor).await, ["b=0", "b:1=1"]);

    let replacement = Source::of_replica("b", Ok(behind(3)));
    replacement.start(&monitor, "db");
    assert_eq!(backlogs(&monitor).await, ["b=0", "b:1=1", "b:3=3"]);
    old.stop().await;
    assert_eq!(backlogs(&monitor).await, ["b=3", "b:1=1"]);
    assert_eq!(handle.status().unwrap().behind, Some(3));

    let of_other_leader = monitor.poll("other", replacement).start();
    assert_eq!(of_other_leader.unwrap_err(), LagError::Taken("b".into()));
}

#[tokio::test(start_paused = true)]
async fn a_new_source_that_fails_raises_an_alert_although_another_one_has_its_follower() {
    let (_health, monitor) = started();
    Source::of_replica("b", Ok(behind(0))).start(&monitor, "db");
    Source::of_replica("b", refused()).start(&monitor, "db");
    sleep(secs(20)).await;
    assert_eq!(alert_log(&monitor), ["b:2 no_data:firing"]);

    let mut throttle = monitor.throttle(secs(2)).timeout(secs(2));
    assert!(throttle.ready().await.is_err());
    let mut throttle = monitor.select().exclude("b:2").throttle(secs(2));
    assert_eq!(throttle.ready().await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn limits_and_exclusions_for_a_name_cover_its_numbered_followers() {
    let limits = |warning| LagOptions::new().warning(secs(warning)).critical(secs(99));
    let options = LagOptions::new()
        .for_follower("b", limits(50))
        .for_follower("b:3", limits(60));
    let health = Health::new();
    let monitor = LagMonitor::with_options(&health, options).unwrap();
    for _ in 0..3 {
        Source::of_all(Ok(behind(0))).start(&monitor, "db");
    }
    health.start().unwrap();
    sleep(secs(2)).await;

    let statuses = monitor.statuses();
    let warnings: Vec<_> = statuses.iter().map(|status| status.warning).collect();
    assert_eq!(warnings, [50, 50, 60].map(secs));
    for (excluded, remaining) in [("b", 0), ("b:2", 2)] {
        let within = monitor.select().exclude(excluded).followers_within(secs(9));
        assert_eq!(within.unwrap().len(), remaining, "{excluded}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_may_be_the_primary_only_while_another_replica_of_that_leader_is_monitored() {
    use CheckStatus::{Degraded, Healthy};
    let replica = |readings| Source::of_replica("b", Ok(readings));
    for (case, leader, other, expected) in [
        ("another replica", "db", replica(behind(0)), Healthy),
        (
            "two primaries",
            "db",
            replica(Readings::inactive()),
            Degraded,
        ),
        ("another database", "other", replica(behind(0)), Degraded),
        ("its slots", "db", Source::of_all(Ok(behind(0))), Degraded),
    ] {
        let (health, monitor) = started();
        Source::of_replica("a", Ok(Readings::inactive())).start(&monitor, "db");
        other.start(&monitor, leader);
        sleep(secs(60)).await;

        let check = health.check_state("lag").unwrap();
        assert_eq!(check.status(), expected, "{case}");
        let has_cause = check.message().contains("address leads to the primary");
        assert_eq!(has_cause, expected == Degraded, "{case}");
        assert_eq!(alert_log(&monitor), [""; 0], "{case}");
    }
}

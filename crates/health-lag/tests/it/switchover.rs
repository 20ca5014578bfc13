//! A switchover in which the first sample of the new epoch is that of a new follower, the former
//! leader.

use health_lag::{
    Expected, FollowerReading, LagMonitor, LagSource, Level, Readings, Sample, SourceError,
    async_trait,
};
use tokio::time::{Instant, sleep};

use crate::{At, alert_log, secs, started, status, unstarted};

/// The monitor is then older than the critical limit.
const SWITCHOVER: u64 = 60;

/// The leader writes one position per second. Its follower applies them up to `last_applied`.
fn sample(second: u64, last_applied: u64) -> Sample {
    Sample::new(second, second.min(last_applied)).epoch(u64::from(second >= SWITCHOVER))
}

struct Source {
    begin: Instant,
    last_applied: u64,
    reports_leader: bool,
}

#[async_trait]
impl LagSource for Source {
    fn expected(&self) -> Expected {
        Expected::AtLeast(1)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let second = self.begin.elapsed().as_secs();
        let sample = sample(second, self.last_applied);
        let name = if second < SWITCHOVER { "b" } else { "a" };
        let mut readings = Readings::new().follower(FollowerReading::new(name, Ok(sample)));
        if self.reports_leader {
            readings = readings.leader(sample.leader, sample.epoch);
        }
        Ok(readings)
    }
}

/// Returns just after the first poll of the new epoch.
async fn poll_through_switchover(monitor: &LagMonitor, last_applied: u64, reports_leader: bool) {
    let source = Source {
        begin: Instant::now(),
        last_applied,
        reports_leader,
    };
    monitor.poll("db1", source).start().unwrap();
    sleep(secs(SWITCHOVER) + secs(1) / 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_polled_switchover_is_silent() {
    for reports_leader in [true, false] {
        let (_health, monitor) = started();
        poll_through_switchover(&monitor, u64::MAX, reports_leader).await;
        assert_eq!(monitor.statuses()[0].is_proven(), reports_leader);
        sleep(secs(60)).await;
        assert_eq!(monitor.statuses()[0].to_string(), "a: caught up");
        assert_eq!(alert_log(&monitor), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_rejoins_and_applies_nothing_is_critical_after_30_s() {
    let (_health, monitor) = started();
    poll_through_switchover(&monitor, SWITCHOVER - 1, true).await;
    sleep(secs(29)).await;
    assert_eq!(monitor.statuses()[0].level, Level::Warning);
    sleep(secs(1)).await;
    assert_eq!(monitor.statuses()[0].level, Level::Critical);
}

#[tokio::test(start_paused = true)]
async fn a_pushed_switchover_is_silent_whichever_follower_comes_first() {
    for order in [["a", "c"], ["c", "a"]] {
        let monitor = unstarted();
        for second in 0..2 * SWITCHOVER {
            for name in order
                .into_iter()
                .filter(|name| *name == "c" || second >= SWITCHOVER)
            {
                let register = || monitor.register_follower_of(name, "db1").unwrap();
                let follower = monitor.follower(name).unwrap_or_else(register);
                follower
                    .push_at(secs(second), sample(second, u64::MAX))
                    .unwrap();
            }
        }
        assert_eq!(alert_log(&monitor), [""; 0], "{order:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_follower_that_stays_in_another_epoch_is_critical_after_30_s() {
    let monitor = unstarted();
    let [sound, astray] = ["a", "b"].map(|name| monitor.register_follower_of(name, "db1").unwrap());
    for second in 0..=35 {
        let sample = Sample::new(second, second);
        sound.push_at(secs(second), sample.epoch(2)).unwrap();
        if second >= 5 {
            astray.push(sample.epoch(1)).unwrap();
        }
    }
    assert_eq!(status(&astray, 35).level, Level::Critical);
    assert_eq!(status(&sound, 35).explain(), "caught up");
}

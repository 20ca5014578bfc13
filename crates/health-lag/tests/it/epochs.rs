//! A new epoch: a stuck follower stays stuck until it moves.

use health_lag::{AlertKind, Follower, LagMonitor, LagOptions, Level, Sample};

use crate::{At, conditions, one_follower, secs, status, unstarted_with};

/// A follower that is stuck at position 100, while its leader writes one position per second.
fn stuck(second: u64) -> Sample {
    Sample::new(100 + second, 100)
}

fn caught_up(second: u64) -> Sample {
    Sample::new(100 + second, 100 + second)
}

/// The epoch, if it changes at second 40.
fn epoch(second: u64) -> u64 {
    u64::from(second >= 40)
}

fn recoveries(monitor: &LagMonitor) -> Vec<AlertKind> {
    let alerts = monitor.alerts();
    let recoveries = alerts.iter().filter(|alert| alert.is_recovery);
    recoveries.map(|alert| alert.kind).collect()
}

/// Pushes a sample in each of 120 seconds. Asserts that nothing recovers, and that the follower is
/// critical and stalled from second 39 on.
fn assert_stays_stuck(monitor: &LagMonitor, follower: &Follower, sample: impl Fn(u64) -> Sample) {
    for second in 0..120 {
        follower.push_at(secs(second), sample(second)).unwrap();
        assert_eq!(recoveries(monitor), [], "{second}");
        if second >= 39 {
            let status = status(follower, second);
            assert_eq!(status.level, Level::Critical, "{second}: {status}");
            assert!(
                conditions(&status).contains(&"stalled"),
                "{second}: {status}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_follower_stays_stuck_whatever_the_evidence() {
    let samples: [fn(u64) -> Sample; 4] = [
        stuck,
        |second| stuck(second).unproven(true),
        |second| stuck(second).reported_lag(secs(2)),
        |second| stuck(second).report_interval(secs(10)),
    ];
    for sample in samples {
        let (monitor, follower) = one_follower();
        assert_stays_stuck(&monitor, &follower, |second| {
            sample(second).epoch(epoch(second))
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_follower_stays_stuck_through_several_epochs() {
    for seconds_per_epoch in [1, 7] {
        let (monitor, follower) = one_follower();
        assert_stays_stuck(&monitor, &follower, |second| {
            stuck(second).epoch(second.saturating_sub(39) / seconds_per_epoch)
        });
    }
}

#[tokio::test(start_paused = true)]
async fn a_stuck_follower_that_reports_the_epoch_late_stays_stuck() {
    let (monitor, late) = one_follower();
    let prompt = monitor.register_follower("a").unwrap();
    assert_stays_stuck(&monitor, &late, |second| {
        let sample = caught_up(second).epoch(epoch(second));
        prompt.push_at(secs(second), sample).unwrap();
        stuck(second).epoch(u64::from(second >= 55))
    });
}

#[tokio::test(start_paused = true)]
async fn a_stuck_follower_that_is_delayed_on_purpose_stays_stuck() {
    let delayed = LagOptions::new().warning(secs(20));
    let monitor = unstarted_with(LagOptions::new().for_follower("b", delayed));
    let follower = monitor.register_follower("b").unwrap();
    assert_stays_stuck(&monitor, &follower, |second| {
        stuck(second).epoch(epoch(second))
    });
}

#[tokio::test(start_paused = true)]
async fn the_prediction_for_a_stuck_follower_ends_without_a_recovery() {
    let (monitor, follower) = one_follower();
    for second in 0..=31 {
        let sample = stuck(second).epoch(u64::from(second >= 15));
        follower.push_at(secs(second), sample).unwrap();
    }
    assert_eq!(recoveries(&monitor), []);
    assert!(conditions(&status(&follower, 31)).contains(&"stalled"));
    let ended = "b is no better: a reset has ended the prediction, and it is at least 1 s behind";
    let alerts = monitor.alerts();
    assert!(
        alerts.iter().any(|alert| alert.message == ended),
        "{alerts:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stuck_follower_recovers_5_s_after_it_has_caught_up() {
    for resumes in [40, 41, 52] {
        let (monitor, follower) = one_follower();
        for second in 0..120 {
            let sample = if second < resumes { stuck } else { caught_up };
            let sample = sample(second).epoch(epoch(second));
            follower.push_at(secs(second), sample).unwrap();
            let expected: &[_] = if second < resumes + 5 {
                &[]
            } else {
                &[AlertKind::Lag, AlertKind::Stalled]
            };
            assert_eq!(recoveries(&monitor), expected, "{resumes}: {second}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_renumbered_follower_counts_as_recovered_until_it_stalls_again() {
    let (monitor, follower) = one_follower();
    for second in 0..=70 {
        let sample = match epoch(second) {
            0 => stuck(second),
            epoch => Sample::new(second, 7).epoch(epoch),
        };
        follower.push_at(secs(second), sample).unwrap();
    }
    assert_eq!(recoveries(&monitor), [AlertKind::Stalled]);
    assert!(conditions(&status(&follower, 70)).contains(&"stalled"));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_was_only_behind_starts_over() {
    let (_monitor, follower) = one_follower();
    for second in 0..=40 {
        // It applies one position in 6 s, and none between seconds 39 and 40.
        let sample = Sample::new(100 + second, 100 + second / 6).epoch(epoch(second));
        follower.push_at(secs(second), sample).unwrap();
    }
    let status = status(&follower, 40);
    assert_eq!(status.level, Level::Normal);
    assert_eq!(conditions(&status), ["reset"]);
}

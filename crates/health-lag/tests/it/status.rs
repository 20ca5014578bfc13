//! The status of a follower: lag, conditions, rates, and what is refused.

use std::time::Duration;

use health_lag::{Crossing, Lag, Level, Sample};

use crate::{At, advance_to, alert_log, conditions, one_follower, push, secs, status, unstarted};

#[tokio::test(start_paused = true)]
async fn a_follower_stalls_when_it_stops_and_not_with_a_steady_backlog() {
    let (_monitor, follower) = one_follower();
    for second in 0..120 {
        push(&follower, second, 10_000 * second + 500, 10_000 * second);
        assert!(status(&follower, second).conditions.is_empty(), "{second}");
    }
    let rate = status(&follower, 119).applied_per_second.unwrap();
    assert!((rate - 10_000.0).abs() < 1.0);
    for second in 120..=150 {
        push(&follower, second, 10_000 * second, 1_190_000);
    }
    assert_eq!(conditions(&status(&follower, 150)), ["stalled"]);
}

#[tokio::test(start_paused = true)]
async fn one_sample_gives_no_rate_and_no_alert() {
    let (monitor, follower) = one_follower();
    let sample = Sample::new(101, 0).reported_lag(secs(1));
    follower.push_at(secs(0), sample).unwrap();
    let status = status(&follower, 0);
    assert!(status.conditions.is_empty());
    assert_eq!(
        (status.level, status.applied_per_second),
        (Level::Normal, None)
    );
    assert_eq!(alert_log(&monitor), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_proven_bound_counts_from_the_start_of_the_reading_or_else_from_the_previous_push() {
    let before_the_monitor = tokio::time::Instant::now().into_std();
    tokio::time::advance(secs(1)).await;
    let (_monitor, follower) = one_follower();
    let at = |second: u64| before_the_monitor + secs(1 + second);
    let idle = Sample::new(7, 7);
    for (case, second, sample, bound) in [
        ("the first push", 1, idle, None),
        (
            "older than the monitor",
            2,
            idle.started(before_the_monitor),
            None,
        ),
        ("no time", 5, idle, Some(3)),
        ("a time", 7, idle.started(at(6)), Some(1)),
        ("a time in the future", 8, idle.started(at(99)), Some(0)),
    ] {
        follower.push_at(secs(second), sample).unwrap();
        let status = status(&follower, second);
        assert_eq!(status.lag_at_most, bound.map(secs), "{case}");
        assert_eq!(
            (status.lag, status.level),
            (Some(Lag::Exact(secs(0))), Level::Normal),
            "{case}"
        );
    }
    assert_eq!(status(&follower, 10).lag_at_most, Some(secs(2)));
}

#[tokio::test(start_paused = true)]
async fn a_measured_lag_has_a_level_and_a_forecast() {
    let (_monitor, follower) = one_follower();
    for second in 1..=20_u32 {
        let at = secs(second.into());
        follower.push_lag_at(at, f64::from(second), 4_200).unwrap();
    }
    let status = status(&follower, 20);
    assert_eq!(
        (status.lag, status.behind),
        (Some(Lag::Exact(secs(20))), Some(4_200))
    );
    assert_eq!(
        (status.level, status.applied_per_second),
        (Level::Warning, None)
    );
    assert_eq!(status.no_progress, Some(secs(19)));
    let ahead = follower.forecast(secs(60)).unwrap().lag.as_secs_f64();
    assert!((ahead - 80.0).abs() < 0.5, "{ahead}");
}

#[tokio::test(start_paused = true)]
async fn the_largest_lag_is_critical() {
    let (monitor, follower) = one_follower();
    for (second, lag) in (1..).zip([Duration::MAX, secs(2), Duration::MAX, Duration::MAX]) {
        crate::advance_to(secs(second));
        follower.push_lag(lag, u64::MAX).unwrap();
        assert_eq!(status(&follower, second).lag, Some(Lag::Exact(lag)));
    }
    assert!(status(&follower, 5).explain().contains("days"));
    assert_eq!(monitor.statistics().critical, 1);
}

#[tokio::test(start_paused = true)]
async fn a_follower_ahead_of_its_leader_has_no_lag_and_no_forecast() {
    let (monitor, follower) = one_follower();
    for second in 0..3 {
        push(&follower, second, 100, 150);
    }
    let ahead = status(&follower, 2);
    assert_eq!(conditions(&ahead), ["follower_ahead"]);
    assert_eq!((ahead.lag, ahead.growth), (None, None));
    assert_eq!(
        (ahead.breach, ahead.catch_up),
        (Crossing::Unknown, Crossing::Unknown)
    );
    assert!(follower.forecast(secs(10)).is_none());
    assert_eq!(monitor.statistics().unknown, 1);
    assert_eq!(alert_log(&monitor), ["b follower_ahead:firing"]);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_changes_its_level_at_each_sample_causes_few_alerts() {
    let (monitor, follower) = one_follower();
    for step in 1..=20_000_u32 {
        let lag = if step % 2 == 0 { 31.0 } else { 0.0 };
        let at = Duration::from_millis(10) * step;
        follower.push_lag_at(at, lag, 10).unwrap();
    }
    let flaps = alert_log(&monitor);
    assert!(flaps.len() <= 10, "{flaps:?}");
    advance_to(secs(201));
    follower.unregister();
    assert_eq!(alert_log(&monitor).last().unwrap(), "b lag:resolved");
}

#[tokio::test(start_paused = true)]
async fn statistics_count_and_rank_all_followers() {
    let monitor = unstarted();
    for number in 0..1_000_u32 {
        let name = format!("node-{number:04}");
        let follower = monitor.register_follower(name.as_str()).unwrap();
        follower
            .push_lag_at(secs(1), f64::from(number % 40), 1)
            .unwrap();
    }
    let statistics = monitor.statistics();
    assert_eq!(statistics.followers, 1_000);
    assert_eq!(
        (statistics.normal, statistics.warning, statistics.critical),
        (125, 625, 250)
    );
    assert_eq!(
        (statistics.p50, statistics.p99),
        (Some(secs(19)), Some(secs(39)))
    );
    assert_eq!(statistics.max, Some(secs(39)));
    assert_eq!(statistics.mean, Some(Duration::from_millis(19_500)));
    assert_eq!(unstarted().statistics().mean, None);
}

//! What a sample proves, and what it does not.

use health_core::CheckStatus::{Degraded, Healthy, Unhealthy};
use health_lag::{Lag, Level, Sample, SourceError};

use crate::{At, alert_log, one_follower, push, secs, started, status, unstarted};

#[tokio::test(start_paused = true)]
async fn the_check_follows_the_evidence_from_the_first_sample_on() {
    let (idle, behind) = (Sample::new(7, 7), Sample::new(9, 7));
    for (sample, expected, message) in [
        (idle, Healthy, "b: caught up"),
        (
            idle.unproven(true),
            Healthy,
            "b: lag at least 0 s, unproven",
        ),
        (idle.stopped(true), Unhealthy, "b: stopped, lag 0 s"),
        (behind, Degraded, "b: 2 positions behind, lag not known yet"),
        (behind.reported_lag(secs(1)), Healthy, "b: lag at least 1 s"),
        (
            behind.reported_lag(secs(90)),
            Unhealthy,
            "b: lag at least 90 s",
        ),
    ] {
        let (health, monitor) = started();
        let follower = monitor.register_follower("b").unwrap();
        follower.push(sample).unwrap();
        let check = health.run_now("lag").await.unwrap();
        assert_eq!((check.status(), check.message()), (expected, message));
        assert_eq!(follower.status().unwrap().is_proven(), sample == idle);
        follower.push_error(&SourceError::new("no link"));
        assert!(!follower.status().unwrap().is_proven());
    }
}

#[tokio::test(start_paused = true)]
async fn an_unproven_follower_recovers_and_then_raises_no_alarm() {
    let (monitor, follower) = one_follower();
    let idle = Sample::new(7, 7).unproven(true);
    follower
        .push_at(secs(0), idle.reported_lag(secs(70)))
        .unwrap();
    assert_eq!(status(&follower, 0).level, Level::Critical);
    for second in 1..=60 {
        follower.push_at(secs(second), idle).unwrap();
    }
    assert_eq!(alert_log(&monitor), ["b lag:firing", "b lag:resolved"]);
}

#[tokio::test(start_paused = true)]
async fn unproven_positions_prove_nothing_about_other_followers() {
    let monitor = unstarted();
    let [alone, other] =
        ["alone", "other"].map(|name| monitor.register_follower_of(name, "db1").unwrap());
    alone
        .push_at(secs(0), Sample::new(7, 7).unproven(true))
        .unwrap();
    push(&other, 1, 1_000, 7);
    assert_eq!(status(&other, 1).lag, Some(Lag::AtLeast(secs(0))));
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_was_ahead_is_proven_only_once_it_has_moved() {
    for (case, later, is_proven) in [
        ("the leader is level", Sample::new(150, 150), false),
        ("the leader has overtaken it", Sample::new(200, 150), false),
        ("it has applied more", Sample::new(200, 200), true),
        ("it was rebuilt", Sample::new(100, 100), true),
        ("another leader", Sample::new(150, 150).epoch(1), true),
    ] {
        let (_health, monitor) = started();
        let follower = monitor.register_follower("b").unwrap();
        for second in 0..10 {
            tokio::time::sleep(secs(1)).await;
            let ahead = Sample::new(100, 150);
            follower
                .push(if second < 3 { ahead } else { later })
                .unwrap();
        }

        let status = follower.status().unwrap();
        assert_eq!(status.is_proven(), is_proven, "{case}");
        assert_eq!(status.lag_at_most.is_some(), is_proven, "{case}");
        assert_eq!(status.explain().contains("was ahead"), !is_proven, "{case}");
        let has_resolved = alert_log(&monitor).contains(&"b follower_ahead:resolved".to_owned());
        assert_eq!(has_resolved, is_proven, "{case}");
        let read = follower.wait_for(90, secs(1)).await;
        assert_eq!(read.is_ok(), is_proven, "{case}");
    }
}

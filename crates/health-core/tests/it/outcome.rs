//! What is kept of an outcome.

use std::future::pending;

use health_core::{
    CheckExt, CheckStatus, Health, Outcome, Probe, Status, check_fn,
    integration::util::{MAX_DETAILS, MAX_MESSAGE},
    model::Cause,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::support::{ManualCheck, check, secs, settle};

#[tokio::test(start_paused = true)]
async fn message_and_details_of_a_failing_check_are_kept() {
    let health = Health::new();
    let manual = ManualCheck::new(|| {
        Outcome::unhealthy("lag 90 s, limit 30 s")
            .detail("lag_s", 90)
            .with_error("replica-3: connection reset")
    });
    health
        .register(manual.check("db").interval(secs(60)))
        .unwrap();
    health.start().unwrap();

    let state = health.run_now("db").await.unwrap();
    assert_eq!(state.message(), "lag 90 s, limit 30 s");
    assert_eq!(state.reason(), "lag 90 s, limit 30 s");
    assert_eq!(json!(state.details()), json!({"lag_s": 90}));
    assert_eq!(state.cause(), Cause::Reported);

    // A result without details removes those of the last one.
    manual.set(Outcome::healthy);
    assert_eq!(health.run_now("db").await.unwrap().details(), None);
}

#[tokio::test(start_paused = true)]
async fn timeouts_and_panics_keep_the_last_details() {
    let health = Health::new();
    let turn = std::sync::atomic::AtomicU32::new(0);
    let db = check_fn("db", move |_| {
        let turn = turn.fetch_add(1, std::sync::atomic::Ordering::SeqCst);
        async move {
            match turn {
                0 => Outcome::healthy().detail("rows", 7),
                1 => pending().await,
                2 => panic!("broken"),
                _ => Outcome::healthy(),
            }
        }
    });
    health
        .register(db.interval(secs(600)).timeout(secs(2)))
        .unwrap();
    health.start().unwrap();
    settle().await;

    let first = check(&health, "db");
    for cause in [Cause::Timeout, Cause::Panic] {
        let state = health.run_now("db").await.unwrap();
        assert_eq!(
            (state.cause(), state.status()),
            (cause, CheckStatus::Unhealthy)
        );
        assert_eq!(json!(state.details()), json!({"rows": 7}));
        assert_eq!(state.last_success(), first.at());
    }

    let state = health.run_now("db").await.unwrap();
    assert_eq!((state.details(), state.consecutive_failures()), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn raw_and_effective_status_are_both_visible() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    let db = manual.check("db").interval(secs(600)).critical();
    health.register(db.thresholds(3, 2)).unwrap();
    health.start().unwrap();
    settle().await;

    let (down, up) = (Status::Unhealthy, Status::Healthy);
    let steps = [
        (down, up),
        (down, up),
        (down, down),
        (up, down),
        (down, down),
        (up, down),
        (up, up),
    ];

    for (step, (raw, effective)) in steps.into_iter().enumerate() {
        manual.set(move || Outcome::new(raw, format!("step {step}")));
        let state = health.run_now("db").await.unwrap();
        let history = health.history("db").unwrap();
        assert_eq!(history.entries.back().unwrap().status, raw, "step {step}");
        assert_eq!(state.status(), CheckStatus::from(Some(effective)));
        assert_eq!(health.verdict(Probe::Ready).passing, effective == up);
    }

    let history = health.history("db").unwrap();
    assert_eq!(history.entries.len(), 8);
    assert_eq!(history.success_rate(), Some(0.5));
    assert!((check(&health, "db").score() - 0.5).abs() < 1e-6);
}

#[tokio::test(start_paused = true)]
async fn messages_details_and_histories_are_limited() {
    let health = Health::new();
    let flood = check_fn("flood", |_| async {
        let many = (0..200).fold(Outcome::healthy(), |outcome, i| {
            outcome.detail(format!("key-{i}"), "x".repeat(200))
        });
        many.with_message("y".repeat(100_000))
    });
    health.register(flood.interval(secs(1)).history(5)).unwrap();

    let nested = check_fn("nested", |_| async {
        let deep = (0..10_000).fold(json!(1), |inner, _| Value::Array(vec![inner]));
        Outcome::healthy()
            .detail("deep", deep)
            .detail("nan", f64::NAN)
            .detail("infinite", f64::INFINITY)
    });
    health.register(nested).unwrap();

    health.start().unwrap();
    sleep(secs(20)).await;
    let state = check(&health, "flood");
    assert!(state.message().len() <= MAX_MESSAGE);
    let details = state.details().unwrap();
    assert!(json!(details).to_string().len() <= MAX_DETAILS);
    assert_eq!(state.details_dropped() as usize, 200 - details.len());

    let history = health.history("flood").unwrap();
    assert_eq!(history.entries.len(), 5);
    assert_eq!(history.dropped + 5, state.runs());

    let nested = check(&health, "nested");
    let nested = nested.details().unwrap();
    assert_eq!(
        (&nested["nan"], &nested["infinite"]),
        (&json!(null), &json!(null))
    );
    assert!(json!(*nested).to_string().len() < 100);
}

#[tokio::test(start_paused = true)]
async fn a_slow_run_is_judged_by_the_latency_limits() {
    for (seconds, reported, status, message) in [
        (0, Status::Healthy, CheckStatus::Healthy, "own"),
        (
            1,
            Status::Healthy,
            CheckStatus::Degraded,
            "slow: took 1 s, limit 1 s",
        ),
        (1, Status::Unhealthy, CheckStatus::Unhealthy, "own"),
        (
            4,
            Status::Degraded,
            CheckStatus::Unhealthy,
            "slow: took 4 s, limit 3 s",
        ),
    ] {
        let health = Health::new();
        let slow = move || {
            check_fn("slow", move |_| async move {
                sleep(secs(seconds)).await;
                Outcome::new(reported, "own")
            })
        };

        assert!(
            health
                .register(slow().latency_limits(secs(3), secs(1)))
                .is_err()
        );

        health
            .register(slow().latency_limits(secs(1), secs(3)))
            .unwrap();
        health.start().unwrap();
        let state = health.run_now("slow").await.unwrap();
        assert_eq!((state.status(), state.message()), (status, message));
    }
}

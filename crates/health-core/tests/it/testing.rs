//! The checks of `health_core::testing`.

use health_core::{
    CheckExt, CheckStatus, Error, Health, Impact, Outcome, Probe, ReporterSpec, check_fn, testing,
};

use crate::support::{check, secs, settle};

#[tokio::test(start_paused = true)]
async fn a_manual_check_follows_its_handle() {
    let (registration, handle) = testing::manual("db", Outcome::healthy());
    let health = Health::new();
    health.register(registration.interval(secs(15))).unwrap();
    health.start().unwrap();
    settle().await;
    assert!(check(&health, "db").is_healthy());

    handle.clone().set(Outcome::degraded("slow"));
    tokio::time::sleep(secs(20)).await;
    let state = check(&health, "db");
    assert_eq!(
        (state.status(), state.message()),
        (CheckStatus::Degraded, "slow")
    );

    handle.set(true);
    tokio::time::sleep(secs(15)).await;
    assert!(check(&health, "db").is_healthy());
}

#[tokio::test(start_paused = true)]
async fn a_check_that_is_taken_over_keeps_its_options() {
    for (impact, stays_ready) in [(Impact::Critical, false), (Impact::NonCritical, true)] {
        let health = Health::new();
        let real = check_fn("db", |_| async { false }).impact(impact);
        let real = real.thresholds(2, 1).tag("storage");
        let spec = real.spec().clone();
        health.register(real).unwrap();
        health.start().unwrap();
        settle().await;

        let db = testing::take_over(&health, "db").unwrap();
        assert_eq!(*check(&health, "db").spec(), spec);
        assert!(health.run_now("db").await.unwrap().is_healthy());

        db.set(Outcome::unhealthy("connection refused"));
        health.run_now("db").await.unwrap();
        assert!(health.verdict(Probe::Ready).passing, "below the threshold");
        health.run_now("db").await.unwrap();
        assert_eq!(health.verdict(Probe::Ready).passing, stays_ready);
    }
}

#[test]
fn a_check_that_is_taken_over_stays_enabled_or_disabled() {
    let health = Health::new();
    let real = |name: &str| check_fn(name, |_| async {});
    health.register(real("on").disabled()).unwrap();
    health.register(real("off")).unwrap();
    health.enable("on").unwrap();
    health.disable("off").unwrap();

    for (name, is_enabled) in [("on", true), ("off", false)] {
        testing::take_over(&health, name).unwrap();
        assert_eq!(check(&health, name).is_enabled(), is_enabled);
    }
}

#[test]
fn only_a_registered_check_can_be_taken_over() {
    let health = Health::new();
    let _queue = health
        .register_reporter(ReporterSpec::new("queue"))
        .unwrap();

    let refusal = |name| testing::take_over(&health, name).unwrap_err();
    assert_eq!(refusal("db"), Error::UnknownCheck("db".into()));
    assert!(refusal("queue").to_string().contains("a reporter"));
}

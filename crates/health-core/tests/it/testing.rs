//! The check of `health_core::testing`.

use health_core::{CheckExt, CheckStatus, Health, Outcome, testing};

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

//! A number of the service with limits.

use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::Duration;

use health_checks::{gauge, gauge_async};
use health_core::{CheckExt, CheckStatus, model::Cause};

use crate::harness::{Monitored, result};

#[tokio::test]
async fn only_a_number_within_the_limits_is_healthy() {
    static READS: AtomicU32 = AtomicU32::new(0);
    let read = || match READS.fetch_add(1, Ordering::Relaxed) {
        0 => Ok(Some(5)),
        1 => Err("password=hunter2".into()),
        2 => panic!("on purpose"),
        3 => Ok(None),
        _ => Ok(Some(2)),
    };
    let check = Monitored::start(gauge("peers", read).lower_limits(3, 3).critical());
    for (status, cause, message) in [
        (CheckStatus::Healthy, Cause::Reported, "5 peers"),
        (
            CheckStatus::Unhealthy,
            Cause::Reported,
            "peers: the value cannot be read",
        ),
        (CheckStatus::Unhealthy, Cause::Panic, "check panicked"),
        (
            CheckStatus::Unhealthy,
            Cause::Reported,
            "peers: there is no value",
        ),
        (
            CheckStatus::Unhealthy,
            Cause::Reported,
            "2 peers; at least 3 are required",
        ),
    ] {
        let state = check.run_now().await;
        assert_eq!(
            (state.status(), state.cause(), state.message()),
            (status, cause, message)
        );
    }
    check.stop().await;
}

#[tokio::test]
async fn a_value_that_blocks_is_a_timeout() {
    let blocked = || {
        thread::sleep(Duration::from_secs(1));
        1
    };
    let state = result(gauge("blocked", blocked).timeout(Duration::from_millis(50))).await;
    assert_eq!(state.status(), CheckStatus::Unhealthy);
    assert_eq!(state.cause(), Cause::Timeout);
}

#[tokio::test]
async fn the_value_is_read_outside_of_the_runtime() {
    let runtime = thread::current().id();
    let read = move || u8::from(thread::current().id() == runtime);
    let state = result(gauge("blocking-reads", read)).await;
    assert_eq!(state.message(), "0 blocking reads");
}

#[tokio::test]
async fn an_async_closure_has_the_same_limits() {
    let lag = gauge_async("lag", || async { Ok(Duration::from_secs("12".parse()?)) });
    let state = result(lag.limits(Duration::from_secs(5), Duration::from_secs(10))).await;
    assert_eq!(state.status(), CheckStatus::Unhealthy);
    assert_eq!(state.message(), "lag is 12 s; less than 10 s is required");
    assert_eq!(state.details().unwrap()["value_seconds"], 12.0);
}

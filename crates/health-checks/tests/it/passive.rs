//! Success rates that a service records.

use std::time::Duration;

use health_checks::passive::RateCheck;
use health_core::{CheckStatus, Registration, model::Kind};
use tokio::time::sleep;

use crate::harness::{Monitored, alone, leaks_nothing, result};
use crate::support::{block_on, secs};

#[tokio::test(start_paused = true)]
async fn the_status_follows_the_recorded_results() {
    use CheckStatus::{Healthy, Unhealthy};
    let check = RateCheck::new();
    let requests = check.recorder();
    let check = Monitored::start(check);
    for (pause, good, bad, status) in [
        (0, 0, 0, Healthy),
        (1, 100, 0, Healthy),
        (10, 0, 100, Unhealthy),
        // First the successes expire, then the failures.
        (50, 0, 0, Unhealthy),
        (10, 0, 0, Healthy),
        (1, 100, 0, Healthy),
    ] {
        sleep(secs(pause)).await;
        for number in 0..good + bad {
            requests.record(number < good, Duration::from_millis(10));
        }
        let state = check.run_now().await;
        assert_eq!(state.status(), status, "{state:?}");
    }
    check.stop().await;
}

#[test]
fn many_threads_record_at_once_and_nothing_is_lost() {
    let check = RateCheck::with_window(secs(3600));
    let requests = check.recorder();
    std::thread::scope(|scope| {
        for thread in 0..8_u32 {
            let requests = requests.clone();
            scope.spawn(move || {
                for number in 0..10_000_u32 {
                    requests.record(number % 100 != thread, Duration::from_micros(number.into()));
                }
            });
        }
    });
    let state = block_on(result(check));
    let details = state.details().unwrap();
    assert_eq!(
        (&details["samples"], &details["errors"]),
        (&80_000.into(), &800.into())
    );
}

#[test]
fn neither_records_nor_runs_leak() {
    alone("passive::neither_records_nor_runs_leak", || {
        let check = RateCheck::new();
        let requests = check.recorder();
        for number in 0..100_000 {
            requests.record(true, Duration::from_micros(number));
        }
        block_on(leaks_nothing(check));
    });
}

#[test]
fn it_is_passive() {
    let registration: Registration = RateCheck::default().into();
    let spec = registration.spec();
    assert_eq!(
        (spec.name(), spec.kind(), spec.interval()),
        ("rate", Kind::Passive, secs(15))
    );
}

#[test]
fn it_runs_four_times_per_window_and_at_least_every_15_seconds() {
    for (window, interval_ms) in [(1, 250), (5, 1_250), (60, 15_000), (3_600, 15_000)] {
        let registration: Registration = RateCheck::with_window(secs(window)).into();
        assert_eq!(registration.spec().interval().as_millis(), interval_ms);
        health_core::Health::new().register(registration).unwrap();
    }
}

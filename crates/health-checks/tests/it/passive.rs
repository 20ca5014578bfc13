//! Success rates that a service records.

use std::future::{Future, pending};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use health_checks::passive::{RateCheck, RateRecorder};
use health_core::integration::extensions::extension_state;
use health_core::integration::requests::HealthResponse;
use health_core::{CheckStatus, Health, Impact, Registration, Status, model::Kind};
use http::Response;
use tokio::time::{sleep, timeout};
use tower_layer::Layer;
use tower_service::Service;

use crate::harness::{Monitored, alone, leaks_nothing, result};
use crate::support::{block_on, detail, ms, secs};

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

/// Records 100 requests that take from 1 to 100 ms, one in each second. The slowest two fail.
async fn record_100(requests: &RateRecorder) {
    for number in 1..=100 {
        requests.record(number <= 98, ms(number));
        sleep(secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_chosen_quantile_of_the_whole_window_counts() {
    let check = RateCheck::with_window(secs(200)).limits(1.0, 1.0);
    record_100(&check.recorder()).await;

    for (quantile, status) in [
        (0.5, CheckStatus::Healthy),
        (0.7, CheckStatus::Degraded),
        (0.9, CheckStatus::Unhealthy),
    ] {
        let state = result(check.clone().response_time_limits(quantile, ms(60), ms(80))).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert_eq!(detail(&state, "error_rate"), 0.02);
        assert_eq!(detail(&state, "window_seconds"), 200.0);
        for (key, expected) in [("p50_ms", 50.0), ("p95_ms", 95.0), ("p99_ms", 99.0)] {
            let found = detail(&state, key).as_f64().unwrap();
            assert!((found / expected - 1.0).abs() < 0.01, "{key}: {found}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_attached_check_is_not_critical_and_gives_a_cluster_its_median_and_errors() {
    let health = Health::new();
    let check = RateCheck::with_window(secs(200)).limits(0.001, 0.02);
    let requests = check.min_samples(101).attach(&health).unwrap();
    let attached = health.check_state("requests").unwrap();
    assert_eq!(attached.spec().impact(), Impact::NonCritical);
    assert_eq!(attached.spec().interval(), secs(50));

    record_100(&requests).await;
    let too_few = extension_state(&health).requests.unwrap();
    assert_eq!((too_few.errors, too_few.latency), (None, None));

    record_100(&requests).await;
    let stats = extension_state(&health).requests.unwrap();
    assert_eq!(stats.errors, Some(Status::Unhealthy));
    assert!(
        (ms(50)..ms(60)).contains(&stats.latency.unwrap()),
        "{stats:?}"
    );
}

/// A service that does after a second what the request says.
struct Scripted;

impl Service<&'static str> for Scripted {
    type Response = Response<()>;
    type Error = ();
    type Future = Pin<Box<dyn Future<Output = Result<Response<()>, ()>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), ()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: &'static str) -> Self::Future {
        Box::pin(async move {
            sleep(secs(1)).await;
            let response = match request {
                "fail" => return Err(()),
                "hang" => pending().await,
                "panic" => panic!("on purpose"),
                "probe" => Response::builder().status(503).extension(HealthResponse),
                status => Response::builder().status(status),
            };
            Ok(response.body(()).unwrap())
        })
    }
}

#[tokio::test(start_paused = true)]
async fn the_layer_records_the_result_and_the_latency_of_a_request() {
    for (request, errors, seconds) in [
        ("200", 0, Some(1.0)),
        ("404", 0, Some(1.0)),
        ("502", 1, Some(1.0)),
        ("fail", 1, Some(1.0)),
        ("panic", 1, Some(1.0)),
        ("hang", 0, Some(2.0)),
        ("probe", 0, None),
    ] {
        let check = RateCheck::new();
        let mut service = check.recorder().layer(Scripted);
        sleep(secs(5)).await;
        let _ = tokio::spawn(timeout(secs(2), service.call(request))).await;

        let state = result(check).await;
        let latency = detail(&state, "p50_ms").as_f64();
        assert_eq!(detail(&state, "errors"), errors, "{request}");
        assert_eq!(latency.map(|ms| (ms / 1e3).round()), seconds, "{request}");
    }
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

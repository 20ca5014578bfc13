//! The `metrics` crate with its Prometheus exporter. A test that needs the global recorder has a
//! separate process.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use health_core::extension::{Extension, Metric};
use health_core::{CheckExt, Health, Outcome, ReporterSpec, check_fn};
use health_http::metrics::publish;
use health_testkit::harness::{alone, block_on, until, until_async};
use metrics_exporter_prometheus::PrometheusBuilder;
use metrics_util::MetricKindMask;
use tokio::runtime::Runtime;
use tokio::time::advance;

use super::{DB_HEALTHY, LAG, Node, READY, Samples, parse};

/// Installs the exporter, and returns a function that scrapes it.
fn install(idle_timeout: Option<Duration>) -> impl Fn() -> Samples {
    let exporter = PrometheusBuilder::new()
        .add_global_label("region", "eu")
        .with_recommended_naming(true)
        .idle_timeout(MetricKindMask::ALL, idle_timeout);
    let handle = exporter.install_recorder().unwrap();
    move || parse(&handle.render(), &[r#"region="eu""#])
}

#[test]
fn the_exporter_has_the_series_of_the_endpoint() {
    alone(
        "facade::the_exporter_has_the_series_of_the_endpoint",
        || {
            // Before the runtime, the recorder and all extensions.
            let health = Health::new();
            publish(&health).unwrap();
            let export = install(Some(Duration::from_secs(3)));
            Runtime::new().unwrap().block_on(async {
                let node = Node::start(&health).await;
                node.assert_is_exported(&export).await;
                // The idle timeout removes what has ended, and nothing else.
                node.remove_check_and_follower(&health);
                node.assert_is_exported(&export).await;
            });
        },
    );
}

#[test]
fn the_exporters_of_both_versions_have_the_series() {
    alone(
        "facade::the_exporters_of_both_versions_have_the_series",
        || {
            let export = install(None);
            let older = metrics024_exporter::PrometheusBuilder::new();
            let older = older.install_recorder().unwrap();
            Runtime::new().unwrap().block_on(async {
                let health = Health::new();
                let _node = Node::start(&health).await;
                publish(&health).unwrap();
                assert_eq!(export()[LAG], 1.5);
                until_async("equal series", || parse(&older.render(), &[]) == export()).await;
            });
        },
    );
}

#[test]
fn a_series_that_has_ended_does_not_stay_healthy() {
    alone(
        "facade::a_series_that_has_ended_does_not_stay_healthy",
        || {
            let (health, export) = (Health::new(), install(None));
            block_on(async {
                let node = Node::start(&health).await;
                publish(&health).unwrap();
                assert_eq!([export()[DB_HEALTHY], export()[LAG]], [1.0, 1.5]);
                node.remove_check_and_follower(&health);
                until_async("the status", || export()[DB_HEALTHY] == 0.0).await;
                until_async("the lag", || export()[LAG].is_nan()).await;
            });
        },
    );
}

#[test]
fn a_counter_keeps_rising_after_its_check_is_replaced() {
    alone(
        "facade::a_counter_keeps_rising_after_its_check_is_replaced",
        || {
            const RUNS: &str =
                r#"counter health_check_runs_total{check="queue",outcome="healthy"}"#;
            let (health, export) = (Health::new(), install(None));
            let old = health
                .register_reporter(ReporterSpec::new("queue"))
                .unwrap();
            (0..5).for_each(|_| old.set_healthy());
            publish(&health).unwrap();
            // A second call must not count everything twice.
            publish(&health).unwrap();
            health.unregister("queue").unwrap();
            let new = health
                .register_reporter(ReporterSpec::new("queue"))
                .unwrap();
            new.set_healthy();
            until("the sum", || export()[RUNS] == 6.0);
        },
    );
}

#[test]
fn a_blocked_runtime_does_not_stay_ready() {
    alone("facade::a_blocked_runtime_does_not_stay_ready", || {
        let (health, export) = (Health::new(), install(None));
        let often = Duration::from_millis(100);
        let db = check_fn("db", |_| async { true }).critical();
        health.register(db.interval(often).timeout(often)).unwrap();
        block_on(async {
            publish(&health).unwrap();
            health.start().unwrap();
            until_async("readiness", || export()[READY] == 1.0).await;
            until("the result to expire", || export()[READY] == 0.0);
        });
    });
}

/// Runs `end` on a node that is published as ready. `end` also gets a function that reads the
/// readiness.
fn with_ready_node(test: &str, end: impl AsyncFnOnce(Health, &dyn Fn() -> f64)) {
    alone(test, || {
        let (health, export) = (Health::new(), install(None));
        block_on(async {
            health.start().unwrap();
            publish(&health).unwrap();
            assert_eq!(export()[READY], 1.0);
            end(health, &|| export()[READY]).await;
        });
    });
}

#[test]
fn a_shutdown_is_published_at_once() {
    with_ready_node(
        "facade::a_shutdown_is_published_at_once",
        async |health, ready| {
            health.begin_shutdown();
            tokio::task::yield_now().await;
            assert_eq!(ready(), 0.0);
        },
    );
}

#[test]
fn a_stop_is_published_at_once() {
    with_ready_node(
        "facade::a_stop_is_published_at_once",
        async |health, ready| {
            health.stop().await;
            assert_eq!(ready(), 0.0);
        },
    );
}

#[test]
fn a_dropped_node_is_not_ready() {
    with_ready_node(
        "facade::a_dropped_node_is_not_ready",
        async |health, ready| {
            drop(health);
            until("the last update", || ready() == 0.0);
        },
    );
}

#[test]
fn lost_events_cause_an_update_only_for_a_new_lifecycle() {
    thread_local!(static UPDATES: Cell<u32> = const { Cell::new(0) });
    struct UpdatesOnRuntime;
    impl Extension for UpdatesOnRuntime {
        fn metrics(&self) -> Vec<Metric> {
            UPDATES.set(UPDATES.get() + 1);
            Vec::new()
        }
    }

    let test = "facade::lost_events_cause_an_update_only_for_a_new_lifecycle";
    alone(test, || {
        block_on(async {
            let health = Health::new();
            let queue = health
                .register_reporter(ReporterSpec::new("queue"))
                .unwrap();
            health.attach("updates", UpdatesOnRuntime).unwrap();
            health.start().unwrap();
            publish(&health).unwrap();
            let updates_after_burst = async || {
                UPDATES.set(0);
                for _ in 0..300 {
                    queue.report(Outcome::healthy());
                }
                tokio::task::yield_now().await;
                UPDATES.get()
            };
            assert_eq!(updates_after_burst().await, 0);

            health.begin_shutdown();
            assert_eq!(updates_after_burst().await, 1);
        });
    });
}

/// Counts how often the metrics of a node are collected.
#[derive(Clone, Default)]
struct Updates(Arc<AtomicUsize>);

impl Extension for Updates {
    fn metrics(&self) -> Vec<Metric> {
        self.0.fetch_add(1, Ordering::SeqCst);
        Vec::new()
    }
}

impl Updates {
    /// Lets `seconds` pass, and waits until an update that has seen that time is complete.
    async fn pass(&self, seconds: u64) {
        advance(Duration::from_secs(seconds)).await;
        let count = || self.0.load(Ordering::SeqCst);
        let before = count();
        until("two updates", || count() >= before + 2);
    }
}

/// Publishes a node without a recorder, runs `scenario` in paused time, and returns the warnings.
fn warnings_of(scenario: impl AsyncFnOnce(Updates)) -> Vec<String> {
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
    subscriber.with_writer(log.reopen().unwrap()).init();

    block_on(async {
        tokio::time::pause();
        let health = Health::new();
        let updates = Updates::default();
        health.attach("updates", updates.clone()).unwrap();
        publish(&health).unwrap();
        scenario(updates).await;
    });
    let log = std::fs::read_to_string(log).unwrap();
    log.lines().map(String::from).collect()
}

#[test]
fn a_missing_recorder_is_logged_once() {
    alone("facade::a_missing_recorder_is_logged_once", || {
        let warnings = warnings_of(async |updates| {
            updates.pass(10).await;
            updates.pass(60).await;
        });
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].contains("no recorder of `metrics` 0.24 or 0.25"));
    });
}

#[test]
fn a_recorder_may_be_installed_a_little_later() {
    alone("facade::a_recorder_may_be_installed_a_little_later", || {
        let warnings = warnings_of(async |updates| {
            updates.pass(9).await;
            let exporter = metrics024_exporter::PrometheusBuilder::new();
            let exporter = exporter.install_recorder().unwrap();
            updates.pass(60).await;
            assert!(parse(&exporter.render(), &[]).contains_key(READY));
        });
        assert_eq!(warnings, [""; 0]);
    });
}

//! `/metrics`: every metric with its value, and the registries of the application.

use std::time::Duration;

use health_core::extension::Metric;
use health_core::integration::util::WeakHealth;
use health_core::{CheckExt, Health, Outcome, ReporterSpec, check_fn};
use health_http::{HealthCollector, HealthService};
use prometheus::{IntCounter, Registry, TextEncoder};
use tracing::Level;

use super::{Log, Standby, get, node};

/// The samples of a scrape in order, without those of HTTP requests and the start time.
async fn samples(service: &HealthService) -> String {
    let scrape = get(service, "/metrics").await;
    assert_eq!(scrape.status, 200);
    assert_eq!(scrape.headers["content-type"], "text/plain; version=0.0.4");
    let lines = scrape.text.lines().filter(|line| {
        let others = ["#", "health_http_", "health_node_start_time_seconds "];
        !others.iter().any(|other| line.starts_with(other))
    });
    lines.collect::<Vec<_>>().join("\n")
}

const SAMPLES: &str = r#"health_check_consecutive_failures{check="db"} 1
health_check_consecutive_failures{check="off"} 0
health_check_consecutive_failures{check="queue"} 0
health_check_duration_seconds{check="db"} 0.25
health_check_runs_total{check="db",outcome="degraded"} 0
health_check_runs_total{check="db",outcome="healthy"} 0
health_check_runs_total{check="db",outcome="panic"} 0
health_check_runs_total{check="db",outcome="timeout"} 0
health_check_runs_total{check="db",outcome="unhealthy"} 1
health_check_runs_total{check="off",outcome="degraded"} 0
health_check_runs_total{check="off",outcome="healthy"} 0
health_check_runs_total{check="off",outcome="panic"} 0
health_check_runs_total{check="off",outcome="timeout"} 0
health_check_runs_total{check="off",outcome="unhealthy"} 0
health_check_runs_total{check="queue",outcome="degraded"} 1
health_check_runs_total{check="queue",outcome="healthy"} 0
health_check_runs_total{check="queue",outcome="panic"} 0
health_check_runs_total{check="queue",outcome="timeout"} 0
health_check_runs_total{check="queue",outcome="unhealthy"} 0
health_check_score{check="db"} 0
health_check_score{check="queue"} 0.5
health_check_status{check="db",impact="critical",status="unhealthy"} 1
health_check_status{check="off",impact="non_critical",status="disabled"} 1
health_check_status{check="queue",impact="non_critical",status="degraded"} 1
health_node_info{node_id="node-1",version="1.4.2"} 1
health_node_score 0.16666666666666666
health_node_score_status{status="degraded"} 0
health_node_score_status{status="healthy"} 0
health_node_score_status{status="unhealthy"} 1
health_node_status{status="degraded"} 0
health_node_status{status="healthy"} 0
health_node_status{status="maintenance"} 0
health_node_status{status="starting"} 0
health_node_status{status="stopping"} 0
health_node_status{status="unhealthy"} 1
health_probe_passing{probe="health"} 0
health_probe_passing{probe="live"} 1
health_probe_passing{probe="ready"} 0
health_probe_passing{probe="startup"} 1
health_readiness_override{kind="kept_ready"} 0
health_readiness_override{kind="maintenance"} 0
health_readiness_override{kind="stalled"} 0
health_readiness_override{kind="stopping"} 0"#;

#[tokio::test(start_paused = true)]
async fn a_scrape_has_the_node_and_nine_series_for_each_check() {
    let (health, service) = node();
    let db = check_fn("db", |_| async {
        tokio::time::sleep(Duration::from_millis(250)).await;
        Outcome::failed("gone")
    });
    health.register(db.critical()).unwrap();
    let off = check_fn("off", |_| async { true }).disabled();
    health.register(off).unwrap();
    let queue = health
        .register_reporter(ReporterSpec::new("queue"))
        .unwrap();
    queue.set_degraded("full");
    health.start().unwrap();
    health.run_now("db").await.unwrap();

    assert_eq!(samples(&service).await, SAMPLES);

    health.unregister("db").unwrap();
    assert!(!samples(&service).await.contains("\"db\""));
}

#[tokio::test(start_paused = true)]
async fn a_check_has_a_score_while_it_is_enabled_and_has_a_result() {
    const SCORE: &str = r#"health_check_score{check="queue"}"#;
    let (health, service) = node();
    let spec = ReporterSpec::new("queue").heartbeat(std::time::Duration::from_secs(60));
    let queue = health.register_reporter(spec).unwrap();
    health.start().unwrap();
    assert!(!samples(&service).await.contains(SCORE));

    queue.set_degraded("full");
    assert!(samples(&service).await.contains(&format!("{SCORE} 0.5\n")));

    health.disable("queue").unwrap();
    assert!(!samples(&service).await.contains(SCORE));
    health.enable("queue").unwrap();
    assert!(samples(&service).await.contains(&format!("{SCORE} 0.5\n")));

    queue.set_healthy();
    health.disable("queue").unwrap();
    health.enable("queue").unwrap();
    assert!(!samples(&service).await.contains(SCORE));
}

#[tokio::test(start_paused = true)]
async fn a_check_has_a_value_only_while_it_is_current() {
    const VALUE: &str = r#"health_check_value{check="queue"}"#;
    let (health, service) = node();
    let (next, outcome) = tokio::sync::watch::channel(None::<Outcome>);
    let check = check_fn("queue", move |_| {
        let outcome = outcome.borrow().clone();
        async move {
            match outcome {
                Some(outcome) => outcome,
                None => std::future::pending().await,
            }
        }
    });
    health.register(check).unwrap();
    health.start().unwrap();
    let run = async |outcome| {
        next.send_replace(outcome);
        tokio::time::sleep(Duration::from_secs(30)).await;
        samples(&service).await
    };
    let full = || Some(Outcome::unhealthy("full").detail("value", 1000));

    for without_value in [
        None,
        Some(Outcome::failed("gone")),
        Some(Outcome::healthy().detail("value", "many")),
    ] {
        assert!(run(full()).await.contains(&format!("{VALUE} 1000\n")));
        assert!(!run(without_value).await.contains(VALUE));
    }

    assert!(run(full()).await.contains(VALUE));
    health.disable("queue").unwrap();
    assert!(!samples(&service).await.contains(VALUE));
}

#[tokio::test]
async fn requests_are_counted_by_route_and_code() {
    let (_health, service) = node();
    for path in ["/ready", "/readyz", "/nothing/here"] {
        get(&service, path).await;
    }
    let scrape = get(&service, "/metrics").await.text;
    for line in [
        r#"health_http_requests_total{code="503",route="ready"} 2"#,
        r#"health_http_requests_total{code="404",route="other"} 1"#,
    ] {
        assert!(
            scrape.lines().any(|found| found == line),
            "{line}\n{scrape}"
        );
    }
}

#[tokio::test]
async fn the_requests_to_all_services_of_a_node_are_collected() {
    let health = Health::new();
    for _ in 0..2 {
        get(&HealthService::from(&health), "/ready").await;
    }
    let metrics = health_http::metrics::collect(&health);
    let requests = metrics
        .iter()
        .find(|metric| metric.name == "health_http_requests_total");
    let expected = Metric::counter("", "").series(["code", "route"], [(["503", "ready"], 2.0)]);
    assert_eq!(requests.unwrap().samples, expected.samples);
}

#[tokio::test]
async fn registries_are_served_too_without_a_metric_twice() {
    let health = Health::builder().node_id("a\"b\\c\nd").version("").build();
    let registry = Registry::new();
    let another_node = HealthCollector::new(&Health::new());
    registry.register(Box::new(another_node)).unwrap();
    let orders = IntCounter::new("orders_total", "Orders.").unwrap();
    orders.inc();
    registry.register(Box::new(orders)).unwrap();
    let service = HealthService::builder(&health)
        .details()
        .registry(registry)
        .build();
    let text = get(&service, "/metrics").await.text;
    let info = r#"health_node_info{node_id="a\"b\\c d",version=""} 1"#;
    assert!(text.contains(info), "{text}");
    assert!(text.contains("orders_total 1"));
    assert_eq!(text.matches("# TYPE health_node_info ").count(), 1);
}

#[tokio::test]
async fn an_extension_that_is_attached_later_adds_its_valid_series() {
    let (health, service) = node();
    let registry = Registry::new();
    let collector = HealthCollector::new(&health);
    registry.register(Box::new(collector)).unwrap();
    health.attach("standby", Standby).unwrap();
    let collected = TextEncoder::new().encode_to_string(&registry.gather());
    for text in [collected.unwrap(), samples(&service).await] {
        let added: Vec<_> = text
            .lines()
            .filter(|line| line.ends_with(" 12.3"))
            .collect();
        assert_eq!(added, ["standby_lag 12.3"]);
    }
}

#[test]
fn a_registry_that_is_not_served_is_a_warning() {
    let log = Log::up_to(Level::WARN);
    let _capture = log.capture();
    let builder = || HealthService::builder(&Health::new()).details();
    builder().registry(Registry::new()).build();
    assert_eq!(log.text(), "");
    builder()
        .registry(Registry::new())
        .without_metrics()
        .build();
    builder()
        .without_metrics()
        .registry(Registry::new())
        .build();
    builder().status_only().registry(Registry::new()).build();
    assert_eq!(log.lines_with("`registry` has no effect").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_later_metric_is_observed_with_the_paused_clock_of_the_test() {
    let health = Health::new();
    tokio::time::sleep(Duration::from_secs(3600)).await;
    let (node, (sender, uptimes)) = (WeakHealth::new(&health), std::sync::mpsc::channel());
    health_http::metrics::observe(&health, move |metric, _| {
        if metric.name == "standby_lag" {
            sender.send(node.upgrade().unwrap().uptime()).unwrap();
        }
    })
    .unwrap();
    health.attach("standby", Standby).unwrap();
    assert_eq!(uptimes.recv(), Ok(health.uptime()));
    drop(health);
    assert!(uptimes.recv().is_err(), "the thread exits");
}

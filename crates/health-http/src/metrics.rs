//! The metrics of a node, as plain data and for the metrics library that the application uses.
//!
//! [`collect`] returns all of them. `/metrics` and `HealthCollector` (`prometheus` feature),
//! `publish` (`metrics` or `metrics024` feature) and [`observe`] (for OpenTelemetry) are built on
//! it, so they have the same names and labels.
//!
//! | metric | type | value |
//! |---|---|---|
//! | `health_node_info{node_id,version}` | gauge | 1 |
//! | `health_node_status{status}` | gauge | 1 for the current status of the node, 0 for the others |
//! | `health_node_score` | gauge | the weighted mean of the scores of the checks, 0 to 1 |
//! | `health_node_score_status{status}` | gauge | 1 for the [rating](Report::score_status) of the score, 0 for the others |
//! | `health_readiness_override{kind}` | gauge | 1 while `stopping`, `maintenance`, `stalled` or `kept_ready` decides readiness, else 0 |
//! | `health_node_start_time_seconds` | gauge | when the node started, in seconds since 1970 |
//! | `health_probe_passing{probe}` | gauge | 1 if the probe passes, else 0 |
//! | `health_check_status{check,impact,status}` | gauge | 1; only the current status of the check has a series |
//! | `health_check_score{check}` | gauge | the [score](CheckState::score) of the check, 0 to 1 |
//! | `health_check_consecutive_failures{check}` | gauge | unhealthy results in a row, up to the latest |
//! | `health_check_duration_seconds{check}` | gauge | how long the latest run took; absent before the first |
//! | `health_check_value{check}` | gauge | the number of a `gauge` check: its `value` detail |
//! | `health_check_value_seconds{check}` | gauge | the same for a duration: its `value_seconds` detail |
//! | `health_check_runs_total{check,outcome}` | counter | results by `healthy`, `degraded`, `unhealthy`, `timeout`, `panic` |
//! | `health_http_requests_total{code,route}` | counter | requests to the health endpoints of the node |
//! | `health_http_connections` | gauge | open connections; this and the following metrics need a `HealthServer` |
//! | `health_http_connections_accepted_total` | counter | connections accepted |
//! | `health_http_connections_evicted_total` | counter | connections closed to make room for newer ones |
//! | `health_http_connections_timed_out_total{bound}` | counter | connections closed at a time limit |
//! | `health_http_accept_failures_total` | counter | failures to accept a connection |
//!
//! The status of a check that is switched off is `disabled`. A check has a score only while it is
//! enabled and has a result. It has a value only while its latest run has reported one, and that
//! result has not expired. A check that is unregistered has no series, and the counters of a check
//! that is replaced start at 0. Each [extension](health_core::extension), such as a shutdown
//! manager, a lag monitor or a cluster, adds the metrics that its crate lists.

#[cfg(any(feature = "metrics", feature = "metrics024"))]
mod facade;
#[cfg(feature = "prometheus")]
pub(crate) mod prometheus;
#[cfg(any(feature = "metrics", feature = "metrics024"))]
mod recorder;
mod state;
mod validation;

use std::collections::HashSet;
use std::time::{Duration, SystemTime};
use std::{io, thread};

use health_core::extension::{Metric, MetricSample};
use health_core::integration::extensions::extension_metrics;
use health_core::integration::peek;
use health_core::integration::util::{WeakHealth, spawn_thread, to_f64};
use health_core::model::{Cause, ReadinessOverride};
use health_core::{CheckState, Health, NodeStatus, Probe, Report, Status};
use tokio::runtime::Handle;

#[cfg(any(feature = "metrics", feature = "metrics024"))]
pub use facade::publish;
pub(crate) use state::MetricsState;
use validation::validate;

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the current metrics of the node, its health endpoints and its extensions.
///
/// Use this to feed a metrics library that this crate has no integration for. It runs no check.
///
/// Each name occurs once. A metric that has no series at the moment is included without samples. An
/// invalid or duplicate series of an extension is left out, with one warning.
///
/// # Examples
///
/// ```
/// let metrics = health_http::metrics::collect(&health_core::Health::new());
/// let score = metrics.iter().find(|metric| metric.name == "health_node_score").unwrap();
/// assert_eq!(score.samples.len(), 1);
/// ```
pub fn collect(health: &Health) -> Vec<Metric> {
    let mut metrics = built_in_metrics(health);
    let (valid, rejected) = validate(extension_metrics(health), |name| {
        name.starts_with("health_http_") || metrics.iter().any(|metric| metric.name == name)
    });
    for name in rejected {
        MetricsState::of(health).warn_once(name);
    }
    metrics.extend(valid);
    metrics
}

/// Calls `register` once for each metric, with a function that reads the metric's current samples.
///
/// Use this for a library that creates its instruments first and reads them through callbacks, such
/// as OpenTelemetry.
///
/// The existing metrics are registered before this returns. If an extension is attached later, a
/// dedicated thread registers its metrics within a second. That thread exits after the node is
/// dropped. Each read costs one [`collect`].
///
/// # Errors
///
/// Fails if the thread cannot be started.
pub fn observe(
    health: &Health,
    mut register: impl FnMut(&Metric, Box<dyn Fn() -> Vec<MetricSample> + Send + Sync>) + Send + 'static,
) -> io::Result<()> {
    let node = WeakHealth::new(health);
    let mut known = HashSet::new();
    update_periodically(health, move || {
        for metric in collect_weak(&node) {
            if known.insert(metric.name) {
                let node = node.clone();
                let name = metric.name;
                register(&metric, Box::new(move || read_samples(&node, name)));
            }
        }
    })
}

/// The current samples of the metric called `name`.
fn read_samples(node: &WeakHealth, name: &str) -> Vec<MetricSample> {
    let metric = collect_weak(node)
        .into_iter()
        .find(|metric| metric.name == name);
    metric.map_or_default(|metric| metric.samples)
}

/// A node that was dropped has no metrics.
fn collect_weak(node: &WeakHealth) -> Vec<Metric> {
    node.upgrade().as_ref().map_or_default(collect)
}

/// Calls `update` now, then periodically, and a last time after the node is dropped.
///
/// It uses a thread, because a task would leave stale values behind while the runtime is blocked.
fn update_periodically(
    health: &Health,
    mut update: impl FnMut() + Send + 'static,
) -> io::Result<()> {
    update();
    let node = WeakHealth::new(health);
    let runtime = Handle::try_current();
    spawn_thread("health-metrics", move || {
        // The node must be read with the clock of its runtime, which a test may have paused.
        let _context = runtime.as_ref().map(Handle::enter);
        while node.upgrade().is_some() {
            update();
            thread::sleep(UPDATE_INTERVAL);
        }
        update();
    })
}

fn built_in_metrics(health: &Health) -> Vec<Metric> {
    let report = peek::report(health);
    let mut metrics = node_metrics(health, &report);
    metrics.extend(check_metrics(&report));
    metrics.extend(MetricsState::of(health).http_metrics());
    metrics
}

fn node_metrics(health: &Health, report: &Report) -> Vec<Metric> {
    let start_time = report.start_time.duration_since(SystemTime::UNIX_EPOCH);
    let rating = report.score_status();
    let statuses = NodeStatus::ALL
        .iter()
        .map(|status| ([status.as_str()], f64::from(*status == report.status)));
    let ratings = Status::ALL
        .iter()
        .map(|status| ([status.as_str()], f64::from(*status == rating)));
    let probes = Probe::ALL.iter().map(|probe| {
        (
            [probe.as_str()],
            f64::from(peek::verdict(health, *probe).passing),
        )
    });
    let overriding = report
        .readiness_override
        .as_ref()
        .map(ReadinessOverride::as_str);
    let overrides = ["stopping", "maintenance", "stalled", "kept_ready"]
        .map(|kind| ([kind], f64::from(overriding == Some(kind))));
    vec![
        Metric::gauge("health_node_info", "The name and version of the node.").series(
            ["node_id", "version"],
            [([&*report.node_id, &*report.version], 1.0)],
        ),
        Metric::gauge(
            "health_node_status",
            "1 for the current status of the node.",
        )
        .series(["status"], statuses),
        Metric::gauge(
            "health_node_score",
            "The weighted mean of the scores of the checks, 0 to 1.",
        )
        .value(report.score),
        Metric::gauge("health_node_score_status", "1 for the rating of the score.")
            .series(["status"], ratings),
        Metric::gauge(
            "health_node_start_time_seconds",
            "When the node started, in seconds since 1970.",
        )
        .value(start_time.unwrap_or_default().as_secs_f64()),
        Metric::gauge("health_probe_passing", "Whether the probe passes.")
            .series(["probe"], probes),
        Metric::gauge(
            "health_readiness_override",
            "1 for what decides readiness instead of the checks.",
        )
        .series(["kind"], overrides),
    ]
}

fn check_metrics(report: &Report) -> Vec<Metric> {
    let checks = &report.checks;
    let statuses = checks.iter().map(|check| {
        let impact = check.spec().impact().as_str();
        ([check.name(), impact, status_label(check)], 1.0)
    });
    // The score is 0 while the check is disabled or waiting for evidence, which would raise false
    // alerts.
    let scores = checks
        .iter()
        .filter(|check| check.is_enabled() && check.cause() != Cause::Pending)
        .map(|check| ([check.name()], check.score()));
    let failures = checks
        .iter()
        .map(|check| ([check.name()], to_f64(check.consecutive_failures())));
    let durations = checks
        .iter()
        .filter_map(|check| Some(([check.name()], check.latency()?.as_secs_f64())));
    let runs = checks.iter().flat_map(|check| runs_by_outcome(check));
    vec![
        Metric::gauge(
            "health_check_status",
            "1 for the current status of the check.",
        )
        .series(["check", "impact", "status"], statuses),
        Metric::gauge("health_check_score", "The score of the check, 0 to 1.")
            .series(["check"], scores),
        Metric::gauge(
            "health_check_consecutive_failures",
            "Unhealthy results in a row, up to the latest.",
        )
        .series(["check"], failures),
        Metric::gauge(
            "health_check_duration_seconds",
            "How long the latest run of the check took.",
        )
        .series(["check"], durations),
        Metric::gauge("health_check_value", "The number that the check has read.")
            .series(["check"], values(report, "value")),
        Metric::gauge(
            "health_check_value_seconds",
            "The duration that the check has read.",
        )
        .series(["check"], values(report, "value_seconds")),
        Metric::counter("health_check_runs_total", "Results of the check.")
            .series(["check", "outcome"], runs),
    ]
}

/// The current number in the `detail` of each check that has one.
fn values<'a>(report: &'a Report, detail: &'a str) -> impl Iterator<Item = ([&'a str; 1], f64)> {
    // Otherwise the details may be those of an earlier result.
    let is_current = |check: &CheckState| check.cause() == Cause::Reported && !check.is_reporter();
    let current = report.checks.iter().filter(move |check| is_current(check));
    current.filter_map(move |check| Some(([check.name()], check.details()?.get(detail)?.as_f64()?)))
}

fn status_label(check: &CheckState) -> &'static str {
    if check.is_enabled() {
        check.status().as_str()
    } else {
        "disabled"
    }
}

fn runs_by_outcome(check: &CheckState) -> [([&str; 2], f64); 5] {
    let name = check.name();
    let totals = check.totals();
    [
        ([name, "healthy"], to_f64(totals.healthy)),
        ([name, "degraded"], to_f64(totals.degraded)),
        ([name, "unhealthy"], to_f64(totals.unhealthy)),
        ([name, "timeout"], to_f64(totals.timeouts)),
        ([name, "panic"], to_f64(totals.panics)),
    ]
}

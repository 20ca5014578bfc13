//! Metrics for Prometheus: a report becomes metric families, which `/metrics` serves as text.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::SystemTime;

use health_core::{Health, NodeStatus, Probe};
use hyper::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Counter, Gauge, LabelPair, Metric, MetricFamily, MetricType};
use prometheus::{Error, IntCounterVec, Opts, Registry, TEXT_FORMAT, TextEncoder};

use crate::body::Body;
use crate::server::CountsReader;

/// Collects the metrics of one [`Health`], for an application that has its own registry. `/metrics`
/// of this crate serves them without it.
///
/// | metric | type | value |
/// |---|---|---|
/// | `health_node_info{node_id,version}` | gauge | 1 |
/// | `health_node_status{status}` | gauge | 1 for the current status of the node, 0 for the others |
/// | `health_node_score` | gauge | the weighted mean of the scores of the checks, 0 to 1 |
/// | `health_node_start_time_seconds` | gauge | when the node started, in seconds since 1970 |
/// | `health_probe_passing{probe}` | gauge | 1 if the probe passes by the checks and the lifecycle, else 0 |
/// | `health_check_status{check,impact,status}` | gauge | 1; only the current status of the check has a series |
/// | `health_check_consecutive_failures{check}` | gauge | unhealthy results in a row, up to the latest |
/// | `health_check_duration_seconds{check}` | gauge | how long the latest run took; absent before the first |
/// | `health_check_runs_total{check,outcome}` | counter | results by `healthy`, `degraded`, `unhealthy`, `timeout`, `panic` |
///
/// The status of a check that is switched off is `disabled`. A check that is unregistered has no
/// series in the next scrape, and the counters of a check that is replaced start at 0.
///
/// ```
/// use health_core::Health;
/// use health_http::HealthCollector;
///
/// let registry = prometheus::Registry::new();
/// registry.register(Box::new(HealthCollector::new(&Health::new())?))?;
/// # Ok::<(), prometheus::Error>(())
/// ```
#[derive(Debug)]
pub struct HealthCollector {
    health: Health,
    descriptions: Vec<Desc>,
}

impl HealthCollector {
    /// Reads from `health`. Fails only if the `prometheus` crate refuses the name of a metric.
    pub fn new(health: &Health) -> Result<Self, Error> {
        let definitions = [
            NODE_INFO,
            NODE_STATUS,
            NODE_SCORE,
            NODE_START_TIME,
            PROBE_PASSING,
            CHECK_STATUS,
            CHECK_FAILURES,
            CHECK_DURATION,
            CHECK_RUNS,
        ];
        let descriptions = definitions.iter().map(Definition::describe);
        Ok(Self {
            health: health.clone(),
            descriptions: descriptions.collect::<Result<_, _>>()?,
        })
    }
}

impl Collector for HealthCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let health = &self.health;
        let report = health.report();
        let start_time = report.start_time.duration_since(SystemTime::UNIX_EPOCH);
        let statuses = NodeStatus::ALL.iter();
        let probes = Probe::ALL.iter();
        let checks = || report.checks.iter().map(|check| (check.name(), check));
        vec![
            NODE_INFO.family([([&*report.node_id, &*report.version], 1.0)]),
            NODE_STATUS.family(statuses.map(|it| ([it.as_str()], f64::from(*it == report.status)))),
            NODE_SCORE.family([([], report.score)]),
            NODE_START_TIME.family([([], start_time.unwrap_or_default().as_secs_f64())]),
            PROBE_PASSING
                .family(probes.map(|it| ([it.as_str()], f64::from(health.verdict(*it).passing)))),
            CHECK_STATUS.family(checks().map(|(name, check)| {
                let status = if check.enabled {
                    check.status.as_str()
                } else {
                    "disabled"
                };
                ([name, check.spec.impact.as_str(), status], 1.0)
            })),
            CHECK_FAILURES.family(
                checks().map(|(name, check)| ([name], as_float(check.consecutive_failures))),
            ),
            CHECK_DURATION.family(
                checks().filter_map(|(name, check)| Some(([name], check.latency?.as_secs_f64()))),
            ),
            CHECK_RUNS.family(checks().flat_map(|(name, check)| {
                let totals = &check.totals;
                [
                    ([name, "healthy"], as_float(totals.healthy)),
                    ([name, "degraded"], as_float(totals.degraded)),
                    ([name, "unhealthy"], as_float(totals.unhealthy)),
                    ([name, "timeout"], as_float(totals.timeouts)),
                    ([name, "panic"], as_float(totals.panics)),
                ]
            })),
        ]
    }
}

/// A metric: its name, its help, and the names of its labels.
struct Definition(&'static str, &'static str, &'static [&'static str]);

const NODE_INFO: Definition = Definition(
    "health_node_info",
    "The name and version of the node.",
    &["node_id", "version"],
);
const NODE_STATUS: Definition = Definition(
    "health_node_status",
    "1 for the current status of the node.",
    &["status"],
);
const NODE_SCORE: Definition = Definition(
    "health_node_score",
    "The weighted mean of the scores of the checks, 0 to 1.",
    &[],
);
const NODE_START_TIME: Definition = Definition(
    "health_node_start_time_seconds",
    "When the node started, in seconds since 1970.",
    &[],
);
const PROBE_PASSING: Definition = Definition(
    "health_probe_passing",
    "Whether the probe passes.",
    &["probe"],
);
const CHECK_STATUS: Definition = Definition(
    "health_check_status",
    "1 for the current status of the check.",
    &["check", "impact", "status"],
);
const CHECK_FAILURES: Definition = Definition(
    "health_check_consecutive_failures",
    "Unhealthy results in a row, up to the latest.",
    &["check"],
);
const CHECK_DURATION: Definition = Definition(
    "health_check_duration_seconds",
    "How long the latest run of the check took.",
    &["check"],
);
const CHECK_RUNS: Definition = Definition(
    "health_check_runs_total",
    "Results of the check.",
    &["check", "outcome"],
);

const CONNECTIONS: Definition = Definition("health_http_connections", "Open connections.", &[]);
const ACCEPTED: Definition = Definition(
    "health_http_connections_accepted_total",
    "Connections accepted.",
    &[],
);
const EVICTED: Definition = Definition(
    "health_http_connections_evicted_total",
    "Connections closed to make room for newer ones.",
    &[],
);
const TIMED_OUT: Definition = Definition(
    "health_http_connections_timed_out_total",
    "Connections closed at a time limit.",
    &["bound"],
);
const ACCEPT_FAILURES: Definition = Definition(
    "health_http_accept_failures_total",
    "Failures to accept a connection.",
    &[],
);

impl Definition {
    fn describe(&self) -> Result<Desc, Error> {
        let Self(name, help, labels) = *self;
        let labels = labels.iter().map(|&label| label.to_owned()).collect();
        Desc::new(name.to_owned(), help.to_owned(), labels, HashMap::new())
    }

    /// The metric with its series, each of which has values for the labels and a value of its own.
    ///
    /// Built without `GaugeVec` and `CounterVec`, which take six times as long for 1,000 checks.
    fn family<'a, const N: usize>(
        &self,
        series: impl IntoIterator<Item = ([&'a str; N], f64)>,
    ) -> MetricFamily {
        let Self(name, help, labels) = *self;
        let is_counter = name.ends_with("_total");
        let metric = |(values, value): ([&str; N], f64)| {
            let mut metric = Metric::default();
            let pairs = labels.iter().zip(values).map(|(label, value)| {
                let mut pair = LabelPair::default();
                pair.set_name((*label).to_owned());
                pair.set_value(value.to_owned());
                pair
            });
            metric.set_label(pairs.collect());
            if is_counter {
                let mut counter = Counter::default();
                counter.set_value(value);
                metric.set_counter(counter);
            } else {
                let mut gauge = Gauge::default();
                gauge.set_value(value);
                metric.set_gauge(gauge);
            }
            metric
        };
        let mut family = MetricFamily::default();
        family.set_name(name.to_owned());
        family.set_help(help.to_owned());
        family.set_field_type(if is_counter {
            MetricType::COUNTER
        } else {
            MetricType::GAUGE
        });
        family.set_metric(series.into_iter().map(metric).collect());
        family
    }
}

#[allow(
    clippy::cast_precision_loss,
    reason = "Prometheus has no integers; exact up to 2^53"
)]
fn as_float(count: u64) -> f64 {
    count as f64
}

/// Counts requests by route and status code.
pub(crate) fn request_counter() -> Result<IntCounterVec, Error> {
    let options = Opts::new(
        "health_http_requests_total",
        "Requests answered, by route and status code.",
    );
    IntCounterVec::new(options, &["route", "code"])
}

/// What `/metrics` serves.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Set once a server of this crate serves the requests.
    server: OnceLock<CountsReader>,
    /// The registry of this crate, then those that the application added.
    registries: Vec<Registry>,
}

impl Metrics {
    pub(crate) fn new(
        health: &Health,
        requests: &IntCounterVec,
        added: Vec<Registry>,
    ) -> Result<Self, Error> {
        let own = Registry::new();
        own.register(Box::new(HealthCollector::new(health)?))?;
        own.register(Box::new(requests.clone()))?;
        Ok(Self {
            server: OnceLock::new(),
            registries: [own].into_iter().chain(added).collect(),
        })
    }

    /// Adds the metrics of the server through which the requests come.
    pub(crate) fn add_server(&self, counts: CountsReader) {
        self.server.get_or_init(|| counts);
    }

    /// Always 200: a scrape that fails because the node is unhealthy would hide the reason.
    pub(crate) fn response(&self) -> Response<Body> {
        let mut response = Response::new(Body::from(self.text()));
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(TEXT_FORMAT));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        response
    }

    fn text(&self) -> String {
        let server = self.server.get().into_iter().flat_map(server_metrics);
        let registries = self.registries.iter().flat_map(Registry::gather);
        let mut families: Vec<MetricFamily> = Vec::new();
        for family in server.chain(registries) {
            // Prometheus rejects a scrape that has a family twice. The first one is kept.
            if families.iter().all(|kept| kept.name() != family.name()) {
                families.push(family);
            }
        }
        families.sort_by(|a, b| a.name().cmp(b.name()));
        let mut text = String::new();
        for family in families {
            // The encoder panics on an untyped metric.
            if family.get_field_type() == MetricType::UNTYPED {
                tracing::warn!(metric = family.name(), "an untyped metric is left out");
            } else if let Err(error) = TextEncoder::new().encode_utf8(&[family], &mut text) {
                tracing::warn!(%error, "a metric is left out");
            }
        }
        text
    }
}

/// The metrics of the connections of a server.
fn server_metrics(server: &CountsReader) -> Vec<MetricFamily> {
    let counts = server.counts();
    let open = u32::try_from(server.connections()).unwrap_or(u32::MAX);
    vec![
        CONNECTIONS.family([([], open.into())]),
        ACCEPTED.family([([], as_float(counts.accepted))]),
        EVICTED.family([([], as_float(counts.evicted))]),
        TIMED_OUT.family([
            (["header"], as_float(counts.timed_out_header)),
            (["idle"], as_float(counts.timed_out_idle)),
            (["write"], as_float(counts.timed_out_write)),
            (["age"], as_float(counts.timed_out_age)),
        ]),
        ACCEPT_FAILURES.family([([], as_float(counts.accept_failures))]),
    ]
}

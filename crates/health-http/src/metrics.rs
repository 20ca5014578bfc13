//! Metrics for Prometheus: a report becomes metric families, which `/metrics` serves as text.

mod validation;

use std::collections::{HashMap, HashSet};
use std::sync::Mutex;
#[cfg(feature = "server")]
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use health_core::extension::{Metric, MetricKind, MetricSample};
use health_core::integration::extension_metrics;
use health_core::model::ReadinessOverride;
use health_core::{Health, NodeStatus, Probe, Report, Status};
use http::{Response, StatusCode};
use prometheus::core::{Collector, Desc};
use prometheus::proto::{self, Counter, Gauge, LabelPair, MetricFamily, MetricType};
use prometheus::{Error, IntCounterVec, Opts, Registry, TEXT_FORMAT, TextEncoder};

use crate::body::Body;
use crate::response;
#[cfg(feature = "server")]
use crate::server::Shared;
use validation::validate;

/// Collects the metrics of one [`Health`] and of all its [extensions](health_core::extension), for an
/// application that has its own registry. `/metrics` of this crate serves them without it.
///
/// | metric | type | value |
/// |---|---|---|
/// | `health_node_info{node_id,version}` | gauge | 1 |
/// | `health_node_status{status}` | gauge | 1 for the current status of the node, 0 for the others |
/// | `health_node_score` | gauge | the weighted mean of the scores of the checks, 0 to 1 |
/// | `health_node_score_status{status}` | gauge | 1 for the [rating](Report::score_status) of the score, 0 for the others |
/// | `health_readiness_override{kind}` | gauge | 1 while `stopping`, `maintenance`, `stalled` or `kept_ready` decides readiness, else 0 |
/// | `health_node_start_time_seconds` | gauge | when the node started, in seconds since 1970 |
/// | `health_probe_passing{probe}` | gauge | 1 if the probe passes, else 0 |
/// | `health_check_status{check,impact,status}` | gauge | 1; only the current status of the check has a series |
/// | `health_check_consecutive_failures{check}` | gauge | unhealthy results in a row, up to the latest |
/// | `health_check_duration_seconds{check}` | gauge | how long the latest run took; absent before the first |
/// | `health_check_runs_total{check,outcome}` | counter | results by `healthy`, `degraded`, `unhealthy`, `timeout`, `panic` |
///
/// The status of a check that is switched off is `disabled`. A check that is unregistered has no
/// series in the next scrape, and the counters of a check that is replaced start at 0.
///
/// Extensions are read at each scrape, so they may be attached later. An invalid or duplicate series of an
/// extension is left out, with one warning.
///
/// # Examples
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
    /// The invalid metrics that were logged.
    warned: Mutex<HashSet<&'static str>>,
}

impl HealthCollector {
    /// Reads from `health`.
    ///
    /// # Errors
    ///
    /// The `prometheus` crate refuses the name of a built-in metric.
    pub fn new(health: &Health) -> Result<Self, Error> {
        // A registry uses descriptions only to detect conflicts of names, so they need no labels.
        let describe =
            |it: Metric| Desc::new(it.name.into(), it.help.into(), Vec::new(), HashMap::new());
        Ok(Self {
            health: health.clone(),
            descriptions: built_in_metrics(health)
                .map(describe)
                .collect::<Result<_, _>>()?,
            warned: Mutex::default(),
        })
    }

    fn valid_extension_metrics(&self) -> Vec<Metric> {
        let (valid, rejected) = validate(extension_metrics(&self.health), |name| {
            name.starts_with("health_http_")
                || self.descriptions.iter().any(|it| it.fq_name == name)
        });
        for metric in rejected {
            if self.warned.lock().is_ok_and(|mut it| it.insert(metric)) {
                tracing::warn!(metric, "an invalid or duplicate series is left out");
            }
        }
        valid
    }
}

impl Collector for HealthCollector {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        built_in_metrics(&self.health)
            .chain(self.valid_extension_metrics())
            .filter(|metric| !metric.samples.is_empty())
            .map(family)
            .collect()
    }
}

fn built_in_metrics(health: &Health) -> impl Iterator<Item = Metric> {
    let report = health.report();
    let node = node_metrics(health, &report);
    node.into_iter().chain(check_metrics(&report))
}

fn node_metrics(health: &Health, report: &Report) -> Vec<Metric> {
    let start_time = report.start_time.duration_since(SystemTime::UNIX_EPOCH);
    let statuses = NodeStatus::ALL
        .iter()
        .map(|it| ([it.as_str()], f64::from(*it == report.status)));
    let ratings = Status::ALL
        .iter()
        .map(|it| ([it.as_str()], f64::from(*it == report.score_status())));
    let probes = Probe::ALL
        .iter()
        .map(|it| ([it.as_str()], f64::from(health.verdict(*it).passing)));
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
    let checks = || report.checks.iter().map(|check| (check.name(), check));
    let statuses = checks().map(|(name, check)| {
        let status = if check.enabled {
            check.status.as_str()
        } else {
            "disabled"
        };
        ([name, check.spec.impact.as_str(), status], 1.0)
    });
    let failures = checks().map(|(name, check)| ([name], as_float(check.consecutive_failures)));
    let durations = checks().filter_map(|(name, it)| Some(([name], it.latency?.as_secs_f64())));
    let runs = checks().flat_map(|(name, check)| {
        let totals = &check.totals;
        [
            ([name, "healthy"], as_float(totals.healthy)),
            ([name, "degraded"], as_float(totals.degraded)),
            ([name, "unhealthy"], as_float(totals.unhealthy)),
            ([name, "timeout"], as_float(totals.timeouts)),
            ([name, "panic"], as_float(totals.panics)),
        ]
    });
    vec![
        Metric::gauge(
            "health_check_status",
            "1 for the current status of the check.",
        )
        .series(["check", "impact", "status"], statuses),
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
        Metric::counter("health_check_runs_total", "Results of the check.")
            .series(["check", "outcome"], runs),
    ]
}

/// Converts a metric without `GaugeVec` and `CounterVec`, which take six times as long for 1,000 checks.
fn family(metric: Metric) -> MetricFamily {
    let series = |sample: MetricSample| {
        let mut series = proto::Metric::default();
        let pairs = sample.labels.into_iter().map(|(name, value)| {
            let mut pair = LabelPair::default();
            pair.set_name(name.to_owned());
            pair.set_value(value);
            pair
        });
        series.set_label(pairs.collect());
        match metric.kind {
            MetricKind::Counter => {
                let mut counter = Counter::default();
                counter.set_value(sample.value);
                series.set_counter(counter);
            }
            MetricKind::Gauge => {
                let mut gauge = Gauge::default();
                gauge.set_value(sample.value);
                series.set_gauge(gauge);
            }
        }
        series
    };
    let mut family = MetricFamily::default();
    family.set_name(metric.name.to_owned());
    family.set_help(metric.help.to_owned());
    family.set_field_type(match metric.kind {
        MetricKind::Counter => MetricType::COUNTER,
        MetricKind::Gauge => MetricType::GAUGE,
    });
    family.set_metric(metric.samples.into_iter().map(series).collect());
    family
}

#[allow(
    clippy::cast_precision_loss,
    reason = "Prometheus has no integers; exact up to 2^53"
)]
fn as_float(count: u64) -> f64 {
    count as f64
}

/// What `/metrics` serves.
#[derive(Debug)]
pub(crate) struct Metrics {
    /// Set once a server of this crate serves the requests.
    #[cfg(feature = "server")]
    server: OnceLock<Arc<Shared>>,
    /// The registry of this crate, then those that the application added.
    registries: Vec<Registry>,
    requests: IntCounterVec,
    #[cfg(feature = "actix")]
    pub(crate) created_on: std::thread::ThreadId,
}

impl Metrics {
    pub(crate) fn new(health: &Health, added: Vec<Registry>) -> Result<Self, Error> {
        let options = Opts::new(
            "health_http_requests_total",
            "Requests answered, by route and status code.",
        );
        let requests = IntCounterVec::new(options, &["route", "code"])?;
        let own = Registry::new();
        own.register(Box::new(HealthCollector::new(health)?))?;
        own.register(Box::new(requests.clone()))?;
        Ok(Self {
            #[cfg(feature = "server")]
            server: OnceLock::new(),
            registries: [own].into_iter().chain(added).collect(),
            requests,
            #[cfg(feature = "actix")]
            created_on: std::thread::current().id(),
        })
    }

    pub(crate) fn count_request(&self, route: &str, code: StatusCode) {
        self.requests
            .with_label_values(&[route, code.as_str()])
            .inc();
    }

    /// Adds the metrics of the server through which the requests come.
    #[cfg(feature = "server")]
    pub(crate) fn add_server(&self, server: Arc<Shared>) {
        self.server.get_or_init(|| server);
    }

    /// Always 200: a scrape that fails because the node is unhealthy would hide the reason.
    pub(crate) fn response(&self) -> Response<Body> {
        response::ok(TEXT_FORMAT, self.text())
    }

    fn text(&self) -> String {
        let mut families: Vec<MetricFamily> = Vec::new();
        #[cfg(feature = "server")]
        if let Some(server) = self.server.get() {
            families.extend(server_metrics(server).into_iter().map(family));
        }
        for family in self.registries.iter().flat_map(Registry::gather) {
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
#[cfg(feature = "server")]
fn server_metrics(server: &Shared) -> Vec<Metric> {
    let counts = server.counts();
    let open = u32::try_from(server.open_connections()).unwrap_or(u32::MAX);
    vec![
        Metric::gauge("health_http_connections", "Open connections.").value(open),
        Metric::counter(
            "health_http_connections_accepted_total",
            "Connections accepted.",
        )
        .value(as_float(counts.accepted)),
        Metric::counter(
            "health_http_connections_evicted_total",
            "Connections closed to make room for newer ones.",
        )
        .value(as_float(counts.evicted)),
        Metric::counter(
            "health_http_connections_timed_out_total",
            "Connections closed at a time limit.",
        )
        .series(
            ["bound"],
            [
                (["header"], as_float(counts.timed_out_header)),
                (["idle"], as_float(counts.timed_out_idle)),
                (["write"], as_float(counts.timed_out_write)),
                (["age"], as_float(counts.timed_out_age)),
            ],
        ),
        Metric::counter(
            "health_http_accept_failures_total",
            "Failures to accept a connection.",
        )
        .value(as_float(counts.accept_failures)),
    ]
}

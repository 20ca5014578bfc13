//! The metrics of a shutdown, for the crate `prometheus`.

use std::sync::{Mutex, PoisonError};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{Gauge, GaugeVec, IntCounter, IntGauge, Opts};

use crate::plan::Phase;
use crate::report::ShutdownReport;
use crate::shutdown::Shutdown;

/// Collects the metrics of a [`Shutdown`]. Register it once.
///
/// | metric | type | meaning |
/// |---|---|---|
/// | `health_shutdown_phase{phase}` | gauge | 1 for the current phase, 0 for the others |
/// | `health_shutdown_elapsed_seconds` | gauge | time since the shutdown began; 0 before |
/// | `health_shutdown_components_left` | gauge | steps that have not ended |
/// | `health_shutdown_critical_failures_total` | counter | critical failures that were confirmed |
/// | `health_shutdown_dry_runs_total` | counter | critical failures that were only logged, in a dry run |
/// | `health_shutdown_vetoes_total` | counter | vetoes of guards |
///
/// ```
/// use health_core::Health;
/// use health_shutdown::{Shutdown, ShutdownCollector};
///
/// let shutdown = Shutdown::of(&Health::new()).install()?;
/// let registry = prometheus::Registry::new();
/// registry.register(Box::new(ShutdownCollector::new(&shutdown)?))?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct ShutdownCollector {
    shutdown: Shutdown,
    phase: GaugeVec,
    elapsed: Gauge,
    steps_left: IntGauge,
    critical_failures: IntCounter,
    dry_runs: IntCounter,
    vetoes: IntCounter,
    /// Held during a scrape. Concurrent scrapes would add the same increase to a counter twice.
    scraping: Mutex<()>,
}

impl ShutdownCollector {
    /// A collector for `shutdown`. Fails only if the crate `prometheus` refuses a name.
    pub fn new(shutdown: &Shutdown) -> Result<Self, prometheus::Error> {
        let opts = |name, help| Opts::new(format!("health_shutdown_{name}"), help);
        let counter = |name, help| IntCounter::with_opts(opts(name, help));
        let elapsed = opts("elapsed_seconds", "Time since the shutdown began.");
        let steps_left = opts("components_left", "Steps that have not ended.");
        Ok(Self {
            shutdown: shutdown.clone(),
            phase: GaugeVec::new(opts("phase", "The phase of the shutdown."), &["phase"])?,
            elapsed: Gauge::with_opts(elapsed)?,
            steps_left: IntGauge::with_opts(steps_left)?,
            critical_failures: counter(
                "critical_failures_total",
                "Critical failures that were confirmed.",
            )?,
            dry_runs: counter("dry_runs_total", "Critical failures that were only logged.")?,
            vetoes: counter("vetoes_total", "Vetoes of guards.")?,
            scraping: Mutex::default(),
        })
    }

    fn collectors(&self) -> [&dyn Collector; 6] {
        [
            &self.phase,
            &self.elapsed,
            &self.steps_left,
            &self.critical_failures,
            &self.dry_runs,
            &self.vetoes,
        ]
    }
}

impl Collector for ShutdownCollector {
    fn desc(&self) -> Vec<&Desc> {
        let collectors = self.collectors().into_iter();
        collectors.flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _scraping = self.scraping.lock().unwrap_or_else(PoisonError::into_inner);
        let report = self.shutdown.report();
        let current = report.as_ref().and_then(|report| report.phase);
        for phase in Phase::ALL {
            let gauge = self.phase.with_label_values(&[phase.as_str()]);
            gauge.set(f64::from(current == Some(phase)));
        }
        let elapsed = report.as_ref().map(|report| report.elapsed);
        self.elapsed.set(elapsed.unwrap_or_default().as_secs_f64());
        let left = report.as_ref().map_or(0, ShutdownReport::steps_left);
        self.steps_left.set(i64::try_from(left).unwrap_or(i64::MAX));
        for (counter, count) in [
            (&self.critical_failures, self.shutdown.critical_failures()),
            (&self.dry_runs, self.shutdown.dry_runs()),
            (&self.vetoes, self.shutdown.vetoes()),
        ] {
            counter.inc_by(count.saturating_sub(counter.get()));
        }
        let collectors = self.collectors().into_iter();
        collectors.flat_map(Collector::collect).collect()
    }
}

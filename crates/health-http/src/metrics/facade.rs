//! Publishes the metrics through the `metrics` facade.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::{io, mem};

use health_core::extension::{Extension, Metric, MetricKind};
use health_core::integration::peek;
use health_core::integration::util::{WeakHealth, lock};
use health_core::{EventKind, Health};

use super::recorder::RecorderWarning;
use super::{collect_weak, update_periodically};

/// Publishes [all metrics](crate::metrics) of the node to the recorder of the `metrics` crate.
///
/// Call this once if the application already exports its metrics through that crate.
///
/// Each version of `metrics` has a separate global recorder, so the feature must match the
/// application's exporter: `metrics` for 0.25, and `metrics024` for 0.24. If both features are
/// enabled, both recorders get the metrics. If no matching recorder has been installed 10 s after
/// this call, one warning is logged.
///
/// The metrics are published now, at each step of the node's lifecycle, and once a second from a
/// dedicated thread, which exits after the node is dropped. This needs no runtime, and the global
/// recorder may be installed later. A second call for the same node has no effect. The series do
/// not name their node, so publish only one node of a process.
///
/// The facade cannot delete a series. When a series no longer exists, for example because its check
/// was unregistered, a gauge becomes NaN and a counter keeps its value. The gauges
/// `health_check_status` and `health_probe_passing` become 0 instead.
///
/// Counters are published as whole numbers. They do not include increments that were published
/// before the recorder was installed.
///
/// # Errors
///
/// Fails if the thread cannot be started.
///
/// # Examples
///
/// ```
/// let health = health_core::Health::new();
/// health_http::metrics::publish(&health)?;
/// # Ok::<(), std::io::Error>(())
/// ```
pub fn publish(health: &Health) -> io::Result<()> {
    const NAME: &str = "health-http-facade";
    let publisher = Publisher {
        node: WeakHealth::new(health),
        published: Arc::default(),
    };
    if health.attach(NAME, publisher.clone()).is_err() {
        return Ok(());
    }
    let periodic = publisher.clone();
    let mut warning = RecorderWarning::new(health);
    let update = move || {
        periodic.update();
        warning.log_if_due();
    };
    update_periodically(health, update).inspect_err(|_| health.detach(NAME))?;

    // A quick shutdown may flush the exporter before the next periodic update.
    let mut last = health.lifecycle();
    let mut events = peek::subscribe(health);
    health.spawn(async move {
        while let Some(event) = events.next().await {
            // An update takes time in proportion to the checks. One for each loss of events would
            // cause the next loss.
            let lifecycle = match &event.kind {
                EventKind::Lifecycle { to, .. } => *to,
                EventKind::Missed { report, .. } => report.lifecycle,
                _ => continue,
            };
            if mem::replace(&mut last, lifecycle) != lifecycle {
                publisher.update();
            }
        }
    });
    Ok(())
}

/// The name and the labels of a series.
type Series = (&'static str, Vec<(&'static str, String)>);

/// A call of the facade, in any of its versions.
#[derive(Clone, Copy)]
enum Call<'a> {
    Describe(&'a Metric),
    Increment(&'a Series, u64),
    Set(&'a Series, f64),
}

/// Makes `call` in each version of the facade that is enabled.
fn record(call: Call<'_>) {
    macro_rules! record_in {
        ($facade:ident) => {
            match call {
                Call::Describe(metric) if metric.kind == MetricKind::Counter => {
                    $facade::describe_counter!(metric.name, metric.help);
                }
                Call::Describe(metric) => $facade::describe_gauge!(metric.name, metric.help),
                Call::Increment((name, labels), rise) => {
                    $facade::counter!(*name, labels).increment(rise)
                }
                Call::Set((name, labels), value) => $facade::gauge!(*name, labels).set(value),
            }
        };
    }
    #[cfg(feature = "metrics")]
    record_in!(metrics);
    #[cfg(feature = "metrics024")]
    record_in!(metrics024);
}

/// What the next update needs to know about a series.
enum Published {
    /// A counter, with its last value.
    Counter(u64),
    Gauge,
}

#[derive(Clone)]
struct Publisher {
    node: WeakHealth,
    /// The series of the last update.
    published: Arc<Mutex<HashMap<Series, Published>>>,
}

#[async_trait::async_trait]
impl Extension for Publisher {
    async fn stop(&self) {
        self.update();
    }
}

impl Publisher {
    /// Writes unchanged series too, because the recorder may be new or may drop idle series.
    fn update(&self) {
        // The node is read under the lock, so that older values never overwrite newer ones.
        let mut published = lock(&self.published);
        let mut previous = mem::take(&mut *published);
        for metric in collect_weak(&self.node) {
            record(Call::Describe(&metric));
            for sample in metric.samples {
                let series = (metric.name, sample.labels);
                let before = previous.remove(&series);
                let current = if metric.kind == MetricKind::Counter {
                    publish_counter(&series, sample.value, before.as_ref())
                } else {
                    record(Call::Set(&series, sample.value));
                    Published::Gauge
                };
                published.insert(series, current);
            }
        }
        for (series, ended) in previous {
            if let Published::Gauge = ended {
                // For most gauges 0 would be a claim, such as "no lag".
                let is_flag = matches!(series.0, "health_check_status" | "health_probe_passing");
                record(Call::Set(&series, if is_flag { 0.0 } else { f64::NAN }));
            }
        }
    }
}

/// Increments a counter by its rise since the last update. `absolute` would ignore a counter that
/// restarted at 0, until it passed its old value.
fn publish_counter(series: &Series, value: f64, before: Option<&Published>) -> Published {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the facade counts in integers"
    )]
    let count = value as u64;
    let rise = match before {
        Some(&Published::Counter(before)) if before <= count => count - before,
        _ => count,
    };
    record(Call::Increment(series, rise));
    Published::Counter(count)
}

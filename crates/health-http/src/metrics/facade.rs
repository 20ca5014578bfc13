//! Publishes the metrics through the facade of the `metrics` crate.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::{io, mem};

use health_core::extension::{Extension, Metric, MetricKind};
use health_core::integration::{WeakHealth, lock};
use health_core::{EventKind, Health};
use metrics::{Label, counter, describe_counter, describe_gauge, gauge};

use super::{collect_weak, update_periodically};

/// Publishes [all metrics](crate::metrics) of the node to the recorder of the `metrics` crate.
///
/// Call this once if the application already exports its metrics through that crate.
///
/// The metrics are published now, at each step of the node's lifecycle, and once a second from a dedicated
/// thread, which exits after the node is dropped. This needs no runtime, and the global recorder may be installed
/// later. A second call for the same node has no effect. The series do not name their node, so publish only
/// one node of a process.
///
/// The facade cannot delete a series. When one ends, `health_check_status` and `health_probe_passing` become 0, any
/// other gauge becomes NaN, and a counter keeps its value. Counters rise in whole numbers, and miss what was
/// published before the recorder was installed.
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
    update_periodically(health, move || periodic.update()).inspect_err(|_| health.detach(NAME))?;
    // A quick shutdown may flush the exporter before the next periodic update.
    let mut events = health.subscribe();
    health.spawn(async move {
        while let Some(event) = events.next().await {
            if let EventKind::Lifecycle { .. } | EventKind::Missed { .. } = event.kind {
                publisher.update();
            }
        }
    });
    Ok(())
}

/// The name and the labels of a series.
type Series = (&'static str, Vec<Label>);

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
            let Metric { name, kind, .. } = metric;
            match kind {
                MetricKind::Counter => describe_counter!(name, metric.help),
                _ => describe_gauge!(name, metric.help),
            }
            for sample in metric.samples {
                let labels = sample.labels.iter().map(Label::from);
                let series: Series = (name, labels.collect());
                let before = previous.remove(&series);
                let current = if kind == MetricKind::Counter {
                    publish_counter(&series, sample.value, before.as_ref())
                } else {
                    gauge!(name, series.1.iter()).set(sample.value);
                    Published::Gauge
                };
                published.insert(series, current);
            }
        }
        for ((name, labels), ended) in previous {
            if let Published::Gauge = ended {
                // For most gauges 0 would be a claim, such as "no lag".
                let is_flag = matches!(name, "health_check_status" | "health_probe_passing");
                gauge!(name, labels).set(if is_flag { 0.0 } else { f64::NAN });
            }
        }
    }
}

/// Increments a counter by its rise since the last update. `absolute` would ignore a counter that restarted at 0, until
/// it passed its old value.
fn publish_counter((name, labels): &Series, value: f64, before: Option<&Published>) -> Published {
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
    counter!(*name, labels.iter()).increment(rise);
    Published::Counter(count)
}

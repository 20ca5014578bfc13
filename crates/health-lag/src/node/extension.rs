//! The monitor as an extension of its node, and its background task.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::extension::{Extension, ExtensionState, Metric, Section};
use tokio::time::{MissedTickBehavior, interval};

use crate::monitor::LagMonitor;
use crate::monitor::shared::lock;
use crate::node::check::worst_first;
use crate::node::logging::AlertLogger;
use crate::node::metrics::metrics;
use crate::node::section::{RecentLags, section};

const TICK: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(crate) struct LagExtension {
    monitor: LagMonitor,
    recent: Arc<Mutex<RecentLags>>,
}

impl LagExtension {
    pub(crate) fn new(monitor: LagMonitor) -> Self {
        Self {
            monitor,
            recent: Arc::default(),
        }
    }

    /// Records the points of the charts, and logs the alerts, so that pushing a sample does neither.
    pub(crate) async fn run(self, mut logger: AlertLogger) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let now = self.monitor.now();
            // Reading the statuses also detects missing samples and due alerts.
            let statuses = worst_first(self.monitor.statuses_at(now));
            lock(&self.recent).observe(now, &statuses);
            logger.write(now);
        }
    }
}

impl Extension for LagExtension {
    fn state(&self, state: &mut ExtensionState) {
        state.lag = state.lag.max(self.monitor.statistics().max);
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics(&self.monitor)
    }

    fn section(&self) -> Option<Section> {
        let section = section(&self.monitor, self.monitor.now(), &mut lock(&self.recent));
        (!section.rows.is_empty()).then_some(section)
    }
}

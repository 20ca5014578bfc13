//! The monitor as an extension of its node, and its background task.

use std::time::Duration;

use health_core::extension::{Extension, Metric, Section};
use health_core::integration::extensions::ExtensionState;
use tokio::time::{MissedTickBehavior, interval};

use crate::monitor::LagMonitor;
use crate::node::logging::AlertLogger;
use crate::node::metrics::metrics;
use crate::node::section::section;

const TICK: Duration = Duration::from_secs(1);

/// Detects missing samples, and logs the alerts, so that pushing a sample does not log.
pub(crate) async fn watch(monitor: LagMonitor, mut logger: AlertLogger) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let now = monitor.now();
        for follower in monitor.followers() {
            follower.inspect_at(now, |_| ());
        }
        logger.write(now);
    }
}

pub(crate) struct LagExtension(pub(crate) LagMonitor);

impl Extension for LagExtension {
    fn state(&self, state: &mut ExtensionState) {
        state.lag = state.lag.max(self.0.statistics().max);
    }

    fn metrics(&self) -> Vec<Metric> {
        metrics(&self.0)
    }

    fn sections(&self) -> Vec<Section> {
        vec![section(&self.0, self.0.now())]
    }
}

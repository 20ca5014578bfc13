//! A part of the node that reports its own health. Its work is simulated.

use std::time::Duration;

use health_core::{Error, Health, ReporterSpec};

const INTERVAL: Duration = Duration::from_secs(10);

/// Runs the worker until the node stops.
pub(crate) fn start(health: &Health) -> Result<(), Error> {
    let spec = ReporterSpec::new("worker").description("a task that reports on itself");
    let reporter = health.reporter(spec.heartbeat(3 * INTERVAL))?;
    health.spawn(async move {
        loop {
            reporter.beat();
            tokio::time::sleep(INTERVAL).await;
        }
    });
    Ok(())
}

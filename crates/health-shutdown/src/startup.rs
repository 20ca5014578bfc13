//! Runs a task that must succeed before the service is ready.

use std::sync::Arc;

use health_core::ReporterSpec;
use health_core::integration::{TaskOutput, catch_panic, error_chain};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::error::Error;
use crate::report::Reason;
use crate::state::Inner;

/// See [`Shutdown::spawn_startup`](crate::Shutdown::spawn_startup).
pub(crate) fn spawn(
    shutdown: &Arc<Inner>,
    runtime: &Handle,
    name: String,
    work: impl Future<Output: TaskOutput> + Send + 'static,
) -> Result<(), Error> {
    let spec = ReporterSpec::new(&name).startup();
    let reporter = shutdown.health.reporter(spec)?;
    let succeeded = CancellationToken::new();
    let previous = shutdown.startup().replace(succeeded.clone());
    let work = catch_panic(|| async {
        if let Some(previous) = previous {
            previous.cancelled_owned().await;
        }
        work.await.into_result().map_err(|it| error_chain(&*it))
    });
    let (mut announced, handle) = (shutdown.announced.subscribe(), Arc::downgrade(shutdown));
    runtime.spawn(async move {
        let fail = |how: String| {
            // The shutdown comes first, because a report writes to the log, which may block.
            if let Some(shutdown) = handle.upgrade() {
                shutdown.begin(Reason::Startup(format!("startup task `{name}` {how}")));
            }
            reporter.set_unhealthy(how);
        };
        let result = tokio::select! {
            biased;
            _ = announced.wait_for(|begun| *begun) => None,
            result = work => Some(result),
        };
        match result {
            Some(Ok(Ok(()))) => {
                reporter.set_healthy();
                succeeded.cancel();
            }
            Some(Ok(Err(error))) => fail(format!("failed: {error}")),
            Some(Err(panic)) => fail(format!("panicked: {panic}")),
            // An abandoned task has no result, so it has not passed.
            None => {
                if let Some(shutdown) = handle.upgrade() {
                    shutdown.log.write(move || {
                        tracing::warn!(
                            task = name,
                            "the startup task is abandoned; workers that wait for it never run"
                        );
                    });
                }
            }
        }
        reporter.freeze();
    });
    Ok(())
}

//! Runs a task that must succeed before the service is ready.

use std::sync::{Arc, Weak};

use health_core::integration::emit;
use health_core::integration::shutdown::startup_gate;
use health_core::integration::util::{catch_panic, lock};
use health_core::worker::TaskOutput;
use health_core::{Reporter, ReporterSpec};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use crate::error::{Error, task_result};
use crate::report::{Failure, Reason};
use crate::state::Inner;

/// See [`Shutdown::spawn_startup`](crate::Shutdown::spawn_startup).
pub(crate) fn spawn(
    shutdown: &Arc<Inner>,
    runtime: &Handle,
    name: String,
    work: impl Future<Output: TaskOutput> + Send + 'static,
) -> Result<(), Error> {
    let spec = ReporterSpec::new(&name).startup();
    let reporter = shutdown.health.register_reporter(spec)?;

    let gate = startup_gate(&shutdown.health);
    if shutdown.run_called.is_completed() {
        // A service that is serving keeps its routes open, even if it has had no request yet.
        gate.try_open();
    }
    gate.add_task();

    let line = format!("waiting for the startup task `{name}`");
    shutdown.log.write(move || emit::info!("{line}"));
    lock(&shutdown.unfinished_startup_tasks).push(name.clone());

    let succeeded = CancellationToken::new();
    let previous = lock(&shutdown.startup).replace(succeeded.clone());
    let work = catch_panic(|| async {
        if let Some(previous) = previous {
            previous.cancelled_owned().await;
        }
        task_result(work.await)
    });

    let mut announced = shutdown.announced.subscribe();
    let handle = Arc::downgrade(shutdown);
    runtime.spawn(async move {
        let result = tokio::select! {
            biased;
            _ = announced.wait_for(|begun| *begun) => None,
            result = work => Some(result),
        };
        if result.is_some()
            && let Some(shutdown) = handle.upgrade()
        {
            lock(&shutdown.unfinished_startup_tasks).retain(|other| *other != name);
        }

        match result {
            Some(Ok(Ok(()))) => {
                // The routes come first, so that a ready node refuses no request.
                if let Some(shutdown) = handle.upgrade() {
                    startup_gate(&shutdown.health).complete_task();
                }
                reporter.set_healthy();
                succeeded.cancel();
            }
            Some(Ok(Err(error))) => fail(&handle, &name, &reporter, "failed", error),
            Some(Err(panic)) => fail(&handle, &name, &reporter, "panicked", panic),
            // An abandoned task has no result, so it has not passed.
            None => {
                if let Some(shutdown) = handle.upgrade() {
                    shutdown.log_abandoned_startup_tasks(|other| other == name);
                }
            }
        }
        reporter.freeze();
    });
    Ok(())
}

/// Begins the shutdown because the task called `name` has failed, and shows the failure in its
/// check.
fn fail(shutdown: &Weak<Inner>, name: &str, reporter: &Reporter, how: &str, error: String) {
    let failure = Failure {
        summary: format!("startup task `{name}` {how}"),
        error: Some(error),
    };
    let Some(shutdown) = shutdown.upgrade() else {
        return reporter.report(failure.outcome());
    };
    shutdown.begin(failure.cause(Reason::Startup, None));
    shutdown.report_failure(reporter, &failure, Reason::Startup);
}

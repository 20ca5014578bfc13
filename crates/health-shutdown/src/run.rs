//! Runs a shutdown: one phase after the other, each step in a separate task.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use health_core::integration::{catch_panic, error_chain, warn_if_unstarted};
use health_core::model::Phase;
use tokio::time::{sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::Dispatch;
use tracing::instrument::WithSubscriber;

use crate::clock;
use crate::log::BackgroundLog;
use crate::plan::{StepLimits, TimeLeft};
use crate::progress::{ReportWriter, ShutdownProgress, StepId};
use crate::report::{Reason, ShutdownReport, StepResult};
use crate::state::Inner;
use crate::step::{Step, StepContext};

/// How long the shutdown waits for its last log lines.
const LOG_TIMEOUT: Duration = Duration::from_millis(50);
/// How long the node may take to stop, which includes leaving a cluster.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the process may take to exit after a hang. A runtime that is dropped waits for blocked threads.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// See [`Shutdown::run`](crate::Shutdown::run).
pub(crate) async fn run(shutdown: &Inner) -> ShutdownReport {
    shutdown
        .run_called
        .call_once(|| warn_about_wiring(shutdown));
    let progress = shutdown.begun.wait().await;
    let run = || async {
        run_phases(shutdown, progress).await;
        stop_node(shutdown, progress).await;
        if !progress.claim_report(ReportWriter::Service) {
            // The watchdog writes the report and ends the process.
            std::future::pending::<()>().await;
        }
        shutdown.output.write_report(progress);
        if shutdown.workers.has_hung.load(Ordering::Relaxed) {
            shutdown.exit_within(EXIT_TIMEOUT, progress);
        }
    };
    shutdown.ended.get_or_init(run).await;
    progress.report()
}

/// Warns about settings that have no effect. By now the program has registered its checks.
fn warn_about_wiring(shutdown: &Inner) {
    warn_if_unstarted(&shutdown.health);
    if let Some(policy) = &shutdown.policy
        && let Some(problem) = policy.problem(&shutdown.health.report())
    {
        shutdown.log.write(move || tracing::warn!("{problem}"));
    }
}

/// Runs the steps, at most until the deadline of the shutdown.
async fn run_phases(shutdown: &Inner, progress: &Arc<ShutdownProgress>) {
    let _intake = IntakeGuard(shutdown);
    progress.update(|report, _| report.run_called = true);
    let drain_delay = drain_delay(shutdown, progress);
    let deadline = progress.began + shutdown.deadline;
    for phase in Phase::ALL {
        let phase_start = clock::instant();
        if phase_start >= deadline && !shutdown.plan().is_empty() {
            break;
        }
        progress.update(|report, _| report.phase = Some(phase));
        if phase == Phase::StopIntake {
            shutdown.close_intake();
        }
        let phase_end = shutdown
            .phase_deadlines
            .get(&phase)
            .map(|limit| phase_start + *limit);
        let drains = (phase == Phase::DrainInFlight).then_some(Duration::MAX);
        let next_steps = || shutdown.plan().next_steps(phase);
        while let Some(steps) = next_steps() {
            let now = clock::instant();
            let left = TimeLeft {
                deadline: shutdown.deadline,
                overall: deadline.saturating_duration_since(now),
                in_phase: phase_end.map(|end| end.saturating_duration_since(now)),
                has_later_steps: !shutdown.plan().is_empty(),
            };
            let running = FuturesUnordered::new();
            for (id, step) in steps {
                let limits = left.limits(step.deadline, step.drains.or(drains));
                running.push(run_step(step, id, now, limits, progress, &shutdown.log));
            }
            running.collect::<()>().await;
        }
        if phase == Phase::DrainDelay && !drain_delay.is_zero() {
            sleep_until((phase_start + drain_delay).min(deadline).into()).await;
        }
    }
    progress.update(|report, elapsed| report.finish(elapsed >= shutdown.deadline));
}

/// How long the service still serves everything.
fn drain_delay(shutdown: &Inner, progress: &ShutdownProgress) -> Duration {
    // A service at a terminal has no load balancer. Process managers may send SIGINT too.
    if progress.reason == Reason::Signal("SIGINT") && io::stdin().is_terminal() {
        return Duration::ZERO;
    }
    // Readiness may have failed long ago, during a slow initialisation.
    shutdown.drain_delay.saturating_sub(progress.elapsed())
}

/// Stops the servers if the phases end, or are cancelled, before they have done so.
struct IntakeGuard<'a>(&'a Inner);

impl Drop for IntakeGuard<'_> {
    fn drop(&mut self) {
        self.0.close_intake();
    }
}

/// Stops the checks, tasks and extensions of the node.
async fn stop_node(shutdown: &Inner, progress: &ShutdownProgress) {
    // The node logs on this thread, which must not wait for a blocked log.
    let log = if shutdown.log.flush(LOG_TIMEOUT) {
        Dispatch::default()
    } else {
        Dispatch::none()
    };
    let left = shutdown.deadline.saturating_sub(progress.elapsed());
    let stop = shutdown.health.stop().with_subscriber(log);
    let _ = timeout(STOP_TIMEOUT.min(left), stop).await;
}

/// Runs a step and reports how it ended. It is skipped if no time is left.
#[allow(clippy::disallowed_methods, reason = "the task ends with the step")]
async fn run_step(
    step: Step,
    id: StepId,
    now: Instant,
    limits: StepLimits,
    progress: &Arc<ShutdownProgress>,
    log: &BackgroundLog,
) {
    if limits.abort.is_zero() {
        return;
    }
    progress.update_step(id, |report, elapsed| report.started = Some(elapsed));
    let (deadline, abort_at) = (now + limits.cancel, now + limits.abort);
    let token = CancellationToken::new();
    let cx = StepContext {
        token: token.clone(),
        deadline,
        progress: Arc::clone(progress),
        step: id,
    };
    let mut task = AbortOnDropHandle::new(tokio::spawn(async {
        // An error may block or panic when it is displayed.
        let run = || async { (step.run)(cx).await.map_err(|error| error_chain(&*error)) };
        match catch_panic(run).await {
            Ok(Ok(())) => (StepResult::Done, None),
            Ok(Err(error)) => (StepResult::Failed, Some(error)),
            Err(panic) => (StepResult::Panicked, Some(panic)),
        }
    }));

    let name = || progress.redact(&step.name);
    let mut ended = timeout_at(deadline.into(), &mut task).await;
    let is_late = ended.is_err();
    if is_late {
        token.cancel();
        let step = name();
        log.write(move || tracing::warn!(step, "the step has reached its deadline"));
        ended = timeout_at(abort_at.into(), &mut task).await;
    }
    let (result, error) = match ended {
        Ok(Ok((StepResult::Done, _))) if is_late => (StepResult::Late, None),
        Ok(Ok(ended)) => ended,
        // The task is aborted when its handle is dropped.
        _ => (StepResult::Aborted, None),
    };
    let error = error.map(|error| progress.redact(&error));
    if result == StepResult::Aborted && limits.is_overall {
        progress.update(|report, _| report.overrun_by([name()]));
    }
    progress.update_step(id, |report, elapsed| {
        report.elapsed = report
            .started
            .map(|started| elapsed.saturating_sub(started));
        report.result = Some(result);
        report.error.clone_from(&error);
    });
    if !result.is_success() {
        let (step, result) = (name(), result.as_str());
        log.write(move || tracing::error!(step, result, error, "the step did not succeed"));
    }
}

//! Runs a plan: one phase after the other, each step in a task of its own.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::stream::{FuturesUnordered, StreamExt};
use health_core::integration::{catch_panic, error_chain};
use tokio::time::{sleep_until, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::clock;
use crate::log::BackgroundLog;
use crate::plan::{Phase, Plan, step_deadlines};
use crate::progress::{ShutdownProgress, StepId};
use crate::report::{StepReport, StepResult};
use crate::shutdown::Inner;
use crate::step::{Step, StepContext};

/// Runs the steps of `plan`, at most until the deadline of the shutdown.
///
/// If the future is dropped, the running steps are aborted.
pub(crate) async fn run(shutdown: &Inner, progress: &Arc<ShutdownProgress>, mut plan: Plan) {
    let steps = plan
        .steps()
        .map(|(phase, step)| StepReport::new(&step.name, phase));
    let steps = steps.collect();
    progress.update(|report, _| report.steps = steps);

    // If the servers have stopped taking requests, the drain delay is over.
    let drain_delay = if shutdown.intake_closed.is_cancelled() {
        Duration::ZERO
    } else {
        shutdown.drain_delay(progress)
    };
    let deadline = progress.began + shutdown.deadline;
    let mut ids = 0..;
    for phase in Phase::ALL {
        let phase_start = clock::instant();
        if phase_start >= deadline && !plan.is_empty() {
            break;
        }
        progress.update(|report, elapsed| {
            report.phase = Some(phase);
            report.phase_starts.insert(phase, elapsed);
        });
        shutdown
            .log
            .write(move || tracing::info!(%phase, "shutdown phase begins"));
        if phase == Phase::StopIntake {
            shutdown.close_intake();
        }
        let limit = plan.phase_deadline(phase);
        let phase_end = limit.map_or(deadline, |limit| deadline.min(phase_start + limit));
        while let Some(steps) = plan.next_steps(phase) {
            let running: FuturesUnordered<_> = steps
                .into_iter()
                .zip(&mut ids)
                .map(|(step, id)| run_step(step, id, limit, phase_end, progress, &shutdown.log))
                .collect();
            running.collect::<()>().await;
        }
        if phase == Phase::DrainDelay {
            sleep_until((phase_start + drain_delay).min(deadline).into()).await;
        }
    }
    progress.update(|report, elapsed| report.finish(elapsed >= shutdown.deadline));
}

/// Runs a step and reports how it ended. It is skipped if the time of its phase is up.
#[allow(clippy::disallowed_methods, reason = "the task ends with the step")]
async fn run_step(
    step: Step,
    id: StepId,
    phase_deadline: Option<Duration>,
    phase_end: Instant,
    progress: &Arc<ShutdownProgress>,
    log: &BackgroundLog,
) {
    let now = clock::instant();
    if now >= phase_end {
        return;
    }
    progress.update_step(id, |report, elapsed| report.started = Some(elapsed));
    let limit = step.deadline.or(phase_deadline);
    let (deadline, abort_at) = step_deadlines(limit, now, phase_end);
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

    let name = step.name;
    let mut ended = timeout_at(deadline.into(), &mut task).await;
    let is_late = ended.is_err();
    if is_late {
        token.cancel();
        let step = name.clone();
        log.write(move || tracing::warn!(step, "the step has reached its deadline"));
        ended = timeout_at(abort_at.into(), &mut task).await;
    }
    let (result, error) = match ended {
        Ok(Ok((StepResult::Done, _))) if is_late => (StepResult::Late, None),
        Ok(Ok(ended)) => ended,
        // The task is aborted when its handle is dropped.
        _ => (StepResult::Aborted, None),
    };
    progress.update_step(id, |report, elapsed| {
        report.elapsed = report
            .started
            .map(|started| elapsed.saturating_sub(started));
        report.result = Some(result);
        report.error.clone_from(&error);
    });
    if !result.is_success() {
        let result = result.as_str();
        log.write(move || tracing::error!(step = name, result, error, "the step did not succeed"));
    }
}

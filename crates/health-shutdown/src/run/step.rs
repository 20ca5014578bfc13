//! Runs one step within its limits, and explains why it was aborted.

use std::sync::Arc;
use std::time::{Duration, Instant};

use health_core::integration::emit;
use health_core::integration::util::{HumanDuration, catch_panic};
use health_core::integration::workers::{Action, FailedAttempt};
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::error::task_result;
use crate::plan::{Setting, StepLimits};
use crate::progress::{ShutdownProgress, StepId};
use crate::report::StepResult;
use crate::state::Inner;
use crate::step::{Step, StepContext};

/// The remedy for a worker that waits outside of an attempt. More time would not end its wait.
const KEPT_SENDER: &str =
    "if its channel still had a sender, drop that sender or use `Worker::recv`";

/// Runs a step and reports how it ended. It is skipped if no time is left.
#[allow(clippy::disallowed_methods, reason = "the task ends with the step")]
pub(super) async fn run_step(
    shutdown: &Inner,
    progress: &Arc<ShutdownProgress>,
    step: Step,
    id: StepId,
    now: Instant,
    limits: StepLimits,
) {
    if limits.abort.is_zero() {
        return;
    }

    let held_up_by = held_up_by(progress, limits.abort);
    progress.update_step(id, |report, elapsed| report.started = Some(elapsed));

    let deadline = now + limits.cancel;
    let abort_at = now + limits.abort;
    let token = CancellationToken::new();
    let cx = StepContext {
        token: token.clone(),
        deadline,
        progress: Arc::clone(progress),
        step: id,
    };
    let mut task = AbortOnDropHandle::new(tokio::spawn(async {
        // An error may block or panic when it is displayed.
        match catch_panic(|| async { task_result((step.run)(cx).await) }).await {
            Ok(Ok(())) => (StepResult::Done, None),
            Ok(Err(error)) => (StepResult::Failed, Some(error)),
            Err(panic) => (StepResult::Panicked, Some(panic)),
        }
    }));

    let mut ended = timeout_at(deadline.into(), &mut task).await;
    let is_late = ended.is_err();
    if is_late {
        token.cancel();
        ended = timeout_at(abort_at.into(), &mut task).await;
    }
    let (result, error) = match ended {
        Ok(Ok((StepResult::Done, _))) if is_late => (StepResult::Late, None),
        Ok(Ok(ended)) => ended,
        // The task is aborted when its handle is dropped.
        _ => (StepResult::Aborted, None),
    };

    let name = progress.redact(&step.name);
    let mut error = error.map(|error| progress.redact(&error));
    let mut public_error = None;
    if result == StepResult::Aborted {
        if step.task.is_some() && step.worker.is_none() {
            shutdown.tasks.record_cut();
        }

        let held_up_by = held_up_by.filter(|_| limits.is_overall);
        if limits.is_overall {
            // The report does not blame a step that an earlier one has held up.
            let blamed = held_up_by.is_none().then(|| name.clone());
            progress.update(|report, _| report.overrun_by(blamed));
        }

        let advice = advice(limits.set_by, step.drains.is_some());
        let mut quote = None;
        let explanation = if let Some(worker) = step.worker {
            let worker = AbortedWorker {
                action: worker.running_action(),
                failure: worker.last_failure(),
                has_ended: step.task.is_some_and(|task| task.is_finished()),
                held_up_by,
                follows_aborted_server: progress.has_aborted_server(),
            };
            let explanation = worker.explain(advice);
            quote = worker.failure.map(|failure| failure.error);
            explanation
        } else {
            match (held_up_by, step.abort_hint) {
                (Some(cause), _) => format!("{cause}; {advice}"),
                (None, Some(hint)) => format!("{hint}; otherwise, {advice}"),
                (None, None) => advice.to_owned(),
            }
        };
        error = Some(match quote {
            Some(quote) => format!("{explanation}: {quote}"),
            None => explanation.clone(),
        });
        public_error = Some(explanation);
    }

    let mut repeats_reason = false;
    progress.update_step(id, |report, elapsed| {
        report.elapsed = report
            .started
            .map(|started| elapsed.saturating_sub(started));
        report.result = Some(result);
        report.error.clone_from(&error);
        report.public_error = public_error;
        repeats_reason = report.repeats_failure_of(progress.failed_task);
    });

    if result != StepResult::Done && !repeats_reason {
        let ended = result.predicate();
        let log = &shutdown.log;
        if result.is_success() {
            log.write(move || emit::warn!(step = name, "a shutdown step {ended}"));
        } else {
            log.write(move || emit::error!(step = name, error, "a shutdown step {ended}"));
        }
    }
}

/// Names the setting that would have given an aborted step more time.
fn advice(setting: Setting, has_timeout: bool) -> &'static str {
    match setting {
        Setting::Step if has_timeout => "to give it more time, raise its timeout",
        Setting::Step => "to give it more time, set a longer `deadline` on the step",
        Setting::Phase => "to give it more time, raise the `phase_deadline`",
        Setting::Shutdown => "to give it more time, raise the shutdown's `deadline`",
    }
}

/// What a worker was doing when its step was aborted.
struct AbortedWorker {
    action: Option<Action>,
    failure: Option<FailedAttempt>,
    has_ended: bool,
    /// See [`held_up_by`].
    held_up_by: Option<String>,
    follows_aborted_server: bool,
}

impl AbortedWorker {
    /// Explains the abort. If the worker was failing, the text ends with the action that failed,
    /// and leaves out the error.
    fn explain(&self, advice: &str) -> String {
        let location = match self.action {
            Some(action) => &format!("was in an attempt to {action}"),
            None if self.has_ended => "had ended, but a clone of its `Worker` remained",
            None => "was outside of an attempt",
        };
        let cause = match &self.held_up_by {
            Some(cause) => format!("{cause}; the worker {location}"),
            None => format!("the worker {location}"),
        };

        let is_waiting = !self.has_ended && self.action.is_none();
        match &self.failure {
            // No advice, because an outage can outlast any deadline.
            Some(failure) => format!("{cause}; it had failed to {}", failure.action),
            // A connection outlives the step of a server that does not own it.
            None if is_waiting && self.follows_aborted_server => {
                format!("{cause}; {KEPT_SENDER}; an open connection may still hold a sender")
            }
            // The worker had little time, so its other waits may be correct.
            None if is_waiting && self.held_up_by.is_some() => format!("{cause}; {KEPT_SENDER}"),
            None if is_waiting => {
                format!("{cause}; {KEPT_SENDER}; end any other wait with `until_stopped`")
            }
            None => format!("{cause}; {advice}"),
        }
    }
}

/// Names an earlier step that took longer than the time that is `left`. If the deadline cuts off
/// the next step, the earlier one is the cause.
fn held_up_by(progress: &ShutdownProgress, left: Duration) -> Option<String> {
    let (name, took) = progress.slowest_step().filter(|(_, took)| *took > left)?;
    let left = HumanDuration::compared(left, took);
    let took = HumanDuration::compared(took, left.0);
    Some(format!("had only {left}, because `{name}` took {took}"))
}

//! Calls a job once: drops it when its time is up or the lease is lost, and stops it for a handover.
//!
//! A method that returns an `Option` returns `None` when the term is over.

use std::future::{pending, ready};
use std::time::Duration;

use health_core::CheckStatus;
use health_core::integration::{HangDetector, WorkerControl, catch_panic, error_chain};
use humantime::format_duration;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::context::{Context, NAME};
use super::job::Job;
use super::job_status::JobState;

/// A job logs at most one failure in this time. With a shorter period, it does not log its successes.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// How a call of a job has ended.
pub(super) enum Exit {
    Succeeded,
    Failed {
        /// What happened, such as `panicked`.
        what: String,
        /// The text of the error or the panic, which only the log shows.
        error: Option<String>,
    },
    /// The job has stopped for a handover before its work was done.
    Interrupted {
        /// The text of the error that it returned; `None` if it was dropped.
        error: Option<String>,
    },
}

impl Exit {
    fn failed(what: impl Into<String>, error: Option<String>) -> Self {
        let what = what.into();
        Self::Failed { what, error }
    }
}

pub(super) struct Runner<'a> {
    pub(super) context: &'a Context,
    pub(super) publisher: JobPublisher<'a>,
    pub(super) job: Job,
    /// The latest call. It is a separate task, so that a job that blocks its thread is detected too.
    task: JoinSet<Result<Option<Exit>, String>>,
    /// When a failure was last logged.
    logged_at: Option<Duration>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(context: &'a Context, name: &'a str, job: Job) -> Self {
        Self {
            context,
            publisher: JobPublisher { context, name },
            job,
            task: JoinSet::new(),
            logged_at: None,
        }
    }

    /// Calls the job. If the job has not returned, its task is about to drop it; [`join`](Self::join) waits for that.
    pub(super) async fn call(&mut self, epoch: u64) -> Option<Exit> {
        let (context, publisher, limit) = (self.context, self.publisher, self.job.timeout);
        let (leadership, is_periodic) = (&context.leadership, self.job.period.is_some());
        let control = WorkerControl::default();
        let panicked = |panic| Some(Exit::failed("panicked", Some(panic)));
        let worker = control.worker(None);
        let work = catch_panic(|| ready((self.job.work)(worker, epoch, leadership.clone()))).await;
        // Ends the task when this call returns. An abort would drop the job outside of `catch_panic`.
        let (_cancel, cancelled) = oneshot::channel::<()>();
        let (ended, term) = (leadership.clone().ended(epoch), leadership.clone());
        // Dropping the job may panic too, so that happens within `catch_panic`.
        self.task.spawn(catch_panic(move || async move {
            let work = match work {
                Ok(work) => work,
                Err(panic) => return panicked(panic),
            };
            tokio::select! {
                biased;
                () = ended => None,
                _ = cancelled => None,
                result = work => Some(match result {
                    Ok(()) => Exit::Succeeded,
                    Err(error) if term.may_work(epoch) => {
                        Exit::failed("returned an error", Some(error_chain(&*error)))
                    }
                    Err(error) => Exit::Interrupted { error: Some(error_chain(&*error)) },
                }),
            }
        }));
        let overrun = async {
            if is_periodic {
                sleep(limit).await;
                return format!("exceeded its timeout of {}", format_duration(limit));
            }
            let mut detector = HangDetector::new(limit);
            while !detector.observe(control.beats()) {
                sleep(detector.tick()).await;
            }
            format!("made no progress for {}", format_duration(limit))
        };
        let handover = async {
            leadership.stop_requested(epoch).await;
            control.stop();
            let _ = timeout(limit, leadership.drop_requested()).await;
        };
        let report_delay = async {
            leadership.stop_requested(epoch).await;
            sleep(context.timings.lease).await;
            publisher.set_problem("is delaying the handover");
            pending().await
        };
        let exit = tokio::select! {
            biased;
            Some(Ok(exit)) = self.task.join_next() => exit.unwrap_or_else(panicked),
            what = overrun => Some(Exit::failed(what, None)),
            () = handover => Some(Exit::Interrupted { error: None }),
            never = report_delay => never,
        };
        let was_dropped = exit.is_none() || !self.task.is_empty();
        if was_dropped
            && leadership.is_retiring()
            && let Some(job) = context.jobs().get_mut(publisher.name)
        {
            job.was_dropped = true;
        }
        self.record(exit.as_ref());
        exit
    }

    /// Counts and logs the end of a call.
    fn record(&mut self, exit: Option<&Exit>) {
        let (job, now) = (self.job.name.as_str(), self.context.clock.now());
        let result = match exit {
            Some(Exit::Succeeded) => {
                if self.job.period.is_none_or(|period| period >= LOG_INTERVAL) {
                    tracing::info!(job, "the job succeeded");
                }
                "succeeded"
            }
            Some(Exit::Failed { what, error }) => {
                if self.logged_at.is_none_or(|at| now >= at + LOG_INTERVAL) {
                    self.logged_at = Some(now);
                    let error = error.as_ref().map(|text| self.context.redaction.line(text));
                    self.publisher.log_failure(what, error);
                }
                "failed"
            }
            Some(Exit::Interrupted { error: Some(error) }) => {
                let error = self.context.redaction.line(error);
                tracing::info!(job, error, "the job stopped for a handover");
                "interrupted"
            }
            Some(Exit::Interrupted { error: None }) => {
                tracing::warn!(
                    job,
                    "cancelled the job, because it did not stop in time for a handover"
                );
                "interrupted"
            }
            None => {
                tracing::warn!(
                    job,
                    "cancelled the job, because this member is no longer the leader"
                );
                "interrupted"
            }
        };
        self.publisher.count(result);
    }

    /// Waits until the last call is dropped. If that takes a lease, the job blocks its thread, and the member steps down.
    pub(super) async fn join(&mut self, epoch: u64) -> Option<()> {
        let (leadership, lease) = (&self.context.leadership, self.context.timings.lease);
        if timeout(lease, self.task.join_next()).await.is_ok() {
            return Some(());
        }
        tracing::error!(
            job = self.job.name,
            "the job is blocking its thread and cannot be cancelled; stepping down"
        );
        if leadership.may_work(epoch) {
            leadership.step_down();
        }
        None
    }

    /// Waits for a call of an earlier term that still blocks its thread, because calls must not overlap. The member
    /// does not step down again, which would keep interrupting its other jobs.
    pub(super) async fn wait_for_blocked_thread(&mut self, epoch: u64) -> Option<()> {
        if self.task.try_join_next().is_none() && !self.task.is_empty() {
            self.publisher.set_problem("is blocking its thread");
            let unblocked = self.task.join_next();
            self.context.leadership.during(epoch, unblocked).await?;
            self.publisher.clear_problem();
        }
        Some(())
    }
}

/// Publishes the state of one job in this member's heartbeat.
#[derive(Clone, Copy)]
pub(super) struct JobPublisher<'a> {
    context: &'a Context,
    pub(super) name: &'a str,
}

impl JobPublisher<'_> {
    /// Changes the state. A change of its problem is announced at once, and any other with the next heartbeat.
    pub(super) fn update(self, change: impl FnOnce(&mut JobState)) {
        if let Some(job) = self.context.jobs().get_mut(self.name) {
            let before = job.state.fault().cloned();
            change(&mut job.state);
            if job.state.fault() != before.as_ref() {
                self.context.wake_heartbeats.notify_one();
                self.context.wake_election.notify_one();
            }
        }
    }

    /// Logs a failure once. If it is about to degrade the check `cluster`, the line of that check has the error.
    fn log_failure(self, what: &str, error: Option<String>) {
        let is_healthy = self.context.check_is(NAME, CheckStatus::Healthy);
        let mut jobs = self.context.jobs();
        let is_first = is_healthy && jobs.values().all(|job| job.unlogged_error.is_none());
        if let Some(job) = jobs.get_mut(self.name).filter(|_| is_first) {
            job.unlogged_error = error;
        } else {
            drop(jobs);
            tracing::error!(job = self.name, error, "the job {what}");
        }
    }

    /// Counts a round with this `result`.
    pub(super) fn count(self, result: &str) {
        let mut jobs = self.context.jobs();
        let job = jobs.get_mut(self.name);
        if let Some(count) = job.and_then(|job| job.round_counts.get_mut(result)) {
            *count += 1;
        }
    }

    pub(super) fn set_problem(self, what: &str) {
        self.update(|state| state.problem = Some(self.here(what)));
    }

    pub(super) fn clear_problem(self) {
        self.update(|state| state.problem = None);
    }

    /// Adds this member's name to `what`.
    pub(super) fn here(self, what: &str) -> String {
        format!("{what} on `{}`", self.context.me.name)
    }
}

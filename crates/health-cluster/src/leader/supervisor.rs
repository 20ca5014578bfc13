//! Runs a job while this member leads: restarts it after a failure, detects a hang, and stops it for a handover.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use health_core::integration::{
    HangDetector, TaskOutput, Worker, WorkerControl, catch_panic, error_chain,
};
use health_core::{Health, Probe};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::jobs::Job;
use crate::shared::{ElectionCommand, Shared};

const STARTUP_POLL: Duration = Duration::from_millis(50);

pub(crate) struct Supervisor {
    pub(crate) shared: Arc<Shared>,
    pub(crate) name: String,
    pub(crate) timeout: Duration,
}

/// How a run of a job has ended.
enum Exit {
    /// The job has succeeded.
    Done,
    /// The job has returned an error or panicked, with this text.
    Failed(String),
    Hung,
    /// The job has returned for a handover, or was not started because of one. That clears no earlier failure.
    Stopped,
    /// The job did not return in time for a handover.
    Overdue,
    /// The lease has ended.
    Deposed,
}

impl Supervisor {
    /// Runs `work` in each term, until the membership ends.
    pub(crate) async fn run<W>(self, mut work: impl FnMut(Worker, u64) -> W)
    where
        W: Future<Output: TaskOutput> + Send + 'static,
    {
        let (shared, job) = (&self.shared, self.name.as_str());
        let mut leadership = shared.lease.clone();
        // Like a worker, a job waits for startup tasks such as a migration.
        let is_starting = |health: Health| !health.verdict(Probe::Startup).passing;
        while shared.health.upgrade().is_some_and(is_starting) {
            sleep(STARTUP_POLL).await;
        }
        // A separate task, so that a job that blocks its thread is detected too.
        let mut task = JoinSet::new();
        while let Some(epoch) = leadership.next_term().await {
            match self.run_once(&mut work, epoch, &mut task).await {
                Exit::Done => {
                    tracing::info!(job, "the leader's job is done for this term");
                    shared
                        .lock()
                        .jobs
                        .insert(job.to_owned(), Job::new(self.timeout));
                }
                Exit::Failed(error) => {
                    let (error, backoff) = (shared.redaction.line(&error), self.fail(false));
                    tracing::error!(job, error, ?backoff, "the leader's job failed");
                    let _ = timeout(backoff, leadership.wait_for_change(epoch)).await;
                    continue;
                }
                Exit::Hung => {
                    let timeout = self.timeout;
                    tracing::error!(
                        job,
                        ?timeout,
                        "the leader's job is hung (no call of `beat` or `idle`); stepping down"
                    );
                    if leadership.epoch() == Some(epoch) {
                        shared.send(ElectionCommand::StepDown);
                    }
                }
                Exit::Stopped => {}
                Exit::Overdue => {
                    tracing::warn!(
                        job,
                        "the leader's job was asked to stop, but did not return in time; it was dropped"
                    );
                }
                // The job runs again if the term was extended at the last moment.
                Exit::Deposed => continue,
            }
            // A second run beside one that still blocks its thread would block another thread.
            while timeout(shared.timings.lease, task.join_next())
                .await
                .is_err()
            {
                self.fail(true);
            }
            leadership.wait_for_change(epoch).await;
        }
    }

    async fn run_once<W>(
        &self,
        work: &mut impl FnMut(Worker, u64) -> W,
        epoch: u64,
        task: &mut JoinSet<Result<Exit, String>>,
    ) -> Exit
    where
        W: Future<Output: TaskOutput> + Send + 'static,
    {
        let leadership = &self.shared.lease;
        let Some(_working) = leadership.begin_work(epoch).await else {
            return Exit::Stopped;
        };
        let panicked = |panic| Exit::Failed(format!("panicked: {panic}"));
        let control = WorkerControl::default();
        let work = match catch_panic(|| ready(work(control.worker(None), epoch))).await {
            Ok(work) => work,
            Err(panic) => return panicked(panic),
        };
        let (cancel, cancelled) = oneshot::channel::<()>();
        let ended = leadership.clone().ended(epoch);
        // Dropping the job may panic too, so that happens within `catch_panic`.
        task.spawn(catch_panic(|| async {
            tokio::select! {
                biased;
                () = ended => Exit::Deposed,
                _ = cancelled => Exit::Overdue,
                output = work => match output.into_result() {
                    Ok(()) => Exit::Done,
                    Err(error) => Exit::Failed(error_chain(&*error)),
                },
            }
        }));
        let handover = async {
            leadership.stop_requested(epoch).await;
            control.stop();
            let _ = timeout(self.timeout, leadership.drop_requested()).await;
        };
        let hang = async {
            let mut detector = HangDetector::new(self.timeout);
            while !detector.observe(control.beats()) {
                sleep(detector.tick()).await;
            }
        };
        let exit = tokio::select! {
            biased;
            Some(Ok(exit)) = task.join_next() => match exit.unwrap_or_else(panicked) {
                Exit::Done if control.worker(None).is_stopping() => Exit::Stopped,
                exit => exit,
            },
            () = handover => Exit::Overdue,
            () = hang => {
                self.fail(true);
                Exit::Hung
            }
        };
        drop(cancel);
        let is_dropped = matches!(exit, Exit::Hung | Exit::Overdue | Exit::Deposed);
        if is_dropped && *self.shared.commands.borrow() >= ElectionCommand::Retire {
            self.shared.lock().dropped_job = Some(self.name.clone());
        }
        // A job that blocks its thread cannot be dropped.
        let _ = timeout(self.shared.timings.lease, task.join_next()).await;
        exit
    }

    /// Records and publishes a failure, and returns the backoff.
    fn fail(&self, has_hung: bool) -> Duration {
        let shared = &self.shared;
        let mut state = shared.lock();
        let job = state.jobs.entry(self.name.clone()).or_default();
        shared.wake_heartbeats.notify_one();
        shared.wake_election.notify_one();
        job.fail(has_hung, shared.timings.lease, shared.clock.now())
    }
}

//! Runs a job in each term of this member, and restarts an endless job after a failure.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use health_core::{Health, Probe};
use tokio::time::sleep;

use super::context::Context;
use super::job::Job;
use super::job_status::JobState;
use super::periodic;
use super::runner::{Exit, Runner};

const STARTUP_POLL: Duration = Duration::from_millis(50);
/// An endless job has recovered when it has run this much longer than its timeout.
const RECOVERY: Duration = Duration::from_secs(60);

/// Runs `job` until the membership ends.
pub(crate) async fn run(context: Arc<Context>, job: Job) {
    // Like a worker, a job waits for startup tasks such as a migration.
    let is_starting = |health: Health| !health.verdict(Probe::Startup).passing;
    while context.health.upgrade().is_some_and(is_starting) {
        sleep(STARTUP_POLL).await;
    }
    let (leadership, name) = (&context.leadership, job.name.clone());
    let mut runner = Runner::new(&context, &name, job);
    while let Some(epoch) = leadership.next_term().await {
        // After `None` the same term may follow, if it was extended at the last moment.
        if lead(&mut runner, epoch).await.is_some() {
            leadership.wait_for_change(epoch).await;
        }
        runner
            .publisher
            .update(|state| *state = JobState::default());
    }
}

/// Runs the job in one term. Returns `None` when the term is over, and `Some` when the job has nothing more to do in it.
async fn lead(runner: &mut Runner<'_>, epoch: u64) -> Option<()> {
    runner.wait_for_blocked_thread(epoch).await?;
    match runner.job.period {
        Some(period) => periodic::run(runner, period, epoch).await,
        None => run_endless(runner, epoch).await,
    }
}

async fn run_endless(runner: &mut Runner<'_>, epoch: u64) -> Option<()> {
    let (context, publisher) = (runner.context, runner.publisher);
    let lease = context.timings.lease;
    let recovery = runner.job.timeout.saturating_add(RECOVERY);
    let mut backoff = lease / 2;
    while let Some(working) = context.leadership.begin_work(epoch).await {
        let recover = async {
            sleep(recovery).await;
            backoff = lease / 2;
            // During a handover, the problem may be that the job is delaying it.
            if context.leadership.may_work(epoch) {
                publisher.clear_problem();
            }
            pending().await
        };
        let exit = tokio::select! {
            biased;
            exit = runner.call(epoch) => exit?,
            never = recover => never,
        };
        match &exit {
            Exit::Failed { what, .. } => publisher.set_problem(what),
            _ => publisher.clear_problem(),
        }
        runner.join(epoch).await?;
        drop(working);
        if !matches!(exit, Exit::Failed { .. }) {
            break;
        }
        context.leadership.during(epoch, sleep(backoff)).await?;
        backoff = (backoff * 2).min(lease * 4);
    }
    Some(())
}

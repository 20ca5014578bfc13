//! Runs a job in each term of this member, and restarts an endless job after a failure.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use health_core::Probe;
use health_core::integration::emit;
use tokio::time::sleep;

use super::context::Context;
use super::job::Job;
use super::job_status::JobState;
use super::leadership::{Halt, TermState};
use super::periodic;
use super::runner::Runner;
use super::schedule::{Ending, MIN_STORED_PERIOD};

const STARTUP_POLL: Duration = Duration::from_millis(50);
/// An endless job has recovered when it has run this much longer than its timeout, and nothing
/// fails in its worker.
const RECOVERY: Duration = Duration::from_secs(60);
const RECOVERY_POLL: Duration = Duration::from_secs(1);

/// Runs `job` until the membership ends.
pub(crate) async fn run(context: Arc<Context>, job: Job) {
    // Like a worker, a job waits for startup tasks such as a migration.
    while is_starting(&context) {
        sleep(STARTUP_POLL).await;
    }

    let name = job.name.clone();
    let mut runner = Runner::new(&context, &name, job);
    while let Some(epoch) = context.leadership.next_term().await {
        let Err(halt) = lead(&mut runner, epoch).await;
        match halt {
            Halt::Handover => context.leadership.wait_for_change(epoch).await,
            // The same term may follow: it was extended at the last moment, or its handover waits
            // for other jobs.
            Halt::TermOver | Halt::ThreadBlocked => {}
        }

        runner.publisher.update(|job| {
            job.state = JobState::default();
            job.worker_problem = None;
            job.fails_here = false;
            job.restarted_at = None;
        });
    }
}

fn is_starting(context: &Context) -> bool {
    let health = context.health.upgrade();
    health.is_some_and(|health| !health.verdict(Probe::Startup).passing)
}

/// Runs the job in one term.
async fn lead(runner: &mut Runner<'_>, epoch: u64) -> Result<Infallible, Halt> {
    runner.wait_for_blocked_thread(epoch).await?;
    // The record of any other job counts its crashes.
    let period = runner.job.period;
    if period.is_none_or(|period| period < MIN_STORED_PERIOD) {
        wait_for_crashed_members(runner, epoch).await?;
    }

    match period {
        Some(period) => periodic::run(runner, period, epoch).await,
        None => run_endless(runner, epoch).await,
    }
}

/// Waits while leaders keep crashing, and too few of them have returned.
async fn wait_for_crashed_members(runner: &mut Runner<'_>, epoch: u64) -> Result<(), Halt> {
    let context = runner.context;
    let publisher = runner.publisher;
    let mut awaits_members = context.awaits_members.subscribe();
    if !*awaits_members.borrow() {
        return Ok(());
    }

    emit::warn!(
        job = publisher.name,
        "waiting for a crashed member to return, because the job may be crashing each leader"
    );
    let problem =
        "is waiting for a crashed member to return, because it may be crashing each leader";
    publisher.update(|job| job.state.problem = Some(problem.to_owned()));

    let returned = async { awaits_members.wait_for(|awaits| !awaits).await.is_ok() };
    context.leadership.during(epoch, returned).await?;
    publisher.clear_problem();
    Ok(())
}

async fn run_endless(runner: &mut Runner<'_>, epoch: u64) -> Result<Infallible, Halt> {
    let context = runner.context;
    let publisher = runner.publisher;
    let lease = context.timings.lease;
    let recovery = runner.job.timeout.saturating_add(RECOVERY);
    let mut backoff = lease / 2;

    loop {
        let working = context.leadership.begin_work(epoch).await?;
        let recover = async {
            sleep(recovery).await;
            // An attempt that hangs outlasts this time.
            while publisher.has_worker_problem() {
                sleep(RECOVERY_POLL).await;
            }
            backoff = lease / 2;
            // During a handover, the problem may be that the job is delaying it.
            if context.term_state(epoch) == TermState::Leading {
                publisher.clear_problem();
            }
            pending().await
        };
        let attempt = tokio::select! {
            biased;
            attempt = runner.call(epoch) => attempt?,
            never = recover => never,
        };

        if attempt.ending != Ending::Failed {
            runner.report(&attempt, Duration::ZERO);
            publisher.end_call(None);
            runner.join(epoch).await?;
            return Err(Halt::Handover);
        }

        runner.report(&attempt, backoff);
        let failure = publisher.describe_failure(&attempt.exit);
        let due = runner.time_after(backoff);
        let problem = format!("{failure}, and the next attempt is due at {due}");
        publisher.end_call(Some(problem));
        publisher.update(|job| job.restarted_at = Some(context.clock.now()));
        runner.join(epoch).await?;
        drop(working);

        context.leadership.during(epoch, sleep(backoff)).await?;
        backoff = (backoff * 2).min(lease * 4);
        let problem = format!("{failure}, and an attempt is running");
        publisher.update(|job| job.state.problem = Some(problem));
    }
}

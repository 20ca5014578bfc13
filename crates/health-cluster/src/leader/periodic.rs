//! Runs the rounds of a periodic job in one term, and keeps its record in the store.
//!
//! A function that returns an `Option` returns `None` when the term is over.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::context::Context;
use super::job_status::Rounds;
use super::runner::{Exit, JobPublisher, Runner};
use super::schedule::RoundRecord;
use crate::clock::{millis, rfc3339};
use crate::store::{StoreError, Version, keys};

/// A job with a shorter period stores only changes of its result.
const MIN_STORED_PERIOD: Duration = Duration::from_secs(60);
/// How long a result may still take to be stored when a handover cannot wait any longer.
const LAST_WRITE: Duration = Duration::from_secs(1);

/// Runs each round when it is due. Returns `Some` when a handover has begun.
pub(super) async fn run(runner: &mut Runner<'_>, period: Duration, epoch: u64) -> Option<()> {
    let (lease, clock) = (&runner.context.leadership, &runner.context.clock);
    let mut schedule = Schedule {
        context: runner.context,
        publisher: runner.publisher,
        key: format!("{}{}", keys::JOBS, runner.job.name),
        period,
        epoch,
        record: RoundRecord::default(),
        version: None,
        due_at: Duration::ZERO,
    };
    lease.during(epoch, schedule.load()).await?;
    let rounds = schedule.publish(Some(schedule.due_in()));
    let job = &runner.job.name;
    if let Some(started) = schedule.record.interrupted_start().map(rfc3339) {
        tracing::info!(
            job,
            "took over the job: repeating the interrupted round that started at {started}"
        );
    } else {
        tracing::info!(job, "took over the job: {rounds}");
    }
    loop {
        lease.during(epoch, sleep(schedule.due_in())).await?;
        // The guard keeps the lease through a handover, until the result is stored.
        let Some(working) = lease.begin_work(epoch).await else {
            return Some(());
        };
        let began = clock.now();
        if let Err(error) = lease.during(epoch, schedule.start()).await? {
            drop(working);
            lease.during(epoch, schedule.reload_after(&error)).await?;
            continue;
        }
        // A handover may have begun while the start was stored.
        let exit = if lease.may_work(epoch) {
            runner.call(epoch).await?
        } else {
            Exit::Interrupted { error: None }
        };
        lease.during(epoch, schedule.end(&exit, began)).await?;
        runner.join(epoch).await?;
    }
}

/// The leader's copy of a job's record.
struct Schedule<'a> {
    context: &'a Context,
    publisher: JobPublisher<'a>,
    key: String,
    period: Duration,
    epoch: u64,
    record: RoundRecord,
    version: Option<Version>,
    /// When the next round is due, by the monotonic clock.
    due_at: Duration,
}

impl Schedule<'_> {
    fn due_in(&self) -> Duration {
        self.due_at.saturating_sub(self.context.clock.now())
    }

    /// Reads the record, and retries until that succeeds.
    async fn load(&mut self) {
        while let Err(error) = self.read().await {
            self.back_off("cannot read its record", &error).await;
        }
        let clock = &self.context.clock;
        let due_in = self.record.due_in(self.period, clock.unix_ms());
        self.due_at = clock.now().saturating_add(due_in);
    }

    async fn read(&mut self) -> Result<(), StoreError> {
        (self.version, self.record) = self.context.store.load(&self.key).await?;
        if self.record.epoch == self.epoch {
            // The response to this member's own start was lost, so that round was never called.
            self.record.cancel_attempt();
        }
        if let Some(failure) = self.record.exhaustion() {
            let now_ms = self.context.clock.unix_ms();
            self.record.end(Some(failure), now_ms);
            self.write().await?;
            self.publisher.count("failed");
        }
        Ok(())
    }

    /// Stores the start of a round.
    async fn start(&mut self) -> Result<(), StoreError> {
        self.record.start(self.context.clock.unix_ms());
        if self.period >= MIN_STORED_PERIOD {
            self.write().await?;
        }
        self.publish(None);
        Ok(())
    }

    /// Reads the record again after a start has failed. A former leader may have stored its result late.
    async fn reload_after(&mut self, error: &StoreError) {
        self.back_off("cannot store its start", error).await;
        self.load().await;
        if !self.due_in().is_zero() {
            self.publish(Some(self.due_in()));
        }
    }

    /// Stores how a round has ended, and retries until that succeeds. A handover waits about a lease for it.
    async fn end(&mut self, exit: &Exit, began: Duration) {
        let (context, epoch) = (self.context, self.epoch);
        let (now_ms, former_failure) = (context.clock.unix_ms(), self.record.failure.clone());
        match exit {
            Exit::Succeeded => {
                self.record.end(None, now_ms);
                self.due_at = began.saturating_add(self.period);
            }
            Exit::Failed { what, .. } => {
                self.record.end(Some(self.publisher.here(what)), now_ms);
                self.due_at = context.clock.now().saturating_add(self.period);
            }
            Exit::Interrupted { .. } => self.record.cancel_attempt(),
        }
        self.publish(Some(self.due_in()));
        if self.period < MIN_STORED_PERIOD && self.record.failure == former_failure {
            return;
        }
        let give_up = async {
            context.leadership.stop_requested(epoch).await;
            let _ = timeout(context.timings.lease, context.leadership.drop_requested()).await;
            sleep(LAST_WRITE).await;
        };
        tokio::select! {
            biased;
            () = self.overwrite() => {}
            () = give_up => {}
        }
    }

    /// Writes the record, whatever the store holds, and retries until that succeeds.
    async fn overwrite(&mut self) {
        while let Err(error) = self.write().await {
            self.back_off("cannot store its result", &error).await;
            if let Ok(version) = self.context.store.version(&self.key).await {
                self.version = version;
            }
        }
        self.publisher.clear_problem();
    }

    async fn write(&mut self) -> Result<(), StoreError> {
        self.record.epoch = self.epoch;
        let (store, timings) = (&self.context.store, self.context.timings);
        // Unlike a heartbeat, this write is durable, so it may take as long as a renewal of the lease.
        let store = store.with_timeout(timings.interval.max(timings.lease / 4));
        let written = store.put(&self.key, self.version.as_ref(), &self.record);
        self.version = Some(written.await?);
        Ok(())
    }

    /// Reports a failed call of the store, and pauses.
    async fn back_off(&self, what: &str, error: &StoreError) {
        let error = self.context.redaction.line(&error.to_string());
        self.publisher.set_problem(&format!("{what} ({error})"));
        sleep(self.context.timings.lease / 8).await;
    }

    /// Publishes the rounds, and clears an earlier problem. `due_in` is `None` while a round runs.
    fn publish(&self, due_in: Option<Duration>) -> Rounds {
        let rounds = Rounds {
            failure: self.record.failure.clone(),
            succeeded_ms: self.record.succeeded_ms,
            due_ms: due_in.map(|time| millis(time).saturating_add(self.context.clock.unix_ms())),
        };
        self.publisher.update(|state| {
            (state.problem, state.rounds) = (None, Some(rounds.clone()));
        });
        rounds
    }
}

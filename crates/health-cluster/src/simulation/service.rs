//! A simulated service: replicas that restart as under a kubelet, and jobs whose rounds harm their
//! member.

use std::collections::BTreeMap;
use std::future::pending;
use std::mem::DropGuard;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use health_core::extension::Extension;
use health_core::integration::extensions::ExtensionState;
use health_core::{BoxError, CheckStatus, Reporter, ReporterSpec};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::world::{Faults, SECOND, World};
use crate::leader::context::NAME;
use crate::leader::schedule::RoundRecord;
use crate::{Cluster, Job, Round};

pub(super) const MINUTE: Duration = Duration::from_secs(60);
pub(super) const LEASE: Duration = MINUTE;
pub(super) const REPLICAS: u64 = 3;
const INTERVAL: Duration = Duration::from_secs(20);
/// The time between two calls of [`Round::proceed`].
const BATCH: Duration = Duration::from_secs(2);
const MIN_BACKOFF: Duration = Duration::from_secs(10);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// A kubelet resets the backoff of a process that has run this long.
const BACKOFF_RESET: Duration = Duration::from_secs(600);
/// How long all members may stay healthy beside an overdue round. A new process must first find a
/// leader.
const REPORT_DELAY: Duration = Duration::from_secs(3 * LEASE.as_secs());

/// What a round does to its member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Harm {
    Crash,
    /// The member shuts down for a failure.
    Shutdown,
    /// A critical check fails until the round ends.
    Unready,
    /// The round returns an error, and the member shuts down for a failure a little later.
    ErrorAndShutdown,
}

/// Something that happened to a member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Event {
    Harmed(Harm),
    Deployed,
    SteppedDown,
}

/// A periodic job, and what its rounds do.
#[derive(Clone, Copy, Debug)]
pub(super) struct JobSpec {
    pub(super) name: &'static str,
    pub(super) period: Duration,
    pub(super) timeout: Duration,
    /// How long a round works.
    pub(super) length: Duration,
    /// Each round causes one of these in its first 30 s, until [`Service::repair`] is called.
    pub(super) harms: &'static [Harm],
}

/// The rounds of a job, as the job's own code sees them.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// When each successful round ended.
    pub(super) successes: Vec<Instant>,
    /// How many attempts have started since the last success.
    pub(super) attempts: usize,
    /// When the first of these attempts started.
    unfinished_since: Option<Instant>,
}

/// Why a process exits.
#[derive(Clone, Copy, PartialEq)]
enum Termination {
    Crash,
    Failure,
    Deployment,
}

/// Marks a shutdown as caused by a failure, as `health-shutdown` does.
struct FailedShutdown;

impl Extension for FailedShutdown {
    fn state(&self, state: &mut ExtensionState) {
        state.has_failed = true;
    }
}

/// One process of a replica.
struct Process {
    cluster: Cluster,
    db: Reporter,
    exits: mpsc::UnboundedSender<Termination>,
}

impl Process {
    /// Requests an exit. A process that is already exiting ignores the request.
    fn exit(&self, exit: Termination) {
        let _ = self.exits.send(exit);
    }

    async fn wait_for_exit(&self, mut exits: mpsc::UnboundedReceiver<Termination>) -> Termination {
        let exit = exits.recv().await.unwrap();
        let health = &self.cluster.health;
        match exit {
            Termination::Crash => return exit,
            Termination::Failure => health.attach("shutdown", FailedShutdown).unwrap(),
            Termination::Deployment => {}
        }
        health.begin_shutdown();
        health.stop().await;
        exit
    }
}

#[derive(Default)]
struct State {
    processes: BTreeMap<u64, Arc<Process>>,
    histories: BTreeMap<&'static str, History>,
    events: Vec<Event>,
    is_repaired: bool,
    /// Since when a round has been overdue while all members were healthy.
    unreported_since: Option<Instant>,
}

pub(super) struct Service {
    world: Arc<World>,
    seed: u64,
    jobs: Vec<JobSpec>,
    state: Mutex<State>,
}

impl Service {
    /// Starts the replicas. `faults` is called once for each.
    pub(super) fn start(
        world: &Arc<World>,
        seed: u64,
        jobs: &[JobSpec],
        faults: impl Fn() -> Faults,
    ) -> Arc<Self> {
        let service = Arc::new(Self {
            world: world.clone(),
            seed,
            jobs: jobs.to_vec(),
            state: Mutex::default(),
        });
        for name in 0..REPLICAS {
            tokio::spawn(service.clone().run_replica(name, faults()));
        }
        service
    }

    /// Makes all further rounds harmless.
    pub(super) fn repair(&self) {
        self.state().is_repaired = true;
    }

    /// Undoes [`repair`](Self::repair).
    pub(super) fn damage(&self) {
        self.state().is_repaired = false;
    }

    /// Replaces the process of the replica called `name`, if it is running.
    pub(super) fn deploy(&self, name: u64) {
        let mut state = self.state();
        if let Some(process) = state.processes.get(&name) {
            process.exit(Termination::Deployment);
            state.events.push(Event::Deployed);
        }
    }

    /// Makes the leader step down, if there is one.
    pub(super) fn step_down(&self) {
        if let Some(leader) = self.leader() {
            let mut state = self.state();
            state.processes[&leader].cluster.step_down();
            state.events.push(Event::SteppedDown);
        }
    }

    pub(super) fn leader(&self) -> Option<u64> {
        let state = self.state();
        let mut processes = state.processes.iter();
        processes.find_map(|(name, process)| process.cluster.is_leader().then_some(*name))
    }

    pub(super) fn events(&self) -> Vec<Event> {
        self.state().events.clone()
    }

    pub(super) fn history(&self, job: &JobSpec) -> History {
        self.state().histories.entry(job.name).or_default().clone()
    }

    /// Whether any record of the job has had a pause after a loss. A short pause leaves no gap that
    /// a test could notice.
    pub(super) fn was_paused(&self, job: &JobSpec) -> bool {
        let records = self.world.writes(&format!("job/{}", job.name));
        records.iter().any(|record| {
            let record: RoundRecord = serde_json::from_slice(record).unwrap();
            record.was_interrupted() && !record.pause(job.period, record.epoch).is_zero()
        })
    }

    /// Whether a member is running, and the `cluster` check is healthy on all running members.
    pub(super) fn is_healthy(&self) -> bool {
        let state = self.state();
        let is_healthy = |process: &Arc<Process>| {
            let check = process.cluster.health.check_state(NAME);
            check.is_some_and(|check| check.status() == CheckStatus::Healthy)
        };
        !state.processes.is_empty() && state.processes.values().all(is_healthy)
    }

    /// Lets `time` pass, and asserts that no round stays overdue while all members are healthy.
    pub(super) async fn run_for(&self, time: Duration) {
        let end = Instant::now() + time;
        while Instant::now() < end {
            sleep((end - Instant::now()).min(SECOND * 10)).await;
            let is_unreported =
                self.jobs.iter().any(|job| self.is_overdue(job)) && self.is_healthy();
            let since = self.state().unreported_since.unwrap_or_else(Instant::now);
            self.state().unreported_since = is_unreported.then_some(since);
            assert!(
                !is_unreported || since.elapsed() <= REPORT_DELAY,
                "a round is overdue, but all members are healthy; {}",
                self.describe()
            );
        }
    }

    /// Describes the run for the message of an assertion.
    pub(super) fn describe(&self) -> String {
        let time = self.world.begin.elapsed();
        let mut lines = vec![format!(
            "seed {} at {time:?}: {:?}",
            self.seed,
            self.events()
        )];
        for job in &self.jobs {
            let record = self.world.writes(&format!("job/{}", job.name)).pop();
            let record = String::from_utf8(record.unwrap_or_default()).unwrap();
            lines.push(format!("{job:?}: {record}"));
        }
        lines.join("\n")
    }

    fn is_overdue(&self, job: &JobSpec) -> bool {
        let limit = job.period.max(MINUTE) + job.timeout;
        let since = self.history(job).unfinished_since;
        since.is_some_and(|since| since.elapsed() > limit)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Restarts the process of a replica after each exit.
    async fn run_replica(self: Arc<Self>, name: u64, faults: Faults) {
        let mut backoff = MIN_BACKOFF;
        loop {
            let started = Instant::now();
            let exit = self.run_process(name, faults.clone()).await;
            if exit == Termination::Deployment || started.elapsed() >= BACKOFF_RESET {
                backoff = MIN_BACKOFF;
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    async fn run_process(self: &Arc<Self>, name: u64, faults: Faults) -> Termination {
        let (cluster, driver) = self.world.join_with_interval(name, LEASE, INTERVAL, faults);
        let spec = ReporterSpec::new("db").critical();
        let db = cluster.health.register_reporter(spec).unwrap();
        db.set_healthy();
        let (exits, requests) = mpsc::unbounded_channel();
        let process = Arc::new(Process { cluster, db, exits });
        let supervisors = self.jobs.iter().map(|&spec| {
            let service = self.clone();
            let member = Arc::downgrade(&process);
            let job = Job::every(spec.name, spec.period, move |round| {
                service.clone().run_round(spec, member.clone(), round)
            });
            process.cluster.add_job(job.timeout(spec.timeout)).unwrap()
        });
        let supervisors = join_all(supervisors);
        self.state().processes.insert(name, process.clone());
        let tasks = async {
            tokio::join!(driver.run(), supervisors);
            pending().await
        };
        let exit = tokio::select! {
            biased;
            exit = process.wait_for_exit(requests) => exit,
            never = tasks => never,
        };
        self.state().processes.remove(&name);
        exit
    }

    async fn run_round(
        self: Arc<Self>,
        job: JobSpec,
        process: Weak<Process>,
        round: Round,
    ) -> Result<(), BoxError> {
        let process = process.upgrade().ok_or("the process has exited")?;
        let end = Instant::now() + job.length;
        self.record_start(&job);
        let _recover = DropGuard::new((), |()| {
            if job.harms.contains(&Harm::Unready) {
                process.db.set_healthy();
            }
        });
        if !job.harms.is_empty() {
            work_until(Instant::now() + self.world.up_to(SECOND * 30), &round).await?;
            if !self.state().is_repaired {
                self.harm(&process, self.world.choose(job.harms)).await?;
            }
        }
        work_until(end, &round).await?;
        self.record_success(&job);
        Ok(())
    }

    async fn harm(&self, process: &Arc<Process>, harm: Harm) -> Result<(), BoxError> {
        self.state().events.push(Event::Harmed(harm));
        match harm {
            Harm::Crash => {
                process.exit(Termination::Crash);
                pending::<()>().await;
            }
            Harm::Shutdown => process.exit(Termination::Failure),
            Harm::Unready => process.db.report(false),
            Harm::ErrorAndShutdown => {
                let process = Arc::clone(process);
                tokio::spawn(async move {
                    sleep(SECOND * 20).await;
                    process.exit(Termination::Failure);
                });
                return Err("out of memory".into());
            }
        }
        Ok(())
    }

    fn record_start(&self, job: &JobSpec) {
        let mut state = self.state();
        let history = state.histories.entry(job.name).or_default();
        history.attempts += 1;
        history.unfinished_since.get_or_insert_with(Instant::now);
    }

    fn record_success(&self, job: &JobSpec) {
        let mut state = self.state();
        let history = state.histories.entry(job.name).or_default();
        history.successes.push(Instant::now());
        history.attempts = 0;
        history.unfinished_since = None;
    }
}

async fn work_until(end: Instant, round: &Round) -> Result<(), BoxError> {
    while Instant::now() < end {
        sleep(BATCH).await;
        round.proceed()?;
    }
    Ok(())
}

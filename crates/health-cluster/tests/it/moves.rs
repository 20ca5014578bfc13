//! A job that fails on its leader moves to another member, without harm to the other jobs.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_cluster::{Cluster, Job, MemoryStore, Worker};
use health_core::{BoxError, Health};
use tokio::time::sleep;

use super::{assert_degraded, assert_healthy, node};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const TIMEOUT: Duration = Duration::from_secs(30);

/// How a job fails on a broken machine.
#[derive(Clone, Copy, Debug)]
enum Fault {
    RoundFails,
    RoundHangs,
    FrequentRoundFails,
    JobReturns,
    /// The job has recovered by the time of its next failure.
    JobReturnsLate,
    AttemptFails,
    AttemptHangs,
}

const FAULTS: [Fault; 7] = [
    Fault::RoundFails,
    Fault::RoundHangs,
    Fault::FrequentRoundFails,
    Fault::JobReturns,
    Fault::JobReturnsLate,
    Fault::AttemptFails,
    Fault::AttemptHangs,
];

impl Fault {
    async fn work(self, is_broken: bool) -> Result<(), BoxError> {
        match self {
            _ if !is_broken => Ok(()),
            Self::RoundHangs | Self::AttemptHangs => pending().await,
            _ => Err("read-only file system".into()),
        }
    }

    async fn consume(self, is_broken: bool, worker: Worker) -> Result<(), BoxError> {
        if is_broken && matches!(self, Self::JobReturnsLate) {
            worker.until_stopped(sleep(SECOND * 130)).await;
            return Err("connection timed out".into());
        }
        while worker.until_stopped(sleep(SECOND * 5)).await.is_some() {
            let result = worker.attempt("export", self.work(is_broken)).await;
            if matches!(self, Self::JobReturns) && result.is_err() {
                return Err("cannot export".into());
            }
        }
        Ok(())
    }

    fn job(self, is_broken: bool) -> Job {
        let round = move |_| self.work(is_broken);
        let job = match self {
            Self::RoundFails | Self::RoundHangs => Job::every("export", HOUR * 24, round),
            Self::FrequentRoundFails => Job::every("export", SECOND * 5, round),
            _ => Job::endless("export", move |worker, _| self.consume(is_broken, worker)),
        };
        job.timeout(TIMEOUT)
    }
}

/// The first member leads.
struct Fleet(Vec<(Health, Cluster)>);

impl Fleet {
    /// `jobs` returns the jobs of the member with that number.
    async fn start(size: usize, jobs: impl Fn(usize) -> Vec<Job>) -> Self {
        let store = MemoryStore::new();
        let mut members = Vec::new();
        for number in 0..size {
            let health = node(&format!("node-{number}"));
            // Long timings make hours cheap.
            let builder = Cluster::builder(&health).lease(SECOND * 40);
            let cluster = builder.interval(SECOND * 20).join(store.clone());
            let cluster = cluster.await.unwrap();
            for job in jobs(number) {
                cluster.spawn_job(job).unwrap();
            }
            members.push((health, cluster));
            sleep(SECOND).await;
        }
        Self(members)
    }

    fn leader(&self) -> Option<usize> {
        self.0.iter().position(|(_, cluster)| cluster.is_leader())
    }

    /// Lets `minutes` pass. Returns the minute and the new leader of each handover.
    async fn handovers(&self, minutes: u32) -> Vec<(u32, usize)> {
        let mut leader = self.leader().unwrap();
        let mut handovers = Vec::new();
        for step in 0..minutes * 6 {
            sleep(SECOND * 10).await;
            if let Some(next) = self.leader().filter(|next| *next != leader) {
                handovers.push((step / 6, next));
                leader = next;
            }
        }
        handovers
    }

    async fn stop(self) {
        for (health, _) in self.0 {
            health.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_on_one_machine_moves_and_then_stays() {
    for fault in FAULTS {
        let fleet = Fleet::start(3, |number| vec![fault.job(number == 0)]).await;
        let handovers = fleet.handovers(7).await;
        assert_eq!(handovers.len(), 1, "{fault:?}: {handovers:?}");

        assert_eq!(fleet.handovers(10).await, [], "{fault:?}");
        for (health, _) in &fleet.0 {
            assert_healthy(health);
        }
        fleet.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_does_not_return_to_a_broken_machine_before_the_others_have_tried() {
    for working in 1..4 {
        let jobs = |number| vec![Fault::RoundFails.job(number != working)];
        let fleet = Fleet::start(4, jobs).await;
        fleet.handovers(45).await;
        assert_eq!(fleet.leader(), Some(working));
        fleet.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_fails_everywhere_moves_ever_more_rarely() {
    for fault in [Fault::RoundFails, Fault::JobReturns] {
        let fleet = Fleet::start(3, |_| vec![fault.job(true)]).await;
        let handovers = fleet.handovers(120).await;
        assert_eq!(handovers.len(), 3, "{fault:?}: {handovers:?}");

        let [first, second, third] = [0, 1, 2].map(|index| handovers[index].0);
        assert!(second - first > first && third - second > second - first);
        assert_degraded(&fleet.0[0].0, "the job `export`");
        fleet.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_interrupts_no_round_even_if_rounds_always_overlap() {
    for lengths in [&[600][..], &[7, 11], &[100]] {
        let interruptions = Arc::new(Mutex::new(Vec::new()));
        let busy = |&length: &u32| {
            let interruptions = interruptions.clone();
            let job = Job::every(format!("busy-{length}"), SECOND, move |round| {
                let interruptions = interruptions.clone();
                async move {
                    sleep(SECOND * length).await;
                    interruptions.lock().unwrap().extend(round.proceed().err());
                }
            });
            job.timeout(HOUR)
        };
        let jobs = |number| {
            let failing = Fault::RoundFails.job(number == 0);
            lengths.iter().map(busy).chain([failing]).collect()
        };

        let fleet = Fleet::start(2, jobs).await;
        assert_eq!(fleet.handovers(11).await.len(), 1, "{lengths:?}");
        assert!(interruptions.lock().unwrap().is_empty(), "{lengths:?}");
        fleet.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_stays_if_no_other_member_could_run_it() {
    for has_job in [false, true] {
        let jobs = |number| Vec::from_iter((number == 0 || has_job).then(|| FAULTS[0].job(true)));
        let fleet = Fleet::start(2, jobs).await;
        if has_job {
            fleet.0[1].0.begin_maintenance("");
        }

        let epoch = fleet.0[0].1.epoch();
        sleep(MINUTE * 15).await;
        assert_eq!(fleet.0[0].1.epoch(), epoch);
        fleet.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_failure_and_a_slow_attempt_move_no_job() {
    let fails_once = || {
        let mut calls = 0;
        let job = Job::endless("mail", move |worker, _| {
            calls += 1;
            async move {
                assert!(calls > 1, "a bug");
                worker.stopped().await;
            }
        });
        job.timeout(MINUTE * 10)
    };
    let is_slow = || {
        let job = Job::endless("import", |worker, _| async move {
            let _ = worker.attempt("import", sleep(MINUTE * 8)).await;
            worker.stopped().await;
        });
        job.timeout(MINUTE)
    };

    let fleet = Fleet::start(2, |_| vec![fails_once(), is_slow()]).await;
    assert_eq!(fleet.handovers(15).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_move_waits_until_the_long_attempts_of_another_job_are_over() {
    let encoder = || {
        let job = Job::endless("encode", |worker, _| async move {
            for _ in 0..2 {
                let _ = worker.attempt("encode a film", sleep(MINUTE * 5)).await;
            }
            worker.stopped().await;
        });
        job.timeout(HOUR)
    };
    let calls = Arc::new(Mutex::new(0));
    let outbox = || {
        let calls = calls.clone();
        let job = Job::every("outbox", SECOND * 10, move |_| {
            *calls.lock().unwrap() += 1;
            async {}
        });
        job.timeout(TIMEOUT)
    };

    let jobs = |number| vec![Fault::RoundFails.job(number == 0), encoder(), outbox()];
    let fleet = Fleet::start(2, jobs).await;
    assert_eq!(fleet.handovers(10).await, []);
    assert!(*calls.lock().unwrap() >= 60);
    assert_eq!(fleet.handovers(2).await.len(), 1);
}

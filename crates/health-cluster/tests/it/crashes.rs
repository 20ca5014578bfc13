//! A job that kills each leader leaves most replicas running, and other crashes delay no job.

use std::future::pending;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_cluster::{Cluster, Job, MemoryStore};
use health_core::Health;
use health_core::extension::Extension;
use health_core::integration::extensions::ExtensionState;
use tokio::sync::Notify;
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::{crash, node};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
/// The default lease.
const LEASE: Duration = Duration::from_secs(15);

/// Marks a shutdown as caused by a failure, as `health-shutdown` does.
struct FailedShutdown;

impl Extension for FailedShutdown {
    fn state(&self, state: &mut ExtensionState) {
        state.has_failed = true;
    }
}

/// A service whose job kills its process, and whose replicas restart as under a kubelet.
#[derive(Clone, Copy, Debug, Default)]
struct Service {
    replicas: usize,
    /// Further members without the job.
    web_servers: usize,
    /// `None` for an endless job.
    period: Option<Duration>,
    /// How long the job works in a process before it kills it.
    lifetime: Duration,
    /// The job is harmless for this long after the start of the service.
    harmless: Duration,
    /// Whether each process has a new name.
    renames: bool,
    /// Whether the process shuts down for a failure, instead of crashing.
    shuts_down: bool,
}

/// What the processes of a [`Service`] share.
#[derive(Default)]
struct Site {
    store: MemoryStore,
    is_harmful: tokio::sync::watch::Sender<bool>,
    running: AtomicUsize,
    kills: AtomicUsize,
}

impl Service {
    #[allow(clippy::disallowed_methods, reason = "the task outlives the round")]
    fn job(self, site: &Arc<Site>, kill: &Arc<Notify>) -> Job {
        let site = site.clone();
        let kill = kill.clone();
        // A frequent job kills the process in a later round, whose start is not stored.
        let arm = move || {
            let mut is_harmful = site.is_harmful.subscribe();
            let kill = kill.clone();
            tokio::spawn(async move {
                is_harmful.wait_for(|is_harmful| *is_harmful).await.unwrap();
                sleep(self.lifetime).await;
                kill.notify_one();
            });
        };

        let job = match self.period {
            Some(period) => Job::every("export", period, move |_| {
                arm();
                async {}
            }),
            None => Job::endless("export", move |worker, _| {
                arm();
                async move { worker.stopped().await }
            }),
        };
        job.timeout(MINUTE)
    }

    async fn run_replica(self, number: usize, site: Arc<Site>) {
        let mut backoff = SECOND * 10;
        for restarts in 0..=u32::MAX {
            let suffix = if self.renames { restarts } else { 0 };
            let health = node(&format!("node-{number}-{suffix}"));
            let cluster = Cluster::join(&health, site.store.clone()).await.unwrap();
            let kill = Arc::new(Notify::new());
            cluster.spawn_job(self.job(&site, &kill)).unwrap();
            site.running.fetch_add(1, Ordering::Relaxed);

            kill.notified().await;
            site.running.fetch_sub(1, Ordering::Relaxed);
            site.kills.fetch_add(1, Ordering::Relaxed);
            if self.shuts_down {
                health.attach("shutdown", FailedShutdown).unwrap();
                health.begin_shutdown();
                health.stop().await;
            } else {
                crash(&health).await;
            }

            sleep(backoff).await;
            backoff = (backoff * 2).min(MINUTE * 5);
        }
    }

    /// Returns how many replicas run in each second of 20 minutes of harm, and how many processes
    /// were killed.
    async fn observe(self) -> (Vec<usize>, usize) {
        let site = Arc::new(Site::default());
        let mut replicas = tokio::task::JoinSet::new();
        for number in 0..self.replicas {
            replicas.spawn(self.run_replica(number, site.clone()));
        }
        let mut web_servers = Vec::new();
        for number in 0..self.web_servers {
            let health = node(&format!("web-{number}"));
            Cluster::join(&health, site.store.clone()).await.unwrap();
            web_servers.push(health);
        }
        sleep(self.harmless).await;
        site.is_harmful.send_replace(true);

        let mut running = Vec::new();
        for _ in 0..1200 {
            sleep(SECOND).await;
            running.push(site.running.load(Ordering::Relaxed));
        }
        (running, site.kills.load(Ordering::Relaxed))
    }
}

/// Asserts that `least` replicas keep running from `from_second` on, and that the job keeps getting
/// another try.
fn assert_contained(service: Service, from_second: usize, least: usize) {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build().unwrap();
    let (running, kills) = runtime.block_on(service.observe());

    let mut seconds = running.iter().enumerate().skip(from_second);
    let shortage = seconds.find(|(_, running)| **running < least);
    assert_eq!(shortage, None, "{service:?}");
    assert!(kills >= 8, "{service:?}: {kills}");
}

fn three_replicas() -> Service {
    Service {
        replicas: 3,
        ..Service::default()
    }
}

#[test]
fn an_endless_job_that_kills_its_process_leaves_two_of_three_replicas_running() {
    for (lifetime, harmless) in [(0, 0), (3, 0), (3, 660), (90, 60)] {
        let service = Service {
            lifetime: SECOND * lifetime,
            harmless: SECOND * harmless,
            ..three_replicas()
        };
        assert_contained(service, 0, 2);
    }
}

#[test]
fn a_frequent_job_that_kills_its_process_leaves_two_of_three_replicas_running() {
    let service = Service {
        period: Some(SECOND * 5),
        lifetime: SECOND * 12,
        ..three_replicas()
    };
    assert_contained(service, 0, 2);
}

#[test]
fn replacements_with_new_names_count_as_returned() {
    let service = Service {
        renames: true,
        lifetime: SECOND * 3,
        harmless: MINUTE,
        ..three_replicas()
    };
    assert_contained(service, 0, 2);
}

#[test]
fn a_shutdown_for_a_failure_counts_as_a_crash() {
    // The first handovers are faster than any restart.
    let service = Service {
        shuts_down: true,
        lifetime: SECOND * 6,
        harmless: MINUTE,
        ..three_replicas()
    };
    assert_contained(service, 120, 2);
}

#[test]
fn a_larger_cluster_keeps_two_thirds() {
    let service = Service {
        // The members of so large a cluster see each other in the leader's summary.
        replicas: 9,
        lifetime: SECOND * 3,
        harmless: MINUTE,
        ..Service::default()
    };
    assert_contained(service, 0, 6);
}

#[test]
fn members_without_the_job_do_not_count() {
    let service = Service {
        web_servers: 3,
        lifetime: SECOND * 3,
        ..three_replicas()
    };
    assert_contained(service, 0, 2);
}

/// Members with a harmless endless job.
#[derive(Default)]
struct Fleet {
    store: FaultyStore,
    members: Vec<(Health, Cluster)>,
    /// The epoch in which the job was last called.
    called_in: Arc<Mutex<u64>>,
}

impl Fleet {
    async fn join(&mut self, name: &str) {
        let health = node(name);
        let cluster = Cluster::join(&health, self.store.clone()).await.unwrap();
        let called_in = self.called_in.clone();
        let job = Job::endless("export", move |_, epoch| {
            *called_in.lock().unwrap() = epoch;
            pending::<()>()
        });
        cluster.spawn_job(job.timeout(SECOND)).unwrap();
        self.members.push((health, cluster));
    }

    fn leader(&self) -> Option<usize> {
        let mut members = self.members.iter();
        members.position(|(_, cluster)| cluster.is_leader())
    }

    /// Returns the name of the member.
    async fn kill_leader(&mut self) -> String {
        let (health, cluster) = self.members.remove(self.leader().unwrap());
        crash(&health).await;
        cluster.state().id
    }

    /// Waits for the next leader, and returns whether it runs the job at once.
    async fn resumes(&self) -> bool {
        sleep(LEASE + SECOND).await;
        let (_, leader) = &self.members[self.leader().unwrap()];
        leader.epoch() == Some(*self.called_in.lock().unwrap())
    }

    /// Applies each of the `events`. The job must resume after each killed leader.
    async fn play(events: &str) -> Self {
        let mut fleet = Self::default();
        for (number, event) in events.split_whitespace().enumerate() {
            let new_name = format!("node-{number}");
            match event {
                "join" => fleet.join(&new_name).await,
                "wait" => sleep(MINUTE).await,
                "outage" => {
                    fleet.store.set(Fault::Unavailable);
                    sleep(LEASE * 2).await;
                    fleet.store.set(Fault::None);
                    sleep(LEASE * 2).await;
                }
                "leave" => {
                    let follower = usize::from(fleet.leader() == Some(0));
                    fleet.members.remove(follower).0.stop().await;
                }
                _ => {
                    let name = fleet.kill_leader().await;
                    match event {
                        "restart" => fleet.join(&name).await,
                        "replace" => fleet.join(&new_name).await,
                        _ => assert_eq!(event, "kill"),
                    }
                    assert!(fleet.resumes().await, "{events}: event {number}");
                }
            }
            sleep(SECOND * 5).await;
        }
        fleet
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_surge_and_three_killed_leaders_the_job_resumes_within_a_lease() {
    for events in [
        "join join join wait join kill join kill join kill",
        "join join join wait join join kill kill join kill",
        "join join join wait join join join kill kill kill",
        "join join join wait join restart leave restart restart restart",
        "join join join wait restart join join restart leave leave restart",
        "join join join wait join join replace replace leave leave replace replace",
        "join join wait join restart leave restart restart",
        "join join wait join kill join kill join kill join kill",
        "join wait join kill join kill join kill join kill",
        "join join join wait outage outage outage outage kill",
        "join restart restart restart restart",
        "join join join wait kill kill restart",
    ] {
        for (health, _) in Fleet::play(events).await.members {
            health.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_crashed_member_is_reported_and_ends_if_it_never_returns() {
    let mut fleet = Fleet::play("join join join wait restart restart").await;
    fleet.kill_leader().await;
    assert!(!fleet.resumes().await);

    sleep(SECOND * 5).await;
    for (health, _) in &fleet.members {
        super::assert_degraded(health, "the job `export` is waiting");
    }

    sleep(SECOND * 40).await;
    assert!(fleet.resumes().await);
    for (health, _) in &fleet.members {
        super::assert_healthy(health);
    }
}

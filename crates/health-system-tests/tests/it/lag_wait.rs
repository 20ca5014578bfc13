//! The wait of a critical lag check fails only readiness. A real fault also counts for liveness, a
//! critical policy and a cluster.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use health_cluster::{Budget, Cluster, MemoryStore, Recovery};
use health_core::integration::extensions::extension_sections;
use health_core::{Aggregation, CheckExt, Group, Health, Probe, Registration, ReporterSpec};
use health_lag::{LagMonitor, LagOptions, Sample};
use health_shutdown::{CriticalPolicy, Shutdown};
use tokio::time::{Duration, sleep};

const SECOND: Duration = Duration::from_secs(1);
/// The leader's first position. It writes one position per second.
const HEAD: u64 = 100_000;

/// The sample of a follower in each second.
type Samples = fn(u64) -> Sample;

const CAUGHT_UP: Samples = |now| Sample::new(HEAD + now, HEAD + now);
const BEHIND_90_S: Samples = |now| Sample::new(HEAD + now, HEAD + now - 90);
const BEHIND_AN_HOUR: Samples = |now| Sample::new(HEAD + now, HEAD + now - 3_600);
const CATCHES_UP_IN_100_S: Samples =
    |now| Sample::new(HEAD + now, HEAD + now - 3_600_u64.saturating_sub(36 * now));
const COMMITS_EACH_MINUTE: Samples =
    |now| Sample::new(HEAD + now, HEAD + now / 60 * 60 - 1).report_interval(60 * SECOND);
const STOPS_AT_40_S: Samples = |now| Sample::new(HEAD + now, HEAD + now.min(40)).stopped(now >= 40);

/// A monitor whose critical check has a limit of 300 s.
fn monitor(health: &Health, configure: fn(Registration) -> Registration) -> LagMonitor {
    let options = LagOptions::new()
        .warning(150 * SECOND)
        .critical(300 * SECOND);
    LagMonitor::with_check(health, options, |check| configure(check.critical())).unwrap()
}

/// The first second of each event.
#[derive(Debug, Default)]
struct Events {
    started: Option<u64>,
    ready: Option<u64>,
    not_live: Option<u64>,
    shutdown: Option<u64>,
}

/// Runs the node for 400 s under a policy of 30 s.
async fn run(health: &Health, monitor: &LagMonitor, samples: &[Samples]) -> Events {
    let register = |index| monitor.register_follower(&format!("f{index}")).unwrap();
    let followers: Vec<_> = (0..samples.len()).map(register).collect();
    let shutdown = Shutdown::builder(health)
        .print_report(false)
        .on_critical_failure(CriticalPolicy::after(30 * SECOND))
        .install()
        .unwrap();
    health.start().unwrap();
    let passes = |probe| health.verdict(probe).passing;
    let mut events = Events::default();
    for now in 0..400 {
        for (follower, sample) in followers.iter().zip(samples) {
            follower.push(sample(now)).unwrap();
        }
        sleep(SECOND).await;
        if shutdown.is_announced() {
            events.shutdown = Some(now);
            assert_eq!(shutdown.run().await.exit_code(), 70);
            break;
        }
        events.started = events.started.or(passes(Probe::Startup).then_some(now));
        events.ready = events.ready.or(passes(Probe::Ready).then_some(now));
        events.not_live = events.not_live.or((!passes(Probe::Live)).then_some(now));
    }
    events
}

fn is_within(second: Option<u64>, expected: Range<u64>) -> bool {
    second.is_some_and(|second| expected.contains(&second))
}

/// The ways in which a check can cause a restart: by itself, behind thresholds, and through
/// critical groups.
fn nodes() -> [(Health, LagMonitor); 3] {
    let node = |configure| {
        let health = Health::new();
        let monitor = monitor(&health, configure);
        (health, monitor)
    };
    let grouped = node(CheckExt::live);
    let group = Group::listed("storage", ["lag"]).critical();
    grouped.0.register_group(group).unwrap();
    let scored = Group::listed("scored", ["lag"]).aggregation(Aggregation::score());
    grouped.0.register_group(scored.critical()).unwrap();
    [
        node(CheckExt::live),
        node(|check| check.live().thresholds(3, 5)),
        grouped,
    ]
}

#[tokio::test(start_paused = true)]
async fn the_wait_fails_only_readiness() {
    for (samples, ready) in [
        (CAUGHT_UP, 0..3),
        (BEHIND_90_S, 89..93),
        (COMMITS_EACH_MINUTE, 59..63),
        (CATCHES_UP_IN_100_S, 96..102),
    ] {
        for (health, monitor) in nodes() {
            let events = run(&health, &monitor, &[samples]).await;
            assert!(is_within(events.started, 0..3), "{events:?}");
            assert!(is_within(events.ready, ready.clone()), "{events:?}");
            assert_eq!((events.not_live, events.shutdown), (None, None));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_critical_lag_or_the_fault_of_another_follower_ends_the_wait() {
    for (samples, not_live, shutdown) in [
        (&[BEHIND_AN_HOUR][..], 299..305, 329..340),
        (&[BEHIND_90_S, STOPS_AT_40_S], 49..53, 79..88),
    ] {
        for (health, monitor) in nodes() {
            let events = run(&health, &monitor, samples).await;
            assert_eq!(events.ready, None);
            assert!(is_within(events.not_live, not_live.clone()), "{events:?}");
            assert!(is_within(events.shutdown, shutdown.clone()), "{events:?}");
            for check in &health.report().checks {
                assert_eq!(check.cause().as_str(), "reported", "{check:?}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_does_not_excuse_another_member_of_a_critical_group() {
    let health = Health::new();
    let monitor = monitor(&health, |check| check);
    let disk = health.register_reporter(ReporterSpec::new("disk")).unwrap();
    disk.set_unhealthy("read-only");
    let group = Group::listed("storage", ["disk", "lag"]).critical();
    health.register_group(group).unwrap();
    let events = run(&health, &monitor, &[BEHIND_90_S]).await;
    assert!(is_within(events.shutdown, 29..40), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn the_startup_probe_waits_for_a_startup_check() {
    let health = Health::new();
    let monitor = monitor(&health, CheckExt::startup);
    let events = run(&health, &monitor, &[BEHIND_90_S]).await;
    assert!(is_within(events.started, 89..93), "{events:?}");
    assert_eq!(events.shutdown, None);
}

struct Replica {
    health: Health,
    cluster: Cluster,
    monitor: LagMonitor,
}

async fn start_cluster(configure: fn(Registration) -> Registration) -> Vec<Replica> {
    let store = Arc::new(MemoryStore::default());
    let mut replicas = Vec::new();
    for name in ["a", "b", "c"] {
        let health = Health::builder().node_id(name).build();
        let cluster = Cluster::join(&health, store.clone()).await.unwrap();
        let monitor = monitor(&health, configure);
        health.start().unwrap();
        replicas.push(Replica {
            health,
            cluster,
            monitor,
        });
    }
    replicas
}

/// Gives each of `replicas` a follower that is an hour behind, and lets `seconds` pass.
async fn stay_behind(replicas: &[Replica], seconds: u64) {
    let register = |replica: &Replica| replica.monitor.register_follower("f").unwrap();
    let followers: Vec<_> = replicas.iter().map(register).collect();
    for now in 0..seconds {
        for follower in &followers {
            follower.push(BEHIND_AN_HOUR(now)).unwrap();
        }
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_incident_and_a_recovery_action_need_a_lag_that_is_proven_critical() {
    for (seconds, is_critical) in [(290, false), (400, true)] {
        let replicas = start_cluster(|check| check).await;
        let has_acted = Arc::new(AtomicBool::new(false));
        for replica in &replicas {
            let has_acted = has_acted.clone();
            let recovery = Recovery::on_exhaustion("lag", move |_| {
                has_acted.store(true, Relaxed);
                async { Ok(()) }
            });
            replica.cluster.register_recovery(recovery).unwrap();
        }
        stay_behind(&replicas, seconds).await;
        assert_eq!(has_acted.load(Relaxed), is_critical);
        let incidents = replicas[0].cluster.state().incidents;
        assert_eq!(incidents.len(), usize::from(is_critical), "{incidents:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_budget_decides_on_a_wait_that_begins_after_the_start() {
    for (waiting, is_ready) in [(1, false), (3, true)] {
        let replicas = start_cluster(|check| check.readiness_budget(Budget::new(0.4))).await;
        sleep(30 * SECOND).await;
        stay_behind(&replicas[..waiting], 60).await;
        assert_eq!(replicas[0].health.verdict(Probe::Ready).passing, is_ready);
    }
}

#[tokio::test(start_paused = true)]
async fn the_page_of_the_cluster_tells_a_wait_from_a_fault() {
    for (seconds, expected) in [(60, "waiting for: lag"), (400, "failing: lag")] {
        let replicas = start_cluster(|check| check).await;
        stay_behind(&replicas[..1], seconds).await;
        let sections = extension_sections(&replicas[1].health);
        let members = sections
            .values()
            .flatten()
            .find(|section| section.title == "Members");
        let rows = &members.unwrap().rows;
        assert_eq!(rows[0].message, expected);
        assert_eq!(rows[1].message, "");
    }
}

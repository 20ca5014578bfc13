//! The leader's action for exhausted resources, and the weight of a slow member.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use health_cluster::{MemoryStore, Recovery};
use health_core::extension::Extension;
use health_core::integration::extensions::extension_metrics;
use health_core::integration::extensions::{ExtensionState, RequestStats};
use health_core::{CheckExt, ReporterSpec, Status, check_fn};
use health_testkit::log::Log;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{join, wait_for_leadership};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test(start_paused = true)]
async fn the_leader_acts_once_per_cooldown_across_a_failover() {
    let (store, runs) = (MemoryStore::new(), Arc::new(AtomicU32::new(0)));
    let mut members = Vec::new();
    for name in ["a", "b", "c", "d"] {
        let (health, cluster) = join(name, &store).await;
        let memory = health
            .register_reporter(ReporterSpec::new("memory"))
            .unwrap();
        memory.set_healthy();

        let runs = runs.clone();
        let scale = move |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            async { Ok(()) }
        };
        cluster
            .register_recovery(Recovery::on_exhaustion("memory", scale).cooldown(MINUTE * 2))
            .unwrap();
        members.push((health, cluster, memory));
    }

    for (failing, ratio, expected) in [(0, 0.25, 0), (1, 0.5, 1), (2, 0.75, 1), (3, 1.0, 2)] {
        members
            .iter()
            .find(|member| member.1.is_leader())
            .inspect(|member| member.1.step_down());
        members[failing].2.set_unhealthy("full");
        sleep(MINUTE).await;

        let metrics = extension_metrics(&members[0].0);
        let metric = metrics
            .iter()
            .find(|metric| metric.name == "health_cluster_failing_ratio")
            .unwrap();
        assert_eq!(
            (metric.samples[0].value, runs.load(Ordering::Relaxed)),
            (ratio, expected)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_faulty_action_harms_nothing() {
    let panics = || Recovery::on_exhaustion("memory", |_| async { panic!("a bug") });
    for (recovery, result) in [
        (panics(), "panicked"),
        (panics().dry_run(), "dry run"),
        (
            Recovery::on_exhaustion("memory", |_| pending()),
            "timed out after 30 s",
        ),
    ] {
        let (health, cluster) = join("a", &MemoryStore::new()).await;
        let epoch = wait_for_leadership(&cluster).await;
        assert!(
            cluster.register_recovery(panics()).is_err(),
            "there is no such check"
        );

        health
            .register(check_fn("memory", |_| async { false }))
            .unwrap();
        health
            .register(check_fn("load", |_| async { false }).informational())
            .unwrap();
        let never_runs = Recovery::on_exhaustion("load", |_| pending());
        assert!(cluster.register_recovery(never_runs).is_err());

        cluster.register_recovery(recovery).unwrap();
        sleep(MINUTE).await;
        let row = &crate::table(&health, "Recovery")[0];
        assert_eq!(row.message, format!("`memory` fails on a: {result}"));
        assert!(crate::field(row, "latest").is_some(), "{row:?}");
        assert_eq!(cluster.epoch(), Some(epoch));
    }
}

#[tokio::test(start_paused = true)]
async fn a_password_in_the_error_of_an_action_is_not_logged() {
    let log = Log::default();
    let _captured = log.capture();
    let (health, cluster) = join("a", &MemoryStore::new()).await;
    health
        .register(check_fn("memory", |_| async { false }))
        .unwrap();

    let fails = Recovery::on_exhaustion("memory", |_| async { Err("password=hunter2".into()) });
    cluster.register_recovery(fails).unwrap();
    sleep(MINUTE).await;

    let text = log.text();
    assert!(
        text.contains("password=***") && !text.contains("hunter2"),
        "{text}"
    );
}

/// Requests with this median latency.
struct Requests(Duration);

impl Extension for Requests {
    fn state(&self, state: &mut ExtensionState) {
        let requests = state.requests.insert(RequestStats::default());
        (requests.latency, requests.errors) = (Some(self.0), Some(Status::Healthy));
    }
}

#[tokio::test(start_paused = true)]
async fn the_error_of_serve_agent_omits_the_address() {
    let (health, cluster) = join("a", &MemoryStore::new()).await;
    health.attach("requests", Requests(Duration::ZERO)).unwrap();

    let error = cluster.serve_agent("hunter2").await.unwrap_err();
    let text = format!("{error} {error:?}");
    assert!(text.contains("cannot listen"), "{text}");
    assert!(!text.contains("hunter2"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn a_change_of_weight_is_one_log_line_and_no_audit_entry() {
    let (store, mut members) = (MemoryStore::new(), Vec::new());
    for (name, latency_ms) in [("slow", 100), ("b", 20), ("c", 20)] {
        let (health, cluster) = join(name, &store).await;
        let requests = Requests(Duration::from_millis(latency_ms));
        health.attach("requests", requests).unwrap();
        members.push((health, cluster));
    }
    let agent = members[0].1.serve_agent("127.0.0.1:0").await.unwrap();
    sleep(MINUTE).await;

    let log = Log::default();
    let _capture = log.capture();
    for _ in 0..2 {
        let (mut stream, mut response) = (TcpStream::connect(agent).await.unwrap(), String::new());
        stream.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "50%\n");
    }

    assert_eq!(log.lines_with("weight=50").len(), 1);
    // Each audit entry is logged too.
    assert_eq!(log.lines_with("health::audit"), [""; 0]);
}

#[test]
fn a_cancelled_serve_agent_starts_no_listener() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let (health, cluster) = join("a", &MemoryStore::new()).await;
        health.attach("requests", Requests(MINUTE)).unwrap();
        let metrics = tokio::runtime::Handle::current().metrics();
        let tasks = metrics.num_alive_tasks();

        // The lookup of the name waits for this thread.
        let (release, block) = crate::blocker();
        drop(spawn_blocking(block));
        assert!(cluster.serve_agent("localhost:0").now_or_never().is_none());
        drop(release);

        let agent = cluster.serve_agent("localhost:0").await.unwrap();
        assert_eq!(metrics.num_alive_tasks(), tasks + 1);
        TcpStream::connect(agent).await.unwrap();
    });
}

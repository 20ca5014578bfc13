//! A suspended process is not mistaken for a stalled application, and is ready again once its
//! checks have run.

use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use health_core::{CheckExt, Health, Outcome, Reporter, ReporterSpec, blocking_fn, check_fn};
use health_testkit::harness::{WAIT_LIMIT, until};
use health_testkit::server::signal;

use super::node::{Placement, runtime, serve};
use super::process;
use crate::client::{Client, get};

/// Longer than both limits of the node, and long enough for all its results to expire. This is a
/// real wait, because a suspended process cannot signal anything.
const SUSPENDED: Duration = Duration::from_secs(12);
/// How long a run may take: together with three intervals, less than the suspension.
const TIMEOUT: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_millis(100);
/// With this many steps a run is in progress nearly all the time.
const STEPS: u32 = 50;
const STEP: Duration = Duration::from_millis(10);

const ADDRESS: &str = "serves on ";

/// Serves until its standard input ends.
#[test]
#[ignore = "started by `a_suspended_process_stays_alive_and_becomes_ready_again`"]
fn a_node_in_a_process_of_its_own() {
    let health = Health::new();
    let beats = Arc::new(AtomicU64::new(0));
    let beat = check_fn("beat", move |_| {
        let beat = beats.fetch_add(1, Ordering::Relaxed);
        async move { Outcome::healthy().detail("beats", beat) }
    });
    let slow = check_fn("slow", |_| async {
        for _ in 0..STEPS {
            tokio::time::sleep(STEP).await;
        }
    });
    let blocking = blocking_fn("blocking", |_| {
        for _ in 0..STEPS {
            std::thread::sleep(STEP);
        }
    });
    for check in [beat, slow, blocking] {
        let check = check.critical().interval(INTERVAL).timeout(TIMEOUT);
        health.register(check).unwrap();
    }
    let spec = ReporterSpec::new("worker").critical().heartbeat(TIMEOUT);
    let worker = health.register_reporter(spec).unwrap();
    let runtime = runtime(2);
    drop(runtime.spawn(work(worker)));
    let (handle, address) = serve(&runtime, &health, Placement::OwnThread);
    println!("\n{ADDRESS}{address}");
    let _ = std::io::stdin().read(&mut [0]);
    runtime.block_on(handle.close());
}

async fn work(worker: Reporter) {
    worker.set_healthy();
    loop {
        tokio::time::sleep(INTERVAL).await;
        worker.beat();
    }
}

#[test]
fn a_suspended_process_stays_alive_and_becomes_ready_again() {
    let mut child = process::command("stack::suspension::a_node_in_a_process_of_its_own")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    let address = address(&mut stdout);
    until("a running node", || get(address, "/ready").status == 200);
    let mut keep_alive = Client::connect(address);
    let beats = |connection: &mut Client| {
        let check = connection.get("/health/checks/beat").json();
        check["details"]["beats"].as_u64().unwrap()
    };
    let before = beats(&mut keep_alive);

    signal(&child, "STOP");
    // The signal is asynchronous, and the request must arrive during the suspension.
    until("the stop of all threads", || is_stopped(child.id()));
    // A request during the suspension is answered first.
    let queued = std::thread::spawn(move || get(address, "/live"));
    std::thread::sleep(SUSPENDED);
    signal(&child, "CONT");

    let reply = queued.join().unwrap();
    assert_eq!(reply.status, 200, "sent during the suspension: {reply:?}");
    // Liveness also passes until the application has run for a while.
    let end = before + 10;
    // `until` would pause between the probes, and could miss a short failure.
    let resumed = Instant::now();
    loop {
        let reply = keep_alive.get("/live");
        assert_eq!(reply.status, 200, "{reply:?}");
        let reply = get(address, "/live");
        assert_eq!(reply.status, 200, "a new connection: {reply:?}");
        if beats(&mut keep_alive) >= end {
            break;
        }
        assert!(resumed.elapsed() < WAIT_LIMIT, "the checks do not run");
    }
    until("a ready node", || get(address, "/ready").status == 200);

    drop(child.stdin.take());
    let mut rest = String::new();
    stdout.read_to_string(&mut rest).unwrap();
    assert!(child.wait().unwrap().success(), "{rest}");
}

/// Whether all threads of the process have stopped. Without `/proc`, they are assumed to have.
fn is_stopped(process: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{process}/task"));
    let paths = threads.into_iter().flatten().flatten();
    paths
        .filter_map(|thread| std::fs::read_to_string(thread.path().join("status")).ok())
        .all(|status| status.contains("State:\tT"))
}

fn address(stdout: &mut impl BufRead) -> SocketAddr {
    for line in stdout.lines() {
        if let Some(address) = line.unwrap().strip_prefix(ADDRESS) {
            return address.parse().unwrap();
        }
    }
    panic!("the node names no address");
}

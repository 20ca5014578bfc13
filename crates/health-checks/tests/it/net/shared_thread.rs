//! The requests of all HTTP checks share a thread. Each test has a separate process, and thereby a
//! separate thread.

use std::io::Write as _;
use std::net::TcpStream;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_checks::http::HttpCheck;
use health_core::{Check as _, CheckContext, CheckExt, CheckState, Outcome, Status};
use tokio::task::JoinHandle;

use super::{assert_healthy, assert_times_out, raw, run_once};
use crate::harness::{
    Monitored, WAIT_LIMIT, alone, block_on, connections, descriptors, until_async,
};

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

fn http(port: u16) -> HttpCheck {
    HttpCheck::new(&format!("http://127.0.0.1:{port}/"))
}

fn spawn_run(port: u16) -> JoinHandle<Outcome> {
    tokio::spawn(async move { http(port).check(&CheckContext::for_test(WAIT_LIMIT)).await })
}

/// Starts `count` runs against a server that does not respond yet. Returns them, and the server's
/// ends of their connections.
async fn start_slow_runs(count: usize) -> (Vec<JoinHandle<Outcome>>, Vec<TcpStream>) {
    let streams = Arc::new(Mutex::new(Vec::new()));
    let accepted = Arc::clone(&streams);
    let port = raw::serve_http(move |stream, _| accepted.lock().unwrap().push(stream));

    let runs = (0..count).map(|_| spawn_run(port)).collect();
    until_async("the requests", || streams.lock().unwrap().len() == count).await;
    let streams = std::mem::take(&mut *streams.lock().unwrap());
    (runs, streams)
}

#[test]
fn a_request_needs_one_descriptor() {
    const CHECKS: usize = 100;
    alone("net::shared_thread::a_request_needs_one_descriptor", || {
        block_on(async {
            let before = descriptors();
            let (runs, streams) = start_slow_runs(CHECKS).await;
            let used = descriptors() - before - streams.len();
            assert!(used < 2 * CHECKS, "{used} descriptors");

            for mut stream in streams {
                stream.write_all(OK.as_bytes()).unwrap();
            }
            for run in runs {
                assert_eq!(run.await.unwrap().status(), Status::Healthy);
            }
            // Only the server's listener remains.
            until_async("the thread to exit", || descriptors() <= before + 1).await;
        });
    });
}

#[test]
fn a_request_closes_its_connection_while_the_thread_keeps_running() {
    let test = "net::shared_thread::a_request_closes_its_connection_while_the_thread_keeps_running";
    alone(test, || {
        block_on(async {
            let _other = start_slow_runs(1).await;

            for sent in ["", "HTTP/1.1 200 OK\r\ncontent-length: 3\r\n\r\na", OK] {
                let streams = Mutex::new(Vec::new());
                let port = raw::serve_http(move |mut stream, _| {
                    let _ = stream.write_all(sent.as_bytes());
                    streams.lock().unwrap().push(stream);
                });
                match sent {
                    OK => assert_healthy(&run_once(http(port)).await),
                    _ => assert_times_out(http(port), "").await,
                }
                until_async("the connection to be closed", || connections(port) == 0).await;
            }
        });
    });
}

#[test]
fn a_flood_of_interim_responses_does_not_delay_later_requests() {
    let test = "net::shared_thread::a_flood_of_interim_responses_does_not_delay_later_requests";
    alone(test, || {
        let sent = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&sent);
        let flood = raw::serve_http(move |mut stream, _| {
            let interim = "HTTP/1.1 100 Continue\r\n\r\n".repeat(1000);
            while stream.write_all(interim.as_bytes()).is_ok() {
                counter.fetch_add(interim.len(), Ordering::Relaxed);
            }
        });

        block_on(async {
            let _flooded = spawn_run(flood);
            until_async("the flood", || sent.load(Ordering::Relaxed) > 1 << 19).await;

            // A request that starts just before the thread blocks has to wait for it.
            let check = http(raw::serve_text(OK)).timeout(Duration::from_secs(2));
            let check = Monitored::start(check);
            check.run_until("a response", CheckState::is_healthy).await;

            let sent = sent.load(Ordering::Relaxed);
            assert!(sent < 40 << 20, "hyper yields after about 50 MB: {sent}");
        });
    });
}

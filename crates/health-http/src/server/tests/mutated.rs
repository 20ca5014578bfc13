//! 4,000 mutated requests over raw sockets: no panic, no hang, no status code 5xx, and the next
//! valid probe is answered.
//!
//! `cargo xtask soak` runs the same with a million.

use std::assert_matches;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::panic;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_core::{CheckExt, Health, ReporterSpec, check_fn};
use health_testkit::harness::{alone, until};

use super::client::{Client, get};
use super::mutation::mutated;
use crate::HealthServer;

const REQUESTS: usize = 4_000;
/// This variable sets another number of requests.
const REQUESTS_VARIABLE: &str = "HEALTH_MUTATION_REQUESTS";
const CLIENTS: usize = 4;
/// How many connections with an unfinished request a client keeps. Beyond that, it reads the oldest
/// one to its end.
const UNFINISHED: usize = 256;
/// This variable sets another seed, to try other requests or to repeat a failure.
const SEED_VARIABLE: &str = "HEALTH_MUTATION_SEED";
const SEED: u64 = 0x5eed;

/// The results of one client.
#[derive(Debug, Default)]
struct Tally {
    requests: usize,
    connections: usize,
    /// The number of responses, by the first digit of their status code.
    by_class: [usize; 6],
}

static PANICS: AtomicU64 = AtomicU64::new(0);

/// Runs in a process of its own, so that no panics of other tests are counted.
#[test]
fn mutated_requests_do_no_harm() {
    alone(
        "server::tests::mutated::mutated_requests_do_no_harm",
        serve_mutated_requests,
    );
}

#[allow(clippy::print_stdout, reason = "shown if the test fails")]
fn serve_mutated_requests() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        PANICS.fetch_add(1, Ordering::Relaxed);
        report(info);
    }));
    let seed = std::env::var(SEED_VARIABLE).map_or(SEED, |seed| seed.parse().unwrap());
    let requests =
        std::env::var(REQUESTS_VARIABLE).map_or(REQUESTS, |number| number.parse().unwrap());
    println!("replay with {SEED_VARIABLE}={seed} {REQUESTS_VARIABLE}={requests}");

    let health = Health::new();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    db.set_healthy();
    health
        .register(
            check_fn("beat", |_| async { true })
                .critical()
                .interval(Duration::from_millis(200)),
        )
        .unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let context = runtime.enter();
    health.start().unwrap();
    let servers = [false, true].map(|has_own_thread| {
        let mut builder = HealthServer::builder(&health);
        // Connections with an unfinished request are closed soon.
        builder.limits.header_timeout = Duration::from_secs(1);
        builder.limits.idle_timeout = Duration::from_secs(1);
        if has_own_thread {
            builder = builder.own_thread();
        }
        let handle = builder.bind("127.0.0.1:0").unwrap().serve().unwrap();
        let address = handle.local_addr().tcp().unwrap();
        (handle, address)
    });
    for (_, address) in &servers {
        until("a running node", || get(*address, "/ready").status == 200);
    }

    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|client| {
                let addresses = [servers[0].1, servers[1].1];
                let seed = seed.wrapping_add((client as u64) << 32);
                scope.spawn(move || send_mutated(addresses, seed, requests / CLIENTS))
            })
            .collect();
        for client in clients {
            let tally = client.join().unwrap();
            println!("{tally:?}");
            let [_, _, ok, moved, refused, failed] = tally.by_class;
            // The test shows something only if many requests are still valid, and many are not.
            assert!(ok > tally.requests / 10, "{tally:?}");
            assert!(refused > tally.requests / 10, "{tally:?}");
            assert_eq!((moved, failed), (0, 0), "{tally:?}");
        }
    });
    assert_eq!(PANICS.load(Ordering::Relaxed), 0);

    for (handle, address) in servers {
        for path in ["/ready", "/live", "/startup", "/health"] {
            assert_eq!(get(address, path).status, 200, "{path}");
        }
        until("all connections to close", || {
            handle.shared.open_connections() == 0
        });
        runtime.block_on(handle.close());
    }
    drop(context);
    runtime.block_on(health.stop());
    assert_eq!(PANICS.load(Ordering::Relaxed), 0);
}

/// Sends this many requests, on one connection after another.
fn send_mutated(addresses: [SocketAddr; 2], seed: u64, requests: usize) -> Tally {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut tally = Tally::default();
    let mut unfinished = VecDeque::new();
    while tally.requests < requests {
        let before = random.clone();
        let mut connection = Client::connect(addresses[random.usize(..2)]);
        tally.connections += 1;
        // Half of the connections have served a valid request before.
        if random.usize(..2) == 0 {
            assert_eq!(connection.get("/ready").status, 200, "{before:?}");
        }
        let mut sent = Vec::new();
        // Usually one request, because the server closes the connection at the first invalid one.
        // Some are pipelined.
        let batch = if random.usize(..4) == 0 { 3 } else { 1 };
        for _ in 0..batch {
            sent.extend(mutated(&mut random));
            tally.requests += 1;
        }
        connection.try_send(&sent);
        if random.usize(..64) == 0 {
            // Sends nothing more and keeps the connection open: the server has to close it.
            unfinished.push_back((connection, sent));
            if unfinished.len() > UNFINISHED
                && let Some((connection, sent)) = unfinished.pop_front()
            {
                read_responses(connection, &sent, &mut tally);
            }
        } else {
            connection.half_close();
            read_responses(connection, &sent, &mut tally);
        }
    }
    for (connection, sent) in unfinished {
        read_responses(connection, &sent, &mut tally);
    }
    tally
}

/// Reads until the connection ends, and counts the responses.
fn read_responses(connection: Client, sent: &[u8], tally: &mut Tally) {
    let received = connection.read_to_end();
    for status in statuses(&received) {
        let class = usize::from(status / 100);
        assert_matches!(
            status,
            100 | 200 | 400..=499,
            "{status} to {}",
            sent.escape_ascii()
        );
        tally.by_class[class] += 1;
    }
}

/// The status codes of all responses. They are found by a search for status lines, which no body
/// contains: the method may be mutated, so it is not known which responses have a body.
fn statuses(received: &[u8]) -> impl Iterator<Item = u16> + '_ {
    received.windows(13).filter_map(|at| {
        let rest = at.strip_prefix(b"HTTP/1.")?;
        let code = rest.get(2..5)?;
        (rest[1] == b' ' && rest[5] == b' ' && code.iter().all(u8::is_ascii_digit)).then(|| {
            code.iter()
                .fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'))
        })
    })
}

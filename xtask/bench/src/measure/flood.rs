//! Probes a node while clients open connections as fast as they can, and send half a request on
//! each.

use std::collections::VecDeque;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

use anyhow::Result;

use crate::budgets::{FLOOD_FAILURES, FLOOD_LATENCY};
use crate::build;
use crate::client;
use crate::clock::{milliseconds, now};
use crate::server::Server;
use crate::statistics::percentile;
use crate::table::Table;

const DURATION: Duration = Duration::from_secs(20);
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
/// Each of the two flooding threads closes its oldest connection beyond this number.
const OPEN_CONNECTIONS: usize = 2_500;

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::example("health-examples", "node")?;
    for (case, flags) in [
        ("own thread", &["--checks", "50", "--own-thread"][..]),
        ("multi-thread", &["--checks", "50"]),
    ] {
        let node = Server::start_example(&program, flags)?;
        let stop = AtomicBool::new(false);
        let (mut latencies, mut failures) = (Vec::new(), 0_u32);

        let connections: u32 = scope(|threads| {
            let floods = [(); 2].map(|()| threads.spawn(|| flood(node.address, &stop)));
            let end = now() + DURATION;
            while now() < end {
                let begin = now();
                match client::get(node.address, "/ready") {
                    Ok(_) => latencies.push(milliseconds(begin.elapsed())),
                    Err(_) => failures += 1,
                }
                sleep(PROBE_INTERVAL);
            }

            stop.store(true, Ordering::Relaxed);
            let counts = floods.into_iter().filter_map(|flood| flood.join().ok());
            counts.sum()
        });

        let details = format!(
            "{case}; {connections} connections, {} probes",
            latencies.len()
        );
        table.add(FLOOD_FAILURES, failures.into(), &details);
        table.add(FLOOD_LATENCY, percentile(&latencies, 99), case);
    }
    Ok(())
}

/// Returns the number of connections.
fn flood(address: SocketAddr, stop: &AtomicBool) -> u32 {
    let (mut open, mut count) = (VecDeque::new(), 0);
    while !stop.load(Ordering::Relaxed) {
        if let Ok(mut stream) = TcpStream::connect_timeout(&address, Duration::from_secs(5)) {
            // The node may have closed it already.
            let _ = stream.write_all(b"GET /ready HTTP/1.1\r\nHost: localhost\r\nX-Slow: ");
            open.push_back(stream);
            count += 1;
        }
        if open.len() > OPEN_CONNECTIONS {
            open.pop_front();
        }
    }
    count
}

//! The `POST`s that are lost when one of two replicas behind nginx stops on a busy machine, compared
//! with plain axum.

use std::mem::DropGuard;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{available_parallelism, scope, sleep};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use rustix::process::Signal;

use crate::budgets::LOST_IN_STOPS;
use crate::client::Connection;
use crate::server::Server;
use crate::table::Table;
use crate::{build, nginx};

const STOPS: u32 = 20;
const CLIENTS: usize = 16;
/// How long the clients send before and after a stop.
const MARGIN: Duration = Duration::from_millis(300);

pub(crate) fn run(table: &Table) -> Result<()> {
    let program = build::program_with("stopping_service", "shutdown")?;
    let mut plain = 0;
    let mut ours = 0;
    for _ in 0..STOPS {
        plain += lost_in_a_stop(&program, "plain")?;
        ours += lost_in_a_stop(&program, "ours")?;
    }

    ensure!(
        plain >= STOPS,
        "plain axum lost only {plain} requests, which is too few to compare with our {ours}"
    );
    let ratio = f64::from(ours) / f64::from(plain);
    table.add(LOST_IN_STOPS, ratio, &format!("{ours} ÷ {plain}"));
    Ok(())
}

fn lost_in_a_stop(program: &Path, service: &str) -> Result<u32> {
    let start = || Server::start(Command::new(program).arg(service));
    let mut stopping = start()?;
    let other = start()?;
    let folder = build::temporary_directory()?;
    let proxy = nginx::balance(folder.path(), [stopping.address, other.address])?;
    let proxy = DropGuard::new(proxy, |mut proxy| _ = proxy.end(Signal::TERM));
    let address = proxy.address;

    let is_over = &AtomicBool::new(false);
    scope(|threads| {
        let end_load = DropGuard::new(is_over, |is_over| is_over.store(true, Relaxed));
        for _ in 0..2 * available_parallelism()?.get() {
            threads.spawn(|| while !is_over.load(Relaxed) {});
        }
        let client = |_| threads.spawn(move || post_until(address, is_over));
        let clients: Vec<_> = (0..CLIENTS).map(client).collect();

        sleep(MARGIN);
        let status = stopping.end(Signal::TERM)?;
        ensure!(status.success(), "the service has exited with {status}");
        sleep(MARGIN);
        drop(end_load);

        let results = clients.into_iter().map(|client| {
            let result = client.join();
            result.map_err(|_| anyhow!("a client panicked"))?
        });
        results.sum()
    })
}

/// Sends one `POST` after the other, and returns how many of them failed.
fn post_until(address: SocketAddr, is_over: &AtomicBool) -> Result<u32> {
    let mut lost = 0;
    while !is_over.load(Relaxed) {
        // nginx closes a connection after 1,000 requests.
        let mut connection = Connection::open(address)?;
        for _ in (0..500).take_while(|_| !is_over.load(Relaxed)) {
            lost += u32::from(connection.post("/orders", "pizza")?.status != 200);
        }
    }
    Ok(lost)
}

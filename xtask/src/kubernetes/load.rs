//! Sends requests to a Service, and counts those that are lost.

use std::net::SocketAddr;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use anyhow::Result;

use crate::http::{Client, Requests};

/// Stands in for the application's routes: it responds with 200 for as long as the server runs.
pub(super) const PATH: &str = "/live";

/// Runs `action` under load. Four clients keep their connections alive, and four connect for each
/// request.
pub(super) fn during(service: SocketAddr, action: impl FnOnce() -> Result<()>) -> Result<Requests> {
    let (results, received) = mpsc::channel();
    thread::scope(move |scope| {
        // Dropping it stops the clients, also in a panic.
        let running = Arc::new(());
        for keep_alive in [true, false].repeat(4) {
            let (results, running) = (results.clone(), Arc::downgrade(&running));
            scope.spawn(move || {
                let mut client = Client::new(service);
                while running.strong_count() > 0 && results.send(client.get(PATH)).is_ok() {
                    if !keep_alive {
                        client = Client::new(service);
                    }
                    thread::sleep(Duration::from_millis(20));
                }
            });
        }
        action()
    })?;
    Ok(Requests(received.iter().collect()))
}

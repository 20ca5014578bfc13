//! NATS, against real servers: Debian's `nats-server`.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

use std::process::Command;

use health_testkit::server::Server;

mod adapters;
mod addresses;
mod check;
mod conformance;
mod input;
mod jetstream;
mod tls;

fn start(arguments: &'static [&'static str]) -> Server {
    Server::start(move |_, port| {
        let mut command = Command::new("nats-server");
        command.args(["--addr", "127.0.0.1", "--port", &port.to_string()]);
        command.args(arguments);
        command
    })
}

fn url(server: &Server) -> String {
    format!("nats://127.0.0.1:{}", server.port)
}

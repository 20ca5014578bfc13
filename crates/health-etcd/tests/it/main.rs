//! etcd, against real servers: Debian's `etcd-server`.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

use std::path::Path;
use std::process::Command;

use etcd_client::Client;
use health_core::{CheckExt, CheckState};
use health_etcd::EtcdCheck;

use health_testkit::harness::Monitored;
use health_testkit::server::{Server, free_port};

mod adapters;
mod check;
mod conformance;
mod failover;
mod grpc_proxy;
mod input;
mod learner;
mod login;
mod proxy;
mod roles;
mod store;
mod tls;

/// Starts a cluster of one member.
fn start(arguments: &'static [&'static str]) -> Server {
    let peer = free_port();
    Server::start(move |directory, port| {
        let mut command = member(directory, port, "alone", &[("alone", peer)]);
        command.args(arguments);
        command
    })
}

/// The command of the member called `name` of a cluster with these members and peer ports.
fn member(directory: &Path, port: u16, name: &str, peers: &[(&str, u16)]) -> Command {
    let at = |port: u16| format!("http://127.0.0.1:{port}");
    let peer = peers.iter().find(|(peer, _)| *peer == name).unwrap().1;
    let cluster: Vec<String> = peers
        .iter()
        .map(|(name, port)| format!("{name}={}", at(*port)))
        .collect();
    let mut command = Command::new("etcd");
    command.arg("--data-dir").arg(directory.join("data"));
    for (option, value) in [
        ("--name", name.to_owned()),
        ("--listen-client-urls", at(port)),
        ("--advertise-client-urls", at(port)),
        ("--listen-peer-urls", at(peer)),
        ("--initial-advertise-peer-urls", at(peer)),
        ("--initial-cluster", cluster.join(",")),
        ("--heartbeat-interval", "20".to_owned()),
        ("--election-timeout", "200".to_owned()),
        ("--bcrypt-cost", "4".to_owned()),
    ] {
        command.arg(option).arg(value);
    }
    command
}

fn endpoint(server: &Server) -> String {
    format!("127.0.0.1:{}", server.port)
}

async fn client(server: &Server) -> Client {
    Client::connect([endpoint(server)], None).await.unwrap()
}

/// Waits until the member has been elected leader.
async fn wait_for_leader(server: &Server) {
    let check = EtcdCheck::connect(&endpoint(server)).unwrap();
    let monitored = Monitored::start(check.thresholds(1, 1));
    monitored
        .run_until("a leader", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

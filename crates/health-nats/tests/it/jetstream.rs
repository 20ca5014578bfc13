//! A server delivers messages even while JetStream is unavailable.

use std::process::Command;
use std::time::Duration;

use health_core::{CheckExt, CheckState, model::Cause};
use health_nats::NatsCheck;
use health_testkit::assertions::assert_unhealthy;
use health_testkit::harness::{Monitored, result};
use health_testkit::outage::recovers_on_a_slow_link;
use health_testkit::proxy::Proxy;
use health_testkit::server::{Server, free_port};
use health_testkit::tls::passes;

use crate::{start, url};

fn check(server: &Server) -> NatsCheck {
    NatsCheck::connect(&url(server)).unwrap().expect_jetstream()
}

fn start_with_jetstream() -> Server {
    Server::start(|directory, port| {
        let mut command = Command::new("nats-server");
        command
            .args(["--addr", "127.0.0.1", "--port", &port.to_string()])
            .args(["--jetstream", "--store_dir"])
            .arg(directory);
        command
    })
}

fn member(own: u16, peer: u16) -> Server {
    Server::start(move |directory, port| {
        let mut command = Command::new("nats-server");
        command
            .args(["--addr", "127.0.0.1", "--port", &port.to_string()])
            .args(["--name", &own.to_string(), "--cluster_name", "test"])
            .args(["--cluster", &format!("nats://127.0.0.1:{own}")])
            .args(["--routes", &format!("nats://127.0.0.1:{peer}")])
            .args(["--jetstream", "--store_dir"])
            .arg(directory);
        command
    })
}

#[tokio::test]
async fn a_server_without_jetstream_is_unhealthy() {
    let server = start(&[]);
    let state = result(check(&server)).await;
    assert_unhealthy(&state, "has no JetStream");
}

#[tokio::test]
async fn jetstream_is_unhealthy_until_it_has_a_leader() {
    let (one, two) = (free_port(), free_port());
    let server = member(one, two);
    let monitored = Monitored::start(
        check(&server)
            .thresholds(1, 1)
            .timeout(Duration::from_secs(1)),
    );
    let state = monitored
        .run_until("no leader", |state| state.message().contains("JetStream"))
        .await;
    // The server responds only once it has noticed that there is no leader.
    let words = match state.cause() {
        Cause::Timeout => "no response from JetStream",
        _ => "JetStream error 10008: JetStream system temporarily unavailable",
    };
    assert_unhealthy(&state, words);
    let _peer = member(two, one);
    monitored
        .run_until("a leader", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn the_run_after_a_failure_of_jetstream_may_reach_another_server() {
    let without = start(&[]);
    let with = start_with_jetstream();
    let (balancer, port) = Proxy::start(without.port, Duration::ZERO);
    let check = NatsCheck::connect(&format!("nats://127.0.0.1:{port}")).unwrap();
    let check = check.expect_jetstream().interval(Duration::from_hours(1));
    let monitored = Monitored::start(check.thresholds(1, 1));
    let has_failed = |state: &CheckState| state.message().contains("has no JetStream");
    monitored.run_until("a failure", has_failed).await;

    let connections = balancer.accepted();
    balancer.move_to(with.port);
    let state = monitored.run_now().await;
    assert!(balancer.accepted() > connections, "{state:?}");
    monitored
        .run_until("JetStream", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_login_and_the_requests_may_take_longer_than_a_run() {
    let server = start_with_jetstream();
    recovers_on_a_slow_link(&server, |port| {
        let check = NatsCheck::connect(&format!("nats://127.0.0.1:{port}")).unwrap();
        check.expect_jetstream().into()
    })
    .await;
}

fn configured(settings: String) -> Server {
    Server::start(move |directory, port| {
        let config = directory.join("config");
        std::fs::write(&config, format!("listen: 127.0.0.1:{port}\n{settings}")).unwrap();
        let mut command = Command::new("nats-server");
        command.arg("--config").arg(config).current_dir(directory);
        command
    })
}

#[tokio::test]
async fn a_leaf_reaches_the_jetstream_of_its_hub_by_the_domain() {
    let link = format!("127.0.0.1:{}", free_port());
    let hub = configured(format!(
        "jetstream {{ domain: hub, store_dir: data }}\nleafnodes {{ listen: {link} }}"
    ));
    let leaf = configured(format!(
        "leafnodes {{ remotes: [{{ url: \"nats://{link}\" }}] }}"
    ));
    let in_domain = |server, domain| {
        let check = NatsCheck::connect(&url(server)).unwrap();
        check.expect_jetstream_domain(domain).thresholds(1, 1)
    };
    passes(in_domain(&hub, "hub")).await;
    let monitored = Monitored::start(in_domain(&leaf, "hub"));
    monitored.run_until("the hub", CheckState::is_healthy).await;

    let state = result(check(&leaf)).await;
    assert_unhealthy(&state, "no responders for $JS.API.INFO");
    let state = result(in_domain(&leaf, "other")).await;
    assert_unhealthy(&state, "no responders for $JS.other.API.INFO");

    drop(hub);
    let is_missing = |state: &CheckState| state.message().contains("has no JetStream");
    let state = monitored.run_until("the loss of the hub", is_missing).await;
    assert_unhealthy(&state, "$JS.hub.API.INFO");
    monitored.stop().await;
}

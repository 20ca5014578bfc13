//! The check of a server, with a client of the service and with one of its own.

use std::time::Duration;

use async_nats::ConnectOptions;
use health_core::{CheckExt, CheckState, CheckStatus, Registration};
use health_nats::{ConnectionSource, NatsCheck};
use rustix::process::Signal;

use crate::{start, url};
use health_testkit::assertions::{SECRET, assert_run_unhealthy, detail};
use health_testkit::harness::{Monitored, result};
use health_testkit::proxy::Proxy;
use health_testkit::server::{Server, free_port};

/// A check with a short timeout, whose status follows each run.
fn without_hysteresis(check: NatsCheck) -> Registration {
    check.thresholds(1, 1).timeout(Duration::from_secs(1))
}

fn connect(server: &Server) -> NatsCheck {
    NatsCheck::connect(&url(server)).unwrap()
}

async fn shared(server: &Server) -> NatsCheck {
    NatsCheck::new(async_nats::connect(url(server)).await.unwrap())
}

#[tokio::test]
async fn a_server_that_delivers_messages_is_healthy() {
    let server = start(&[]);
    let closed = format!("127.0.0.1:{}", free_port());
    for check in [
        connect(&server),
        shared(&server).await,
        NatsCheck::connect(&format!("{closed},{}", url(&server))).unwrap(),
    ] {
        let state = result(check).await;
        assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
        assert!(detail(&state, "latency_ms").parse::<f64>().unwrap() > 0.0);
        assert!(detail(&state, "version").starts_with("\"2."));
    }
}

#[tokio::test]
async fn wrong_credentials_are_reported_and_not_shown() {
    let server = start(&["--user", "alice", "--pass", "right"]);
    let user = |password: &str| {
        ConnectOptions::with_user_and_password("alice".to_owned(), password.to_owned())
    };
    let at = |user: &str| format!("nats://{user}127.0.0.1:{}", server.port);
    for source in [
        ConnectionSource::connect_with(&at(""), user("right")),
        ConnectionSource::connect(&at("alice:r%69ght@")),
        // Credentials in the URL replace those in the options.
        ConnectionSource::connect_with(&at("alice:right@"), user(SECRET)),
    ] {
        let state = result(NatsCheck::new(source.unwrap())).await;
        assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
    }
    let token = ConnectOptions::with_token(SECRET.to_owned());
    for source in [
        ConnectionSource::connect_with(&at(""), user(SECRET)),
        ConnectionSource::connect_with(&at(""), token),
        ConnectionSource::connect(&at(&format!("alice:{SECRET}@"))),
        ConnectionSource::connect(&at(&format!("{SECRET}@"))),
        ConnectionSource::connect(&at("")),
    ] {
        assert_run_unhealthy(NatsCheck::new(source.unwrap()), "rejected the login").await;
    }
}

#[tokio::test]
async fn a_wrong_token_is_reported_and_not_shown() {
    let server = start(&["--auth", "right"]);
    let at = |token: &str| {
        let url = format!("nats://{token}@127.0.0.1:{}", server.port);
        NatsCheck::connect(&url).unwrap()
    };
    let state = result(at("r%69ght")).await;
    assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
    assert_run_unhealthy(at(SECRET), "rejected the login").await;
}

#[tokio::test]
async fn an_unreachable_server_is_unhealthy() {
    for (address, words) in [
        (
            format!("127.0.0.1:{}", free_port()),
            "is not accepting connections",
        ),
        ("db.invalid:4222".to_owned(), "cannot be reached"),
    ] {
        let url = format!("nats://{SECRET}:{SECRET}@{address}");
        assert_run_unhealthy(NatsCheck::connect(&url).unwrap(), words).await;
    }
}

#[tokio::test]
async fn a_server_in_lame_duck_mode_is_degraded() {
    let server = start(&[]);
    let checks = [connect(&server), shared(&server).await];
    let checks = checks.map(|check| Monitored::start(without_hysteresis(check)));
    for monitored in &checks {
        monitored
            .run_until("a response", health_core::CheckState::is_healthy)
            .await;
    }

    server.signal(Signal::USR2);
    for monitored in checks {
        let state = monitored
            .run_until("the lame duck", |state| {
                state.status() == CheckStatus::Degraded
            })
            .await;
        assert!(state.message().contains("about to shut down"), "{state:?}");
        monitored.stop().await;
    }
}

#[tokio::test]
async fn silent_servers_are_skipped() {
    let (frozen, server) = (start(&[]), start(&[]));
    frozen.suspend();
    let urls = [&frozen, &frozen, &server].map(url).join(",");
    let state = result(NatsCheck::connect(&urls).unwrap()).await;
    assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
}

#[tokio::test]
async fn a_server_at_its_limit_keeps_the_connection() {
    let full = Server::start(|directory, port| {
        let config = directory.join("config");
        let settings = format!("listen: 127.0.0.1:{port}\nmax_connections: 1");
        std::fs::write(&config, settings).unwrap();
        let mut command = std::process::Command::new("nats-server");
        command.arg("--config").arg(config);
        command
    });
    let occupant = ConnectOptions::new()
        .retry_on_initial_connect()
        .ping_interval(Duration::from_hours(1));
    let occupant = occupant.connect(url(&full)).await.unwrap();
    occupant.flush().await.unwrap();

    // Only new connections reach the full server, so the check cannot regain a closed one.
    let server = start(&[]);
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let check = NatsCheck::connect(&format!("nats://127.0.0.1:{port}")).unwrap();
    // A scheduled run would time out when the clock jumps, and lose its connection.
    let check = Monitored::start(check.interval(Duration::from_hours(1)).thresholds(1, 1));
    check.run_until("an answer", CheckState::is_healthy).await;
    proxy.move_to(full.port);

    for minute in 1..=5 {
        let state = check.run_after_a_minute().await;
        assert!(state.is_healthy(), "minute {minute}: {state:?}");
    }

    // Without its old connection, the check fails.
    drop(server);
    let is_refused = |state: &CheckState| {
        state.status() == CheckStatus::Unhealthy && state.message().contains("connection limit")
    };
    check.run_until("a refusal", is_refused).await;
    check.stop().await;
}

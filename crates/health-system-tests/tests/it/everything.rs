//! The `everything` example, through a database outage and a SIGTERM.

use std::net::TcpStream;
use std::process::Command;

use health_testkit::postgres::{self, admin_address};
use health_testkit::server::{PASSWORD, Server};
use rustix::process::Signal;

use crate::process::{binary, exchange_with, get, until};

const TOKEN: &str = "Zm9vYmFy0123456789";

/// Waits until the response to a client with the token contains `words`.
fn wait_for(service: &Server, path: &str, words: &str) {
    let authorization = format!("authorization: Bearer {TOKEN}\r\n");
    until(&format!("{words} at {path}"), || {
        let stream = TcpStream::connect(("127.0.0.1", service.port)).unwrap();
        let (_, body) = exchange_with(stream, path, &authorization);
        assert!(!body.contains(PASSWORD), "{body}");
        body.contains(words)
    });
}

/// Waits for a status of the readiness probe. The service stays alive and serves requests
/// meanwhile.
fn wait_for_readiness(service: &Server, code: u16) {
    until(&format!("readiness {code}"), || {
        assert_eq!(get(service, "/internal/live").0, 200);
        assert_eq!(get(service, "/").0, 200);
        get(service, "/internal/ready").0 == code
    });
}

/// Starts the example as its header says, with these further variables.
fn start(primary: &Server, variables: &'static [(&str, &str)]) -> Server {
    let url = admin_address(primary.port);
    Server::start(move |_, port| {
        let mut command = Command::new(binary("everything"));
        command
            .env("DATABASE_URL", &url)
            .env("HEALTH_TOKEN", TOKEN)
            .env("HOSTNAME", "a")
            .env("LISTEN", format!("127.0.0.1:{port}"))
            .env("PEER_LISTEN", "127.0.0.1:0")
            .envs(variables.iter().copied())
            .env_remove("RUST_LOG");
        command
    })
}

#[tokio::test]
async fn a_database_without_a_standby_causes_no_error() {
    let primary = postgres::start().await;
    let service = start(&primary, &[]);
    wait_for_readiness(&service, 200);
    for name in ["postgres", "cleanup", "lag"] {
        let path = format!("/internal/health/checks/{name}");
        wait_for(&service, &path, r#""status":"healthy""#);
    }
    let log = service.log();
    assert!(!log.contains("ERROR"), "{log}");
    assert_eq!(service.end(Signal::INT).code(), Some(0), "{log}");
    postgres::end(primary);
}

#[tokio::test]
async fn all_parts_work_together_through_an_outage_and_a_sigterm() {
    let mut primary = postgres::start().await;
    let standby = postgres::start_standby(&primary);
    let service = start(&primary, &[("STANDBYS", "1")]);
    let metric = |series: &str| wait_for(&service, "/internal/metrics", &format!("\n{series}"));
    let check = |name: &str, status: &str| {
        let path = format!("/internal/health/checks/{name}");
        wait_for(&service, &path, &format!(r#""status":"{status}""#));
    };
    let all_is_well = || {
        wait_for_readiness(&service, 200);
        for name in ["postgres", "cleanup", "lag"] {
            check(name, "healthy");
        }
        wait_for(&service, "/internal/health/cluster", r#""leader":"a""#);
    };

    all_is_well();
    metric(r#"health_lag_seconds{follower="walreceiver""#);
    for path in [
        "health/checks",
        "health/cluster",
        "metrics",
        "health/extensions/lag",
    ] {
        assert_eq!(get(&service, &format!("/internal/{path}")).0, 401, "{path}");
    }

    // The budget keeps the last replica ready.
    primary.kill();
    wait_for(&service, "/internal/health/checks/postgres", "stays ready");
    check("lag", "unhealthy");
    metric("health_cluster_epoch 0");
    until("the decision", || {
        service.log().contains("but this member stays ready")
    });
    assert_eq!(get(&service, "/internal/ready").0, 200);

    primary.restart();
    all_is_well();
    until("the job of the new leader", || {
        service.log().matches("leading in epoch").count() >= 2
    });

    service.signal(Signal::TERM);
    wait_for_readiness(&service, 503);
    metric(r#"health_shutdown_phase{phase="drain_delay"} 1"#);
    until("the log line of the shutdown", || {
        service.log().contains("shutting down: ")
    });
    let log = service.log();
    assert!(!log.contains(PASSWORD) && !log.contains(TOKEN), "{log}");
    assert_eq!(service.end(Signal::TERM).code(), Some(0), "{log}");
    postgres::end(standby);
    postgres::end(primary);
}

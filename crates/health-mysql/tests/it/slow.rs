//! A slow server is healthy although a run has time for only one query, or one login.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_core::{CheckExt, CheckState};
use health_mysql::{ConnectionSource, DatabaseRole, MysqlCheck, Query};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::{Monitored, pass};
use health_testkit::mysql::{admin, enable_semi_sync_on_primary, end, start};
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;

use crate::check::connect;
use crate::custom::database;
use crate::topology::on;

/// Starts a check with a timeout of 100 s, and delays each response after its first run.
async fn slow_down(
    server: &Server,
    options: fn(MysqlCheck) -> MysqlCheck,
    seconds: u64,
) -> Monitored {
    let delay = Arc::new(AtomicU64::new(0));
    let client = (Arc::new(database(server)), Arc::clone(&delay));
    let source = ConnectionSource::from_fn(client, async |(database, delay), sql| {
        pass(Duration::from_secs(delay.load(Ordering::Relaxed))).await;
        database.query(&sql).await
    });
    let check = options(MysqlCheck::new(source))
        .interval(Duration::from_secs(3_600))
        .timeout(Duration::from_secs(100));
    let monitored = Monitored::start(check.thresholds(1, 1));

    monitored.run_until("a run", CheckState::is_healthy).await;
    delay.store(seconds, Ordering::Relaxed);
    monitored
}

#[tokio::test]
async fn a_slow_server_is_healthy_unless_it_misses_an_expectation() {
    let server = start().await;

    // A server without TLS takes a second login, which ends after the first run.
    let (_proxy, port) = Proxy::start(server.port, Duration::from_secs(1));
    let dedicated = Monitored::start(connect(port).timeout(Duration::from_secs(2)));
    dedicated.run_until("a login", CheckState::is_healthy).await;
    dedicated.stop().await;

    let plain = slow_down(&server, |check| check, 50).await;
    let state = plain.run_now().await;
    assert!(state.is_healthy(), "{state:?}");
    plain.stop().await;

    let writable = slow_down(&server, MysqlCheck::expect_writable, 24).await;
    on(&server, "SET GLOBAL read_only = 1").await;
    assert_failed_with(&*writable.run_now().await, "read_only is on");
    writable.stop().await;
    on(&server, "SET GLOBAL read_only = 0").await;

    // Three responses fit into a run, and four do not. The role does not depend on the status of
    // semi-synchronous replication.
    enable_semi_sync_on_primary(&mut admin(server.port).await).await;
    let primary = slow_down(
        &server,
        |check| check.expect_role(DatabaseRole::Primary),
        24,
    )
    .await;
    let state = primary.run_now().await;
    assert!(state.is_healthy(), "{state:?}");
    assert!(!state.details().unwrap().contains_key("writable"));
    primary.stop().await;

    end(server);
}

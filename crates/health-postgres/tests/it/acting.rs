//! Acting on the lag of a real standby.

use std::assert_matches;
use std::time::Duration;

use health_core::Health;
use health_lag::{Follower, LagMonitor, LagSource, WaitError};
use health_postgres::lag::{PostgresPrimary, PostgresStandby, write_position};
use health_testkit::harness::{WAIT_LIMIT, eventually};
use health_testkit::postgres::{address, admin, admin_address, client, end, start, start_standby};

use crate::lag::{
    STANDBY, delay_replay, primary_source, start_streaming_standby, wait_until_true, write,
};
use crate::run;

const LIMIT: Duration = Duration::from_secs(2);

fn node(source: impl LagSource) -> (Health, LagMonitor) {
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    monitor.poll("db", source).start().unwrap();
    health.start().unwrap();
    (health, monitor)
}

/// Waits until the follower has a current sample.
async fn connected(monitor: &LagMonitor, name: &str) -> Follower {
    eventually(name, || {
        let status = monitor
            .follower(name)
            .and_then(|follower| follower.status());
        let has_sample = status
            .as_ref()
            .is_some_and(|status| status.lag.is_some() && status.source_error.is_none());
        (!has_sample).then_some(status)
    })
    .await;
    monitor.follower(name).unwrap()
}

#[tokio::test]
async fn reads_see_their_writes_and_a_paused_standby_stops_the_writer() {
    let primary = start().await;
    let standby = start_standby(&primary);
    let (writer, reader) = (admin(primary.port).await, admin(standby.port).await);
    let (unprivileged, other) = (client(primary.port).await, admin(primary.port).await);
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let source = PostgresPrimary::connect(&admin_address(primary.port), 1).unwrap();
    let poller = monitor.poll("db", source).expect_follower("walreceiver");
    poller.start().unwrap();
    let source = PostgresStandby::connect("alone", &admin_address(standby.port)).unwrap();
    let poller = monitor.poll("unknown", source).expect_follower("alone");
    poller.start().unwrap();
    health.start().unwrap();

    run(&writer, "CREATE TABLE t (); CREATE TABLE u ()").await;
    for follower in monitor.followers() {
        connected(&monitor, follower.name()).await;
    }
    let mut rows = 0_i64;
    for (synchronous, afterwards) in [
        ("on", ""),
        ("off", ""),
        ("on", "SELECT pg_switch_wal()"),
        (
            "on",
            "BEGIN; INSERT INTO u SELECT FROM generate_series(1, 300)",
        ),
    ] {
        run(&writer, &format!("SET synchronous_commit = {synchronous}")).await;
        for follower in monitor.followers() {
            run(&writer, "INSERT INTO t DEFAULT VALUES").await;
            rows += 1;
            run(&other, afterwards).await;
            let position = write_position(unprivileged.clone()).await.unwrap();
            follower.wait_for(position, WAIT_LIMIT).await.unwrap();
            let count = reader.query_one("SELECT count(*) FROM t", &[]).await;
            assert_eq!(count.unwrap().get::<_, i64>(0), rows, "{afterwards}");
        }
    }
    let error = write_position(admin(standby.port).await).await.unwrap_err();
    assert!(error.message().contains("is a standby"), "{error}");

    let limit = Duration::from_secs(1);
    let routed = monitor.followers_within(limit).unwrap();
    assert!(routed.iter().all(|follower| follower.name() != "alone"));
    let error = monitor.throttle(limit).ready().await.unwrap_err();
    let WaitError::Unprovable(error) = error else {
        panic!("{error}")
    };
    assert_eq!(&*error.follower, "alone");
    let proven = monitor.select().exclude("alone");
    let mut throttle = proven.throttle(limit).timeout(WAIT_LIMIT);
    throttle.ready().await.unwrap();

    run(&reader, "SELECT pg_wal_replay_pause()").await;
    run(&writer, "INSERT INTO t DEFAULT VALUES").await;
    let position = write_position(unprivileged).await.unwrap();
    for follower in monitor.followers() {
        follower.wait_for(position, limit).await.unwrap_err();
    }
    assert!(proven.followers_within(limit).unwrap().is_empty());
    let result = throttle.clone().timeout(Duration::ZERO).ready().await;
    assert_matches!(result, Err(WaitError::Timeout(_)));
    run(&reader, "SELECT pg_wal_replay_resume()").await;
    throttle.ready().await.unwrap();

    health.stop().await;
    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_backfill_runs_if_no_standby_is_required_and_fails_without_the_privilege() {
    let primary = start().await;
    let source = PostgresPrimary::connect(&admin_address(primary.port), 0).unwrap();
    let (_health, monitor) = node(source);
    let mut throttle = monitor.throttle(LIMIT).timeout(WAIT_LIMIT);
    throttle.ready().await.unwrap();

    let standby = start_streaming_standby(&primary).await;
    let (_health, unprivileged) =
        node(PostgresPrimary::connect(&address("app", primary.port), 1).unwrap());
    let result = unprivileged
        .throttle(LIMIT)
        .timeout(WAIT_LIMIT)
        .ready()
        .await;
    assert_matches!(&result, Err(WaitError::Source(message)) if message.contains("pg_monitor"));
    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_delayed_paused_or_dead_standby_is_reported_without_a_timeout() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (writer, reader) = (admin(primary.port).await, admin(standby.port).await);
    let (_health, monitor) = node(primary_source(&primary));
    let follower = connected(&monitor, STANDBY).await;
    let mut throttle = monitor.throttle(LIMIT).timeout(WAIT_LIMIT);

    delay_replay(&standby, "1200ms").await;
    for _ in 0..6 {
        throttle.ready().await.unwrap();
        write(&writer, 1).await;
    }
    let mut throttle = throttle.timeout(Duration::ZERO);
    while throttle.ready().await.is_ok() {}
    let reason = throttle.reason().unwrap();
    assert!(reason.contains("too close to its usual delay"), "{reason}");

    run(&reader, "SELECT pg_wal_replay_pause()").await;
    wait_until_true(&reader, "SELECT pg_get_wal_replay_pause_state() = 'paused'").await;
    write(&writer, 1).await;
    let position = write_position(admin(primary.port).await).await.unwrap();
    let fails_at_once = async |words: &str| {
        let result = follower.wait_for(position, Duration::ZERO).await;
        assert_matches!(&result, Err(WaitError::Unavailable(message)) if message.contains(words));
    };
    eventually("a standstill", || {
        follower
            .status()
            .filter(|status| status.no_progress < Some(2 * LIMIT))
    })
    .await;
    fails_at_once("has applied").await;
    end(standby);
    eventually("the loss", || {
        follower
            .status()
            .filter(|status| status.source_error.is_none() || status.silence < LIMIT)
    })
    .await;
    fails_at_once("does not list it").await;
    end(primary);
}

//! Acting on the lag of a real standby.

use std::time::Duration;

use health_core::Health;
use health_lag::{LagMonitor, WaitError};
use health_postgres::lag::{PostgresPrimary, PostgresStandby, write_position};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::postgres::{admin, admin_address, client, end, start, start_standby};

use crate::run;

#[tokio::test]
async fn reads_see_their_writes_and_a_paused_standby_stops_the_writer() {
    let primary = start().await;
    let standby = start_standby(&primary);
    let (writer, reader) = (admin(primary.port).await, admin(standby.port).await);
    let (unprivileged, other) = (client(primary.port).await, admin(primary.port).await);
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let source = PostgresPrimary::connect(&admin_address(primary.port)).unwrap();
    let poller = monitor.poll("db", source).expect("walreceiver");
    poller.start().unwrap();
    let source = PostgresStandby::connect("alone", &admin_address(standby.port)).unwrap();
    let poller = monitor.poll("unknown", source).expect("alone");
    poller.start().unwrap();
    health.start().unwrap();

    run(&writer, "CREATE TABLE t (); CREATE TABLE u ()").await;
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
    let error = monitor.followers_within(limit).unwrap_err();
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
    assert!(matches!(result, Err(WaitError::Timeout(_))), "{result:?}");
    run(&reader, "SELECT pg_wal_replay_resume()").await;
    throttle.ready().await.unwrap();

    health.stop().await;
    end(standby);
    end(primary);
}

//! The lag of a replica without GTIDs, which only the server reports.

use std::time::{Duration, Instant};

use health_testkit::harness::WAIT_LIMIT;
use health_testkit::lag::Polled;
use health_testkit::mysql::{admin, replicate_without_gtids};
use health_testkit::server::Server;
use mysql_async::Conn;

use crate::lag::{by_gtid, by_gtid_alone, run};
use crate::topology::{on, pair};

const WAITED: Duration = Duration::from_secs(600);

/// Commits a write that started `WAITED` ago.
async fn write_late(primary: &Server, table: &str) {
    let start = format!("UNIX_TIMESTAMP() - {}", WAITED.as_secs());
    let insert = format!("INSERT INTO service.{table} VALUES (1)");
    let statements = format!("SET binlog_format = ROW; SET timestamp = {start}; {insert}");
    on(primary, &statements).await;
}

async fn lock(replica: &Server, table: &str) -> Conn {
    let mut connection = admin(replica.port).await;
    let lock = format!("LOCK TABLES service.{table} READ");
    run(&mut connection, &lock).await;
    connection
}

/// The lag of the first poll in which the server itself reports `WAITED`.
async fn lag_while_late(source: &Polled) -> Duration {
    let begin = Instant::now();
    loop {
        let reading = source.reading().await.unwrap();
        let reported = reading.details.get("seconds_behind").unwrap();
        if reported.as_u64() >= Some(WAITED.as_secs()) {
            return reading.sample.unwrap().reported_lag.unwrap();
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "{reading:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn one_old_statement_is_not_a_lag_but_a_series_of_them_is() {
    let (primary, replica) = pair().await;
    let tables = "CREATE TABLE service.first (id int); CREATE TABLE service.second (id int)";
    on(&primary, tables).await;
    by_gtid(&replica, &primary).caught_up().await;
    replicate_without_gtids(&mut admin(replica.port).await).await;

    let begin = Instant::now();
    let source = by_gtid_alone(&replica);
    source
        .sample("no lag", |sample| {
            sample.reported_lag == Some(Duration::ZERO)
        })
        .await;
    let first = lock(&replica, "first").await;
    let second = lock(&replica, "second").await;
    write_late(&primary, "first").await;
    for _ in 0..3 {
        let lag = lag_while_late(&source).await;
        assert!(lag <= begin.elapsed(), "{lag:?}");
    }

    // A slow link delivers one old transaction after the other.
    write_late(&primary, "second").await;
    first.disconnect().await.unwrap();
    source
        .sample("the lag", |sample| sample.reported_lag >= Some(WAITED))
        .await;
    second.disconnect().await.unwrap();
}

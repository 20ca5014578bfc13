//! The lag of a replica: by GTID with its primary and without, and by a heartbeat.

use health_lag::{Guarantee, LagSource, Waitable};
use health_mysql::ConnectionSource;
use health_mysql::lag::{MysqlHeartbeat, MysqlReplica};
use health_testkit::lag::{HANGS, Pager, Polled, Routed};
use health_testkit::mysql::{
    self, address, admin, end, mariadb_or_mysql, monitor_privilege, start, start_replica,
};
use health_testkit::server::{PASSWORD, Server};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use crate::check::sqlx;

pub(super) fn root(server: &Server) -> ConnectionSource {
    ConnectionSource::connect(&format!("mysql://root@127.0.0.1:{}", server.port)).unwrap()
}

fn user(server: &Server, name: &str) -> ConnectionSource {
    ConnectionSource::connect(&address(name, server.port)).unwrap()
}

pub(super) async fn run(conn: &mut Conn, sql: &str) {
    conn.query_drop(sql).await.unwrap();
}

/// Commits transactions of a kilobyte each.
pub(super) async fn load(conn: &mut Conn, transactions: u32) {
    let create = "CREATE TABLE IF NOT EXISTS service.load (id int, text text)";
    run(conn, create).await;
    let text = "x".repeat(1_000);
    for id in 0..transactions {
        let sql = format!("INSERT INTO service.load VALUES ({id}, '{text}')");
        run(conn, &sql).await;
    }
}

pub(super) fn by_gtid(replica: &Server, primary: &Server) -> Polled {
    let source = MysqlReplica::new("r", root(replica));
    Polled::new("r", source.primary(root(primary)))
}

pub(super) fn by_gtid_alone(replica: &Server) -> Polled {
    Polled::new("r", MysqlReplica::new("r", root(replica)))
}

pub(super) fn heartbeat(replica: &Server, primary: &Server) -> MysqlHeartbeat {
    MysqlHeartbeat::new("r", root(replica), root(primary), "service.heartbeat").unwrap()
}

#[tokio::test]
async fn a_replica_is_behind_by_what_it_has_not_applied() {
    let primary = start().await;
    let mut replica = start_replica(&primary).await;
    let mut on_primary = admin(primary.port).await;
    let mut on_replica = admin(replica.port).await;
    load(&mut on_primary, 10).await;

    let [gtid, alone] = &[by_gtid(&replica, &primary), by_gtid_alone(&replica)];
    let all = [gtid, alone];
    for (source, unproven) in all.into_iter().zip([false, true]) {
        let sample = source.caught_up().await;
        assert_eq!((sample.epoch, sample.is_unproven()), (1, unproven));
    }
    let pool = sqlx(&address("watcher", replica.port), 1);
    Polled::new("r", MysqlReplica::new("r", pool))
        .caught_up()
        .await;

    // Broken with everything applied: the replica would miss the next write.
    run(&mut on_replica, "STOP REPLICA SQL_THREAD").await;
    for source in all {
        assert!(source.remarked("its SQL thread is stopped").await.stopped);
    }

    // Broken and behind. A new file of the log changes no position.
    run(&mut on_primary, "FLUSH BINARY LOGS").await;
    load(&mut on_primary, 50).await;
    for source in all {
        source
            .sample("the load", |sample| {
                sample.behind() >= 50 && sample.received == Some(sample.leader)
            })
            .await;
    }

    let reading = gtid.reading().await.unwrap();
    // MySQL also logs a `CREATE TABLE IF NOT EXISTS` that does nothing.
    assert_eq!(reading.sample.unwrap().behind(), mariadb_or_mysql(50, 51));
    assert!(reading.remark.unwrap().contains("SQL thread"));
    assert_eq!(reading.details["applies"], false);
    assert!(!reading.details.contains_key("seconds_behind"));

    run(&mut on_replica, "START REPLICA SQL_THREAD").await;
    for source in all {
        source.caught_up().await;
    }

    // Only the primary knows what the replica has not received.
    run(&mut on_replica, "STOP REPLICA IO_THREAD").await;
    load(&mut on_primary, 10).await;
    gtid.sample("the load", |sample| sample.behind() >= 10)
        .await;
    assert!(alone.remarked("its IO thread is stopped").await.stopped);
    run(&mut on_replica, "START REPLICA IO_THREAD").await;

    replica.suspend();
    gtid.unknown(HANGS).await;
    replica.resume();
    gtid.caught_up().await;

    replica.kill();
    gtid.unknown("is not accepting connections").await;
    replica.restart();
    // The server starts replication by itself.
    for source in all {
        source.caught_up().await;
    }

    end(replica);
    end(primary);
}

#[tokio::test]
async fn a_server_that_does_not_replicate_this_primary_is_an_error() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let alone = |server: &Server| MysqlReplica::new("r", root(server));

    for (source, words) in [
        (alone(&primary), "is not a replica"),
        (alone(&replica).primary(root(&replica)), "is its primary"),
        (alone(&replica).channel("other"), "no channel of this name"),
        (
            MysqlReplica::new("r", user(&replica, "app")),
            monitor_privilege(),
        ),
    ] {
        let error = source.poll().await.unwrap_err();
        assert!(error.message().contains(words), "{error}");
        let is_permanent = words.contains("channel") || words == monitor_privilege();
        assert_eq!(error.is_permanent(), is_permanent, "{error}");
        assert!(!format!("{error} {error:?}").contains(PASSWORD));
    }

    let mut on_primary = admin(primary.port).await;

    // Without GTID and primary, only the server's own value is known.
    let mut on_replica = admin(replica.port).await;
    mysql::replicate_without_gtids(&mut on_replica).await;
    let without_primary = by_gtid_alone(&replica);
    let sample = without_primary.caught_up().await;
    assert_eq!(sample.guarantee, Guarantee::LowerBound(Waitable::Never));
    assert!(sample.reported_lag.is_some());
    load(&mut on_primary, 10).await;
    by_gtid(&replica, &primary).caught_up().await;

    end(replica);
    end(primary);
}

#[tokio::test]
async fn a_failover_begins_another_epoch() {
    let mut first = start().await;
    let second = start_replica(&first).await;
    let mut on_first = admin(first.port).await;
    load(&mut on_first, 10).await;
    let old = by_gtid(&second, &first);
    assert_eq!(old.caught_up().await.epoch, 1);

    first.kill();
    old.unknown("is not accepting connections").await;
    let alone = by_gtid_alone(&second);
    assert!(alone.remarked("its IO thread is stopped").await.stopped);

    let mut on_second = admin(second.port).await;
    for sql in ["STOP REPLICA", "RESET REPLICA ALL"] {
        run(&mut on_second, sql).await;
    }
    load(&mut on_second, 10).await;

    // Only a source whose primary is the promoted server accepts the promotion, whenever it
    // started.
    for source in [
        &old,
        &alone,
        &by_gtid(&second, &first),
        &by_gtid_alone(&second),
    ] {
        source.unknown("is not a replica").await;
    }
    by_gtid(&second, &second).promoted().await;
    Pager::start(MysqlReplica::new("b", root(&second)).primary(root(&second)))
        .check_says("degraded: b: its address leads to the primary")
        .await;

    first.restart();
    // Neither follows the other now.
    old.unknown("is not a replica").await;

    mysql::demote(&first, &second).await;
    assert_eq!(by_gtid(&first, &second).caught_up().await.epoch, 2);
    end(first);
    end(second);
}

#[tokio::test]
async fn reads_are_not_routed_to_a_replica_that_lacks_an_older_write() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let mut on_primary = admin(primary.port).await;
    let mut on_replica = admin(replica.port).await;
    let [gtid, writer, reader] = [
        Routed::start(
            "r",
            MysqlReplica::new("r", root(&replica)).primary(root(&primary)),
        ),
        Routed::start("r", heartbeat(&replica, &primary).enable_writes()),
        Routed::start("r", heartbeat(&replica, &primary)),
    ];
    tokio::join!(gtid.listed(), writer.listed(), reader.listed());

    run(&mut on_replica, "FLUSH TABLES WITH READ LOCK").await;
    load(&mut on_primary, 1).await;
    tokio::join!(
        gtid.assert_lacks_write(),
        writer.assert_lacks_write(),
        reader.assert_lacks_write()
    );

    run(&mut on_replica, "UNLOCK TABLES").await;
    end(replica);
    end(primary);
}

#[tokio::test]
async fn a_heartbeat_that_the_source_writes() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let mut on_primary = admin(primary.port).await;
    let mut on_replica = admin(replica.port).await;

    let silence = std::time::Duration::from_secs(2);
    let reader = Polled::new("r", heartbeat(&replica, &primary).max_silence(silence));
    reader.unknown("the primary has no heartbeat").await;
    let same = Polled::new("r", heartbeat(&replica, &replica).enable_writes());
    same.unknown("the replica is its primary").await;

    let writer = Polled::new("r", heartbeat(&replica, &primary).enable_writes());
    let first = writer.caught_up().await;
    assert_eq!(first.epoch, 1);
    writer
        .sample("progress", |sample| sample.applied > first.leader)
        .await;

    reader.unknown("may be old").await;
    writer.caught_up().await;
    reader.caught_up().await;

    run(&mut on_replica, "STOP REPLICA SQL_THREAD").await;
    writer
        .sample("a replica that stands still", |sample| {
            sample.behind() > 500_000
        })
        .await;
    assert!(writer.remarked("SQL thread").await.stopped);

    run(&mut on_replica, "START REPLICA SQL_THREAD").await;
    writer.caught_up().await;

    // The heartbeat proceeds even if the clock went back, in every format of the log.
    for format in ["STATEMENT", "ROW"] {
        let set = format!("SET GLOBAL binlog_format = '{format}'");
        run(&mut on_primary, &set).await;
        let ahead = "UPDATE service.heartbeat SET ts = '2099-01-01T00:00:00.000000'";
        run(&mut on_primary, ahead).await;
        let far = writer
            .sample("the later time", |sample| {
                sample.applied > 4_000_000_000_000_000
            })
            .await;
        writer
            .sample("progress", |sample| sample.applied > far.applied)
            .await;
    }

    run(&mut on_primary, "SET GLOBAL read_only = 1").await;
    writer.unknown("the primary is read-only").await;
    reader.unknown("has not changed for more than 2 s").await;

    end(replica);
    end(primary);
}

#[tokio::test]
async fn a_heartbeat_of_another_writer() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let mut on_primary = admin(primary.port).await;
    let source = || Polled::new("r", heartbeat(&replica, &primary));

    // `pt-heartbeat` writes text. Others use a time.
    for (column, value, expected) in [
        ("varchar(26)", "1970-01-01T00:00:07.000500", 7_000_500),
        ("datetime(6)", "1970-01-02 00:00:00.25", 86_400_250_000),
    ] {
        run(&mut on_primary, "DROP TABLE IF EXISTS service.heartbeat").await;
        let create = format!(
            "CREATE TABLE service.heartbeat (ts {column}, server_id int unsigned PRIMARY KEY, \
             file varchar(255))"
        );
        run(&mut on_primary, &create).await;
        let write = "INSERT INTO service.heartbeat VALUES ('1970-01-01', 1, 'log.1')";
        run(&mut on_primary, write).await;

        let source = source();
        source.unknown("may be old").await;
        run(
            &mut on_primary,
            &format!("UPDATE service.heartbeat SET ts = '{value}'"),
        )
        .await;
        let sample = source.caught_up().await;
        assert_eq!((sample.leader, sample.epoch), (expected, 1));
    }

    run(&mut on_primary, "UPDATE service.heartbeat SET ts = NULL").await;
    source().unknown("the heartbeat is not a timestamp").await;

    end(replica);
    end(primary);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_stop_does_not_ring_and_a_message_names_the_server_that_is_down() {
    let mut primary = start().await;
    let mut replica = start_replica(&primary).await;
    let mut on_replica = admin(replica.port).await;
    load(&mut admin(primary.port).await, 1).await;
    let mut pager = Pager::start(MysqlReplica::new("r", root(&replica)).primary(root(&primary)));
    pager.check_says("healthy").await;

    run(&mut on_replica, "STOP REPLICA").await;
    pager.check_says("degraded: r: stopped").await;
    run(&mut on_replica, "START REPLICA").await;
    pager.check_says("healthy").await;
    pager.assert_quiet();

    run(&mut on_replica, "STOP REPLICA").await;
    pager.receives(&["r stalled firing"]).await;
    pager.check_says("unhealthy: r: stopped").await;

    let by_heartbeat = Pager::start(heartbeat(&replica, &primary));
    primary.kill();
    for pager in [&pager, &by_heartbeat] {
        let words = "unhealthy: db1: the primary of r: mysql";
        pager.check_says(words).await;
    }

    replica.kill();
    for pager in [&pager, &by_heartbeat] {
        pager.check_says("unhealthy: r: mysql").await;
    }
}

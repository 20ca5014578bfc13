//! Lag in cascades, on several channels, after a switchover, and from before the first poll.

use std::time::Duration;

use health_core::Health;
use health_lag::{Evidence, Guarantee, LagMonitor, Position, Waitable};
use health_mysql::lag::{MysqlReplica, write_position};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::lag::Polled;
use health_testkit::mysql::{self, admin, follow, is_mariadb, mariadb_or_mysql, start_with};
use health_testkit::server::Server;

use crate::lag::{by_gtid, by_gtid_alone, heartbeat, load, root, run};

pub(super) async fn on(server: &Server, statements: &str) {
    let mut connection = admin(server.port).await;
    for sql in statements.split(';') {
        run(&mut connection, sql).await;
    }
    connection.disconnect().await.unwrap();
}

pub(super) fn server(id: u32) -> Server {
    start_with(id, &["--log-slave-updates", "--max-connections=50"])
}

pub(super) async fn pair() -> (Server, Server) {
    let (primary, replica) = (server(1), server(2));
    on(&primary, "CREATE DATABASE service").await;
    follow(&replica, &primary, "").await;
    by_gtid(&replica, &primary).caught_up().await;
    (primary, replica)
}

#[tokio::test]
async fn only_the_top_of_a_cascade_proves_the_lag() {
    let (top, middle) = pair().await;
    let leaf = server(3);
    follow(&leaf, &middle, "").await;
    let by_top = by_gtid(&leaf, &top);
    assert!(!by_top.caught_up().await.is_unproven());
    let by_middle = by_gtid(&leaf, &middle);
    assert!(by_middle.caught_up().await.is_unproven());
    let declared = MysqlReplica::new("r", root(&leaf)).primary(root(&middle));
    assert!(
        !Polled::new("r", declared.multi_primary())
            .caught_up()
            .await
            .is_unproven()
    );
    Polled::new("r", heartbeat(&leaf, &middle).enable_writes())
        .unknown("is itself a replica")
        .await;

    on(&middle, "STOP REPLICA").await;
    on(&top, "CREATE DATABASE lost").await;
    by_top
        .sample("the write", |sample| sample.behind() == 1)
        .await;
    assert!(by_middle.remarked("has stopped").await.stopped);

    // The middle takes over, and reaches the sequence number of the top.
    on(&middle, "RESET REPLICA ALL; CREATE DATABASE other").await;
    let words = mariadb_or_mysql("this primary lacks", "follows server 2");
    by_top.unknown(words).await;
}

#[tokio::test]
async fn a_busy_channel_does_not_hide_a_stopped_one() {
    let (busy, replica) = pair().await;
    let quiet = start_with(3, mariadb_or_mysql(&["--gtid-domain-id=3"], &[]));
    on(&quiet, "CREATE DATABASE first").await;
    follow(&replica, &quiet, "quiet").await;
    by_gtid_alone(&replica).unknown("name its channel").await;
    let channel = |name| MysqlReplica::new("r", root(&replica)).channel(name);
    let sources = |name, primary| {
        [channel(name).primary(root(primary)), channel(name)].map(|source| Polled::new("r", source))
    };

    on(&replica, "SET sql_log_bin = 0; CREATE USER conflict").await;
    on(&quiet, "CREATE USER conflict").await;
    for (stopped, running) in sources("quiet", &quiet).iter().zip(sources("", &busy)) {
        let before = stopped
            .remarked("SQL thread is stopped after error 1396")
            .await;
        assert_eq!((before.stopped, before.behind()), (true, 1));
        load(&mut admin(busy.port).await, 5).await;
        running.caught_up().await;
        assert_eq!(stopped.remarked("SQL thread").await, before);
    }
}

#[tokio::test]
async fn an_idle_replica_has_caught_up_after_a_switchover() {
    let (first, second) = pair().await;
    let old = [
        Polled::new("r", heartbeat(&second, &first).enable_writes()),
        by_gtid(&second, &first),
    ];
    for source in &old {
        source.caught_up().await;
    }
    on(&second, "STOP REPLICA; RESET REPLICA ALL").await;
    follow(&first, &second, "").await;
    for source in [by_gtid(&first, &second), by_gtid_alone(&first)] {
        source.caught_up().await;
    }
    for source in &old {
        source.unknown("is not a replica").await;
    }
    Polled::new("r", heartbeat(&second, &second).enable_writes())
        .promoted()
        .await;

    on(&second, "CREATE DATABASE mine").await;
    let written = write_position(root(&second)).await.unwrap();
    let sample = by_gtid(&first, &second).caught_up().await;
    assert_eq!(Position::new(sample.applied, sample.epoch), written);
    let alone = by_gtid_alone(&first).caught_up().await;
    assert_eq!(alone.guarantee, Guarantee::LowerBound(Waitable::Never));

    // Two primaries that follow each other are not a cascade, but need distinct domains for a
    // proof.
    follow(&second, &first, "").await;
    // The idle server has applied older transactions of its primary, but its own later one still
    // counts.
    by_gtid_alone(&second).caught_up().await;
    let ring = by_gtid(&first, &second);
    if !is_mariadb() {
        // MySQL counts the transactions of each server separately.
        assert!(!ring.caught_up().await.is_unproven());
        return;
    }
    assert!(ring.remarked("gtid_domain_id").await.is_unproven());
    for change in [
        "SET GLOBAL read_only = 1",
        "SET GLOBAL read_only = 0, GLOBAL gtid_domain_id = 1",
    ] {
        on(&first, change).await;
        ring.sample("a proof", |sample| {
            !sample.is_unproven() && sample.behind() == 0
        })
        .await;
    }
}

#[tokio::test]
async fn a_read_waits_for_its_write_despite_local_writes_on_the_replica() {
    let (primary, replica) = pair().await;
    let mut backup = admin(replica.port).await;
    load(&mut backup, 20).await;
    run(&mut backup, "FLUSH TABLES WITH READ LOCK").await;
    on(&primary, "CREATE DATABASE late").await;
    let written = write_position(root(&primary)).await.unwrap();

    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    health.start().unwrap();
    let source = MysqlReplica::new("r", root(&replica)).primary(root(&primary));
    let mut polls = monitor.poll("p", source).start().unwrap();
    polls.next().await.unwrap();
    let follower = monitor.follower("r").unwrap();
    let read = follower.wait_for(written, Duration::from_millis(200)).await;
    assert!(read.is_err(), "{:?}", follower.status());
    by_gtid_alone(&replica)
        .sample("the write", |sample| sample.behind() == 1)
        .await;

    run(&mut backup, "UNLOCK TABLES").await;
    by_gtid(&replica, &primary).caught_up().await;
    follower.wait_for(written, WAIT_LIMIT).await.unwrap();
    health.stop().await;
}

#[tokio::test]
async fn on_mariadb_a_former_primary_can_be_behind_a_successor_that_was_reset() {
    let (first, second) = pair().await;
    load(&mut admin(first.port).await, 20).await;
    by_gtid(&second, &first).caught_up().await;
    on(&second, "STOP SLAVE; RESET SLAVE ALL; RESET MASTER").await;
    let follow_from_start = format!(
        "CHANGE MASTER TO master_host='127.0.0.1', master_port={}, master_user='root', \
         master_use_gtid=slave_pos; START SLAVE",
        second.port
    );
    on(&first, &follow_from_start).await;
    on(&second, "CREATE DATABASE early").await;
    on(&first, "DO MASTER_GTID_WAIT('0-2-1', 60)").await;
    by_gtid(&first, &second).caught_up().await;

    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let source = MysqlReplica::new("r", root(&first)).primary(root(&second));
    let mut polls = monitor.poll("p", source).start().unwrap();
    let mut backup = admin(first.port).await;
    run(&mut backup, "FLUSH TABLES WITH READ LOCK").await;
    on(&second, "CREATE DATABASE late").await;
    let written = write_position(root(&second)).await.unwrap();
    health.start().unwrap();
    polls.next().await.unwrap();
    let follower = monitor.follower("r").unwrap();
    let read = follower.wait_for(written, Duration::from_millis(200)).await;
    assert!(read.is_err(), "{:?}", follower.status());
    for source in [by_gtid(&first, &second), by_gtid_alone(&first)] {
        source
            .sample("the write", |sample| sample.behind() == 1)
            .await;
    }

    run(&mut backup, "UNLOCK TABLES").await;
    let sample = by_gtid(&first, &second).caught_up().await;
    assert_eq!(Position::new(sample.applied, sample.epoch), written);
    health.stop().await;
}

#[tokio::test]
async fn on_mariadb_the_busier_of_two_primaries_in_one_domain_is_not_caught_up() {
    let (quiet, busy) = pair().await;
    follow(&quiet, &busy, "").await;
    load(&mut admin(busy.port).await, 20).await;
    let delay = "STOP SLAVE; CHANGE MASTER TO master_use_gtid = slave_pos, master_delay = 3600; START SLAVE";
    on(&busy, delay).await;
    on(&quiet, "CREATE DATABASE late").await;
    let written = write_position(root(&quiet)).await.unwrap();
    load(&mut admin(busy.port).await, 20).await;

    let source = || MysqlReplica::new("r", root(&busy)).primary(root(&quiet));
    for source in [source(), source().multi_primary()] {
        let health = Health::new();
        let monitor = LagMonitor::new(&health).unwrap();
        let mut polls = monitor.poll("p", source).start().unwrap();
        health.start().unwrap();
        let follower = monitor.follower("r").unwrap();
        while follower.status().unwrap().samples < 2 {
            polls.next().await.unwrap();
        }
        let status = follower.status().unwrap();
        assert_eq!(status.evidence, Some(Evidence::Unprovable), "{status}");
        let read = follower.wait_for(written, Duration::from_secs(1)).await;
        assert!(read.is_err(), "{status}");
        assert!(monitor.followers_within(Duration::from_secs(60)).is_err());
        health.stop().await;
    }
    // The lag that the server reports still raises alerts.
    by_gtid(&busy, &quiet)
        .sample("the delay", |sample| {
            sample.reported_lag > Some(Duration::ZERO)
        })
        .await;
}

#[tokio::test]
async fn a_lag_from_before_the_first_poll_is_reported_with_its_cause() {
    let (primary, replica) = pair().await;
    let beating = || Polled::new("r", heartbeat(&replica, &primary).enable_writes());
    let assert_first_poll = async |source: Polled| {
        let sample = source.reading().await.unwrap().sample.unwrap();
        assert!(
            sample.reported_lag >= Some(Duration::from_secs(90)),
            "{sample:?}"
        );
    };
    beating().caught_up().await;
    on(
        &primary,
        "UPDATE service.heartbeat SET ts = '2020-01-01T00:00:00'",
    )
    .await;
    let watched = by_gtid(&replica, &primary);
    watched.caught_up().await;
    let alone = MysqlReplica::new("r", root(&replica)).heartbeat("service.heartbeat");
    assert_first_poll(Polled::new("r", alone)).await;
    let misnamed = MysqlReplica::new("r", root(&replica)).heartbeat("heartbeat");
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let refused = monitor.poll("p", misnamed).start().unwrap_err().to_string();
    assert!(refused.contains("database.table"), "{refused}");

    let mut backup = admin(replica.port).await;
    run(&mut backup, "FLUSH TABLES WITH READ LOCK").await;
    beating().unknown("may be old").await;
    // MySQL applies in worker threads, whose waits its replication status omits.
    if is_mariadb() {
        watched.remarked("for a lock").await;
    }
    assert_first_poll(Polled::new("r", heartbeat(&replica, &primary))).await;
    run(&mut backup, "UNLOCK TABLES").await;
    watched.caught_up().await;

    mysql::delay_replication(&mut backup).await;
    on(
        &primary,
        "SET timestamp = UNIX_TIMESTAMP() - 100; DELETE FROM service.heartbeat",
    )
    .await;
    watched.remarked("delayed by 1 h").await;
    watched
        .sample("the delay", |sample| {
            sample.reported_lag >= Some(Duration::from_secs(90))
        })
        .await;
    for source in [by_gtid(&replica, &primary), by_gtid_alone(&replica)] {
        assert_first_poll(source).await;
    }
}

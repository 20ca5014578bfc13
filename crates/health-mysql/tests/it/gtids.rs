//! GTIDs that may belong to another history prove nothing, while those of an ordinary failover do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use health_core::Health;
use health_lag::{Guarantee, LagMonitor, Position, Sample, WaitError, Waitable};
use health_mysql::lag::{MysqlReplica, write_position};
use health_mysql::{ConnectionSource, Query};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::lag::Polled;
use health_testkit::mysql::{self, admin, follow, mariadb_or_mysql, start_with};
use health_testkit::server::Server;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};
use tokio::time::{sleep, timeout};

use crate::custom::database;
use crate::lag::{by_gtid, by_gtid_alone, heartbeat, load, root, run};
use crate::topology::{on, pair, server};

/// What a new monitor allows.
#[derive(Debug, PartialEq, Eq)]
struct Allowed {
    is_routed: bool,
    wait_passes: bool,
}

const NOTHING: Allowed = Allowed {
    is_routed: false,
    wait_passes: false,
};
const EVERYTHING: Allowed = Allowed {
    is_routed: true,
    wait_passes: true,
};

async fn allowed(source: MysqlReplica, written: Position) -> Allowed {
    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    let mut polls = monitor.poll("p", source).start().unwrap();
    health.start().unwrap();
    polls.next().await.unwrap();

    let within = monitor.followers_within(Duration::from_secs(600));
    let follower = monitor.follower("r").unwrap();
    let wait = follower.wait_for(written, Duration::from_millis(100)).await;
    health.stop().await;
    Allowed {
        is_routed: within.is_ok_and(|followers| !followers.is_empty()),
        wait_passes: wait.is_ok(),
    }
}

fn alone(replica: &Server) -> MysqlReplica {
    MysqlReplica::new("r", root(replica))
}

fn compared(replica: &Server, primary: &Server) -> MysqlReplica {
    alone(replica).primary(root(primary)).multi_primary()
}

async fn write(primary: &Server, transactions: u32) -> Position {
    load(&mut admin(primary.port).await, transactions).await;
    write_position(root(primary)).await.unwrap()
}

async fn assert_lacks(replica: &Server, primary: &Server, written: Position) {
    assert_eq!(allowed(compared(replica, primary), written).await, NOTHING);
}

async fn assert_caught_up(source: &Polled) {
    let is_proven =
        |sample: &Sample| sample.behind() == 0 && !sample.is_unproven() && !sample.stopped;
    source.sample("a proof", is_proven).await;
}

/// Asserts that `source` remembers a reset once the replica has reached the primary's position.
async fn assert_remembers_reset(source: &Polled) {
    let is_level = |sample: &Sample| sample.behind() == 0 && !sample.stopped;
    let sample = source.sample("equal positions", is_level).await;
    assert_eq!(sample.guarantee, Guarantee::LowerBound(Waitable::UpTo(0)));
    source.remarked("was reset").await;
}

/// A replica refuses the statement while it replicates.
async fn assert_refuses_to_repoint(replica: &Server) {
    let repoint = mariadb_or_mysql(
        "CHANGE MASTER TO master_host='127.0.0.1'",
        "CHANGE REPLICATION SOURCE TO source_host='127.0.0.1'",
    );
    let mut connection = admin(replica.port).await;
    let error = connection.query_drop(repoint).await.unwrap_err();
    assert!(error.to_string().contains("running"), "{error}");
}

async fn assert_proven(replica: &Server, primary: &Server, written: Position) {
    assert_caught_up(&Polled::new("r", compared(replica, primary))).await;
    let allowed = allowed(compared(replica, primary), written).await;
    assert_eq!(allowed, EVERYTHING);
}

/// Keeps a replica from applying a write to the `gate` table, and everything after it, for as long
/// as the returned connection is open. Other writes on the replica succeed.
async fn close_gate(replica: &Server) -> Conn {
    let mut gate = admin(replica.port).await;
    run(&mut gate, "LOCK TABLES service.gate READ").await;
    gate
}

const CREATE_GATE: &str = "CREATE TABLE service.gate (id int)";
const PASS_GATE: &str = "INSERT INTO service.gate VALUES (1)";

/// Waits until `server` has replicated everything in the log of `origin`.
async fn replicated(server: &Server, origin: &Server) {
    let mut on_origin = admin(origin.port).await;
    let last = on_origin.query_first("SELECT @@gtid_binlog_pos").await;
    let last: String = last.unwrap().unwrap();
    let wait = format!("SELECT MASTER_GTID_WAIT('{last}', 60)");
    let reached = admin(server.port).await.query_first(wait).await;
    assert_eq!(reached.unwrap(), Some(0));
}

/// Waits until the primary has chosen where the replica starts. The IO thread runs before that.
async fn streams(replica: &Server) {
    until_status(replica, |status| {
        let file: String = status.get("Master_Log_File").unwrap();
        !file.is_empty()
    })
    .await;
}

async fn until_status(replica: &Server, expected: impl Fn(&Row) -> bool) {
    let mut connection = admin(replica.port).await;
    let reached = async {
        loop {
            let status = connection.query_first("SHOW ALL SLAVES STATUS").await;
            if expected(&status.unwrap().unwrap()) {
                break;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, reached).await.unwrap();
}

/// Waits until a MariaDB replica streams, and has applied all that it has received.
async fn is_idle(replica: &Server) {
    streams(replica).await;
    until_status(replica, |status| {
        let state: String = status.get("Slave_SQL_Running_State").unwrap();
        let offset = |name| status.get::<u64, _>(name).unwrap();
        state.starts_with("Slave has read all relay log")
            && offset("Exec_Master_Log_Pos") == offset("Read_Master_Log_Pos")
    })
    .await;
}

async fn promote(successor: &Server, replica: &Server) {
    on(successor, "STOP REPLICA; RESET REPLICA ALL").await;
    on(replica, "STOP REPLICA").await;
}

/// The servers log only their own writes, which is MariaDB's default.
#[tokio::test]
async fn on_mariadb_a_failover_is_proven_unless_the_successor_was_reset() {
    let [first, second, replica] = [1, 2, 3].map(|id| start_with(id, &["--max-connections=50"]));
    on(&first, "CREATE DATABASE service").await;
    on(&first, CREATE_GATE).await;
    write(&first, 20).await;
    for server in [&second, &replica] {
        follow(server, &first, "").await;
        replicated(server, &first).await;
    }

    // An ordinary failover is proven before the first write, and after it.
    promote(&second, &replica).await;
    follow(&replica, &second, "").await;
    let watched = by_gtid(&replica, &second);
    watched.reading().await.unwrap();
    let idle = write_position(root(&second)).await.unwrap();
    assert_proven(&replica, &second, idle).await;
    follow(&first, &second, "").await;
    by_gtid(&first, &second).caught_up().await;
    let written = write(&second, 1).await;
    for server in [&first, &replica] {
        assert_proven(server, &second, written).await;
    }
    assert_caught_up(&watched).await;

    // The server skips what it has written between its reset and the replica's connection.
    promote(&first, &replica).await;
    on(&first, "RESET MASTER").await;
    let skipped = write(&first, 2).await;
    on(&replica, "CHANGE MASTER TO master_heartbeat_period = 0.1").await;
    follow(&replica, &first, "").await;
    is_idle(&replica).await;
    assert_lacks(&replica, &first, skipped).await;
    let source = by_gtid(&replica, &first);
    assert!(source.remarked("do not prove").await.is_unproven());

    // The new numbers pass the old ones.
    let gate = close_gate(&replica).await;
    on(&first, PASS_GATE).await;
    let written = write(&first, 1).await;
    write(&first, 40).await;
    assert_lacks(&replica, &first, written).await;
    assert!(source.reading().await.unwrap().sample.unwrap().behind() > 0);

    gate.disconnect().await.unwrap();
    assert_remembers_reset(&source).await;

    // Neither a refused statement nor a restart of replication repairs the replica.
    let heartbeats = |status: &Row| status.get::<u64, _>("Slave_received_heartbeats");
    until_status(&replica, |status| heartbeats(status) > Some(0)).await;
    assert_refuses_to_repoint(&replica).await;
    assert_remembers_reset(&source).await;
    for _ in 0..2 {
        on(&replica, "STOP REPLICA; START REPLICA").await;
        is_idle(&replica).await;
        assert_remembers_reset(&source).await;
        assert_refuses_to_repoint(&replica).await;
    }

    // Nor does a change of its settings, although that clears the count of heartbeats.
    let change = "CHANGE MASTER TO master_connect_retry = 10, master_heartbeat_period = 30";
    on(&replica, &format!("STOP REPLICA; {change}; START REPLICA")).await;
    is_idle(&replica).await;
    assert_remembers_reset(&source).await;

    // The operator follows the message.
    on(&replica, "STOP REPLICA; RESET REPLICA ALL").await;
    source.unknown("is not a replica").await;
    follow(&replica, &first, "").await;
    assert_caught_up(&source).await;
}

#[tokio::test]
async fn on_mariadb_writes_that_return_through_a_ring_are_not_progress() {
    let (primary, replica) = pair().await;
    on(&primary, CREATE_GATE).await;
    write(&primary, 1).await;
    let third = server(3);
    follow(&third, &replica, "").await;
    replicated(&third, &primary).await;

    // The superuser writes despite `read_only`.
    on(&replica, "SET GLOBAL read_only = 1").await;
    for (upstream, on_primary, on_replica) in [(&third, 1, 20), (&replica, 20, 1)] {
        on(&primary, "STOP REPLICA").await;
        follow(&primary, upstream, "").await;
        streams(&primary).await;
        let written = write(&primary, 1).await;
        assert_proven(&replica, &primary, written).await;

        let gate = close_gate(&replica).await;
        on(&primary, PASS_GATE).await;
        let written = write(&primary, on_primary).await;
        load(&mut admin(replica.port).await, on_replica).await;
        replicated(&primary, &replica).await;
        let later = write_position(root(&primary)).await.unwrap();
        for position in [written, later] {
            assert_lacks(&replica, &primary, position).await;
        }

        gate.disconnect().await.unwrap();
        assert_proven(&replica, &primary, later).await;
    }
}

#[tokio::test]
async fn on_mariadb_local_writes_of_a_former_primary_are_not_progress() {
    let (former, successor) = pair().await;
    on(&former, CREATE_GATE).await;
    let written = write(&former, 1).await;
    assert_proven(&successor, &former, written).await;
    promote(&successor, &former).await;
    follow(&former, &successor, "").await;
    streams(&former).await;
    let idle = write_position(root(&successor)).await.unwrap();
    assert_proven(&former, &successor, idle).await;

    let gate = close_gate(&former).await;
    write(&former, 20).await;
    on(&successor, PASS_GATE).await;
    let written = write_position(root(&successor)).await.unwrap();
    assert_lacks(&former, &successor, written).await;

    gate.disconnect().await.unwrap();
    assert_proven(&former, &successor, written).await;
}

#[tokio::test]
async fn on_mariadb_an_old_local_write_of_a_successor_is_not_a_reset() {
    let [first, second, replica] = [1, 2, 3].map(|id| start_with(id, &["--max-connections=50"]));
    on(&second, "CREATE DATABASE installation").await;
    on(&first, "CREATE DATABASE service").await;
    write(&first, 5).await;
    for server in [&second, &replica] {
        let port = first.port;
        let follow = format!(
            "CHANGE MASTER TO master_host='127.0.0.1', master_port={port}, master_user='root', \
             master_use_gtid=slave_pos; START SLAVE"
        );
        on(server, &follow).await;
        replicated(server, &first).await;
    }

    promote(&second, &replica).await;
    follow(&replica, &second, "").await;
    is_idle(&replica).await;
    let source = by_gtid(&replica, &second);
    source.remarked("do not prove").await;
    write(&second, 3).await;
    assert_caught_up(&source).await;

    // One query through a pool still reaches the former primary.
    let is_stale = Arc::new(AtomicBool::new(true));
    let servers = Arc::new((database(&first), database(&second), is_stale));
    let pool = ConnectionSource::from_fn(servers, async |servers, sql| {
        let (former, successor, is_stale) = &*servers;
        if sql.contains("gtid_binlog_state") && is_stale.swap(false, Ordering::Relaxed) {
            return former.query(&sql).await;
        }
        successor.query(&sql).await
    });
    assert_caught_up(&Polled::new("r", alone(&replica).primary(pool))).await;
}

#[tokio::test]
async fn a_former_primary_that_returns_without_its_log_does_not_discredit_a_replica() {
    let (former, successor) = pair().await;
    let replica = server(3);
    follow(&replica, &successor, "").await;
    write(&former, 5).await;
    assert_caught_up(&by_gtid(&replica, &former)).await;
    let forget = mariadb_or_mysql("RESET SLAVE ALL", "RESET REPLICA ALL");
    on(&successor, &format!("STOP REPLICA; {forget}")).await;
    reset(&former).await;

    let has_moved = Arc::new(AtomicBool::new(false));
    let servers = (database(&former), database(&successor), has_moved.clone());
    let address = ConnectionSource::from_fn(Arc::new(servers), async |servers, sql| {
        let (former, successor, has_moved) = &*servers;
        if has_moved.load(Ordering::Relaxed) {
            return successor.query(&sql).await;
        }
        former.query(&sql).await
    });
    let source = Polled::new("r", alone(&replica).primary(address));
    source.reading().await.unwrap_err();

    has_moved.store(true, Ordering::Relaxed);
    assert_caught_up(&source).await;
}

async fn reset(server: &Server) {
    let reset = mariadb_or_mysql("RESET MASTER", "RESET BINARY LOGS AND GTIDS");
    on(server, reset).await;
}

#[tokio::test]
async fn a_replica_that_skips_writes_after_a_reset_is_not_current_until_it_is_rebuilt() {
    let (primary, mut replica) = pair().await;
    let written = write(&primary, 20).await;
    assert_proven(&replica, &primary, written).await;

    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    health.start().unwrap();
    for source in [
        compared(&replica, &primary),
        MysqlReplica::new("alone", root(&replica)),
    ] {
        let poller = monitor.poll("p", source).interval(Duration::from_secs(60));
        poller.start().unwrap().next().await.unwrap();
    }

    // The replica stays connected, and its status does not change.
    reset(&primary).await;
    let skipped = write(&primary, 1).await;
    let wait = async |name| {
        let follower = monitor.follower(name).unwrap();
        follower.wait_for(skipped, Duration::from_millis(200)).await
    };
    let no_positions = WaitError::NoPositions("alone".into());
    assert_eq!(wait("alone").await, Err(no_positions));
    // The last sample is from before the reset.
    wait("r").await.unwrap_err();
    health.stop().await;
    assert_lacks(&replica, &primary, skipped).await;

    on(&replica, "STOP REPLICA; START REPLICA").await;
    by_gtid_alone(&replica).remarked("after error").await;
    assert_lacks(&replica, &primary, skipped).await;
    let source = by_gtid(&replica, &primary);
    // On MariaDB this poll fails.
    let _ = source.reading().await;

    // Once the new numbers have passed the old ones, the primary accepts the replica again.
    write(&primary, 30).await;
    on(&replica, "STOP REPLICA; START REPLICA").await;
    assert_remembers_reset(&source).await;
    assert_refuses_to_repoint(&replica).await;
    assert_remembers_reset(&source).await;

    // A restart also starts the replica's counters again.
    assert_refuses_to_repoint(&replica).await;
    mysql::stop(&mut replica);
    replica.restart();
    on(&replica, "START REPLICA").await;
    assert_remembers_reset(&source).await;

    // The replica applies the whole new log. Only MariaDB's counters show that.
    on(&replica, "STOP REPLICA").await;
    reset(&replica).await;
    if mysql::is_mariadb() {
        on(&replica, "SET GLOBAL gtid_slave_pos = ''; START REPLICA").await;
    } else {
        on(&replica, "RESET REPLICA ALL").await;
        source.unknown("is not a replica").await;
        follow(&replica, &primary, "").await;
    }
    assert_caught_up(&source).await;
}

#[tokio::test]
async fn a_delayed_replica_is_told_a_cure_for_a_reset_that_works() {
    let (primary, replica) = pair().await;
    write(&primary, 20).await;
    let source = by_gtid(&replica, &primary);
    assert_caught_up(&source).await;
    on(&replica, "STOP REPLICA").await;
    let delay = mariadb_or_mysql(
        "CHANGE MASTER TO master_delay = 1",
        "CHANGE REPLICATION SOURCE TO source_delay = 1",
    );
    on(&replica, delay).await;

    reset(&primary).await;
    source.remarked("replication is stopped").await;
    write(&primary, 40).await;
    on(&replica, "START REPLICA").await;
    assert_remembers_reset(&source).await;
    source.remarked("run RESET REPLICA ALL").await;

    // MySQL starts a new relay log for any change of the settings.
    on(&replica, "FLUSH RELAY LOGS; FLUSH RELAY LOGS").await;
    write(&primary, 1).await;
    assert_remembers_reset(&source).await;
    let change = mariadb_or_mysql(
        "CHANGE MASTER TO master_connect_retry = 10",
        "CHANGE REPLICATION SOURCE TO source_connect_retry = 10",
    );
    on(&replica, &format!("STOP REPLICA; {change}; START REPLICA")).await;
    assert_remembers_reset(&source).await;

    // A backup brings the primary's position with it.
    on(&replica, "STOP REPLICA; RESET REPLICA ALL").await;
    let (read, set) = mariadb_or_mysql(
        ("SELECT @@gtid_binlog_pos", "gtid_slave_pos"),
        ("SELECT @@gtid_executed", "gtid_purged"),
    );
    let position = admin(primary.port).await.query_first(read).await;
    let position: String = position.unwrap().unwrap();
    reset(&replica).await;
    on(&replica, &format!("SET GLOBAL {set} = '{position}'")).await;
    source.unknown("is not a replica").await;
    follow(&replica, &primary, "").await;
    assert_caught_up(&source).await;
}

#[tokio::test]
async fn a_position_from_a_session_is_not_proven_by_a_sample_from_before_a_reset() {
    let (primary, replica) = pair().await;
    let written = write(&primary, 20).await;
    assert_proven(&replica, &primary, written).await;

    let health = Health::new();
    let monitor = LagMonitor::new(&health).unwrap();
    health.start().unwrap();
    let poller = monitor.poll("p", compared(&replica, &primary));
    let mut polls = poller.interval(Duration::from_secs(60)).start().unwrap();
    polls.next().await.unwrap();
    let follower = monitor.follower("r").unwrap();
    let wait = async |position: Position, limit| {
        let restored = Position::new(position.offset(), position.epoch().unwrap());
        follower.wait_for(restored, limit).await
    };
    wait(written, WAIT_LIMIT).await.unwrap();

    // The last wait may have left one poll to come.
    let _ = timeout(Duration::from_millis(200), polls.next()).await;
    reset(&primary).await;
    let skipped = write(&primary, 1).await;
    wait(skipped, Duration::from_millis(200)).await.unwrap_err();
    health.stop().await;
}

#[tokio::test]
async fn a_heartbeat_does_not_prove_a_replica_that_skips_writes_after_a_reset() {
    let (primary, mut replica) = pair().await;
    write(&primary, 20).await;
    let source = Polled::new("r", heartbeat(&replica, &primary).enable_writes());
    let is_proven =
        |sample: &Sample| sample.behind() == 0 && !sample.is_unproven() && !sample.stopped;
    source.sample("a proof", is_proven).await;

    on(&replica, "STOP REPLICA").await;
    reset(&primary).await;
    source.remarked("replication is stopped").await;
    write(&primary, 200).await;
    on(&replica, "START REPLICA").await;
    let is_level = |sample: &Sample| sample.behind() == 0 && !sample.stopped;
    let sample = source.sample("a new heartbeat", is_level).await;
    assert!(sample.is_unproven(), "{sample:?}");
    source.remarked("was reset").await;

    // A replica that is restored from a backup starts without a channel.
    on(&replica, "STOP REPLICA; RESET REPLICA ALL").await;
    mysql::stop(&mut replica);
    replica.restart();
    source.unknown("is not a replica").await;
    follow(&replica, &primary, "").await;
    source.sample("a proof", is_proven).await;
}

/// Two writable MariaDB servers in one domain. The second follows by `slave_pos`.
async fn ring() -> (Server, Server) {
    let (primary, replica) = pair().await;
    replicated(&replica, &primary).await;
    let repoint = "STOP SLAVE; CHANGE MASTER TO master_use_gtid=slave_pos; START SLAVE";
    on(&replica, repoint).await;
    follow(&primary, &replica, "").await;
    streams(&primary).await;
    (primary, replica)
}

/// The primary's own transactions return to it, and a reset keeps them in `gtid_slave_pos`.
#[tokio::test]
async fn on_mariadb_a_ring_does_not_hide_a_reset() {
    for shares_domain in [false, true] {
        let (primary, replica) = ring().await;
        write(&primary, 20).await;
        let beating = Polled::new("r", heartbeat(&replica, &primary).enable_writes());
        let mut sources = vec![beating];
        if !shares_domain {
            on(&replica, "SET GLOBAL read_only = 1").await;
            sources.push(by_gtid(&replica, &primary));
        }
        for source in &sources {
            assert_caught_up(source).await;
        }

        replicated(&replica, &primary).await;
        replicated(&primary, &replica).await;
        on(&replica, "STOP REPLICA").await;
        reset(&primary).await;
        write(&primary, 1).await;
        for source in &sources {
            source.remarked("replication is stopped").await;
        }

        write(&primary, 200).await;
        on(&replica, "START REPLICA").await;
        for source in &sources {
            let is_level = |sample: &Sample| sample.behind() == 0 && !sample.stopped;
            let sample = source.sample("equal positions", is_level).await;
            assert!(sample.is_unproven(), "{shares_domain}: {sample:?}");
            source.remarked("was reset").await;
        }
    }
}

#[tokio::test]
async fn on_mariadb_a_heartbeat_does_not_prove_a_writer_that_follows_by_current_pos() {
    let (primary, replica) = ring().await;
    let source = Polled::new("r", heartbeat(&replica, &primary).enable_writes());
    assert_caught_up(&source).await;

    let repoint = "STOP SLAVE; CHANGE MASTER TO master_use_gtid=current_pos; START SLAVE";
    on(&replica, repoint).await;
    source.remarked("current_pos").await;
    let is_level = |sample: &Sample| sample.behind() == 0 && !sample.stopped;
    let sample = source.sample("a new heartbeat", is_level).await;
    assert!(sample.is_unproven(), "{sample:?}");

    on(&replica, "SET GLOBAL read_only = 1").await;
    assert_caught_up(&source).await;
}

#[tokio::test]
async fn on_mariadb_another_channel_in_the_same_domain_is_not_a_reset() {
    let (primary, replica) = pair().await;
    let source = Polled::new("r", heartbeat(&replica, &primary).enable_writes());
    assert_caught_up(&source).await;
    replicated(&replica, &primary).await;

    let other = server(3);
    on(&other, "SET gtid_seq_no = 5000; CREATE DATABASE other").await;
    let port = other.port;
    let follow_by_file = format!(
        "CHANGE MASTER 'other' TO master_host='127.0.0.1', master_port={port}, \
         master_user='root', master_use_gtid=no; START SLAVE 'other'"
    );
    on(&replica, &follow_by_file).await;
    replicated(&replica, &other).await;
    is_idle(&replica).await;

    let first = source.caught_up().await;
    let is_later = |sample: &Sample| sample.applied > first.leader;
    let sample = source.sample("a new heartbeat", is_later).await;
    assert!(!sample.is_unproven(), "{sample:?}");
}

#[tokio::test]
async fn a_replica_that_is_ahead_of_a_commit_is_current() {
    let (primary, replica) = pair().await;
    let source = by_gtid(&replica, &primary);
    load(&mut admin(primary.port).await, 0).await;
    assert_caught_up(&source).await;

    // The replica is not semi-synchronous, so the commit waits after the replica has applied it.
    let mut on_primary = admin(primary.port).await;
    mysql::enable_semi_sync_on_primary(&mut on_primary).await;
    let commit = run(&mut on_primary, "INSERT INTO service.load VALUES (1, '')");
    let polls = async {
        let mut on_replica = admin(replica.port).await;
        let rows = "SELECT id FROM service.load";
        while on_replica.query::<u32, _>(rows).await.unwrap().is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
        assert_caught_up(&source).await;
    };
    tokio::select! {
        () = commit => panic!("the commit did not wait"),
        polled = timeout(WAIT_LIMIT, polls) => polled.unwrap(),
    }
}

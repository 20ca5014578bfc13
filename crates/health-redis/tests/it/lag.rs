//! Replication lag of a primary and its replica: loaded, suspended, cut off, killed, failed over.

use std::time::Duration;

use health_lag::{LagSource, Position, Sample};
use health_redis::lag::{RedisPrimary, RedisReplica, write_position};
use health_testkit::lag::{HANGS, MISSING, Pager, Polled, Routed};
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;
use redis::Client;
use redis::aio::MultiplexedConnection;
use tokio::time::sleep;

use crate::{connection, execute, start, start_replica, url};

/// Writes a value of this size.
async fn load(connection: &mut MultiplexedConnection, bytes: usize) {
    let mut set = redis::cmd("SET");
    set.arg("load").arg("x".repeat(bytes));
    let () = set.query_async(connection).await.unwrap();
}

fn client(server: &Server) -> Client {
    Client::open(url(server)).unwrap()
}

/// As the primary sees the replica.
fn by_primary(primary: &Server, replica: &Server) -> Polled {
    let name = format!("127.0.0.1:{}", replica.port);
    Polled::new(name, RedisPrimary::new(client(primary), 1))
}

/// As the replica sees itself.
fn by_replica(replica: &Server) -> Polled {
    Polled::new("replica", RedisReplica::new("replica", client(replica)))
}

/// As both see it.
fn by_both(primary: &Server, replica: &Server) -> Polled {
    let source = RedisReplica::new("replica", client(replica));
    Polled::new("replica", source.primary(client(primary)))
}

#[tokio::test]
async fn a_replica_is_behind_by_what_it_has_not_applied() {
    let primary = start(&[]);
    let mut replica = start_replica(&primary);
    let mut on_primary = connection(&primary).await;
    let by_primary = by_primary(&primary, &replica);
    let by_both = by_both(&primary, &replica);
    let by_replica = by_replica(&replica);
    load(&mut on_primary, 1_000).await;
    by_primary.caught_up().await;
    // What was written before the replica came is not counted.
    load(&mut on_primary, 1_000).await;
    let first = by_primary
        .sample("an acknowledgement", |sample| {
            sample.applied == sample.leader && sample.applied > 1_000
        })
        .await;
    assert_eq!(by_both.caught_up().await.epoch, first.epoch);
    assert!(!first.is_unproven() && !by_both.caught_up().await.is_unproven());
    assert!(by_replica.caught_up().await.is_unproven());

    // A suspended replica stays connected, and acknowledges nothing.
    replica.suspend();
    load(&mut on_primary, 100_000).await;
    let sample = by_primary
        .sample("the load", |sample| sample.behind() > 90_000)
        .await;
    assert_eq!(sample.applied, first.applied);
    by_both.unknown(HANGS).await;
    by_replica.unknown(HANGS).await;
    let sample = by_primary.remarked("stopped acknowledging").await;
    assert!(!sample.reported_lag.unwrap().is_zero());
    replica.resume();
    assert!(by_primary.caught_up().await.applied >= sample.leader);
    by_both.caught_up().await;
    by_replica.caught_up().await;

    replica.kill();
    by_primary.unknown(MISSING).await;
    by_both
        .unknown("redis is not accepting connections: Connection refused")
        .await;
    replica.restart();
    by_primary.caught_up().await;
    by_both.caught_up().await;
}

#[tokio::test]
async fn a_replica_in_a_loop_of_full_copies_is_missing_throughout() {
    let primary = start(&["--repl-backlog-size", "16384"]);
    let replica = start_replica(&primary);
    let mut on_primary = connection(&primary).await;
    let mut on_replica = connection(&replica).await;
    let by_primary = by_primary(&primary, &replica);
    load(&mut on_primary, 1_000).await;
    by_primary
        .sample("a position", |sample| sample.applied > 0)
        .await;
    let mut pager = Pager::start(RedisPrimary::new(client(&primary), 1));
    pager.check_says("healthy").await;

    // Loading a copy takes the replica 3 s, in which the primary lists it as online.
    let () = execute(&mut on_replica, "CONFIG SET key-load-delay 3000000").await;
    // The write does not fit into the backlog, so the replica needs a full copy.
    let mut overrun = redis::pipe();
    overrun.cmd("CLIENT").arg(&["KILL", "TYPE", "replica"]);
    for _ in 0..10 {
        overrun.set("load", "x".repeat(100_000));
    }
    let copy_again = async {
        loop {
            overrun.exec_async(&mut on_primary).await.unwrap();
            loop {
                let info: String = execute(&mut on_primary, "INFO replication").await;
                if info.contains("state=online") {
                    break;
                }
                sleep(Duration::from_millis(20)).await;
            }
            sleep(Duration::from_secs(1)).await;
        }
    };
    let keeps_firing = async {
        pager.receives(&["db1 too_few_followers firing"]).await;
        // An alert resolves 5 s after its condition has ended.
        sleep(Duration::from_secs(8)).await;
    };
    tokio::select! {
        () = keeps_firing => {}
        () = copy_again => {}
    }
    pager.assert_quiet();
    pager.receives(&["db1 too_few_followers recovered"]).await;
    by_primary.caught_up().await;
}

#[tokio::test]
async fn a_replica_without_a_link_is_stopped() {
    let primary = start(&[]);
    let replica = start_replica(&primary);
    let mut on_primary = connection(&primary).await;
    let mut on_replica = connection(&replica).await;
    let by_both = by_both(&primary, &replica);
    load(&mut on_primary, 1_000).await;
    let before = by_both.caught_up().await;

    // The replica cannot log in any more, and its link is cut.
    let () = execute(&mut on_replica, "CONFIG SET masterauth wrong").await;
    let () = execute(&mut on_primary, "ACL SETUSER default >right").await;
    let _: u32 = execute(&mut on_primary, "CLIENT KILL TYPE replica").await;
    let without_password = RedisPrimary::new(client(&primary), 1);
    assert!(without_password.poll().await.unwrap_err().is_permanent());
    let with_password = format!("redis://:right@127.0.0.1:{}", primary.port);
    let source = RedisReplica::new("replica", client(&replica));
    let by_both = Polled::new(
        "replica",
        source.primary(Client::open(with_password).unwrap()),
    );
    assert!(by_both.remarked("has no link").await.stopped);
    load(&mut on_primary, 50_000).await;
    by_both
        .sample("the load", |sample| sample.behind() > 40_000)
        .await;
    let remark = by_both.reading().await.unwrap().remark.unwrap();
    assert!(remark.contains("has no link"), "{remark}");
    let () = execute(&mut on_replica, "CONFIG SET masterauth right").await;
    assert_eq!(by_both.caught_up().await.epoch, before.epoch);
}

#[tokio::test]
async fn a_switchover_is_silent_until_the_former_primary_applies_nothing() {
    let first = start(&[]);
    let second = start_replica(&first);
    let (to_primary, port) = Proxy::start(first.port, Duration::ZERO);
    let source = RedisPrimary::connect(&format!("redis://127.0.0.1:{port}"), 1).unwrap();
    let mut pager = Pager::older_than_its_limit(source).await;

    let () = execute(&mut connection(&first).await, "FAILOVER").await;
    // The first poll of the new primary must list the former one.
    by_primary(&second, &first).caught_up().await;
    to_primary.move_to(second.port);
    let former = format!("127.0.0.1:{}", first.port);
    pager.check_says(&format!("healthy: {former}")).await;
    pager.assert_quiet();

    first.suspend();
    load(&mut connection(&second).await, 1_000).await;
    let messages = pager.receives(&[&format!("{former} lag firing")]).await;
    assert!(messages.concat().contains("critical"), "{messages:?}");
}

#[tokio::test]
async fn a_failover_begins_another_epoch() {
    let mut primary = start(&[]);
    let replica = start_replica(&primary);
    let old = by_both(&primary, &replica);
    let alone = by_replica(&replica);
    let before = old.caught_up().await;
    let wrong = by_primary(&replica, &primary);
    wrong.unknown("is a replica where a primary").await;

    primary.kill();
    old.unknown("redis is not accepting connections").await;
    assert!(alone.remarked("has no link").await.stopped);
    let mut on_replica = connection(&replica).await;
    let () = execute(&mut on_replica, "REPLICAOF NO ONE").await;
    // Only a source whose primary is the promoted server accepts the promotion, whenever it
    // started.
    for source in [
        &alone,
        &old,
        &by_replica(&replica),
        &by_both(&primary, &replica),
    ] {
        source.unknown("is a primary where a replica").await;
    }
    by_both(&replica, &replica).promoted().await;
    Pager::start(RedisReplica::new("b", client(&replica)).primary(client(&replica)))
        .check_says("degraded: b: its address leads to the primary")
        .await;
    let second = start_replica(&replica);
    load(&mut on_replica, 1_000).await;
    let after = by_primary(&replica, &second).caught_up().await;
    assert_ne!(after.epoch, before.epoch);

    // The old primary comes back with a history of its own.
    primary.restart();
    old.unknown("is a primary where a replica").await;
    let unrelated = by_both(&primary, &second);
    unrelated.unknown("does not follow this primary").await;
}

#[tokio::test]
async fn a_replica_that_receives_the_whole_data_set_does_not_count_yet() {
    let primary = start(&[
        "--enable-debug-command",
        "yes",
        "--rdb-key-save-delay",
        "2000",
    ]);
    let mut on_primary = connection(&primary).await;
    let () = execute(&mut on_primary, "DEBUG POPULATE 1000").await;
    let replica = start_replica(&primary);
    let by_primary = by_primary(&primary, &replica);
    by_both(&primary, &replica)
        .unknown("being sent the whole data set")
        .await;
    by_primary.unknown(MISSING).await;
    by_primary.caught_up().await;
}

#[tokio::test]
async fn only_the_top_of_a_cascade_proves_the_lag() {
    let top = start(&["--repl-ping-replica-period", "3600"]);
    let middle = start_replica(&top);
    by_both(&top, &middle).caught_up().await;
    let leaf = start_replica(&middle);
    let source = by_both(&top, &leaf);
    source.caught_up().await;
    by_both(&middle, &leaf)
        .unknown("is a replica where a primary")
        .await;
    let of_leaf = RedisReplica::new("replica", client(&leaf)).primary(client(&top));
    let of_top = RedisPrimary::new(client(&top), 1);
    let by_replica = Routed::start("replica", of_leaf);
    let by_primary = Routed::start(format!("127.0.0.1:{}", middle.port), of_top);
    load(&mut connection(&top).await, 10).await;
    tokio::join!(by_replica.listed(), by_primary.listed());
    middle.suspend();
    load(&mut connection(&top).await, 1_000).await;
    tokio::join!(
        by_replica.assert_lacks_write(),
        by_primary.assert_lacks_write()
    );
    source
        .sample("the load", |sample| sample.behind() > 1_000)
        .await;

    let written = write_position(client(&top)).await.unwrap();
    middle.resume();
    let sample = source.caught_up().await;
    assert_eq!(Position::new(sample.applied, sample.epoch), written);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_replica_keeps_ringing_and_a_message_names_the_server_that_is_down() {
    let mut primary = start(&[]);
    let mut replica = start_replica(&primary);
    let mut on_primary = connection(&primary).await;
    // A replica acknowledges the offset 0 until the first write after its synchronization.
    let polled = by_primary(&primary, &replica);
    polled.caught_up().await;
    load(&mut on_primary, 1_000).await;
    let has_acknowledged = |sample: &Sample| sample.applied > 1_000;
    polled.sample("the first write", has_acknowledged).await;
    let source = RedisReplica::new("r", client(&replica)).primary(client(&primary));
    let mut by_both = Pager::start(source);
    let mut by_primary = Pager::start(RedisPrimary::new(client(&primary), 1));
    by_primary.check_says("healthy").await;
    by_both.check_says("healthy").await;

    replica.suspend();
    load(&mut on_primary, 1_000).await;
    let name = format!("127.0.0.1:{}", replica.port);
    let stalled = format!("{name} stalled firing");
    by_primary.receives(&[&stalled]).await;
    by_both.receives(&["r no_data firing"]).await;
    replica.kill();
    let ended = format!("{name} stalled ended");
    by_primary
        .receives(&["db1 too_few_followers firing", &ended])
        .await;
    by_both.check_says("unhealthy: r: redis").await;

    primary.kill();
    replica.restart();
    by_both
        .check_says("unhealthy: db1: the primary of r: redis")
        .await;
    by_both.assert_quiet();
}

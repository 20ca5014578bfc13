//! The program of the budget guide through outages, with real PostgreSQL.

use std::time::Duration;

use health_testkit::postgres;
use health_testkit::server::PASSWORD;

use super::pods::{Pod, with_three_pods};
use crate::process::{signal, until};

fn readiness(pods: &[Pod]) -> Vec<bool> {
    pods.iter().map(Pod::is_ready).collect()
}

/// Probes for 20 s, which covers the check's interval, its threshold and the budget's decision.
#[track_caller]
fn assert_readiness_stays(pods: &[Pod], expected: &[bool]) {
    for _ in 0..200 {
        assert_eq!(readiness(pods), expected);
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Waits for a higher epoch, and returns it.
fn epoch_after(pods: &[Pod], epoch: u64) -> u64 {
    let latest = || pods.iter().filter_map(Pod::epoch).max();
    until("a leader with a higher epoch", || latest() > Some(epoch));
    latest().unwrap()
}

#[test]
fn a_replica_with_a_wrong_password_is_never_ready() {
    with_three_pods(async |database, mut pods| {
        let url = postgres::admin_address(database.port).replace(PASSWORD, "wrong");
        pods.push(Pod::start(4, &url).await);
        assert_readiness_stays(&pods, &[true, true, true, false]);
    });
}

/// The replica learns this from its peers, so their default addresses work.
#[test]
fn a_replica_that_alone_loses_the_database_becomes_unready() {
    with_three_pods(async |_, mut pods| {
        pods[0].lose_database();
        until("one unready replica", || {
            readiness(&pods) == [false, true, true]
        });
    });
}

#[test]
fn a_shared_outage_keeps_all_ready() {
    with_three_pods(async |database, pods| {
        let epoch = epoch_after(&pods, 0);
        database.kill();
        assert_readiness_stays(&pods, &[true; 3]);
        assert!(!pods.iter().any(Pod::is_healthy));
        database.restart();
        epoch_after(&pods, epoch);
    });
}

#[test]
fn strangers_at_the_addresses_of_dead_members_change_nothing() {
    with_three_pods(async |database, mut pods| {
        pods.truncate(1);
        pods[0].lose_database();
        // The strangers have the same names too, but meet in another database.
        for number in [2, 3] {
            pods.push(Pod::start(number, &postgres::address("app", database.port)).await);
        }
        until("healthy strangers", || {
            pods[1..].iter().all(Pod::is_healthy)
        });
        assert_readiness_stays(&pods, &[true; 3]);
    });
}

#[test]
fn epochs_grow_although_the_records_are_lost() {
    with_three_pods(async |database, pods| {
        let admin = postgres::admin(database.port).await;
        let mut epoch = epoch_after(&pods, 0);
        for sql in [
            "DELETE FROM health_cluster WHERE key = 'leader'",
            "DROP TABLE health_cluster",
        ] {
            admin.batch_execute(sql).await.unwrap();
            epoch = epoch_after(&pods, epoch);
            assert_eq!(readiness(&pods), [true; 3], "{sql}");
        }
        // No running member remembers the epoch.
        drop(pods);
        admin
            .batch_execute("DROP TABLE health_cluster")
            .await
            .unwrap();
        let pod = Pod::start(1, &postgres::admin_address(database.port)).await;
        epoch_after(&[pod], epoch);
    });
}

#[test]
fn the_leader_hands_over_while_it_drains() {
    with_three_pods(async |_, mut pods| {
        let epoch = epoch_after(&pods, 0);
        pods.sort_by_key(Pod::epoch);
        let leader = pods.pop().unwrap();
        assert_ne!(leader.get("/health/cluster").0, 200, "the port is public");
        signal(&leader.process.child, "TERM");
        epoch_after(&pods, epoch);
        assert!(!leader.is_ready());
        assert_eq!(leader.get("/").0, 200);
        leader.process.assert_clean_exit();
    });
}

//! The leader is a member that can work.

use std::future::pending;
use std::mem::DropGuard;
use std::sync::Arc;

use futures_util::FutureExt;
use health_cluster::{MemoryStore, Store, keys};
use health_core::CheckStatus;
use health_core::extension::Field;
use health_testkit::log::Log;
use serde_json::Value;
use tokio::sync::{Notify, mpsc};
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::{LEASE, builder, crash, join, node, spawn_endless, wait_for_leadership};

#[tokio::test(start_paused = true)]
async fn an_unready_leader_hands_over_only_to_a_ready_member() {
    let store = MemoryStore::new();
    let (a_node, a) = join("a", &store).await;
    a_node.begin_maintenance("");
    sleep(LEASE).await;
    assert!(!a.is_leader(), "ready members come first");
    let epoch = wait_for_leadership(&a).await;

    let (b_node, b) = join("b", &store).await;
    b_node.begin_maintenance("");
    let (crashed, _) = join("c", &store).await;
    crash(&crashed).await;
    sleep(LEASE * 5).await;
    assert_eq!(a.epoch(), Some(epoch));

    let row = &crate::table(&a_node, "Members")[1];
    assert_eq!(row.fields[0].field, Field::Text("maintenance".into()));

    b_node.end_maintenance();
    sleep(LEASE).await;
    assert_eq!((a.epoch(), b.epoch()), (None, Some(epoch + 1)));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_keeps_failing_degrades_the_check_even_without_a_handle() {
    let log = Log::default();
    let _captured = log.capture();
    let (health, cluster) = join("a", &MemoryStore::new()).await;
    let fails =
        |_, _| async { Err(std::io::Error::other("postgres://app:hunter2@db is down").into()) };
    crate::spawn_endless(&cluster, "billing", LEASE, fails).unwrap();
    drop(cluster);
    sleep(LEASE * 4).await;
    let check = health.check_state("cluster").unwrap();
    assert_eq!(check.status(), CheckStatus::Degraded);
    assert!(
        check
            .message()
            .contains("the job `billing` returned an error on `a`"),
        "{check:?}"
    );
    assert!(log.text().contains("postgres://***@db is down"));
}

#[tokio::test(start_paused = true)]
async fn lost_records_give_neither_two_leaders_nor_an_old_epoch() {
    let store = MemoryStore::new();
    let members = [
        join("a", &store).await,
        join("b", &store).await,
        join("c", &store).await,
    ];
    let epochs = || members.iter().filter_map(|(_, cluster)| cluster.epoch());
    sleep(LEASE).await;
    for prefix in ["leader", ""] {
        let before = epochs().next().unwrap();
        for (key, record) in store.list(prefix).await.unwrap() {
            store.delete(&key, &record.version).await.unwrap();
        }
        for _ in 0..200 {
            sleep(LEASE / 100).await;
            assert!(epochs().count() <= 1);
            assert_eq!(members[1].1.members().len(), 3);
        }
        assert!(epochs().next().unwrap() > before);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_member_waits_out_a_lease_that_was_lost_before_it_joined() {
    let store = FaultyStore::default();
    let a = builder(&node("a")).join(store.clone()).await.unwrap();
    sleep(LEASE).await;

    // The leader does not notice the loss.
    store.set(Fault::Stalls);
    let records = &store.records;
    let lease = records.get(keys::LEADER).await.unwrap().unwrap();
    records.delete(keys::LEADER, &lease.version).await.unwrap();
    assert!(a.is_leader());

    let (_b_node, b) = join("b", records).await;
    wait_for_leadership(&b).await;
    assert!(!a.is_leader());
}

#[tokio::test(start_paused = true)]
async fn the_epoch_grows_even_if_no_member_or_record_remembers_the_last_one() {
    let (a_node, a) = join("a", &MemoryStore::new()).await;
    let before = wait_for_leadership(&a).await;
    crash(&a_node).await;
    sleep(LEASE).await;

    let (_b_node, b) = join("b", &MemoryStore::new()).await;
    assert!(wait_for_leadership(&b).await > before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lease_is_released_only_after_a_job_has_been_dropped() {
    for loses_quorum in [false, true] {
        let store = FaultyStore::default();
        let records = store.records.clone();
        let member = |name| {
            let builder = builder(&node(name)).lease(LEASE * 4);
            builder.size(2).require_quorum()
        };
        let _b = member("b").join(store.clone()).await.unwrap();
        let a = member("a").join(records.clone()).await.unwrap();

        // The job ignores a request to stop, and its destructor is slow.
        let (leases, mut lease_after_drop) = mpsc::unbounded_channel();
        let has_started = Arc::new(Notify::new());
        let started = Arc::clone(&has_started);
        let job = move |_, _| {
            let destructor = DropGuard::new((records.clone(), leases.clone()), read_lease_late);
            let started = Arc::clone(&started);
            async move {
                let _destructor = destructor;
                started.notify_one();
                pending::<()>().await;
            }
        };
        spawn_endless(&a, "billing", LEASE / 3, job).unwrap();
        has_started.notified().await;

        if loses_quorum {
            store.set(Fault::Unavailable);
        } else {
            a.step_down();
        }
        let lease = lease_after_drop.recv().await.unwrap();
        assert_eq!(lease["leader"]["name"], "a", "{loses_quorum}: {lease}");
    }
}

/// Blocks for long enough that an early release shows, and then sends the lease.
fn read_lease_late((store, leases): (MemoryStore, mpsc::UnboundedSender<Value>)) {
    block_in_place(|| std::thread::sleep(LEASE / 10));
    let record = store.get(keys::LEADER).now_or_never().unwrap();
    let _ = leases.send(serde_json::from_slice(&record.unwrap().unwrap().value).unwrap());
}

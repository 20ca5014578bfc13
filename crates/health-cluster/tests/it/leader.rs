//! The leader is a member that can work.

use health_cluster::{MemoryStore, Store};
use health_core::CheckStatus;
use health_core::extension::Field;
use health_testkit::log::Log;
use tokio::time::sleep;

use super::{LEASE, crash, join, wait_for_leadership};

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

//! Calls of `join` and `leave` that are cancelled or fail.

use std::assert_matches;

use futures_util::FutureExt;
use health_cluster::{JoinError, MemoryStore};
use health_core::extension::Extension;
use health_core::{Health, Probe};
use tokio::time::{sleep, timeout};

use crate::faulty_store::{Fault, FaultyStore};
use crate::{LEASE, assert_healthy, builder, join, node, wait_for_leadership};

/// An extension of the service, which takes a name that the cluster needs.
struct Namesake;

impl Extension for Namesake {}

#[tokio::test(start_paused = true)]
async fn a_cancelled_join_leaves_no_check() {
    let (health, store) = (node("a"), FaultyStore::default());

    store.set(Fault::Stalls);
    let call = builder(&health).join(store.clone());
    assert!(timeout(LEASE / 30, call).await.is_err());
    assert!(health.report().checks.is_empty());
    assert!(health.verdict(Probe::Ready).passing);

    store.set(Fault::None);
    let cluster = builder(&health).join(store).await.unwrap();
    wait_for_leadership(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_that_fails_late_leaves_no_check_and_no_extension() {
    for name in [
        "cluster",
        #[cfg(feature = "admin")]
        "cluster-operations",
    ] {
        let health = node("a");
        health.attach(name, Namesake).unwrap();

        let joined = builder(&health).join(MemoryStore::new()).await;
        assert_matches!(joined, Err(JoinError::Health(_)), "{name}");
        assert!(health.report().checks.is_empty(), "{name}");
        assert!(health.extension::<Namesake>().is_some(), "{name}");

        health.detach(name);
        builder(&health).join(MemoryStore::new()).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_join_keeps_the_check_of_the_first() {
    let store = MemoryStore::new();
    let (health, _cluster) = join("a", &store).await;

    let joined = builder(&health).join(store).await;
    assert_matches!(joined, Err(JoinError::Health(_)));

    sleep(LEASE).await;
    assert_healthy(&health);
}

#[tokio::test(start_paused = true)]
async fn a_member_leaves_although_the_call_is_cancelled() {
    let store = MemoryStore::new();
    let (health, first) = join("a", &store).await;
    wait_for_leadership(&first).await;
    let (_second_node, second) = join("b", &store).await;

    assert!(first.leave().now_or_never().is_none());

    sleep(LEASE).await;
    assert!(health.check_state("cluster").is_none());
    assert!(second.is_leader());
    assert_eq!(second.members().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn before_the_start_a_member_leaves_only_when_the_node_starts() {
    let health = Health::new();
    let cluster = builder(&health).join(MemoryStore::new()).await.unwrap();

    timeout(LEASE * 2, cluster.leave()).await.unwrap();
    assert!(health.check_state("cluster").is_some());

    health.start().unwrap();
    sleep(LEASE).await;
    assert!(health.check_state("cluster").is_none());
}

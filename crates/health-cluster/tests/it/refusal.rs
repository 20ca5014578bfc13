//! Stores that can be read, but refuse writes: a standby, a full disk, or a role without a
//! permission.

use std::time::Duration;

use health_cluster::Budget;
use health_core::ReporterSpec;
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::node;

#[tokio::test(start_paused = true)]
async fn a_failure_is_decided_on_though_the_store_refuses_writes() {
    for (fault, reason) in [
        (Fault::RefusesDeletes, "no route"),
        (
            Fault::RefusesWrites,
            "no route; stays ready: no other member can be reached",
        ),
    ] {
        let store = FaultyStore::default();
        let nodes = ["a", "b", "c"].map(node);
        let mut clusters = Vec::new();
        for health in &nodes {
            clusters.push(crate::builder(health).join(store.clone()).await.unwrap());
        }
        let [leader, crashed, _] = &nodes;
        let db = ReporterSpec::new("db").critical();
        let db = leader
            .register_reporter(db.readiness_budget(Budget::new(0.3)))
            .unwrap();
        db.set_healthy();
        store.set(fault);
        crate::crash(crashed).await;
        // After this time the leader deletes the record of the crashed member.
        sleep(Duration::from_mins(11)).await;
        db.set_unhealthy("no route");
        sleep(Duration::from_secs(5)).await;
        assert_eq!(leader.check_state("db").unwrap().reason(), reason);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_named_and_the_member_backs_off() {
    let (store, health) = (FaultyStore::default(), node("a"));
    store.set(Fault::RefusesWrites);
    let cluster = crate::builder(&health).join(store.clone()).await.unwrap();
    sleep(Duration::from_secs(60)).await;
    let check = health.check_state("cluster").unwrap();
    assert!(check.message().contains("permission denied"), "{check:?}");
    assert!(store.count("put") <= 20);
    store.set(Fault::None);
    sleep(Duration::from_secs(15)).await;
    assert!(cluster.is_leader() && health.check_state("cluster").unwrap().is_healthy());
}

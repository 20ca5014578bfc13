//! Commands between members, and the audit log.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use futures_util::future::join_all;
use health_cluster::{MemoryStore, Record, Records, Store, StoreError, Version, keys};
use health_core::integration::extensions::{Summary, audit_log, extension_command, extension_json};
use health_core::integration::json::Timestamp;
use health_core::{Health, Probe};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::faulty_store::{Fault, FaultyStore};
use crate::{LEASE, crash, node};

/// Delays writes so that they race, and loses the response to every third write of a command or an
/// audit entry.
#[derive(Default)]
struct LossyStore {
    records: MemoryStore,
    writes: AtomicU32,
}

#[async_trait]
impl Store for LossyStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        tokio::task::yield_now().await;
        self.records.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.records.list(prefix).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        sleep(LEASE / 300).await;
        let version = self.records.put(key, expected, value).await?;
        if (key == keys::DESIRED || key.starts_with(keys::AUDIT))
            && self
                .writes
                .fetch_add(1, Ordering::Relaxed)
                .is_multiple_of(3)
        {
            return Err(StoreError::Unavailable("lost".into()));
        }
        Ok(version)
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.records.delete(key, expected).await
    }
}

async fn join(number: usize, store: &Arc<LossyStore>) -> Health {
    let health = node(&number.to_string());
    crate::builder(&health)
        .audit_key([7; 16])
        .join(store.clone())
        .await
        .unwrap();
    health
}

async fn cluster(size: usize) -> (Vec<Health>, Arc<LossyStore>) {
    let store = Arc::default();
    let nodes = join_all((0..size).map(|number| join(number, &store))).await;
    sleep(LEASE * 3).await;
    (nodes, store)
}

async fn run(node: &Health, command: &str, arguments: Value) -> Result<Value, String> {
    let command = extension_command(node, command).unwrap();
    command
        .run("ann", arguments)
        .await
        .map_err(|error| error.to_string())
}

async fn take_out(node: &Health, member: usize) -> Result<Value, String> {
    run(
        node,
        "maintenance",
        json!({"on": true, "member": member.to_string()}),
    )
    .await
}

fn is_ready(node: &Health) -> bool {
    node.verdict(Probe::Ready).passing
}

#[tokio::test(start_paused = true)]
async fn simultaneous_maintenance_leaves_one_ready_member() {
    for size in [2, 10] {
        let (nodes, _) = cluster(size).await;
        let results = join_all((0..size).map(|n| take_out(&nodes[n], (n + 1) % size))).await;
        let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        assert!(
            errors.len() == 1 && errors[0].contains("no ready member"),
            "{errors:?}"
        );
        assert_eq!(nodes.iter().filter(|node| is_ready(node)).count(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn the_receiver_counts_with_its_current_readiness() {
    let (nodes, _) = cluster(2).await;
    nodes[0].begin_maintenance("");
    let error = take_out(&nodes[0], 1).await.unwrap_err();
    assert!(error.contains("no ready member"), "{error}");

    sleep(LEASE).await;
    nodes[0].end_maintenance();
    take_out(&nodes[0], 1).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn maintenance_expires_unless_it_was_replaced() {
    let (nodes, _) = cluster(2).await;
    for is_replaced in [false, true] {
        let request = json!({"on": true, "member": "1", "for_ms": 20_000});
        run(&nodes[0], "maintenance", request).await.unwrap();
        assert!(!is_ready(&nodes[1]));
        if is_replaced {
            take_out(&nodes[0], 1).await.unwrap();
        }
        sleep(LEASE * 10).await;
        assert_eq!(is_ready(&nodes[1]), !is_replaced);
    }
}

#[tokio::test(start_paused = true)]
async fn other_members_show_the_end_of_a_maintenance() {
    let (nodes, _) = cluster(2).await;
    for for_ms in [Some(1_800_000), None] {
        let request = json!({"on": true, "member": "1", "for_ms": for_ms});
        let result = run(&nodes[0], "maintenance", request).await.unwrap();
        assert_eq!(result["until"].is_string(), for_ms.is_some());
        sleep(LEASE).await;

        let members = run(&nodes[0], "members", json!({})).await.unwrap();
        assert_eq!(members[0]["until"], Value::Null);
        assert_eq!(members[1]["until"], result["until"]);

        let state = extension_json(&nodes[0], "cluster").unwrap();
        let until_ms = state["members"][1]["maintenance_until_ms"].as_u64();
        let until = until_ms.map(|ms| Timestamp(UNIX_EPOCH + Duration::from_millis(ms)));
        assert_eq!(json!(until), result["until"]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_readiness_of_a_member_is_unknown_without_evidence() {
    let store = FaultyStore::default();
    let nodes = ["a", "b"].map(node);
    let readiness = async |node: &Health| {
        let members = run(node, "members", json!({})).await.unwrap();
        json!([members[0]["ready"], members[1]["ready"]])
    };
    for health in &nodes {
        crate::builder(health).join(store.clone()).await.unwrap();
        sleep(LEASE).await;
    }
    assert_eq!(readiness(&nodes[0]).await, json!([true, true]));

    nodes[0].begin_maintenance("disk");
    store.set(Fault::Stalls);
    sleep(LEASE * 3).await;
    assert_eq!(readiness(&nodes[0]).await, json!([false, null]));
}

#[tokio::test(start_paused = true)]
async fn an_expired_maintenance_ends_in_the_store_and_stays_ended_after_a_restart() {
    let (nodes, store) = cluster(2).await;
    let stored_reason = async || {
        let desired = store.get(keys::DESIRED).await.unwrap().unwrap().value;
        serde_json::from_slice::<Value>(&desired).unwrap()["maintenance"]["1"]["reason"].take()
    };
    let request = json!({"on": true, "member": "1", "reason": "disk", "for_ms": 20_000});
    run(&nodes[0], "maintenance", request).await.unwrap();
    sleep(Duration::from_secs(15)).await;
    assert_eq!(stored_reason().await, "disk");
    assert!(!is_ready(&nodes[1]));

    sleep(Duration::from_secs(10)).await;
    assert_eq!(stored_reason().await, Value::Null);
    assert!(is_ready(&nodes[1]));
    crash(&nodes[1]).await;
    assert!(is_ready(&join(1, &store).await));
}

#[tokio::test(start_paused = true)]
async fn maintenance_outlasts_a_restart() {
    let (nodes, store) = cluster(2).await;
    take_out(&nodes[0], 1).await.unwrap();
    crash(&nodes[1]).await;
    let restarted = node("1");
    let observe = async {
        for _ in 0..1000 {
            assert!(!is_ready(&restarted));
            sleep(LEASE / 100).await;
        }
    };
    let (joined, ()) = tokio::join!(crate::builder(&restarted).join(store), observe);
    joined.unwrap();
    let off = json!({"on": false, "member": "1"});
    run(&nodes[0], "maintenance", off).await.unwrap();
    assert!(is_ready(&restarted));
}

async fn join_faulty(name: &str, store: &FaultyStore) -> Health {
    let health = node(name);
    crate::builder(&health).join(store.clone()).await.unwrap();
    health
}

#[tokio::test(start_paused = true)]
async fn local_maintenance_is_stored_when_the_store_returns() {
    let store = FaultyStore::default();
    let mut node = join_faulty("0", &store).await;
    for on in [true, false, true] {
        store.set(Fault::Unavailable);
        let request = json!({"on": on, "force": true});
        run(&node, "maintenance", request).await.unwrap();
        assert_eq!(is_ready(&node), !on);
        sleep(LEASE).await;
        store.set(Fault::None);
        sleep(LEASE).await;
        assert_eq!(is_ready(&node), !on);
        crash(&node).await;
        node = join_faulty("0", &store).await;
        assert_eq!(is_ready(&node), !on);
    }

    crash(&node).await;
    store.set(Fault::Unavailable);
    let node = join_faulty("0", &store).await;
    assert!(is_ready(&node), "an outage does not hold it for ever");
    store.set(Fault::None);
    sleep(LEASE).await;
    assert!(!is_ready(&node));
}

#[tokio::test(start_paused = true)]
async fn the_maintenance_of_a_member_that_is_gone_expires() {
    for (minutes, has_expired) in [(30, false), (75, true)] {
        let (nodes, store) = cluster(2).await;
        take_out(&nodes[0], 1).await.unwrap();
        crash(&nodes[1]).await;
        sleep(Duration::from_secs(60 * minutes)).await;
        assert_eq!(is_ready(&join(1, &store).await), has_expired);
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_down_ends_only_its_epoch() {
    let (nodes, store) = cluster(2).await;
    let result = run(&nodes[0], "step-down", json!({})).await.unwrap();
    // Each member reads the step-down again.
    for member in ["0", "1"] {
        let off = json!({"on": false, "member": member});
        run(&nodes[0], "maintenance", off).await.unwrap();
    }
    sleep(LEASE * 10).await;
    let lease = store.get(keys::LEADER).await.unwrap().unwrap().value;
    let lease: Value = serde_json::from_slice(&lease).unwrap();
    assert_eq!(lease["epoch"], result["epoch"]);
}

#[tokio::test(start_paused = true)]
async fn a_step_down_is_refused_until_another_member_has_the_jobs() {
    let store = MemoryStore::new();
    let (node, leader) = crate::join("a", &store).await;
    let (_other_node, other) = crate::join("b", &store).await;
    let job = |_, _| async {};
    crate::spawn_endless(&leader, "billing", LEASE, job).unwrap();
    let epoch = crate::wait_for_leadership(&leader).await;
    // Another job is no substitute.
    for name in ["mail", "billing"] {
        sleep(LEASE * 3).await;
        let error = run(&node, "step-down", json!({})).await.unwrap_err();
        assert!(error.contains("no other member is ready"), "{error}");
        assert_eq!(leader.epoch(), Some(epoch));
        crate::spawn_endless(&other, name, LEASE, job).unwrap();
    }
    crate::spawn_endless(&leader, "mail", LEASE, job).unwrap();
    sleep(LEASE * 3).await;
    let result = run(&node, "step-down", json!({})).await.unwrap();
    assert_eq!(result["leader"], "b");
}

#[tokio::test(start_paused = true)]
async fn a_new_member_does_not_count_dead_ones_as_ready() {
    for size in [2, 10] {
        let (nodes, store) = cluster(size).await;
        join_all(nodes.iter().map(crash)).await;
        let new = join(size, &store).await;
        for _ in 0..20 {
            let members = run(&new, "members", json!({})).await.unwrap();
            let ready = members.as_array().unwrap().iter();
            assert_eq!(ready.filter(|member| member["ready"] == true).count(), 1);
            let error = take_out(&new, size).await.unwrap_err();
            assert!(error.contains("no ready member"), "{error}");
            sleep(LEASE / 6).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn commands_keep_the_fields_of_a_later_release() {
    let (nodes, store) = cluster(2).await;
    let later = br#"{"revision":1,"drain":["x"],"maintenance":{"x":{"version":1,"zone":2}}}"#;
    store.records.put(keys::DESIRED, None, later).await.unwrap();
    take_out(&nodes[0], 1).await.unwrap();
    let stored = store.get(keys::DESIRED).await.unwrap().unwrap().value;
    let stored: Value = serde_json::from_slice(&stored).unwrap();
    assert_eq!(stored["drain"][0], "x");
    assert_eq!(stored["maintenance"]["x"]["zone"], 2);
}

#[tokio::test(start_paused = true)]
async fn concurrent_entries_are_stored_once_and_old_ones_expire() {
    let (nodes, store) = cluster(3).await;
    for node in nodes.iter().cycle().take(1200) {
        audit_log(node).record("ann", "flush", "done", &Summary::default());
    }
    sleep(LEASE * 10).await;
    let result = run(&nodes[0], "audit-verify", json!({})).await.unwrap();
    assert!(
        result["head"].as_str().unwrap().starts_with("1201:"),
        "with one election: {result}"
    );
    assert_eq!(result["entries"], 1001);
    assert!(store.list(keys::AUDIT).await.unwrap().len() <= 21);
}

#[tokio::test(start_paused = true)]
async fn the_page_shows_the_actions_of_other_members() {
    let (nodes, _) = cluster(2).await;
    let summary = Summary::new("flush", "cache 1").with_outcome("done");
    audit_log(&nodes[0]).record("ann", "flush cache=1", "done", &summary);
    sleep(LEASE * 2).await;
    let rows = crate::table(&nodes[1], "Recent actions");
    assert_eq!([&rows[0].name, &rows[1].name], ["flush", "leader-change"]);
}

#[tokio::test(start_paused = true)]
async fn a_record_above_the_limit_is_neither_read_nor_written() {
    const LIMIT: usize = 8 << 20;
    // Unknown fields are written back, so a command makes this record larger.
    let padded = |fields: &str, bytes: usize| {
        let padding = "x".repeat(bytes - fields.len() - r#"{"later":""}"#.len());
        format!(r#"{{{fields}"later":"{padding}"}}"#).into_bytes()
    };

    for (bytes, expected) in [
        (LIMIT - 1000, Ok(())),
        (LIMIT, Err("cannot write the record `desired`")),
        (LIMIT + 1, Err("the record `desired` is unreadable")),
    ] {
        let store = MemoryStore::new();
        let (node, _cluster) = crate::join("a", &store).await;
        let record = padded("", bytes);
        store.put(keys::DESIRED, None, &record).await.unwrap();
        let heartbeat = padded(r#""member":{"id":"b","incarnation":"1"},"#, bytes);
        store.put("member/b/1", None, &heartbeat).await.unwrap();
        sleep(LEASE / 2).await;

        let members = run(&node, "members", json!({})).await.unwrap();
        assert_eq!(members[1].is_object(), bytes <= LIMIT, "{members}");
        match (
            run(&node, "maintenance", json!({"on": false})).await,
            expected,
        ) {
            (Err(error), Err(part)) => {
                assert!(error.contains(part) && error.contains("8 MiB"), "{error}");
            }
            (result, _) => assert_eq!(result.is_ok(), expected.is_ok(), "{result:?}"),
        }
    }
}

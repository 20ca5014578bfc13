//! Conformance tests for `health-cluster`'s stores. Each server crate runs them against its
//! store.

#![cfg_attr(not(unix), allow(unused_imports, reason = "faults need signals"))]

use std::collections::HashSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use health_cluster::{Cluster, Record, Records, Store, StoreError, Version};
use health_core::integration::extensions::extension_command;
use health_core::{Health, ReporterSpec};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::harness::WAIT_LIMIT;
#[cfg(unix)]
use crate::server::Server;

/// After this time a member drops a call.
#[cfg(unix)]
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How soon a call fails if the server has ended.
#[cfg(unix)]
const FAILURE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many members write at the same time.
const WRITERS: u64 = 4;
/// How often each of them writes.
const WRITES: u64 = 10;
/// The size of the summary of a large cluster.
const LARGE_VALUE_BYTES: usize = 150 * 1024;

type SharedStore = Arc<dyn Store>;

/// Runs the tests that need no outage. `open` opens the store of another member of the cluster with
/// this name.
pub async fn conforms(open: impl AsyncFn(&'static str) -> SharedStore) {
    let store = open("shop").await;
    let other = open("shop").await;
    writes_compare_and_set(&*store, &*other).await;
    keys_and_values_are_kept(&*store).await;
    lists_match_prefixes_literally(&*store).await;
    for name in ["shop2", "shop/", "Shop", "sho_", ""] {
        clusters_are_separate(&*store, &*open(name).await).await;
    }
    no_update_is_lost(&open).await;
    members_publish_at_the_same_time(&open).await;
    reads_are_snapshots(store.clone(), &*other).await;
    dropped_calls_block_nothing(&*store, &*other).await;
}

/// Tests that white space and a byte order mark around a cluster's name are ignored, unless the
/// store has records under the untrimmed name.
///
/// The store must hold the `job/mail` record of a cluster named `"stored\n"`, with the value `old`.
pub async fn trims_names<S: Store>(open: impl AsyncFn(&'static str) -> S) {
    let padded = open(" new\r\n").await;
    padded.put("job/mail", None, b"new").await.unwrap();
    for name in ["new", "new\n", " new\r\n", "\u{feff}new", "\u{feff}new\r\n"] {
        let found = value(&open(name).await, "job/mail").await;
        assert_eq!(found.as_deref(), Some(&b"new"[..]), "{name:?}");
    }

    // The trimmed name is another cluster here.
    let trimmed = open("stored").await;
    trimmed.put("job/mail", None, b"other").await.unwrap();
    let stored = open("stored\n").await;
    let record = stored.list("job/").await.unwrap().remove("job/mail");
    let record = record.unwrap();
    assert_eq!(record.value, b"old");

    stored.delete("job/mail", &record.version).await.unwrap();
    assert_eq!(value(&stored, "job/mail").await, None);
    assert!(value(&trimmed, "job/mail").await.is_some());
}

/// Tests the shared configuration with the largest documents: a refusal, two changes, and an
/// automatic rollback.
pub async fn shares_configuration<S: Store>(open: impl AsyncFn() -> S) {
    let join = async |name| {
        let health = Health::builder().node_id(name).build();
        let cluster = Cluster::builder(&health)
            .lease(Duration::from_secs(3))
            .interval(Duration::from_secs(1));
        let cluster = cluster.join(open().await).await.unwrap();

        let validate = |text: &String| {
            if text.is_empty() {
                Err("empty".to_owned())
            } else {
                Ok(())
            }
        };
        let text = cluster.register_config("text", validate).await.unwrap();
        health.start().unwrap();
        (health, text)
    };

    let mut members = [join("a").await, join("b").await];
    let command = extension_command(&members[1].0, "config-set").unwrap();
    let set = |text: &str, watch_ms: Option<u64>| {
        command.run(
            "ada",
            json!({"name": "text", "document": json!(text).to_string(), "watch_ms": watch_ms}),
        )
    };
    let [good, bad] = ["\"", "\\"].map(|escaped| escaped.repeat(32 * 1024 - 1));

    let refusal = set("", None).await.unwrap_err().to_string();
    assert!(refusal.ends_with("`: empty"), "{refusal}");

    set(&good, None).await.unwrap();
    set(&bad, Some(600_000)).await.unwrap();
    for (health, text) in &mut members {
        timeout(
            WAIT_LIMIT,
            text.wait_for(|text| text.as_ref() == Some(&bad)),
        )
        .await
        .unwrap()
        .unwrap();
        // A dropped reporter fails.
        drop(health.register_reporter(ReporterSpec::new("worker")));
    }

    for (health, text) in &mut members {
        timeout(
            WAIT_LIMIT,
            text.wait_for(|text| text.as_ref() == Some(&good)),
        )
        .await
        .unwrap()
        .unwrap();
        health.stop().await;
    }
}

/// Tests that an outage is [`StoreError::Unavailable`], and that the store recovers from it by
/// itself.
#[cfg(unix)]
pub async fn survives_outages(server: &mut Server, store: SharedStore) {
    let version = store.put("outage", None, b"before").await.unwrap();

    // Suspended, the server keeps its connections and does not answer.
    server.suspend();
    for _ in 0..4 {
        let write = store.put("outage", Some(&version), b"during");
        let (read, write) = tokio::join!(
            timeout(CALL_TIMEOUT / 10, store.get("outage")),
            timeout(CALL_TIMEOUT / 10, write)
        );
        assert!(!matches!(read, Ok(Ok(_))), "{read:?}");
        assert!(
            !matches!(write, Ok(Ok(_) | Err(StoreError::Conflict))),
            "{write:?}"
        );
    }
    server.resume();
    let version = wait_until_available(&*store).await;

    server.kill();
    let write = store.put("outage", Some(&version), b"during");
    for error in [
        timeout(FAILURE_TIMEOUT, store.get("outage"))
            .await
            .unwrap()
            .unwrap_err(),
        timeout(FAILURE_TIMEOUT, write).await.unwrap().unwrap_err(),
    ] {
        assert!(matches!(error, StoreError::Unavailable(_)), "{error:?}");
    }

    server.restart();
    let version = wait_until_available(&*store).await;
    store.delete("outage", &version).await.unwrap();
}

/// Waits until the store answers, and returns the version of the `outage` record.
#[cfg(unix)]
async fn wait_until_available(store: &dyn Store) -> Version {
    let begin = Instant::now();
    loop {
        let read = timeout(CALL_TIMEOUT, store.get("outage")).await;
        if let Ok(Ok(record)) = read {
            return record.unwrap().version;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "{read:?}");
        sleep(CALL_TIMEOUT / 100).await;
    }
}

async fn value(store: &dyn Store, key: &str) -> Option<Vec<u8>> {
    store.get(key).await.unwrap().map(|record| record.value)
}

#[track_caller]
fn assert_conflict(result: &Result<impl Debug, StoreError>) {
    assert!(matches!(result, Err(StoreError::Conflict)), "{result:?}");
}

async fn writes_compare_and_set(store: &dyn Store, other: &dyn Store) {
    assert_eq!(store.get("leader").await.unwrap(), None);

    let mut versions = HashSet::new();
    // The second round begins where the first has deleted the record.
    for _ in 0..2 {
        let mut current: Option<Record> = None;
        for value in [b"1", b"1", b"2", b"1"] {
            let expected = current.as_ref().map(|record| &record.version);
            for stale in versions.iter().filter(|old| Some(*old) != expected) {
                assert_conflict(&other.put("leader", Some(stale), b"other").await);
                assert_conflict(&other.delete("leader", stale).await);
            }

            let version = store.put("leader", expected, value).await.unwrap();
            let is_new = versions.insert(version.clone());
            let written = Some(Record {
                version,
                value: value.to_vec(),
            });
            // A write of the same value may keep the version.
            assert!(
                is_new || written == current,
                "{written:?} repeats a version"
            );

            assert_conflict(&other.put("leader", None, b"other").await);
            assert_eq!(other.get("leader").await.unwrap(), written);
            current = written;
        }

        store
            .delete("leader", &current.unwrap().version)
            .await
            .unwrap();
        assert_eq!(other.get("leader").await.unwrap(), None);
    }
}

async fn keys_and_values_are_kept(store: &dyn Store) {
    let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(LARGE_VALUE_BYTES).collect();
    let long = "k".repeat(200);
    let names = [
        "",
        " ",
        "A",
        "a",
        "a ",
        "a/b",
        "a%",
        "_",
        "'; --",
        "\"\\x00",
        "$1 ?1",
        "\0",
        "\r\n",
        "é",
        "e\u{301}",
        "日本",
        "\u{10ffff}",
        &long,
    ];

    let small = names.into_iter().zip(bytes.windows(256));
    let mut records = Records::new();
    for (name, value) in small.chain([("empty", &[][..]), ("large", &bytes)]) {
        let key = format!("kept/{name}");
        let value = value.to_vec();
        let version = store.put(&key, None, &value).await.unwrap();
        records.insert(key, Record { version, value });
    }

    while let Some((key, record)) = records.pop_last() {
        // `assert_eq!` would print the large value.
        assert!(
            store.get(&key).await.unwrap().as_ref() == Some(&record),
            "{key:?}"
        );
        store.delete(&key, &record.version).await.unwrap();
        assert!(store.list("kept/").await.unwrap() == records, "{key:?}");
    }
}

async fn lists_match_prefixes_literally(store: &dyn Store) {
    let keys = [
        "a", "a.", "a/", "a/1", "a/b/1", "a0", "ab/1", "A/1", "b/a/1", "%/1", "_/1", "*/1", "\\/1",
        "é/1",
    ];
    for key in keys {
        store.put(key, None, b"").await.unwrap();
    }

    for prefix in [
        "a/", "a/b/", "A/", "%/", "_/", "a%/", "a_/", "*/", "\\/", "é/", "e/",
    ] {
        let listed: Vec<_> = store.list(prefix).await.unwrap().into_keys().collect();
        let expected: Vec<_> = keys
            .into_iter()
            .filter(|key| key.starts_with(prefix))
            .collect();
        assert_eq!(listed, expected, "{prefix:?}");
    }
}

async fn clusters_are_separate(store: &dyn Store, other: &dyn Store) {
    let version = store.put("name/1", None, b"shop").await.unwrap();
    assert_eq!(other.get("name/1").await.unwrap(), None);
    assert!(other.list("name/").await.unwrap().is_empty());
    assert_conflict(&other.delete("name/1", &version).await);
    other.put("name/1", None, b"other").await.unwrap();
    assert_eq!(value(store, "name/1").await.as_deref(), Some(&b"shop"[..]));
    store.delete("name/1", &version).await.unwrap();
}

/// Members increment a number in one record, each through a store of its own.
async fn no_update_is_lost(open: &impl AsyncFn(&'static str) -> SharedStore) {
    let mut writers = JoinSet::new();
    for _ in 0..WRITERS {
        let store = open("shop").await;
        writers.spawn(async move { add_to_count(&*store, WRITES).await });
    }
    while let Some(writer) = writers.join_next().await {
        writer.unwrap();
    }
    assert_eq!(read_count(&*open("shop").await).await, WRITERS * WRITES);
}

/// Increments the `count` record this many times.
pub async fn add_to_count(store: &dyn Store, times: u64) {
    for _ in 0..times {
        while !increment(store).await {}
    }
}

/// The number in the `count` record.
pub async fn read_count(store: &dyn Store) -> u64 {
    number(&value(store, "count").await.unwrap())
}

/// Increments the `count` record. Returns `false` if another member wrote first.
async fn increment(store: &dyn Store) -> bool {
    let record = store.get("count").await.unwrap();
    let count = record.as_ref().map_or(0, |record| number(&record.value)) + 1;
    let expected = record.map(|record| record.version);
    match store
        .put("count", expected.as_ref(), &count.to_be_bytes())
        .await
    {
        Ok(_) => true,
        Err(StoreError::Conflict) => false,
        // SQLite's lock is not fair, so a writer can time out. It has not written then.
        Err(error) if error.to_string().contains("is locked") => false,
        Err(error) => panic!("{error:?}"),
    }
}

fn number(value: &[u8]) -> u64 {
    u64::from_be_bytes(value.try_into().unwrap())
}

/// Members write a record each and read all, each through a store of its own. They do not conflict.
async fn members_publish_at_the_same_time(open: &impl AsyncFn(&'static str) -> SharedStore) {
    let mut members = JoinSet::new();
    for member in 0..WRITERS {
        let store = open("shop").await;
        let key = format!("member/{member}");
        members.spawn(async move {
            let mut expected = None;
            for count in 0..WRITES {
                let value = count.to_be_bytes();
                let version = store.put(&key, expected.as_ref(), &value).await.unwrap();
                let records = store.list("member/").await.unwrap();
                assert_eq!(records[&key].value, value);
                assert_conflict(&store.put(&key, expected.as_ref(), b"late").await);
                expected = Some(version);
            }
            store.delete(&key, &expected.unwrap()).await.unwrap();
        });
    }

    while let Some(member) = members.join_next().await {
        member.unwrap();
    }
}

/// One member writes the same number to `first` and then to `second`, repeatedly.
async fn reads_are_snapshots(store: SharedStore, other: &dyn Store) {
    let written = Arc::new(AtomicU64::new(0));
    let mut writer = JoinSet::new();
    writer.spawn({
        let written = written.clone();
        async move {
            let mut first = None;
            let mut second = None;
            for count in 1..=WRITERS * WRITES {
                let value = count.to_be_bytes();
                first = Some(
                    store
                        .put("pair/first", first.as_ref(), &value)
                        .await
                        .unwrap(),
                );
                second = Some(
                    store
                        .put("pair/second", second.as_ref(), &value)
                        .await
                        .unwrap(),
                );
                written.store(count, Ordering::SeqCst);
            }
        }
    });

    while writer.try_join_next().map(Result::unwrap).is_none() {
        let before = written.load(Ordering::SeqCst);
        let records = other.list("pair/").await.unwrap();
        let [first, second] = ["pair/first", "pair/second"]
            .map(|key| records.get(key).map_or(0, |record| number(&record.value)));
        assert!(second >= before, "{second} is older than {before}");
        assert!(
            first == second || first == second + 1,
            "{first} and {second}"
        );
        tokio::task::yield_now().await;
    }
}

async fn dropped_calls_block_nothing(store: &dyn Store, other: &dyn Store) {
    for micros in (0..2_000).step_by(100) {
        let limit = Duration::from_micros(micros);
        let record = store.get("dropped").await.unwrap();
        let expected = record.map(|record| record.version);
        // Each of these calls may take effect or not.
        let _ = timeout(limit, store.put("dropped", expected.as_ref(), b"maybe")).await;
        let _ = timeout(limit, store.list("member/")).await;
        let version = other.put("kept", None, b"").await.unwrap();
        store.delete("kept", &version).await.unwrap();
    }
}

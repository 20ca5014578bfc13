//! Conformance tests for the stores of `health-cluster`. Each server crate runs them against its
//! store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use health_cluster::{Store, StoreError, Version};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::harness::WAIT_LIMIT;
use crate::server::Server;

/// After this time a member drops a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How soon a call fails if the server has ended.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(5);
/// How many members write at the same time.
const WRITERS: u64 = 4;
/// How often each of them writes.
const WRITES: u64 = 10;

type SharedStore = Arc<dyn Store>;

/// Runs the tests that need no outage. `open` opens the store of another member of the cluster with
/// this name.
pub async fn conforms(open: impl AsyncFn(&'static str) -> SharedStore) {
    let (store, other) = (open("shop").await, open("shop").await);
    writes_compare_and_set(&*store, &*other).await;
    keys_and_values_are_kept(&*store).await;
    for name in ["shop2", "shop/", "Shop", ""] {
        clusters_are_separate(&*store, &*open(name).await).await;
    }
    no_update_is_lost(&open).await;
    members_publish_at_the_same_time(&open).await;
    reads_are_snapshots(store.clone(), &*other).await;
    dropped_calls_block_nothing(&*store, &*other).await;
}

/// Tests that an outage is [`StoreError::Unavailable`], and that the store recovers from it by
/// itself.
pub async fn survives_outages(server: &mut Server, store: SharedStore) {
    let version = store.write("outage", None, Some(b"before")).await.unwrap();

    // Suspended, the server keeps its connections and does not answer.
    server.suspend();
    for _ in 0..4 {
        let write = store.write("outage", Some(version), Some(b"during"));
        let (read, write) = tokio::join!(
            timeout(CALL_TIMEOUT / 10, store.read()),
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
    let write = store.write("outage", Some(version), Some(b"during"));
    for error in [
        timeout(FAILURE_TIMEOUT, store.read())
            .await
            .unwrap()
            .unwrap_err(),
        timeout(FAILURE_TIMEOUT, write).await.unwrap().unwrap_err(),
    ] {
        assert!(matches!(error, StoreError::Unavailable(_)), "{error:?}");
    }
    server.restart();
    let version = wait_until_available(&*store).await;
    store.write("outage", Some(version), None).await.unwrap();
}

/// Waits until the store answers, and returns the version of the record `outage`.
async fn wait_until_available(store: &dyn Store) -> Version {
    let begin = Instant::now();
    loop {
        let read = timeout(CALL_TIMEOUT, store.read()).await;
        if let Ok(Ok(records)) = read {
            return records["outage"].version;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "{read:?}");
        sleep(CALL_TIMEOUT / 100).await;
    }
}

async fn value(store: &dyn Store, key: &str) -> Option<Vec<u8>> {
    let mut records = store.read().await.unwrap();
    records.remove(key).map(|record| record.value)
}

#[track_caller]
fn assert_conflict(result: &Result<Version, StoreError>) {
    assert!(matches!(result, Err(StoreError::Conflict)), "{result:?}");
}

async fn writes_compare_and_set(store: &dyn Store, other: &dyn Store) {
    assert!(store.read().await.unwrap().is_empty());
    let mut versions = BTreeSet::new();
    // The second round begins where the first has deleted the record.
    for _ in 0..2 {
        let mut current = None;
        for new in [Some(&b"1"[..]), Some(b"1"), Some(b"2"), None] {
            let refused = versions.iter().copied().map(Some).chain([None]);
            for expected in refused.filter(|expected| *expected != current) {
                assert_conflict(&other.write("leader", expected, Some(b"other")).await);
                assert_conflict(&other.write("leader", expected, None).await);
            }
            let version = store.write("leader", current, new).await.unwrap();
            assert!(versions.insert(version), "{version:?} is not new");
            let records = other.read().await.unwrap();
            let record = records.get("leader");
            assert_eq!(other.read_one("leader").await.unwrap().as_ref(), record);
            assert_eq!(record.map(|record| record.value.as_slice()), new);
            current = record.map(|record| record.version);
            assert!(current.is_none_or(|current| current == version));
        }
    }
}

async fn keys_and_values_are_kept(store: &dyn Store) {
    let all_bytes: Vec<u8> = (0..=u8::MAX).collect();
    let long = "k".repeat(200);
    let keys = [
        "", " ", "A", "a", "a/b", "a%", "_", "'; --", "\"\\x00", "$1 ?1", "\0", "\r\n", "é",
        "e\u{301}", "日本", &long,
    ];
    for (index, key) in keys.into_iter().enumerate() {
        let value = &all_bytes[index..];
        store.write(key, None, Some(value)).await.unwrap();
    }
    store.write("empty", None, Some(b"")).await.unwrap();
    assert_eq!(value(store, "empty").await.as_deref(), Some(&b""[..]));
    for (index, key) in keys.into_iter().enumerate() {
        let records = store.read().await.unwrap();
        let record = &records[key];
        assert_eq!(record.value, all_bytes[index..], "{key:?}");
        assert_eq!(store.read_one(key).await.unwrap().as_ref(), Some(record));
        store.write(key, Some(record.version), None).await.unwrap();
        assert_eq!(
            store.read().await.unwrap().len(),
            records.len() - 1,
            "{key:?}"
        );
    }
}

async fn clusters_are_separate(store: &dyn Store, other: &dyn Store) {
    let version = store.write("name", None, Some(b"shop")).await.unwrap();
    assert!(other.read().await.unwrap().is_empty());
    assert_conflict(&other.write("name", Some(version), None).await);
    other.write("name", None, Some(b"other")).await.unwrap();
    assert_eq!(value(store, "name").await.as_deref(), Some(&b"shop"[..]));
    store.write("name", Some(version), None).await.unwrap();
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

/// Increments the record `count` this many times.
pub async fn add_to_count(store: &dyn Store, times: u64) {
    for _ in 0..times {
        while !increment(store).await {}
    }
}

/// The number in the record `count`.
pub async fn read_count(store: &dyn Store) -> u64 {
    number(&value(store, "count").await.unwrap())
}

/// Increments the record `count`. Returns `false` if another member wrote first.
async fn increment(store: &dyn Store) -> bool {
    let records = store.read().await.unwrap();
    let record = records.get("count");
    let count = record.map_or(0, |record| number(&record.value)) + 1;
    let expected = record.map(|record| record.version);
    match store
        .write("count", expected, Some(&count.to_be_bytes()))
        .await
    {
        Ok(_) => true,
        Err(StoreError::Conflict) => false,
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
        let (store, key) = (open("shop").await, format!("member/{member}"));
        members.spawn(async move {
            let mut expected = None;
            for count in 0..WRITES {
                let value = count.to_be_bytes();
                let records = store.write_and_read(&key, expected, &value).await;
                let record = records.unwrap().remove(&key).unwrap();
                assert_eq!(record.value, value);
                let refused = store.write_and_read(&key, expected, b"late").await;
                assert!(matches!(refused, Err(StoreError::Conflict)), "{refused:?}");
                expected = Some(record.version);
            }
            store.write(&key, expected, None).await.unwrap();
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
            let (mut first, mut second) = (None, None);
            for count in 1..=WRITERS * WRITES {
                let value = count.to_be_bytes();
                first = Some(store.write("first", first, Some(&value)).await.unwrap());
                second = Some(store.write("second", second, Some(&value)).await.unwrap());
                written.store(count, Ordering::SeqCst);
            }
        }
    });
    while writer.try_join_next().map(Result::unwrap).is_none() {
        let before = written.load(Ordering::SeqCst);
        let records = other.read().await.unwrap();
        let [first, second] = ["first", "second"]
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
        let expected = store
            .read()
            .await
            .unwrap()
            .get("dropped")
            .map(|record| record.version);
        // Each of these calls may take effect or not.
        let _ = timeout(limit, store.write("dropped", expected, Some(b"maybe"))).await;
        let _ = timeout(limit, store.read()).await;
        let version = other.write("kept", None, Some(b"")).await.unwrap();
        store.write("kept", Some(version), None).await.unwrap();
    }
}

//! The last success of a job with a short period outlasts its leader, in paused time.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use health_cluster::{Cluster, Job};
use health_core::extension::Field;
use health_core::integration::extensions::extension_drains;
use health_core::{BoxError, Health};
use tokio::time::{sleep, timeout};

use super::faulty_store::{Fault, FaultyStore};
use super::{assert_healthy, crash, field, node, table};

const PERIOD: Duration = Duration::from_secs(30);
const MINUTE: Duration = Duration::from_secs(60);

async fn join(name: &str, store: &FaultyStore, works: bool) -> Health {
    let health = node(name);
    let cluster = Cluster::join(&health, store.clone()).await.unwrap();
    let job = Job::every("poll", PERIOD, move |_| async move {
        works.then_some(()).ok_or(BoxError::from("no such table"))
    });
    cluster.spawn_job(job.timeout(PERIOD)).unwrap();
    sleep(Duration::from_secs(5)).await;
    health
}

#[track_caller]
fn last_success(health: &Health) -> SystemTime {
    match field(&table(health, "Jobs")[0], "last success") {
        Some(Field::Time(time)) => *time,
        other => panic!("no time: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn all_members_show_the_last_success_after_a_rolling_deployment() {
    for periods in [9, 70] {
        let store = FaultyStore::default();
        let old = join("old", &store, true).await;
        sleep(PERIOD * periods).await;
        let early = join("early", &store, false).await;
        let succeeded = last_success(&old);

        old.stop().await;
        sleep(MINUTE).await;
        let late = join("late", &store, false).await;
        assert_eq!([&early, &late].map(last_success), [succeeded; 2]);

        early.stop().await;
        late.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_success_stays_after_all_members_have_stopped() {
    for periods in [9, 10] {
        let store = FaultyStore::default();
        let old = join("old", &store, true).await;
        sleep(PERIOD * periods).await;
        let succeeded = last_success(&old);

        old.stop().await;
        let new = join("new", &store, false).await;
        sleep(MINUTE).await;
        assert_eq!(last_success(&new), succeeded, "{periods}");

        new.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_store_delays_the_stop_of_a_frequent_job_by_a_second() {
    let store = FaultyStore::default();
    let health = join("a", &store, true).await;
    sleep(PERIOD).await;

    store.set(Fault::Stalls);
    let (_, _, extension) = extension_drains(&health).remove(0);
    let drain = timeout(Duration::from_millis(1100), extension.drain(MINUTE));
    assert_eq!(drain.await, Ok(Ok(())));
}

#[tokio::test(start_paused = true)]
async fn a_job_without_a_success_says_never() {
    let health = join("a", &FaultyStore::default(), false).await;
    let job = &table(&health, "Jobs")[0];
    assert_eq!(
        field(job, "last success"),
        Some(&Field::Text("never".into()))
    );
}

#[tokio::test(start_paused = true)]
async fn the_last_success_is_less_than_a_minute_early_after_all_members_have_crashed() {
    for periods in [9, 70] {
        let store = FaultyStore::default();
        let old = join("old", &store, true).await;
        sleep(PERIOD * periods).await;
        let succeeded = last_success(&old);

        crash(&old).await;
        let new = join("new", &store, false).await;
        sleep(MINUTE).await;
        let error = succeeded.duration_since(last_success(&new)).unwrap();
        assert!(error < MINUTE, "{error:?}");

        new.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_frequent_job_keeps_running_while_its_last_success_cannot_be_stored() {
    let store = FaultyStore::default();
    let health = node("a");
    let cluster = Cluster::join(&health, store.clone()).await.unwrap();
    let rounds = Arc::new(AtomicU32::new(0));
    let counter = rounds.clone();
    let job = Job::every("poll", PERIOD, move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        async {}
    });
    cluster.spawn_job(job.timeout(PERIOD)).unwrap();
    sleep(PERIOD / 2).await;

    store.set(Fault::RefusesJobs);
    sleep(PERIOD * 10).await;
    assert_eq!(rounds.load(Ordering::Relaxed), 11);
    assert_healthy(&health);
}

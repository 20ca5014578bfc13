//! A store of a third party needs only the documented items of this crate.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_cluster::{Cluster, Record, Records, Store, StoreError, Timings, Version, async_trait};
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::{LEASE, assert_degraded, assert_healthy, builder, node, wait_for_leadership};

/// The records, and the number of writes.
#[derive(Default)]
struct MapStore(Mutex<(BTreeMap<String, Record>, u64)>);

#[async_trait]
impl Store for MapStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        Ok(self.0.lock().unwrap().0.get(key).cloned())
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        let mut records = self.0.lock().unwrap().0.clone();
        records.retain(|key, _| key.starts_with(prefix));
        Ok(records)
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        let (records, writes) = &mut *self.0.lock().unwrap();
        if records.get(key).map(|record| &record.version) != expected {
            return Err(StoreError::Conflict);
        }
        *writes += 1;
        let record = Record {
            version: Version::new(*writes),
            value: value.to_vec(),
        };
        records.insert(key.to_owned(), record);
        Ok(Version::new(*writes))
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        let (records, _) = &mut *self.0.lock().unwrap();
        if records.get(key).map(|record| &record.version) != Some(expected) {
            return Err(StoreError::Conflict);
        }
        records.remove(key);
        Ok(())
    }

    fn timings(&self) -> Timings {
        let mut timings = Timings::default();
        timings.lease = Duration::from_secs(30);
        timings
    }
}

#[tokio::test(start_paused = true)]
async fn members_elect_a_leader_in_a_custom_store() {
    let (store, a, b) = (Arc::new(MapStore::default()), node("a"), node("b"));
    let first = Cluster::join(&a, store.clone()).await.unwrap();
    let epoch = wait_for_leadership(&first).await;
    let second = Cluster::join(&b, store).await.unwrap();
    first.leave().await;
    assert_eq!(wait_for_leadership(&second).await, epoch + 1);
}

#[tokio::test(start_paused = true)]
async fn a_warning_of_the_store_degrades_each_member_while_it_lasts() {
    let store = Arc::new(FaultyStore::default());
    store.set(Fault::FillsUp);
    let (a, b) = (node("a"), node("b"));
    let leader = builder(&a).join(store.clone()).await.unwrap();
    wait_for_leadership(&leader).await;
    let _follower = builder(&b).join(store.clone()).await.unwrap();

    // A new leader does not wait for the next regular call.
    sleep(LEASE / 2).await;
    assert_degraded(&a, "half full (leader: true)");
    assert_degraded(&b, "half full (leader: false)");

    store.set(Fault::None);
    sleep(LEASE * 2).await;
    assert_healthy(&a);
    assert_healthy(&b);
}

//! An in-memory store.

use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use health_core::integration::util::lock;

use crate::store::{Record, Records, Store, StoreError, Version};

/// A [`Store`] in the memory of this process.
///
/// Use it to test a service without a database. Clones share their records, so each member of a
/// test gets a clone.
///
/// # Examples
///
/// ```
/// use health_cluster::{Cluster, MemoryStore};
///
/// # async fn example(a: health_core::Health, b: health_core::Health) -> Result<(), health_cluster::JoinError> {
/// let store = MemoryStore::new();
/// let first = Cluster::join(&a, store.clone()).await?;
/// let second = Cluster::join(&b, store).await?;
/// assert_eq!(second.members().len(), 2);
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    records: Records,
    writes: u64,
}

impl MemoryStore {
    /// Creates an empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// Locks the records if that of `key` has the `expected` version.
    fn compare(
        &self,
        key: &str,
        expected: Option<&Version>,
    ) -> Result<MutexGuard<'_, State>, StoreError> {
        let state = lock(&self.0);
        let version = state.records.get(key).map(|record| &record.version);
        if version != expected {
            return Err(StoreError::Conflict);
        }
        Ok(state)
    }
}

#[async_trait]
impl Store for MemoryStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        Ok(lock(&self.0).records.get(key).cloned())
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        let mut records = lock(&self.0).records.clone();
        records.retain(|key, _| key.starts_with(prefix));
        Ok(records)
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        let mut state = self.compare(key, expected)?;
        state.writes += 1;
        let version = Version::new(state.writes);
        let record = Record {
            version: version.clone(),
            value: value.to_vec(),
        };
        state.records.insert(key.to_owned(), record);
        Ok(version)
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.compare(key, Some(expected))?.records.remove(key);
        Ok(())
    }
}

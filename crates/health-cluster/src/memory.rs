//! An in-memory store.

use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;

use crate::store::{Record, Records, Store, StoreError, Version};

/// A store in the memory of this process, for tests of a service. Clones share their records.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    records: Records,
    writes: u64,
}

impl MemoryStore {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }
}

#[async_trait]
impl Store for MemoryStore {
    async fn read(&self) -> Result<Records, StoreError> {
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(state.records.clone())
    }

    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.records.get(key).map(|record| record.version) != expected {
            return Err(StoreError::Conflict);
        }
        state.writes += 1;
        let version = Version(state.writes);
        match value {
            Some(value) => {
                let value = value.to_vec();
                let record = Record { version, value };
                state.records.insert(key.to_owned(), record);
            }
            None => {
                state.records.remove(key);
            }
        }
        Ok(version)
    }
}

//! A store in memory that a test can break.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use health_cluster::{MemoryStore, Record, Records, Store, StoreError, Version};

#[derive(Clone, Copy, Default)]
pub(crate) enum Fault {
    #[default]
    None,
    Unavailable,
    /// As a standby or a full disk does.
    RefusesWrites,
    /// As for a role without that permission.
    RefusesDeletes,
    Panics,
}

/// Clones share their records and their fault.
#[derive(Clone, Default)]
pub(crate) struct FaultyStore {
    pub(crate) records: MemoryStore,
    fault: Arc<Mutex<Fault>>,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

impl FaultyStore {
    /// How often `verb` was called since the last count.
    pub(crate) fn count(&self, verb: &str) -> usize {
        self.calls
            .lock()
            .unwrap()
            .drain(..)
            .filter(|it| *it == verb)
            .count()
    }

    fn call(&self, verb: &'static str) -> Result<&MemoryStore, StoreError> {
        self.calls.lock().unwrap().push(verb);
        let fault = *self.fault.lock().unwrap();
        match (fault, verb) {
            (Fault::Unavailable, _) => Err(StoreError::Unavailable("connection refused".into())),
            (Fault::Panics, _) => panic!("a bug"),
            (Fault::RefusesWrites, "put" | "delete") | (Fault::RefusesDeletes, "delete") => {
                Err(StoreError::Refused("permission denied".into()))
            }
            _ => Ok(&self.records),
        }
    }

    pub(crate) fn set(&self, fault: Fault) {
        *self.fault.lock().unwrap() = fault;
    }
}

#[async_trait]
impl Store for FaultyStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        self.call("get")?.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.call("list")?.list(prefix).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        self.call("put")?.put(key, expected, value).await
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.call("delete")?.delete(key, expected).await
    }
}

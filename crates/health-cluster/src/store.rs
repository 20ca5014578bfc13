//! The store that the members share: small records with snapshot reads and compare-and-set.

use std::collections::BTreeMap;
use std::error::Error;

use async_trait::async_trait;
use thiserror::Error;

/// All records of a cluster by their keys.
pub type Records = BTreeMap<String, Record>;

/// A value and its version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The write that set the value.
    pub version: Version,
    /// The value: at most a few hundred bytes.
    pub value: Vec<u8>,
}

/// Identifies a write. A store never reuses a version, even after the record was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u64);

/// Why a call to a store failed.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The record is not as expected: another member wrote first. Nothing was written.
    #[error("another member wrote first")]
    Conflict,
    /// The store cannot be used, or the answer was lost. A write may have been applied: read again
    /// before deciding.
    #[error("the store failed: {0}")]
    Unavailable(#[source] Box<dyn Error + Send + Sync>),
}

/// A database in which a few hundred small records can be read together, and compared and set. Its
/// operations must be linearizable.
///
/// A call is dropped at its timeout, at any await, and may then have been applied. The store sets
/// no time to live: members see by their own clocks whether a record still changes.
#[async_trait]
pub trait Store: Send + Sync + 'static {
    /// Reads all records of the cluster, as they were at one moment after the call began.
    async fn read(&self) -> Result<Records, StoreError>;

    /// Reads the record of `key`. Members call this often. By default it reads all records; override it if the
    /// store can read one at less cost.
    async fn read_one(&self, key: &str) -> Result<Option<Record>, StoreError> {
        Ok(self.read().await?.remove(key))
    }

    /// Sets the record of `key` if its version is the `expected` one; with `None`, if there is none.
    /// A `value` of `None` deletes the record. Returns the version of this write.
    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError>;

    /// Sets the record of `key` as [`write`](Self::write) does, then reads all records. Each member
    /// calls this once per interval. By default it makes two calls; override it if the store can do
    /// both in one.
    async fn write_and_read(
        &self,
        key: &str,
        expected: Option<Version>,
        value: &[u8],
    ) -> Result<Records, StoreError> {
        self.write(key, expected, Some(value)).await?;
        self.read().await
    }
}

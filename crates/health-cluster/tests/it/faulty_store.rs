//! A store in memory that a test can break.

use std::fmt;
use std::mem::DropGuard;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use health_cluster::{MemoryStore, Record, Records, Store, StoreError, Version, keys};
use tokio::sync::watch;
use tokio::time::sleep;

#[derive(Clone, Copy, Default)]
pub(crate) enum Fault {
    #[default]
    None,
    Unavailable,
    /// As a standby or a full disk does.
    RefusesWrites,
    /// As for a role without that permission.
    RefusesDeletes,
    /// Only the records of jobs cannot be written.
    RefusesJobs,
    /// Only the lease cannot be written.
    RefusesLease,
    /// A write of a key with this prefix fails, and its error has a password.
    QuotesPassword(&'static str),
    Panics,
    /// The client logs each write of a key with this prefix.
    Logs(&'static str),
    /// Calls wait forever, and the client logs when one is dropped, as sqlx does.
    LogsWhenDropped,
    /// A write of a key with this prefix makes its caller panic, which stands for a bug of ours.
    CrashesWriter(&'static str),
    /// Calls wait until the fault ends.
    Stalls,
    /// Each call takes 1.5 s: enough for a heartbeat, but too long to reserve a restart.
    Slow,
    /// The store warns of a lack of space, and says whether it was told that its member leads.
    FillsUp,
}

/// An error that panics when it is displayed.
#[derive(Debug)]
struct Unprintable;

impl fmt::Display for Unprintable {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        panic!("a bug")
    }
}

impl std::error::Error for Unprintable {}

/// Clones share their records and their fault.
#[derive(Clone, Default)]
pub(crate) struct FaultyStore {
    pub(crate) records: MemoryStore,
    fault: watch::Sender<Fault>,
    calls: Arc<Mutex<Vec<&'static str>>>,
}

impl FaultyStore {
    /// How often `verb` was called since the last count.
    pub(crate) fn count(&self, verb: &str) -> usize {
        self.calls
            .lock()
            .unwrap()
            .drain(..)
            .filter(|called| *called == verb)
            .count()
    }

    /// How many calls were made since the last count.
    pub(crate) fn count_all(&self) -> usize {
        self.calls.lock().unwrap().drain(..).count()
    }

    async fn call(&self, verb: &'static str) -> Result<&MemoryStore, StoreError> {
        self.calls.lock().unwrap().push(verb);
        let mut faults = self.fault.subscribe();
        let fault = *faults
            .wait_for(|fault| !matches!(fault, Fault::Stalls))
            .await
            .unwrap();
        match (fault, verb) {
            (Fault::Unavailable, _) => Err(StoreError::Unavailable("connection refused".into())),
            (Fault::Panics, _) => panic!("a bug"),
            (Fault::Slow, _) => {
                sleep(Duration::from_millis(1500)).await;
                Ok(&self.records)
            }
            (Fault::LogsWhenDropped, _) => {
                let _log = DropGuard::new((), |()| tracing::warn!("slow statement"));
                std::future::pending().await
            }
            (Fault::RefusesWrites, "put" | "delete") | (Fault::RefusesDeletes, "delete") => {
                Err(StoreError::Refused("permission denied".into()))
            }
            _ => Ok(&self.records),
        }
    }

    /// Applies the faults that depend on the key.
    fn intercept_write(&self, key: &str) -> Result<(), StoreError> {
        let denied = || Err(StoreError::Refused("permission denied".into()));
        let fault = *self.fault.borrow();
        match fault {
            Fault::RefusesJobs if key.starts_with(keys::JOBS) => denied(),
            Fault::RefusesLease if key == keys::LEADER => denied(),
            Fault::QuotesPassword(prefix) if key.starts_with(prefix) => {
                Err(StoreError::Unavailable("password=hunter2".into()))
            }
            Fault::CrashesWriter(prefix) if key.starts_with(prefix) => {
                Err(StoreError::Refused(Unprintable.into()))
            }
            Fault::Logs(prefix) if key.starts_with(prefix) => {
                tracing::warn!("slow statement");
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn set(&self, fault: Fault) {
        self.fault.send_replace(fault);
    }
}

#[async_trait]
impl Store for FaultyStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        self.call("get").await?.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.call("list").await?.list(prefix).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        self.intercept_write(key)?;
        self.call("put").await?.put(key, expected, value).await
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        self.call("delete").await?.delete(key, expected).await
    }

    async fn reclaim_space(&self, is_leader: bool) -> Result<Option<String>, StoreError> {
        let fills_up = matches!(*self.fault.borrow(), Fault::FillsUp);
        Ok(fills_up.then(|| format!("half full (leader: {is_leader})")))
    }
}

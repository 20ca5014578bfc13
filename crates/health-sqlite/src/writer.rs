//! Observes the writer of a database file without taking a lock.
//!
//! Without WAL, a reader's lock fails the commit of a writer that has no busy timeout. So the check
//! reads without a lock where it can, and learns of the writer from the kernel's list of locks and
//! from the [rollback journal](https://www.sqlite.org/fileformat.html#the_rollback_journal).
//!
//! This module never opens the database file, because closing it would release all locks that the
//! process holds on it. SQLite holds no locks on a journal.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use health_core::integration::util::spawn_thread;
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::connections::FileId;
use crate::locks::{WriteLock, write_lock};
use crate::path::trim;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How the check can read the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    WithoutLock,
    /// Only SQLite can judge the file, under its usual lock.
    WithLock,
    /// A writer locks out readers.
    Denied,
}

/// The traces of a writer at one moment.
#[derive(Clone, Copy, Debug)]
struct Writer {
    lock: Option<WriteLock>,
    /// The nonce of a journal that is ready for a rollback. Each transaction has a random one.
    transaction: Option<u32>,
}

/// Waits until no transaction keeps readers from the file at `path`, or until `deadline`.
///
/// # Errors
///
/// The system refuses a thread.
pub(crate) async fn wait_for_access(path: &Path, deadline: Instant) -> io::Result<Access> {
    let mut previous = None;
    loop {
        let Some(writer) = observe(path, Writer::find).await? else {
            return Ok(Access::WithLock);
        };
        let access = writer.access(previous);
        let has_waited = previous.is_some() && health_connection::now() >= deadline;
        if access == Access::WithoutLock || has_waited {
            return Ok(access);
        }

        previous = Some(writer);
        sleep(POLL_INTERVAL).await;
    }
}

/// What a write changes about a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileVersion {
    pub(crate) size: u64,
    pub(crate) modified: Option<SystemTime>,
}

/// Returns the version of the file at `path`, if it can be found out.
pub(crate) async fn file_version(path: &Path) -> Option<FileVersion> {
    let version = observe(path, |path| {
        let metadata = path.metadata().ok()?;
        Some(FileVersion {
            size: metadata.len(),
            modified: metadata.modified().ok(),
        })
    });
    version.await.ok()?
}

/// Identifies the file at `path`, unless it is missing or open in WAL mode.
///
/// # Errors
///
/// The system refuses a thread.
pub(crate) async fn file_without_wal(path: &Path) -> io::Result<Option<FileId>> {
    let identify = |path: &Path| FileId::of(&path.metadata().ok()?).filter(|_| !has_wal(path));
    observe(path, identify).await
}

/// Calls `inspect` with the real path of the file, or returns `None` if the file is missing. Uses a
/// separate thread, so that a disk that hangs blocks neither the runtime nor its shutdown.
async fn observe<T: Send + 'static>(
    path: &Path,
    inspect: fn(&Path) -> Option<T>,
) -> io::Result<Option<T>> {
    let path = path.to_owned();
    let (sender, receiver) = oneshot::channel();
    spawn_thread("health-sqlite", move || {
        // SQLite keeps its other files beside the target of a symbolic link.
        let path = path.canonicalize().or_else(|_| trim(&path).canonicalize());
        let _ = sender.send(path.ok().and_then(|path| inspect(&path)));
    })?;
    receiver.await.map_err(io::Error::other)
}

impl Writer {
    /// Returns `None` if the file is open in WAL mode, where a reader does not block the writer.
    fn find(path: &Path) -> Option<Self> {
        if has_wal(path) {
            return None;
        }
        Some(Self {
            lock: write_lock(path),
            transaction: journal_nonce(&with_suffix(path, "-journal")),
        })
    }

    fn access(self, previous: Option<Self>) -> Access {
        // A busy writer may hold its lock at every poll, but it releases it between transactions.
        let earlier = previous.and_then(|previous| previous.transaction);
        if earlier.is_some() && earlier != self.transaction {
            return Access::WithoutLock;
        }
        match (self.lock, self.transaction) {
            (Some(WriteLock::Exclusive), _) => Access::Denied,
            (Some(WriteLock::Reserved), _) | (None, None) => Access::WithoutLock,
            // The writer has crashed, or its lock is not listed.
            (None, Some(_)) => Access::WithLock,
        }
    }
}

fn has_wal(path: &Path) -> bool {
    with_suffix(path, "-wal").exists()
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// SQLite ignores a journal that is empty or begins with a zero. The `TRUNCATE` and `PERSIST` modes
/// leave such journals behind.
fn journal_nonce(journal: &Path) -> Option<u32> {
    let mut header = [0; 16];
    File::open(journal).ok()?.read_exact(&mut header).ok()?;
    let nonce = u32::from_be_bytes(*header.last_chunk()?);
    (header[0] != 0).then_some(nonce)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_journal_without_a_listed_lock_needs_a_lock() {
        use Access::{Denied, WithLock, WithoutLock};
        use WriteLock::{Exclusive, Reserved};

        for (lock, earlier, transaction, expected) in [
            (None, None, None, WithoutLock),
            (None, Some(1), Some(1), WithLock),
            (None, Some(1), Some(2), WithoutLock),
            (Some(Reserved), Some(1), Some(1), WithoutLock),
            (Some(Exclusive), None, None, Denied),
            (Some(Exclusive), None, Some(1), Denied),
            (Some(Exclusive), Some(1), Some(1), Denied),
            (Some(Exclusive), Some(1), Some(2), WithoutLock),
            (Some(Exclusive), Some(1), None, WithoutLock),
        ] {
            let writer = |transaction| Writer { lock, transaction };
            let access = writer(transaction).access(Some(writer(earlier)));
            assert_eq!(access, expected, "{lock:?} {earlier:?} {transaction:?}");
        }
    }
}

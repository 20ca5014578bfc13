//! The check's connections, which stay open between runs if the file has no WAL.
//!
//! On Unix, closing a descriptor releases all locks that the process holds on the file. SQLite
//! postpones the close while another of its connections has a lock, but it misses a lock that is
//! taken between that test and the close. Without WAL the service locks the file for each
//! transaction, and could lose an update.
//!
//! With WAL, a connection holds a lock for as long as it is open. So the service's connections
//! postpone our close, and an open connection of ours would keep the service from removing its log.

use std::fs::Metadata;
use std::path::Path;
use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Error, Executor, SqliteConnection};

use crate::error::needs_new_connection;
use crate::path::{trim, untrimmed};

/// SQLite keeps its schema and pages until a counter in the file's header changes. Damage or a
/// restore can leave the counters as they are.
const CLEAR_CACHES: &str = "PRAGMA writable_schema = RESET; PRAGMA shrink_memory";

/// How a connection reads. None of the modes uses the `unix-none` VFS, which never postpones a
/// close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Takes no lock. SQLite refuses a file in WAL mode.
    Unlocked,
    /// Takes no lock, and ignores a log. It notices no change of the file, so it is used only once.
    Immutable,
    Locking,
}

/// The settings of one read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadOptions {
    pub(crate) mode: Mode,
    pub(crate) busy_timeout: Duration,
    /// Accepts a file that is shorter than its header says, as during a commit that extends it.
    pub(crate) ignores_size: bool,
}

/// A file, and who may open it. An open descriptor would hide a change of either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(unix), allow(dead_code, reason = "only Unix keeps a file open"))]
pub(crate) struct FileId {
    inode: (u64, u64),
    owner: (u32, u32),
    mode: u32,
}

impl FileId {
    #[cfg(unix)]
    #[allow(clippy::unnecessary_wraps, reason = "other systems return `None`")]
    pub(crate) fn of(file: &Metadata) -> Option<Self> {
        use std::os::unix::fs::MetadataExt;

        Some(Self {
            inode: (file.dev(), file.ino()),
            owner: (file.uid(), file.gid()),
            mode: file.mode(),
        })
    }

    /// On Windows a lock belongs to its handle, and an open file cannot be replaced.
    #[cfg(not(unix))]
    pub(crate) fn of(_file: &Metadata) -> Option<Self> {
        None
    }
}

/// At most one connection for each mode. None of them holds a lock between runs.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    file: Option<FileId>,
    open: Vec<(Mode, SqliteConnection)>,
}

impl Connections {
    /// Closes the connections, unless they belong to `file`.
    pub(crate) async fn retain(&mut self, file: Option<FileId>) {
        if file.is_none() || file != self.file {
            for (_, connection) in std::mem::take(&mut self.open) {
                let _ = connection.close().await;
            }
        }
        self.file = file;
    }

    /// Takes the connection that has this `mode`, or opens one.
    pub(crate) async fn take(
        &mut self,
        path: &Path,
        mode: Mode,
    ) -> Result<SqliteConnection, Error> {
        match self.open.iter().position(|(open, _)| *open == mode) {
            Some(index) => Ok(self.open.swap_remove(index).1),
            None => connect(path, mode).await,
        }
    }

    /// Keeps a connection whose read has ended with `error`, or closes it if it cannot be reused.
    pub(crate) async fn release(
        &mut self,
        mode: Mode,
        connection: SqliteConnection,
        error: Option<&Error>,
    ) {
        if mode == Mode::Immutable || error.is_some_and(needs_new_connection) {
            let _ = connection.close().await;
        } else {
            self.open.push((mode, connection));
        }
    }
}

impl ReadOptions {
    /// Prepares a connection for a read, and clears its caches.
    pub(crate) async fn apply(self, connection: &mut SqliteConnection) -> Result<(), Error> {
        let millis = self.busy_timeout.as_millis();
        // A writable schema skips the test of the size. The connection stays read-only.
        let writable = self.ignores_size;
        let pragmas = format!(
            "{CLEAR_CACHES}; PRAGMA busy_timeout = {millis}; PRAGMA writable_schema = {writable}"
        );
        connection.execute(AssertSqlSafe(pragmas)).await.map(drop)
    }
}

/// Only SQLite may open the file: the close of any other descriptor is never postponed.
async fn connect(path: &Path, mode: Mode) -> Result<SqliteConnection, Error> {
    for path in untrimmed(path) {
        if let Ok(connection) = connect_options(path, mode).connect().await {
            return Ok(connection);
        }
    }
    connect_options(trim(path), mode).connect().await
}

fn connect_options(path: &Path, mode: Mode) -> SqliteConnectOptions {
    let options = SqliteConnectOptions::new()
        .read_only(true)
        .statement_cache_capacity(0)
        .disable_statement_logging();
    match mode {
        // sqlx has no option for this parameter, but passes a URI on.
        Mode::Unlocked => {
            let path = percent_encode(path.as_os_str().as_encoded_bytes(), NON_ALPHANUMERIC);
            options.filename(format!("file:{path}?nolock=1"))
        }
        Mode::Immutable => options.filename(path).immutable(true),
        Mode::Locking => options.filename(path),
    }
}

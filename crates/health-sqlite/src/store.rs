//! The records of a cluster in a file.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use health_cluster::keys::ClusterName;
use health_cluster::{Record, Records, Store, StoreError, Version};
use health_connection::{ErrorKind, ServerError};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, Error, query_as, query_scalar, raw_sql};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::NAME;
use crate::error::{is_busy, is_missing_table, is_permanent, sqlite_error};
use crate::file_system::{file_id, network_file_system};
use crate::path::{trim, untrimmed};

/// How long a call waits for the lock of another member.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long opening waits for members that open the file at the same time.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

const DURABLE_LOG: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL";
const CREATE_TABLE: &str = "CREATE TABLE IF NOT EXISTS health_cluster (\
    cluster TEXT NOT NULL, key TEXT NOT NULL, version INTEGER NOT NULL, value BLOB NOT NULL, \
    PRIMARY KEY (cluster, key))";
/// Our table, and those of other programs. SQLite and Litestream add their tables to any database.
const TABLES: &str = "SELECT name FROM sqlite_master \
    WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '_litestream_*'";
const HAS_RECORDS: &str = "SELECT EXISTS (SELECT 1 FROM health_cluster WHERE cluster = ?1)";
const WRITE_NOTHING: &str = "DELETE FROM health_cluster WHERE false";

// The parameters are the cluster, the key, the expected version and the value. Each call is one
// statement: a member that is suspended within a longer transaction would lock out the others.
const GET: &str = "SELECT key, version, value FROM health_cluster WHERE cluster = ?1 AND key = ?2";
const LIST: &str =
    "SELECT key, version, value FROM health_cluster WHERE cluster = ?1 AND instr(key, ?2) = 1";
/// A version is 64 random bits, because a counter would restart after the table was dropped.
const PUT: &str = "INSERT OR REPLACE INTO health_cluster (cluster, key, version, value) \
    SELECT ?1, ?2, random(), ?4 \
    WHERE (SELECT version FROM health_cluster WHERE cluster = ?1 AND key = ?2) IS CAST(?3 AS INTEGER) \
    RETURNING key, version, x''";
const DELETE: &str = "DELETE FROM health_cluster \
    WHERE cluster = ?1 AND key = ?2 AND version = CAST(?3 AS INTEGER) RETURNING key, version, x''";

/// A cluster store that keeps its records in a SQLite file. Use it to elect a leader among
/// processes on one machine.
///
/// - The store needs a separate file, because its writes would fail the service's transactions. It
///   refuses to create its table in a file that has other tables, except those of Litestream. If
///   another table appears later, the store keeps working, and the `cluster` check is degraded.
/// - The store has two dedicated connections, with one thread each. It creates its `health_cluster`
///   table whenever that is missing.
/// - The file must be on a **local disk**. SQLite [cannot coordinate processes] on a network file
///   system, so on Linux [`open`](Self::open) refuses a file on one. It does not recognize a file
///   system that runs in user space (FUSE), such as `sshfs`.
/// - All members must see the same file: containers need a shared volume. After the file was
///   deleted or replaced, all calls fail until the member is restarted.
/// - The file uses the write-ahead log, so reading never waits for a write. Each write is on the
///   disk when the call ends, so it takes as long as the disk needs, and no epoch is lost in a
///   power failure.
/// - A member that is suspended in the middle of a write keeps the lock. The other members can
///   read but not write until it resumes or exits.
///
/// [cannot coordinate processes]: https://www.sqlite.org/wal.html
///
/// # Examples
///
/// ```
/// # async fn open() -> Result<(), health_cluster::StoreError> {
/// use health_sqlite::SqliteStore;
///
/// let store = SqliteStore::open("/var/lib/shop/cluster.db", "shop").await?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct SqliteStore {
    reader: Mutex<SqliteConnection>,
    /// A separate connection, because a write may wait for the lock of another member.
    writer: Mutex<SqliteConnection>,
    cluster: String,
    path: PathBuf,
    file_id: (u64, u64),
}

impl SqliteStore {
    /// Opens the file at `path`, and creates it if it is missing.
    ///
    /// `cluster` is the name of the cluster. Services that share a file need different names.
    ///
    /// White space and a byte order mark around the path or the name are ignored, unless the
    /// untrimmed path has a file, or the untrimmed name has records.
    ///
    /// # Errors
    ///
    /// Returns [`StoreError::Refused`] if the file cannot be written, is not a database, is another
    /// program's database, or is on a network file system. Returns [`StoreError::Unavailable`] if
    /// the disk fails, or if a lock prevents the setup for 10 s.
    pub async fn open(
        path: impl Into<PathBuf>,
        cluster: impl Into<String>,
    ) -> Result<Self, StoreError> {
        let path = locate(path.into()).await.map_err(refused)?;
        let reader = Mutex::new(connect(&path).await?);
        let mut writer = connect(&path).await?;
        // SQLite silently opens a read-only file, and the connection then stays read-only.
        if let Err(error) = raw_sql(WRITE_NOTHING).execute(&mut writer).await
            && !is_busy(&error)
        {
            return Err(store_error(error));
        }

        let name = ClusterName::new(cluster);
        let cluster = name.resolve(|name| has_records(&reader, name)).await?;
        Ok(Self {
            reader,
            writer: Mutex::new(writer),
            cluster: cluster.to_owned(),
            file_id: file_id(&path).map_err(file_lost)?,
            path,
        })
    }

    /// Fails if the file was deleted or replaced. A member that kept using the old file would not
    /// see the members that use the new file.
    fn require_same_file(&self) -> Result<(), StoreError> {
        match file_id(&self.path) {
            Ok(file) if file == self.file_id => Ok(()),
            Ok(_) => Err(file_lost("the file was replaced; restart this member")),
            Err(error) => Err(file_lost(error)),
        }
    }

    /// Runs a statement, and returns the records that it has read or changed.
    async fn run(
        &self,
        connection: &Mutex<SqliteConnection>,
        statement: &'static str,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Records, StoreError> {
        self.require_same_file()?;
        let connection = &mut *connection.lock().await;
        // Waits for the statement of a dropped call. Otherwise such statements would queue up
        // behind a lock.
        connection.ping().await.map_err(store_error)?;
        let query = || {
            query_as::<_, (String, i64, Vec<u8>)>(statement)
                .bind(&self.cluster)
                .bind(key)
                .bind(expected.map(Version::as_str))
                .bind(value)
        };
        // A write is committed only when its statement has run to its end.
        let mut rows = query().fetch_all(&mut *connection).await;
        if rows.as_ref().is_err_and(is_missing_table) {
            set_up(connection).await?;
            rows = query().fetch_all(connection).await;
        }
        let mut records = Records::new();
        for (key, version, value) in rows.map_err(store_error)? {
            let version = Version::new(version);
            records.insert(key, Record { version, value });
        }
        Ok(records)
    }
}

/// Returns the path of the file to use, which must be on a local disk.
async fn locate(path: PathBuf) -> Result<PathBuf, ServerError> {
    let found = tokio::task::spawn_blocking(move || {
        let existing = untrimmed(&path).into_iter().find(|path| path.exists());
        let path = existing.unwrap_or_else(|| trim(&path));
        Ok((path.to_owned(), network_file_system(path)?))
    });
    match found
        .await
        .unwrap_or_else(|error| Err(io::Error::from(error)))
    {
        Ok((path, None)) => Ok(path),
        Ok((_, Some(name))) => Err(failure(
            "cannot coordinate processes on a network file system",
            name,
        )),
        Err(error) => Err(failure("cannot open the file", error)),
    }
}

async fn has_records(reader: &Mutex<SqliteConnection>, cluster: &str) -> Result<bool, StoreError> {
    let reader = &mut *reader.lock().await;
    let query = query_scalar(HAS_RECORDS).bind(cluster);
    query.fetch_one(reader).await.map_err(store_error)
}

/// The names of the [tables](TABLES) in the file.
async fn tables(connection: &mut SqliteConnection) -> Result<Vec<String>, Error> {
    query_scalar(TABLES).fetch_all(connection).await
}

fn is_our_table(name: &str) -> bool {
    name.eq_ignore_ascii_case("health_cluster")
}

fn needs_separate_file(table: &str) -> StoreError {
    let observed = "needs a separate file for a cluster, but this one has another table";
    refused(failure(observed, table))
}

fn file_lost(cause: impl Display) -> StoreError {
    refused(failure("no longer finds the file at its path", cause))
}

fn failure(observed: &'static str, cause: impl Display) -> ServerError {
    ServerError::new(ErrorKind::Specific(observed)).quoting(cause)
}

async fn connect(path: &Path) -> Result<SqliteConnection, StoreError> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .busy_timeout(BUSY_TIMEOUT)
        .disable_statement_logging();
    let mut connection = options.connect().await.map_err(store_error)?;
    set_up(&mut connection).await?;
    Ok(connection)
}

/// Creates the table if it is missing. Refuses another program's file before it changes anything.
async fn set_up(connection: &mut SqliteConnection) -> Result<(), StoreError> {
    let deadline = health_connection::now() + OPEN_TIMEOUT;
    loop {
        match try_set_up(connection).await {
            Ok(None) => return Ok(()),
            Ok(Some(table)) => return Err(needs_separate_file(&table)),
            // SQLite does not wait for the lock that it needs to begin the write-ahead log.
            Err(error) if is_busy(&error) && health_connection::now() < deadline => {
                sleep(Duration::from_millis(10)).await;
            }
            Err(error) => return Err(store_error(error)),
        }
    }
}

/// Returns the name of a table of another program, if that has prevented the setup.
async fn try_set_up(connection: &mut SqliteConnection) -> Result<Option<String>, Error> {
    let mut tables = tables(connection).await?;
    if !tables.is_empty() && !tables.iter().any(|name| is_our_table(name)) {
        return Ok(Some(tables.remove(0)));
    }

    raw_sql(DURABLE_LOG).execute(&mut *connection).await?;
    raw_sql(CREATE_TABLE).execute(connection).await?;
    Ok(None)
}

#[async_trait]
impl Store for SqliteStore {
    async fn get(&self, key: &str) -> Result<Option<Record>, StoreError> {
        let mut found = self.run(&self.reader, GET, key, None, &[]).await?;
        Ok(found.remove(key))
    }

    async fn list(&self, prefix: &str) -> Result<Records, StoreError> {
        self.run(&self.reader, LIST, prefix, None, &[]).await
    }

    async fn put(
        &self,
        key: &str,
        expected: Option<&Version>,
        value: &[u8],
    ) -> Result<Version, StoreError> {
        let mut written = self.run(&self.writer, PUT, key, expected, value).await?;
        Ok(written.remove(key).ok_or(StoreError::Conflict)?.version)
    }

    async fn delete(&self, key: &str, expected: &Version) -> Result<(), StoreError> {
        let delete = self.run(&self.writer, DELETE, key, Some(expected), &[]);
        delete.await?.remove(key).ok_or(StoreError::Conflict)?;
        Ok(())
    }

    /// Warns of the tables of another program. The service's file has none before its migrations,
    /// so `open` cannot refuse it.
    async fn reclaim_space(&self, _is_leader: bool) -> Result<Option<String>, StoreError> {
        let reader = &mut *self.reader.lock().await;
        let tables = tables(reader).await.map_err(store_error)?;
        let foreign = tables.iter().find(|name| !is_our_table(name));
        Ok(foreign.map(|table| needs_separate_file(table).to_string()))
    }
}

fn store_error(error: Error) -> StoreError {
    if is_permanent(&error) {
        refused(sqlite_error(error))
    } else {
        StoreError::Unavailable(sqlite_error(error).into_error(NAME))
    }
}

fn refused(error: ServerError) -> StoreError {
    StoreError::Refused(error.into_error(NAME))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_commit_is_synced_to_the_disk() {
        const FULL: i64 = 2;
        let directory = tempfile::tempdir().unwrap();
        let mut connection = connect(&directory.path().join("store")).await.unwrap();

        let setting = query_as("PRAGMA synchronous").fetch_one(&mut connection);
        let (level,): (i64,) = setting.await.unwrap();
        assert_eq!(level, FULL);
    }
}

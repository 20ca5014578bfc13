//! The records of a cluster in a file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use health_checks::server::{self, ErrorKind, ServerError};
use health_cluster::{Record, Records, Store, StoreError, Version};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, Error, query_as, query_scalar, raw_sql};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::NAME;
use crate::error::{is_busy, sqlite_error};
use crate::file_system::{file_id, network_file_system};

/// How long a call waits for the lock of another member.
const BUSY_TIMEOUT: Duration = Duration::from_secs(1);
/// How long opening waits for members that open the file at the same time.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);

/// `AUTOINCREMENT` never uses a number again, also not after its row was deleted. To delete a record
/// is to write NULL, so that this write has a version too.
const CREATE_TABLE: &str = "\
    CREATE TABLE IF NOT EXISTS health_cluster (\
    version INTEGER PRIMARY KEY AUTOINCREMENT, cluster TEXT NOT NULL, key TEXT NOT NULL, value BLOB, \
    UNIQUE (cluster, key)); \
    CREATE TRIGGER IF NOT EXISTS health_cluster_delete AFTER INSERT ON health_cluster \
    WHEN new.value IS NULL BEGIN DELETE FROM health_cluster WHERE version = new.version; END";

const READ: &str = "SELECT key, version, value FROM health_cluster WHERE cluster = ?1";

/// Returns no row if the record is not as expected. One statement is one transaction: a member that
/// is suspended between two statements would lock out the others.
const WRITE: &str = "INSERT OR REPLACE INTO health_cluster (cluster, key, value) SELECT ?1, ?2, ?3 \
    WHERE (SELECT version FROM health_cluster WHERE cluster = ?1 AND key = ?2) IS ?4 \
    RETURNING version";

/// The records of a cluster in a SQLite file, for several processes on one machine.
///
/// ```
/// # async fn open() -> Result<(), health_cluster::StoreError> {
/// use health_sqlite::SqliteStore;
///
/// let store = SqliteStore::open("/var/lib/shop/cluster.db").await?;
/// # Ok(())
/// # }
/// ```
///
/// - The file must be on a **local disk**. SQLite [cannot coordinate processes] on a network file system,
///   so [`open`](Self::open) refuses those of Linux. It does not recognize those that run in user space
///   (FUSE), such as `sshfs`.
/// - All members must see the same file: containers need a shared volume. After the file was
///   deleted or replaced, all calls fail until the member is restarted.
/// - The file uses the write-ahead log, so reading never waits for a write. Each write is on the disk when
///   the call ends, so it takes as long as the disk needs, and no epoch is lost in a power failure.
/// - A member that is suspended in the middle of a write keeps the lock: the others can read, but not write,
///   until it continues or ends.
///
/// [cannot coordinate processes]: https://www.sqlite.org/wal.html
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
    /// Opens the file at `path`, and creates it if it is missing. The name of the cluster is `default`.
    pub async fn open(path: impl Into<PathBuf>) -> Result<Self, StoreError> {
        let path = path.into();
        require_local_disk(path.clone())
            .await
            .map_err(unavailable)?;
        let reader = connect(&path).await?;
        Ok(Self {
            reader: Mutex::new(reader),
            writer: Mutex::new(connect(&path).await?),
            cluster: "default".to_owned(),
            file_id: file_id(&path).map_err(file_lost)?,
            path,
        })
    }

    /// Members that still use a file that was deleted would not see those that have created a new one.
    fn require_same_file(&self) -> Result<(), StoreError> {
        match file_id(&self.path) {
            Ok(file) if file == self.file_id => Ok(()),
            Ok(_) => Err(file_lost("the file was replaced")),
            Err(error) => Err(file_lost(error)),
        }
    }

    /// The name of the cluster. Services that share a file need different names.
    pub fn cluster(mut self, name: impl Into<String>) -> Self {
        self.cluster = name.into();
        self
    }
}

async fn require_local_disk(path: PathBuf) -> Result<(), ServerError> {
    let found = tokio::task::spawn_blocking(move || network_file_system(&path)).await;
    let cannot_open = "cannot open the file; correct its path, and check its permissions";
    match found {
        Ok(Ok(None)) => Ok(()),
        Ok(Ok(Some(name))) => Err(ServerError::with_error(
            ErrorKind::Specific(
                "cannot coordinate processes on a network file system; move the file to a local disk",
            ),
            name,
        )),
        Ok(Err(error)) => Err(ServerError::with_error(
            ErrorKind::Specific(cannot_open),
            error,
        )),
        Err(error) => Err(ServerError::with_error(ErrorKind::Other, error)),
    }
}

fn file_lost(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> StoreError {
    let message = "no longer finds the file at its path; restart this member";
    unavailable(ServerError::with_error(ErrorKind::Specific(message), error))
}

async fn connect(path: &Path) -> Result<SqliteConnection, StoreError> {
    let deadline = server::now() + OPEN_TIMEOUT;
    loop {
        match try_connect(path).await {
            // SQLite does not wait for the lock that it needs to begin the write-ahead log.
            Err(error) if is_busy(&error) && server::now() < deadline => {
                sleep(Duration::from_millis(10)).await;
            }
            connected => return connected.map_err(|error| unavailable(sqlite_error(error))),
        }
    }
}

async fn try_connect(path: &Path) -> Result<SqliteConnection, Error> {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full)
        .busy_timeout(BUSY_TIMEOUT)
        .disable_statement_logging();
    let mut connection = options.connect().await?;
    raw_sql(CREATE_TABLE).execute(&mut connection).await?;
    Ok(connection)
}

#[async_trait]
impl Store for SqliteStore {
    async fn read(&self) -> Result<Records, StoreError> {
        self.require_same_file()?;
        let mut connection = self.reader.lock().await;
        let rows = query_as::<_, (String, i64, Vec<u8>)>(READ).bind(&self.cluster);
        let rows = rows.fetch_all(&mut *connection).await;
        let record = |(key, version, value): (_, i64, _)| {
            let version = Version(version.cast_unsigned());
            (key, Record { version, value })
        };
        let rows = rows.map_err(|error| unavailable(sqlite_error(error)))?;
        Ok(rows.into_iter().map(record).collect())
    }

    async fn write(
        &self,
        key: &str,
        expected: Option<Version>,
        value: Option<&[u8]>,
    ) -> Result<Version, StoreError> {
        self.require_same_file()?;
        let mut connection = self.writer.lock().await;
        let write = query_scalar::<_, i64>(WRITE)
            .bind(&self.cluster)
            .bind(key)
            .bind(value)
            .bind(expected.map(|Version(version)| version.cast_signed()));
        // The statement has to run to its end: only then is the write committed.
        let versions = write.fetch_all(&mut *connection).await;
        let versions = versions.map_err(|error| unavailable(sqlite_error(error)))?;
        let version = versions.first().ok_or(StoreError::Conflict)?;
        Ok(Version(version.cast_unsigned()))
    }
}

fn unavailable(error: ServerError) -> StoreError {
    StoreError::Unavailable(error.into_error(NAME))
}

//! The check of a database file.

use std::collections::HashSet;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_connection::{ErrorKind, InFlight, Progress, ServerError, Stage, timed, within};
use health_core::integration::checks::{Resource, holds_resource};
use health_core::integration::util::{HumanDuration, lock};
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration};
use sqlx::{Error, SqliteConnection, query_scalar};

use crate::NAME;
use crate::connections::{Connections, Mode, ReadOptions};
use crate::error::{cannot_open, is_busy, is_hot_journal, lacks_extension, message, sqlite_error};
use crate::path::trim;
use crate::search::is_disturbed;
use crate::writer::{Access, file_version, file_without_wal, wait_for_access};

/// The longest that a run waits for the lock of another connection.
const MAX_BUSY_TIMEOUT: Duration = Duration::from_secs(30);
/// A read without a lock can fail because of a commit at the same moment, so it is repeated.
const MAX_UNLOCKED_READS: usize = 10;
/// A full-text table that [lacks an extension](lacks_extension) may report that as a finding, which
/// ends with these words.
const FAILED_STATEMENT: &str = ": SQL logic error";

/// Checks that a database file can be opened and read. Optionally it also checks that the file is
/// not damaged.
///
/// | the file | status |
/// |---|---|
/// | is missing, cannot be read, or is not a database | unhealthy |
/// | is locked against readers, as during an import without WAL | degraded; unhealthy after [a minute](Self::progress_timeout) |
/// | has a hot journal from a crash, which the service rolls back when it next reads | degraded |
/// | has 0 bytes, which SQLite reads as a database without tables | degraded |
///
/// Each run reads the file that is now at the path, so it notices a file that was deleted. It does
/// not notice that another valid database has replaced the file, and it never creates the file.
///
/// The check is registered as `sqlite`, is non-critical, and runs every 5 s with a timeout of 5 s.
/// It becomes unhealthy after 3 failures, and recovers after 2 successes. Its detail is
/// `latency_ms`.
///
/// Without WAL, a read lock would fail the commit of a writer that has no busy timeout. So the
/// check reads without a lock, and takes one only to confirm an error or a journal that seems
/// abandoned. It finds a writer's lock in `/proc/locks`. Outside Linux, or if the writer is in
/// another container, it notices a lock only if the writer has a journal on disk.
///
/// The check only reads, because taking the write lock would make the service's transactions fail.
/// So it does not notice a stuck writer in WAL mode, where writers do not block readers. To notice
/// one, add a custom check that writes through your service's writer. To check that the file's
/// directory is writable and has space left, use `DiskCheck::require_writable` from
/// `health-checks`.
///
/// # When the file is open
///
/// On Unix, closing a file releases a lock that the service takes at the same moment. So the check
/// keeps a file without WAL open, until the path has another inode, owner or permissions. A file in
/// WAL mode is open only during a run, so that the service can remove its log.
///
/// A shutdown disables the check before the `CloseResources` phase, and waits up to 1 s for it to
/// close the file. [`Health::stop`](health_core::Health::stop) waits in the same way.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_core::CheckExt;
///
/// use health_sqlite::SqliteCheck;
///
/// let shop = SqliteCheck::new("/var/lib/shop/shop.db").critical();
/// let damage = SqliteCheck::new("/var/lib/shop/shop.db")
///     .enable_quick_check()
///     .named("sqlite-damage")
///     .interval(Duration::from_secs(3600))
///     // An unhealthy check is retried sooner, and each run reads the whole file.
///     .min_interval(Duration::from_mins(15))
///     .timeout(Duration::from_mins(5));
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct SqliteCheck {
    file: DatabaseFile,
    in_flight: tokio::sync::Mutex<InFlight<Result<Examination, ServerError>>>,
    progress: Mutex<Progress>,
}

#[derive(Clone, Debug)]
struct DatabaseFile {
    path: PathBuf,
    quick_check: bool,
    /// Locked during a run. `None` after the node has stopped the check.
    connections: Arc<tokio::sync::Mutex<Option<Connections>>>,
}

/// The state of the file, and the latency of a read that has succeeded, in milliseconds.
type Examination = (FileState, Option<f64>);

/// What a read has found.
#[derive(Debug)]
enum FileState {
    Readable,
    Empty,
    Locked,
    HotJournal,
    /// Writes have disturbed every search for damage.
    Disturbed,
    /// The search needs something that only the service's connections have, as this error says.
    Unsearchable(String),
    /// The first problem that `quick_check` has found.
    Damaged(String),
}

impl SqliteCheck {
    /// Creates a check of the database in the file at `path`. White space and a byte order mark
    /// around the path are ignored, unless the untrimmed path can be opened.
    ///
    /// Registration fails if `path` is empty or `:memory:`, for which SQLite would create a new
    /// database in each run.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            file: DatabaseFile {
                path: path.into(),
                quick_check: false,
                connections: Arc::new(Some(Connections::default()).into()),
            },
            in_flight: tokio::sync::Mutex::default(),
            progress: Mutex::default(),
        }
    }

    /// Sets how long the database may stay locked before the check is unhealthy. The default is
    /// 60 s. Raise it if the service locks out readers for longer than that.
    ///
    /// Registration fails if it is zero.
    pub fn progress_timeout(self, timeout: Duration) -> Self {
        lock(&self.progress).timeout = timeout;
        self
    }

    /// Makes each run search for damage with [`PRAGMA quick_check`]. That reads the whole file, so
    /// use a separate check that runs rarely and has a long timeout.
    ///
    /// Without WAL, the check searches without a lock, because a lock would block the service's
    /// writes. A write during the search can look like damage, so the run searches up to ten times.
    /// If writes disturb every search, the check is degraded, because it does not know whether the
    /// file is damaged. Use WAL for a file that is written without pause.
    ///
    /// The check is also degraded if the search needs a custom collation, function or tokenizer,
    /// which only the service's connections have. Run the pragma in a custom check there.
    ///
    /// [`PRAGMA quick_check`]: https://www.sqlite.org/pragma.html#pragma_quick_check
    pub fn enable_quick_check(mut self) -> Self {
        self.file.quick_check = true;
        self
    }

    fn outcome(&self, state: FileState) -> Outcome {
        match state {
            FileState::Readable if self.file.quick_check => {
                Outcome::healthy().with_message("sqlite is readable and undamaged")
            }
            FileState::Readable => Outcome::healthy().with_message("sqlite is readable"),
            FileState::Empty => Outcome::degraded("the file of the sqlite database has 0 bytes"),
            FileState::Locked => self.locked(),
            FileState::HotJournal => Outcome::degraded(
                "the sqlite database has a hot journal, which the service's next read rolls back",
            ),
            FileState::Disturbed => Outcome::degraded(
                "the sqlite database changed during every search for damage, which WAL avoids",
            ),
            FileState::Unsearchable(error) => Outcome::degraded(format!(
                "the sqlite database is readable, but cannot be searched for damage: {error}"
            )),
            FileState::Damaged(damage) => {
                let error = ServerError::new(ErrorKind::Specific("found damage in the file"));
                error.quoting(damage).outcome(NAME)
            }
        }
    }

    fn locked(&self) -> Outcome {
        let progress = lock(&self.progress);
        if progress.is_stuck(health_connection::now()) {
            let time = HumanDuration(progress.timeout);
            Outcome::unhealthy(format!("the sqlite database has been locked for {time}"))
        } else {
            Outcome::degraded("the sqlite database is locked")
        }
    }
}

impl From<SqliteCheck> for Registration {
    fn from(check: SqliteCheck) -> Self {
        let check = Arc::new(check);
        holds_resource(Self::new(NAME, Arc::clone(&check)), check)
            .description("a SQLite database")
            .thresholds(3, 2)
    }
}

#[async_trait]
impl Check for SqliteCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let start = health_connection::now();
        let run = async {
            // While the disk hangs, each run would occupy another thread.
            let mut in_flight = self.in_flight.lock().await;
            let file = self.file.clone();
            let deadline = cx.deadline();
            in_flight
                .run(async move { file.examine(deadline).await })
                .await?
        };
        let examined = within(health_connection::deadline(cx), Stage::Query, run).await;
        let examined = examined.flatten();
        // Only runs in a row that find a lock count towards the progress timeout.
        match examined {
            Ok((FileState::Locked, _)) => lock(&self.progress).record_query(start),
            _ => lock(&self.progress).record_response(),
        }
        match examined {
            Ok((state, latency_ms)) => self
                .outcome(state)
                .detail_if_known("latency_ms", latency_ms),
            Err(error) => error.outcome(NAME),
        }
    }

    fn validate(&self) -> Result<(), BoxError> {
        let path = trim(&self.file.path);
        if [Path::new(""), Path::new(":memory:")].contains(&path) {
            let path = path.display();
            return Err(
                format!("invalid path \"{path}\": expected the path of a database file").into(),
            );
        }
        Ok(lock(&self.progress).validate()?)
    }
}

#[doc(hidden)]
#[async_trait]
impl Resource for SqliteCheck {
    async fn close(&self) {
        self.in_flight.lock().await.wait().await;
        let connections = self.file.connections.lock().await.take();
        if let Some(mut connections) = connections {
            connections.retain(None).await;
        }
    }
}

impl DatabaseFile {
    async fn examine(&self, deadline: Instant) -> Result<Examination, ServerError> {
        let mut connections = self.connections.lock().await;
        let connections = connections.as_mut();
        let connections = connections.ok_or_else(|| other("the check has stopped"))?;

        connections
            .retain(file_without_wal(&self.path).await.map_err(other)?)
            .await;
        let examined = self.find_state(connections, deadline).await;
        // The file may have switched to WAL during the run.
        connections
            .retain(file_without_wal(&self.path).await.map_err(other)?)
            .await;
        examined
    }

    /// Reads the file without a lock if possible. A fault is reported only if a read with a lock
    /// confirms it.
    async fn find_state(
        &self,
        connections: &mut Connections,
        deadline: Instant,
    ) -> Result<Examination, ServerError> {
        let waits_until = health_connection::now() + busy_timeout(deadline);
        let mut unlocked = ReadOptions {
            mode: Mode::Unlocked,
            busy_timeout: Duration::ZERO,
            ignores_size: false,
        };
        let mut sizes = HashSet::new();
        let mut findings = Vec::new();
        let first_version = file_version(&self.path).await;
        loop {
            match wait_for_access(&self.path, waits_until)
                .await
                .map_err(other)?
            {
                Access::WithoutLock => {}
                Access::WithLock => break,
                Access::Denied => return Ok((FileState::Locked, None)),
            }

            unlocked.ignores_size = sizes.len() > 1 && !self.quick_check;
            match self.read(connections, unlocked).await {
                Ok((FileState::Damaged(damage), _)) => findings.push(damage),
                Ok((state, latency_ms)) => return Ok((state, Some(latency_ms))),
                // The file is in WAL mode, but has no log. A read with a lock would create one.
                Err(error) if cannot_open(&error) && unlocked.mode == Mode::Unlocked => {
                    unlocked.mode = Mode::Immutable;
                    continue;
                }
                Err(error) => findings.push(error.to_string()),
            }

            let version = file_version(&self.path).await;
            sizes.extend(version.map(|version| version.size));
            let is_late = self.quick_check && health_connection::now() >= waits_until;
            if findings.len() < MAX_UNLOCKED_READS && !is_late {
                continue;
            }
            if self.quick_check && is_disturbed(&findings, first_version, version) {
                return Ok((FileState::Disturbed, None));
            }
            break;
        }

        let locking = ReadOptions {
            mode: Mode::Locking,
            busy_timeout: busy_timeout(deadline),
            ignores_size: false,
        };
        match self.read(connections, locking).await {
            Ok((state, latency_ms)) => Ok((state, Some(latency_ms))),
            Err(error) if is_busy(&error) => Ok((FileState::Locked, None)),
            Err(error) if is_hot_journal(&error) => Ok((FileState::HotJournal, None)),
            Err(error) => Err(sqlite_error(error)),
        }
    }

    /// Returns what one read has found, and its latency in milliseconds.
    async fn read(
        &self,
        connections: &mut Connections,
        options: ReadOptions,
    ) -> Result<(FileState, f64), Error> {
        let mut connection = connections.take(&self.path, options.mode).await?;
        let result = timed(query(&mut connection, options, self.quick_check)).await;
        connections
            .release(options.mode, connection, result.as_ref().err())
            .await;
        result
    }
}

async fn query(
    connection: &mut SqliteConnection,
    options: ReadOptions,
    quick_check: bool,
) -> Result<FileState, Error> {
    options.apply(connection).await?;

    // One statement, so that the run waits for a lock only once.
    let pages = "SELECT page_count FROM pragma_page_count, (SELECT count(*) FROM sqlite_master)";
    let pages: i64 = query_scalar(pages).fetch_one(&mut *connection).await?;
    if pages == 0 {
        return Ok(FileState::Empty);
    }
    if !quick_check {
        return Ok(FileState::Readable);
    }

    let search = query_scalar::<_, String>("PRAGMA quick_check(1)");
    match search.fetch_one(connection).await {
        Ok(found) if found == "ok" => Ok(FileState::Readable),
        Ok(found) if found.ends_with(FAILED_STATEMENT) => Ok(FileState::Unsearchable(found)),
        Ok(found) => Ok(FileState::Damaged(found)),
        Err(error) if lacks_extension(&error) => Ok(FileState::Unsearchable(message(&error))),
        Err(error) => Err(error),
    }
}

fn other(error: impl Display) -> ServerError {
    ServerError::new(ErrorKind::Other).quoting(error)
}

/// How long a step may wait for a lock, so that a lock that is held too long is reported as a lock,
/// and not as a timeout.
fn busy_timeout(deadline: Instant) -> Duration {
    (deadline.saturating_duration_since(health_connection::now()) / 2).min(MAX_BUSY_TIMEOUT)
}

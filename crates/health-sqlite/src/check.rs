//! The check of a database file.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use health_checks::server::{
    self, ErrorKind, HumanDuration, InFlight, Progress, ServerError, Stage, timed, within,
};
use health_core::integration::lock;
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Error, query_scalar};

use crate::NAME;
use crate::error::{is_busy, sqlite_error};
use crate::path::trim;

/// The longest that a run waits for the lock of another connection.
const MAX_BUSY_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that a database file can be opened and read. Optionally it also checks that the file is
/// not damaged.
///
/// | the file | status |
/// |---|---|
/// | is missing, cannot be read, or is not a database | unhealthy |
/// | is locked against readers, as during an import without WAL | degraded; unhealthy after [a minute](Self::progress_timeout) |
/// | has 0 bytes, which SQLite reads as a database without tables | degraded |
///
/// Each run opens the file again, so it notices a file that was deleted. It does not notice that
/// another valid database has replaced the file, and it never creates the file.
///
/// The check is registered as `sqlite`, is non-critical, and runs every 5 s with a timeout of 5 s.
/// It becomes unhealthy after 3 failures, and recovers after 2 successes. Its detail is
/// `latency_ms`.
///
/// **Use WAL and a busy timeout in the service.** Without them the check's reads can fail a write,
/// and after a crash in a large transaction the check fails until the service has read the file.
///
/// The check only reads, because taking the write lock would make the service's transactions fail.
/// So it does not notice a stuck writer in WAL mode, where writers do not block readers. To check
/// that the file's directory is writable and has space left, use `DiskCheck::require_writable` from
/// `health-checks`.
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
///     .min_interval(Duration::from_secs(15 * 60))
///     .timeout(Duration::from_secs(5 * 60));
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct SqliteCheck {
    file: DatabaseFile,
    in_flight: InFlight<Result<FileState, ServerError>>,
    progress: Mutex<Progress>,
}

#[derive(Clone, Debug)]
struct DatabaseFile {
    path: PathBuf,
    quick_check: bool,
}

/// What a read has found.
#[derive(Debug)]
enum FileState {
    Readable,
    Empty,
    Locked,
    /// The first problem that `quick_check` has found.
    Damaged(String),
}

impl SqliteCheck {
    /// Creates a check of the database in the file at `path`. White space around the path is
    /// ignored, unless the untrimmed path can be opened.
    ///
    /// Registration fails if `path` is empty or `:memory:`, for which SQLite would create a new
    /// database in each run.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            file: DatabaseFile {
                path: path.into(),
                quick_check: false,
            },
            in_flight: InFlight::default(),
            progress: Mutex::default(),
        }
    }

    /// Sets how long every run may find the database locked before the check is unhealthy. The
    /// default is 60 s. Raise it if the service locks out readers for longer than that.
    ///
    /// Registration fails if it is zero.
    pub fn progress_timeout(self, timeout: Duration) -> Self {
        lock(&self.progress).timeout = timeout;
        self
    }

    /// Makes each run search for damage with [`PRAGMA quick_check`]. That reads the whole file, so
    /// use a separate check that runs rarely and has a long timeout. Use WAL too, or the run blocks
    /// all writes.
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
            FileState::Damaged(damage) => {
                let error = ServerError::new(ErrorKind::Specific("found damage in the file"));
                error.quoting(damage).outcome(NAME)
            }
        }
    }

    fn locked(&self) -> Outcome {
        let progress = lock(&self.progress);
        if progress.is_stuck(server::now()) {
            let time = HumanDuration(progress.timeout);
            Outcome::unhealthy(format!("the sqlite database has been locked for {time}"))
        } else {
            Outcome::degraded("the sqlite database is locked")
        }
    }
}

impl From<SqliteCheck> for Registration {
    fn from(check: SqliteCheck) -> Self {
        Self::new(NAME, check)
            .description("a SQLite database")
            .thresholds(3, 2)
    }
}

#[async_trait]
impl Check for SqliteCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let start = server::now();
        let run = async {
            // While the disk hangs, each run would occupy another thread.
            self.in_flight.wait().await;
            let file = self.file.clone();
            // A lock that is held too long is then reported as a lock, and not as a timeout.
            let busy_timeout =
                (cx.deadline().saturating_duration_since(server::now()) / 2).min(MAX_BUSY_TIMEOUT);
            let run = Box::pin(async move { file.examine(busy_timeout).await });
            timed(self.in_flight.run(run)).await
        };
        let examined = within(server::deadline(cx), Stage::Query, run).await;
        let examined = examined.flatten();
        // Only runs in a row that find a lock count towards the progress timeout.
        match examined {
            Ok((FileState::Locked, _)) => lock(&self.progress).record_query(start),
            _ => lock(&self.progress).record_response(),
        }
        match examined {
            Ok((state @ FileState::Locked, _)) => self.outcome(state),
            Ok((state, latency_ms)) => self.outcome(state).detail("latency_ms", latency_ms),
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

impl DatabaseFile {
    async fn examine(&self, busy_timeout: Duration) -> Result<FileState, ServerError> {
        match self.read(busy_timeout).await {
            Err(error) if is_busy(&error) => Ok(FileState::Locked),
            result => result.map_err(sqlite_error),
        }
    }

    /// Only SQLite may open the file: closing any other descriptor of it would release all locks of
    /// the process.
    async fn read(&self, busy_timeout: Duration) -> Result<FileState, Error> {
        let options = SqliteConnectOptions::new()
            .filename(&self.path)
            .read_only(true)
            .busy_timeout(busy_timeout)
            .disable_statement_logging();
        let trimmed = trim(&self.path);
        let mut connection = match options.connect().await {
            Err(_) if trimmed != self.path => options.filename(trimmed).connect().await?,
            connected => connected?,
        };

        // One statement, so that the run waits for a lock only once.
        let pages =
            "SELECT page_count FROM pragma_page_count, (SELECT count(*) FROM sqlite_master)";
        let pages: i64 = query_scalar(pages).fetch_one(&mut connection).await?;
        let mut state = FileState::Readable;
        if pages == 0 {
            state = FileState::Empty;
        } else if self.quick_check {
            let search = query_scalar::<_, String>("PRAGMA quick_check(1)");
            let found = search.fetch_one(&mut connection).await?;
            if found != "ok" {
                state = FileState::Damaged(found);
            }
        }
        connection.close().await?;
        Ok(state)
    }
}

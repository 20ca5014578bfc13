//! The check of a database file.

use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use health_checks::server::{self, ErrorKind, InFlight, ServerError, Stage, timed, within};
use health_core::{Check, CheckContext, Outcome, Registration};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Error, Executor, query_scalar};

use crate::NAME;
use crate::error::sqlite_error;

/// The longest that a run waits for the lock of another connection.
const MAX_BUSY_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks that a database file can be opened and read. Optionally it also checks that the file can be
/// written, and that it is not damaged.
///
/// Each run opens the file again, so it notices a file that was deleted or replaced. It never creates the file. The
/// check is registered as `sqlite`, is non-critical, and runs every 5 s with a timeout of 5 s. It becomes unhealthy
/// after 3 failures, and recovers after 2 successes. Its detail is `latency_ms`.
///
/// Whether the disk has space left is checked by `DiskCheck` of `health-checks`.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_core::CheckExt;
///
/// use health_sqlite::SqliteCheck;
///
/// let shop = SqliteCheck::new("/var/lib/shop/shop.db").expect_writable().critical();
/// let damage = SqliteCheck::new("/var/lib/shop/shop.db")
///     .enable_quick_check()
///     .named("sqlite-damage")
///     .interval(Duration::from_hours(1))
///     // An unhealthy check is retried sooner, and each run reads the whole file.
///     .min_interval(Duration::from_mins(15))
///     .timeout(Duration::from_mins(5));
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct SqliteCheck {
    file: DatabaseFile,
    in_flight: InFlight<Result<(), ServerError>>,
}

#[derive(Clone, Debug)]
struct DatabaseFile {
    path: PathBuf,
    expect_writable: bool,
    quick_check: bool,
}

impl SqliteCheck {
    /// Creates a check of the database in the file at `path`.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            file: DatabaseFile {
                path: path.into(),
                expect_writable: false,
                quick_check: false,
            },
            in_flight: InFlight::default(),
        }
    }

    /// Makes the check unhealthy unless a transaction can write. Use it for a database that the service writes to.
    ///
    /// The transaction is rolled back. It waits for a lock for half of the check's timeout, and at most 30 s. Like
    /// every write, it needs a writable directory for its journal.
    pub fn expect_writable(mut self) -> Self {
        self.file.expect_writable = true;
        self
    }

    /// Makes each run search for damage with [`PRAGMA quick_check`]. That reads the whole file, so use a separate check
    /// that runs rarely and has a long timeout.
    ///
    /// [`PRAGMA quick_check`]: https://www.sqlite.org/pragma.html#pragma_quick_check
    pub fn enable_quick_check(mut self) -> Self {
        self.file.quick_check = true;
        self
    }
}

impl From<SqliteCheck> for Registration {
    fn from(check: SqliteCheck) -> Self {
        server::registration(NAME, "a SQLite database", check)
    }
}

#[async_trait]
impl Check for SqliteCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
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
        match examined.flatten() {
            Ok(((), latency_ms)) => Outcome::healthy()
                .with_message(self.file.healthy_message())
                .detail("latency_ms", latency_ms),
            Err(error) => error.outcome(NAME),
        }
    }
}

impl DatabaseFile {
    async fn examine(&self, busy_timeout: Duration) -> Result<(), ServerError> {
        let Some(damage) = self.query(busy_timeout).await.map_err(sqlite_error)? else {
            return Ok(());
        };
        Err(ServerError::new(ErrorKind::Specific("found damage in the file")).quoting(damage))
    }

    /// Runs the queries of the check. Returns the first damage that `quick_check` finds.
    async fn query(&self, busy_timeout: Duration) -> Result<Option<String>, Error> {
        let options = SqliteConnectOptions::new()
            .filename(&self.path)
            .read_only(!self.expect_writable)
            .busy_timeout(busy_timeout)
            .disable_statement_logging();
        let mut connection = options.connect().await?;
        let tables = query_scalar::<_, i64>("SELECT count(*) FROM sqlite_master");
        tables.fetch_one(&mut connection).await?;
        if self.expect_writable {
            let mut transaction = connection.begin_with("BEGIN IMMEDIATE").await?;
            // On a read-only file `BEGIN IMMEDIATE` succeeds, and only a write fails.
            transaction.execute("PRAGMA user_version = 0").await?;
            transaction.rollback().await?;
        }
        let mut damage = None;
        if self.quick_check {
            let search = query_scalar::<_, String>("PRAGMA quick_check(1)");
            damage = Some(search.fetch_one(&mut connection).await?).filter(|found| found != "ok");
        }
        connection.close().await?;
        Ok(damage)
    }

    fn healthy_message(&self) -> &'static str {
        match (self.expect_writable, self.quick_check) {
            (false, false) => "sqlite is readable",
            (true, false) => "sqlite is readable and writable",
            (false, true) => "sqlite is readable and undamaged",
            (true, true) => "sqlite is readable, writable and undamaged",
        }
    }
}

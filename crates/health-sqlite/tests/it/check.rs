//! The check of a file in every state.

use std::io::{Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use health_core::{Check, CheckContext, CheckExt, CheckState, CheckStatus, Health, Status};
use health_sqlite::SqliteCheck;
use health_testkit::conformance;
use health_testkit::harness::{
    Monitored, WAIT_LIMIT, alone_with_mounts, block_on, pass, result, run_command, until,
};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, raw_sql};
use tempfile::TempDir;

pub(crate) async fn database(path: &Path) -> SqliteConnection {
    let options = SqliteConnectOptions::new()
        .filename(path)
        .create_if_missing(true);
    let mut connection = options.connect().await.unwrap();
    let rows = "PRAGMA user_version = 7; \
        CREATE TABLE orders (id INTEGER PRIMARY KEY, text TEXT); \
        WITH RECURSIVE ids (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids LIMIT 10000) \
        INSERT INTO orders SELECT id, 'an order' FROM ids";
    raw_sql(rows).execute(&mut connection).await.unwrap();
    connection
}

#[track_caller]
fn assert_state(state: &CheckState, is_healthy: bool, words: &str) {
    assert_eq!(state.is_healthy(), is_healthy, "{state:?}");
    assert!(state.message().contains(words), "no {words:?}: {state:?}");
}

#[test]
fn the_check_conforms_and_leaks_nothing() {
    conformance::run_on_file(
        "check::the_check_conforms_and_leaks_nothing",
        "sqlite",
        async |path| database(path).await.close().await.unwrap(),
        |path| SqliteCheck::new(path).into(),
    );
}

/// The file is on a read-only mount, because permissions do not stop root.
#[test]
fn a_read_only_file_is_readable() {
    alone_with_mounts("check::a_read_only_file_is_readable", || {
        block_on(async {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("shop.db");
            database(&path).await.close().await.unwrap();
            run_command(
                Command::new("mount")
                    .args(["--bind", "-r"])
                    .args([&path, &path]),
            );
            let read = result(SqliteCheck::new(&path)).await;
            run_command(Command::new("umount").arg("--lazy").arg(&path));
            assert_state(&read, true, "readable");
        });
    });
}

#[test]
fn invalid_options_fail_the_registration() {
    for (check, words) in [
        (SqliteCheck::new(""), "invalid path \"\""),
        (SqliteCheck::new(":memory:"), "invalid path \":memory:\""),
        (
            SqliteCheck::new("shop.db").progress_timeout(Duration::ZERO),
            "invalid progress_timeout",
        ),
    ] {
        let error = Health::new().register(check).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[tokio::test]
async fn a_lock_is_degraded_until_it_has_lasted_for_a_minute() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let mut service = database(&path).await;
    let check = SqliteCheck::new(&path);
    let run = async || run(&check, Duration::from_secs(2)).await;
    let locked = (Status::Degraded, "the sqlite database is locked".into());
    let stuck = "the sqlite database has been locked for 60 s";

    // The time without a file does not count as a lock.
    let moved = path.with_extension("moved");
    std::fs::rename(&path, &moved).unwrap();
    assert_eq!(run().await.0, Status::Unhealthy);
    pass(Duration::from_mins(2)).await;
    std::fs::rename(&moved, &path).unwrap();

    // The second import has a minute of its own.
    for _ in 0..2 {
        let import = service.begin_with("BEGIN EXCLUSIVE").await.unwrap();
        assert_eq!(run().await, locked);
        pass(Duration::from_secs(25)).await;
        assert_eq!(run().await, locked);
        pass(Duration::from_secs(35)).await;
        assert_eq!(run().await, (Status::Unhealthy, stuck.into()));
        import.commit().await.unwrap();
        assert_eq!(run().await.0, Status::Healthy);
    }
}

pub(crate) async fn execute(connection: &mut SqliteConnection, sql: &'static str) {
    raw_sql(sql).execute(connection).await.unwrap();
}

pub(crate) async fn run(check: &SqliteCheck, timeout: Duration) -> (Status, String) {
    let outcome = check.check(&CheckContext::for_test(timeout)).await;
    (outcome.status(), outcome.message().to_owned())
}

#[tokio::test]
async fn runs_fail_no_write_of_a_service_without_a_busy_timeout() {
    for settings in [
        "PRAGMA journal_mode = DELETE; PRAGMA synchronous = FULL",
        "PRAGMA journal_mode = DELETE; PRAGMA synchronous = OFF",
        "PRAGMA journal_mode = TRUNCATE; PRAGMA synchronous = OFF",
        "PRAGMA journal_mode = PERSIST; PRAGMA synchronous = OFF",
        "PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF",
    ] {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("shop?100%.db");
        let mut service = database(&path).await;
        execute(&mut service, "PRAGMA busy_timeout = 0").await;
        execute(&mut service, settings).await;

        let writes = async {
            loop {
                // The file grows, which a reader without a lock can mistake for damage.
                let insert = raw_sql("INSERT INTO orders (text) VALUES (zeroblob(2000))");
                if let Err(error) = insert.execute(&mut service).await {
                    break error;
                }
            }
        };
        let runs = async {
            let check = SqliteCheck::new(&path);
            for _ in 0..15 {
                let (status, message) = run(&check, WAIT_LIMIT).await;
                assert_eq!(status, Status::Healthy, "{settings}: {message}");
            }
        };
        tokio::select! {
            error = writes => panic!("{settings}: {error}"),
            () = runs => {}
        }
    }
}

#[tokio::test]
async fn a_search_fails_no_write_and_finds_damage_between_writes() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let mut service = database(&path).await;
    let rows = "PRAGMA busy_timeout = 0; PRAGMA synchronous = OFF; CREATE TABLE log (text); \
        INSERT INTO log SELECT zeroblob(500) FROM orders";
    execute(&mut service, rows).await;
    let check = SqliteCheck::new(&path).enable_quick_check();

    let writes = async {
        loop {
            execute(&mut service, "INSERT INTO log VALUES (zeroblob(5000))").await;
        }
    };
    let runs = async {
        for _ in 0..3 {
            let (status, message) = run(&check, WAIT_LIMIT).await;
            let is_disturbed = status == Status::Degraded && message.contains("changed during");
            assert!(status == Status::Healthy || is_disturbed, "{message}");
        }
    };
    tokio::select! {
        () = writes => {}
        () = runs => {}
    }

    // This waits for the write that is in flight.
    execute(&mut service, "SELECT 1").await;
    assert_eq!(run(&check, WAIT_LIMIT).await.0, Status::Healthy);

    let mut file = std::fs::File::options().write(true).open(&path).unwrap();
    file.seek(SeekFrom::Start(3 * 4096)).unwrap();
    file.write_all(&[0xff; 4096]).unwrap();
    let (status, message) = run(&check, WAIT_LIMIT).await;
    assert_eq!(status, Status::Unhealthy, "{message}");
    assert!(message.contains("found damage"), "{message}");
}

#[tokio::test]
async fn an_import_is_a_lock_and_its_crash_only_degrades() {
    const TIMEOUT: Duration = Duration::from_secs(2);
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let mut service = database(&path).await;
    let check = SqliteCheck::new(&path);

    // The transaction has a journal, but locks out no reader until it outgrows the cache.
    execute(
        &mut service,
        "PRAGMA synchronous = OFF; PRAGMA cache_size = 5",
    )
    .await;
    execute(&mut service, "BEGIN; DELETE FROM orders WHERE id = 1").await;
    assert_eq!(run(&check, WAIT_LIMIT).await.0, Status::Healthy);
    execute(&mut service, "UPDATE orders SET text = 'imported'").await;
    let locked = (Status::Degraded, "the sqlite database is locked".into());
    assert_eq!(run(&check, TIMEOUT).await, locked);

    // The copies are what a crash leaves behind. The journal lies beside the target of a link.
    let crashed = directory.path().join("crashed.db");
    let journal = crashed.with_extension("db-journal");
    std::fs::copy(&path, &crashed).unwrap();
    std::fs::copy(path.with_extension("db-journal"), &journal).unwrap();
    let link = directory.path().join("link.db");
    std::os::unix::fs::symlink(&crashed, &link).unwrap();
    let contents = || [&crashed, &journal].map(|file| std::fs::read(file).unwrap());
    let before = contents();

    let check = SqliteCheck::new(&link).enable_quick_check();
    let (status, message) = run(&check, TIMEOUT).await;
    assert_eq!(status, Status::Degraded, "{message}");
    assert!(message.contains("hot journal"), "{message}");
    assert!(contents() == before, "the check has changed a file");

    let restarted = SqliteConnectOptions::new().filename(&crashed);
    let mut restarted = restarted.connect().await.unwrap();
    execute(&mut restarted, "SELECT count(*) FROM orders").await;
    assert_eq!(run(&check, WAIT_LIMIT).await.0, Status::Healthy);
}

#[tokio::test]
async fn a_database_with_wal_is_read_with_its_log() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let mut service = database(&path).await;
    let check = SqliteCheck::new(&path);

    execute(&mut service, "PRAGMA journal_mode = WAL; BEGIN EXCLUSIVE").await;
    assert_eq!(run(&check, WAIT_LIMIT).await.0, Status::Healthy);

    let damage = "PRAGMA writable_schema = ON; UPDATE sqlite_master SET sql = 'damage'; COMMIT";
    execute(&mut service, damage).await;
    let (status, message) = run(&check, WAIT_LIMIT).await;
    assert_eq!(status, Status::Unhealthy, "{message}");
    assert!(message.contains("malformed"), "{message}");
}

/// Closing any descriptor of the file would release the locks of the whole process.
#[tokio::test]
async fn a_run_leaves_the_lock_of_the_service_in_place() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let mut service = database(&path).await;
    let _transaction = service.begin_with("BEGIN IMMEDIATE").await.unwrap();
    assert_state(&*result(SqliteCheck::new(&path)).await, true, "readable");
    let inode = format!(":{} ", std::fs::metadata(&path).unwrap().ino());
    let is_write_lock = |line: &str| line.contains("WRITE") && line.contains(&inode);
    // The kernel may skip a line while other locks come and go.
    until("the write lock", || {
        let locks = std::fs::read_to_string("/proc/locks").unwrap();
        locks.lines().any(is_write_lock)
    });
}

#[tokio::test]
async fn a_file_in_every_state() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let all = || SqliteCheck::new(&path).enable_quick_check();

    let missing = "sqlite responded with error 14: unable to open database file";
    assert_state(&*result(SqliteCheck::new(&path)).await, false, missing);
    assert_state(&*result(all()).await, false, missing);
    assert!(!path.exists());

    let mut service = database(&path).await;
    let monitored = Monitored::start(all().thresholds(1, 1));
    let healthy_message = "readable and undamaged";
    assert_state(&*monitored.run_now().await, true, healthy_message);

    let transaction = service.begin_with("BEGIN IMMEDIATE").await.unwrap();
    assert_state(&*monitored.run_now().await, true, healthy_message);
    transaction.rollback().await.unwrap();
    service.close().await.unwrap();

    let mut file = std::fs::File::options().write(true).open(&path).unwrap();
    file.seek(SeekFrom::Start(3 * 4096)).unwrap();
    file.write_all(&[0xff; 4096]).unwrap();
    assert_state(&*result(SqliteCheck::new(&path)).await, true, "readable");
    assert_state(&*monitored.run_now().await, false, "found damage");

    file.set_len(2 * 4096).unwrap();
    assert_state(&*result(SqliteCheck::new(&path)).await, false, "malformed");

    std::fs::write(&path, "a note, and no database, but long enough").unwrap();
    assert_state(&*monitored.run_now().await, false, "file is not a database");
    std::fs::write(&path, "").unwrap();
    let empty = monitored.run_now().await;
    assert_eq!(empty.status(), CheckStatus::Degraded, "{empty:?}");
    assert_state(&empty, false, "has 0 bytes");
    std::fs::remove_file(&path).unwrap();
    assert_state(&*monitored.run_now().await, false, missing);
    monitored.stop().await;
}

#[tokio::test]
async fn white_space_around_the_path_is_ignored_unless_that_file_exists() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    database(&path).await.close().await.unwrap();
    let untrimmed = format!("{}\n", path.display());
    for path in [
        &untrimmed,
        &format!(" {untrimmed}"),
        &format!("\u{feff}{untrimmed}"),
    ] {
        assert_state(&*result(SqliteCheck::new(path)).await, true, "is readable");
    }

    // A service that does not trim the path uses this file.
    std::fs::write(&untrimmed, [b'x'; 1024]).unwrap();
    let state = result(SqliteCheck::new(untrimmed)).await;
    assert_state(&state, false, "not a database");

    for path in ["\n", ":memory:\n", "\u{feff}:memory:"] {
        assert!(SqliteCheck::new(path).validate().is_err(), "{path:?}");
    }
}

/// The schemas name what only the service's connections have.
#[tokio::test]
async fn a_file_that_needs_the_services_extensions_cannot_be_searched() {
    for (schema, missing, error) in [
        (
            "CREATE INDEX i ON orders (text COLLATE rtrim)",
            "rtrim",
            "no such collation sequence: custom",
        ),
        (
            "CREATE TABLE t (a, b AS (upper(a)) NOT NULL)",
            "upper",
            "unknown function: custom",
        ),
        (
            "CREATE VIRTUAL TABLE t USING fts5 (a, tokenize = porter); INSERT INTO t VALUES ('a')",
            "porter",
            "SQL logic error",
        ),
        (
            "CREATE VIRTUAL TABLE t USING fts4 (a, compress=lower, uncompress=upper); \
             INSERT INTO t VALUES ('a')",
            "upper",
            "FTS4 table",
        ),
    ] {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("shop.db");
        let mut service = database(&path).await;
        execute(&mut service, schema).await;
        let search = SqliteCheck::new(&path).enable_quick_check();
        assert_eq!(run(&search, WAIT_LIMIT).await.0, Status::Healthy);

        execute(&mut service, "PRAGMA writable_schema = ON").await;
        let rename = sqlx::query("UPDATE sqlite_master SET sql = replace(sql, ?, 'custom')");
        rename.bind(missing).execute(&mut service).await.unwrap();
        let (status, message) = run(&search, WAIT_LIMIT).await;
        assert_eq!(status, Status::Degraded, "{schema}: {message}");
        assert!(message.contains("cannot be searched"), "{message}");
        assert!(message.contains(error), "{message}");
        assert_state(&*result(SqliteCheck::new(&path)).await, true, "readable");

        let file = std::fs::File::options().write(true).open(&path).unwrap();
        file.set_len(2 * 4096).unwrap();
        let (status, message) = run(&search, WAIT_LIMIT).await;
        assert_eq!(status, Status::Unhealthy, "{schema}: {message}");
    }
}

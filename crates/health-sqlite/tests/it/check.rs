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
    Monitored, alone_with_mounts, block_on, pass, result, run_command, until,
};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{ConnectOptions, Connection, raw_sql};
use tempfile::TempDir;

async fn database(path: &Path) -> SqliteConnection {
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
    let run = async || {
        let cx = CheckContext::for_test(Duration::from_secs(2));
        let outcome = check.check(&cx).await;
        (outcome.status(), outcome.message().to_owned())
    };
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
    for path in [&untrimmed, &format!(" {untrimmed}")] {
        assert_state(&*result(SqliteCheck::new(path)).await, true, "is readable");
    }

    // A service that does not trim the path uses this file.
    std::fs::write(&untrimmed, [b'x'; 1024]).unwrap();
    let state = result(SqliteCheck::new(untrimmed)).await;
    assert_state(&state, false, "not a database");

    for path in ["\n", ":memory:\n"] {
        assert!(SqliteCheck::new(path).validate().is_err(), "{path:?}");
    }
}

//! The check of a file in every state.

use std::io::{Seek, SeekFrom, Write};
use std::path::Path;
use std::process::Command;

use health_core::{CheckExt, CheckState};
use health_sqlite::SqliteCheck;
use health_testkit::conformance;
use health_testkit::harness::{
    Monitored, alone, alone_with_mounts, block_on, leaks_nothing, result, run_command,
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

#[test]
fn write_transactions_leak_nothing() {
    alone("check::write_transactions_leak_nothing", || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("shop.db");
            let service = database(&path).await;
            leaks_nothing(SqliteCheck::new(&path).expect_writable()).await;
            drop(service);
        });
    });
}

/// The file is on a read-only mount, because permissions do not stop root.
#[test]
fn a_read_only_file_is_not_writable() {
    alone_with_mounts("check::a_read_only_file_is_not_writable", || {
        block_on(async {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("shop.db");
            database(&path).await.close().await.unwrap();
            let writable = || SqliteCheck::new(&path).expect_writable();
            let content = std::fs::read(&path).unwrap();
            assert_state(&*result(writable()).await, true, "writable");
            assert!(
                std::fs::read(&path).unwrap() == content,
                "the check changed the file"
            );

            run_command(
                Command::new("mount")
                    .args(["--bind", "-r"])
                    .args([&path, &path]),
            );
            let read = result(SqliteCheck::new(&path)).await;
            let write = result(writable()).await;
            run_command(Command::new("umount").arg("--lazy").arg(&path));
            assert_state(&read, true, "readable");
            assert_state(&write, false, "attempt to write a readonly database");
        });
    });
}

#[tokio::test]
async fn a_file_in_every_state() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let all = || {
        SqliteCheck::new(&path)
            .expect_writable()
            .enable_quick_check()
    };

    let missing = "sqlite responded with error 14: unable to open database file";
    assert_state(&*result(SqliteCheck::new(&path)).await, false, missing);
    assert_state(&*result(all()).await, false, missing);
    assert!(!path.exists());

    let mut service = database(&path).await;
    let monitored = Monitored::start(all().thresholds(1, 1));
    let healthy_message = "readable, writable and undamaged";
    assert_state(&*monitored.run_now().await, true, healthy_message);

    let transaction = service.begin_with("BEGIN IMMEDIATE").await.unwrap();
    assert_state(&*result(SqliteCheck::new(&path)).await, true, "readable");
    assert_state(&*monitored.run_now().await, false, "is locked");
    transaction.rollback().await.unwrap();
    assert_state(&*monitored.run_now().await, true, healthy_message);
    service.close().await.unwrap();

    let mut file = std::fs::File::options().write(true).open(&path).unwrap();
    file.seek(SeekFrom::Start(3 * 4096)).unwrap();
    file.write_all(&[0xff; 4096]).unwrap();
    assert_state(&*result(SqliteCheck::new(&path)).await, true, "readable");
    assert_state(&*monitored.run_now().await, false, "found damage");

    std::fs::write(&path, "a note, and no database, but long enough").unwrap();
    assert_state(&*monitored.run_now().await, false, "file is not a database");
    std::fs::remove_file(&path).unwrap();
    assert_state(&*monitored.run_now().await, false, missing);
    monitored.stop().await;
}

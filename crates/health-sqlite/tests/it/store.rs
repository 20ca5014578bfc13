//! The store of a cluster: the suite of every store, and members that are processes.

use std::assert_matches;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use health_cluster::{Cluster, Store, StoreError};
use health_core::{CheckStatus, Health};
use health_sqlite::SqliteStore;
use health_testkit::cluster;
use health_testkit::harness::{
    alone, alone_with_mounts, block_on, descriptors, eventually, run_command,
};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, raw_sql};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn the_store_conforms() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    cluster::conforms(async |name| {
        let store = SqliteStore::open(&path, name).await.unwrap();
        Arc::new(store) as Arc<dyn Store>
    })
    .await;
}

/// Set in child processes: the path of the file in which they increment the counter.
const FILE: &str = "HEALTH_SQLITE_TEST_FILE";

#[tokio::test]
async fn processes_lose_no_update() {
    if let Some(path) = std::env::var_os(FILE) {
        let store = SqliteStore::open(path, "shop").await.unwrap();
        return cluster::add_to_count(&store, 100).await;
    }
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let member = || {
        let mut command = Command::new(std::env::current_exe().unwrap());
        let command = command.args(["--exact", "store::processes_lose_no_update"]);
        command
            .env(FILE, &path)
            .stdout(Stdio::null())
            .spawn()
            .unwrap()
    };
    for mut member in [member(), member(), member(), member()] {
        assert!(member.wait().unwrap().success());
    }
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    assert_eq!(cluster::read_count(&store).await, 400);
}

#[tokio::test]
async fn a_store_that_others_do_not_see_is_refused() {
    let memory = SqliteStore::open(":memory:", "shop").await;
    assert_matches!(memory, Err(StoreError::Refused(_)));
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    std::fs::remove_file(&path).unwrap();
    let _other = SqliteStore::open(&path, "shop").await.unwrap();
    let write = store.put("leader", None, b"a").await.map(|_| ());
    for result in [store.list("").await.map(|_| ()), write] {
        assert_matches!(result, Err(StoreError::Refused(_)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_create_the_file_at_the_same_time() {
    for _ in 0..10 {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("cluster.db");
        let mut members = JoinSet::new();
        for member in 0..5 {
            let path = path.clone();
            members.spawn(async move {
                let store = SqliteStore::open(path, "shop").await.unwrap();
                store.put(&member.to_string(), None, b"").await.unwrap();
            });
        }
        members.join_all().await;
        let store = SqliteStore::open(path, "shop").await.unwrap();
        assert_eq!(store.list("").await.unwrap().len(), 5);
    }
}

#[tokio::test]
async fn a_lock_that_is_kept_stops_only_writes() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    let options = SqliteConnectOptions::new().filename(&path);
    let mut other = options.connect().await.unwrap();
    let lock = other.begin_with("BEGIN IMMEDIATE").await.unwrap();
    let mut write = store.put("leader", None, b"a");
    tokio::select! {
        biased;
        written = &mut write => panic!("{written:?} before the read"),
        records = store.list("") => assert!(records.unwrap().is_empty()),
    }
    let error = write.await.unwrap_err();
    assert_matches!(error, StoreError::Unavailable(_));
    assert!(error.to_string().contains("is locked"), "{error}");
    lock.rollback().await.unwrap();
    store.put("leader", None, b"a").await.unwrap();
}

#[tokio::test]
async fn a_file_that_cannot_be_opened() {
    let error = SqliteStore::open("/no/such/directory/cluster.db", "shop")
        .await
        .unwrap_err();
    assert!(
        error
            .to_string()
            .contains("cannot open the file: No such file"),
        "{error}"
    );
}

#[test]
fn dropped_writes_do_not_pile_up_behind_a_lock() {
    alone("store::dropped_writes_do_not_pile_up_behind_a_lock", || {
        block_on(async {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("cluster.db");
            let store = SqliteStore::open(&path, "shop").await.unwrap();
            let options = SqliteConnectOptions::new().filename(&path);
            let mut other = options.connect().await.unwrap();
            let lock = other.begin_with("BEGIN IMMEDIATE").await.unwrap();
            let threads = || std::fs::read_dir("/proc/self/task").unwrap().count();
            let before = (threads(), descriptors());
            for member in 0..100 {
                let key = format!("member/{member}");
                let written = timeout(Duration::from_millis(2), store.put(&key, None, b"")).await;
                assert!(!matches!(written, Ok(Ok(_))), "{written:?}");
            }
            assert!(threads() <= before.0 && descriptors() <= before.1);
            lock.rollback().await.unwrap();
            store.put("leader", None, b"a").await.unwrap();
            assert!(store.list("member/").await.unwrap().len() <= 1);
        });
    });
}

#[tokio::test]
async fn a_dropped_table_returns_with_new_versions() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    let options = SqliteConnectOptions::new().filename(&path);
    let mut other = options.connect().await.unwrap();
    let drop_table = || raw_sql("DROP TABLE health_cluster");
    let old = store.put("leader", None, b"a").await.unwrap();
    drop_table().execute(&mut other).await.unwrap();
    assert_eq!(store.get("leader").await.unwrap(), None);
    drop_table().execute(&mut other).await.unwrap();
    assert_ne!(store.put("leader", None, b"b").await.unwrap(), old);
}

/// The file is on a read-only mount, because permissions do not stop root.
#[test]
fn a_read_only_file_is_refused() {
    alone_with_mounts("store::a_read_only_file_is_refused", || {
        block_on(async {
            let directory = TempDir::new().unwrap();
            let path = directory.path().join("cluster.db");
            let _other = SqliteStore::open(&path, "shop").await.unwrap();
            run_command(
                Command::new("mount")
                    .args(["--bind", "-r"])
                    .args([&path, &path]),
            );
            let opened = SqliteStore::open(&path, "shop").await;
            run_command(Command::new("umount").arg("--lazy").arg(&path));
            let error = opened.unwrap_err();
            assert_matches!(error, StoreError::Refused(_));
            assert!(error.to_string().contains("readonly database"), "{error}");
        });
    });
}

#[tokio::test]
async fn members_share_their_configuration() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    cluster::shares_configuration(async || SqliteStore::open(&path, "shop").await.unwrap()).await;
}

/// Runs `sql` on the file, as another program does.
async fn execute(path: &Path, sql: &'static str) {
    let options = SqliteConnectOptions::new().filename(path);
    let mut other = options.create_if_missing(true).connect().await.unwrap();
    raw_sql(sql).execute(&mut other).await.unwrap();
    other.close().await.unwrap();
}

#[track_caller]
fn assert_needs_a_separate_file(error: &StoreError) {
    assert_matches!(error, StoreError::Refused(_));
    assert!(error.to_string().contains("a separate file"), "{error}");
}

/// What Litestream does to a database that it replicates.
const LITESTREAM: &str = "PRAGMA journal_mode = wal; \
    CREATE TABLE _litestream_seq (id INTEGER PRIMARY KEY, seq INTEGER); \
    CREATE TABLE _litestream_lock (id INTEGER)";

#[tokio::test]
async fn the_file_of_the_service_is_refused_and_stays_unchanged() {
    for schema in [
        "CREATE TABLE orders (id)",
        "PRAGMA journal_mode = wal; CREATE TABLE orders (id)",
        "CREATE TABLE _sqlx_migrations (version)",
        "CREATE TABLE sqlitefiles (id)",
        "CREATE TABLE _litestream_seq (id); CREATE TABLE orders (id)",
    ] {
        let directory = TempDir::new().unwrap();
        let path = directory.path().join("shop.db");
        execute(&path, schema).await;
        let before = std::fs::read(&path).unwrap();

        assert_needs_a_separate_file(&SqliteStore::open(&path, "shop").await.unwrap_err());
        assert!(std::fs::read(&path).unwrap() == before, "{schema}");
    }
}

#[tokio::test]
async fn the_file_of_the_service_is_refused_after_its_lock_is_released() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    execute(&path, "CREATE TABLE orders (id)").await;
    let options = SqliteConnectOptions::new().filename(&path);
    let mut service = options.connect().await.unwrap();
    let lock = service.begin_with("BEGIN EXCLUSIVE").await.unwrap();

    // The lock outlasts the store's busy timeout.
    let mut open = Box::pin(SqliteStore::open(&path, "shop"));
    let waited = timeout(Duration::from_millis(1_200), &mut open).await;
    assert!(waited.is_err(), "{waited:?}");

    lock.rollback().await.unwrap();
    assert_needs_a_separate_file(&open.await.unwrap_err());
}

#[tokio::test]
async fn a_new_file_may_have_the_tables_of_litestream_and_sqlite() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    execute(&path, LITESTREAM).await;
    execute(&path, "ANALYZE").await;

    let store = SqliteStore::open(&path, "shop").await.unwrap();
    store.put("leader", None, b"a").await.unwrap();
}

#[tokio::test]
async fn an_existing_store_opens_beside_any_table_until_it_is_dropped() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    cluster::add_to_count(&store, 1).await;

    for schema in [LITESTREAM, "CREATE TABLE orders (id)"] {
        execute(&path, schema).await;
        let store = SqliteStore::open(&path, "shop").await.unwrap();
        assert_eq!(cluster::read_count(&store).await, 1);
    }

    execute(&path, "DROP TABLE health_cluster").await;
    assert_needs_a_separate_file(&store.get("leader").await.unwrap_err());
}

#[tokio::test]
async fn only_a_table_of_another_program_is_a_warning() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();

    for (schema, warns) in [
        (LITESTREAM, false),
        ("ANALYZE", false),
        ("CREATE TABLE orders (id)", true),
        ("DROP TABLE orders", false),
    ] {
        execute(&path, schema).await;
        let warning = store.reclaim_space(false).await.unwrap();
        assert_eq!(warning.is_some(), warns, "{schema}: {warning:?}");
    }
}

#[tokio::test]
async fn the_cluster_check_names_a_file_that_the_service_has_migrated_since() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("shop.db");
    let store = SqliteStore::open(&path, "shop").await.unwrap();
    let health = Health::new();
    health.start().unwrap();
    let member = Cluster::builder(&health).interval(Duration::from_millis(50));
    let member = member.lease(Duration::from_secs(1));
    member.join(store).await.unwrap();
    let reports = async |status, problem| {
        eventually("the check names the cause", || {
            let check = health.check_state("cluster").unwrap();
            let parts = [problem, "needs a separate file"];
            let is_named = parts.iter().all(|part| check.message().contains(part));
            (check.status() != status || !is_named).then_some(check)
        })
        .await;
    };

    execute(&path, "CREATE TABLE orders (id)").await;
    reports(CheckStatus::Degraded, "another table: orders").await;

    // A long write of the service blocks the lease.
    let options = SqliteConnectOptions::new().filename(&path);
    let mut service = options.connect().await.unwrap();
    let _lock = service.begin_with("BEGIN IMMEDIATE").await.unwrap();
    reports(CheckStatus::Unhealthy, "the store is unavailable").await;
}

#[tokio::test]
async fn a_name_with_a_byte_order_mark_keeps_its_records() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    SqliteStore::open(&path, "shop").await.unwrap();
    let stored = "INSERT INTO health_cluster VALUES ('shop', 'job/mail', 1, x'01'), \
        (char(0xfeff) || 'shop', 'job/mail', 1, x'02'), \
        (char(0xfeff) || 'shop' || char(10), 'job/mail', 1, x'03')";
    execute(&path, stored).await;

    for (name, value) in [
        ("shop\u{feff}", 1),
        ("\u{feff}shop\r\n", 2),
        ("\u{feff}shop\n", 3),
    ] {
        let store = SqliteStore::open(&path, name).await.unwrap();
        let record = store.get("job/mail").await.unwrap().unwrap();
        assert_eq!(record.value, [value], "{name:?}");
    }
}

#[tokio::test]
async fn a_byte_order_mark_around_the_path_is_ignored_unless_that_file_exists() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let open = async |path: &str| SqliteStore::open(path, "shop").await.unwrap();
    let path = path.to_str().unwrap();

    cluster::add_to_count(&open(&format!("\u{feff}{path}\r\n")).await, 1).await;
    assert_eq!(cluster::read_count(&open(path).await).await, 1);

    let marked = format!("{path}\u{feff}");
    execute(Path::new(&marked), "VACUUM").await;
    cluster::add_to_count(&open(&format!("{marked}\n")).await, 2).await;
    assert_eq!(cluster::read_count(&open(&marked).await).await, 2);
}

#[tokio::test]
async fn white_space_around_the_name_is_ignored_unless_it_has_records() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    SqliteStore::open(&path, "shop").await.unwrap();
    let stored = "INSERT INTO health_cluster \
        VALUES ('stored' || char(10), 'job/mail', 1, CAST('old' AS BLOB))";
    execute(&path, stored).await;

    cluster::trims_names(async |name| SqliteStore::open(&path, name).await.unwrap()).await;
}

#[tokio::test]
async fn white_space_around_the_path_is_ignored_unless_that_file_exists() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("cluster.db");
    let open = async |path: &str| SqliteStore::open(path, "shop").await.unwrap();
    let path = path.to_str().unwrap();

    cluster::add_to_count(&open(&format!(" {path}\r\n")).await, 1).await;
    assert_eq!(cluster::read_count(&open(path).await).await, 1);

    let untrimmed = format!("{path}\n");
    execute(Path::new(&untrimmed), "VACUUM").await;
    cluster::add_to_count(&open(&untrimmed).await, 2).await;
    assert_eq!(cluster::read_count(&open(&untrimmed).await).await, 2);
    assert_eq!(cluster::read_count(&open(path).await).await, 1);
}

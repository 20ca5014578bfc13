//! When the check closes the file. A close releases a lock that the service takes at that moment.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use health_core::{CheckExt, Health, Status, check_fn};
use health_shutdown::{Phase, Shutdown, Step};
use health_sqlite::SqliteCheck;
use health_testkit::harness::WAIT_LIMIT;
use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use sqlx::{Connection, SqliteConnection};
use tempfile::TempDir;

use crate::check::{database, execute, run};

async fn start() -> (TempDir, PathBuf, SqliteConnection) {
    let directory = TempDir::new().unwrap();
    let path = directory.path().canonicalize().unwrap().join("shop.db");
    let service = database(&path).await;
    (directory, path, service)
}

/// Records one kind of access to a file.
struct Watch(OwnedFd);

impl Watch {
    fn new(path: &Path, kind: WatchFlags) -> Self {
        let events = inotify::init(CreateFlags::NONBLOCK | CreateFlags::CLOEXEC).unwrap();
        inotify::add_watch(&events, path, kind).unwrap();
        Self(events)
    }

    fn has_event(&self) -> bool {
        rustix::io::read(&self.0, &mut [0; 1024]).is_ok()
    }
}

fn descriptors_of(path: &Path) -> usize {
    let entries = fs::read_dir("/proc/self/fd").unwrap();
    let targets = entries.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    targets.filter(|target| target == path).count()
}

async fn assert_run(check: &SqliteCheck, expected: Status) {
    let (status, message) = run(check, WAIT_LIMIT).await;
    assert_eq!(status, expected, "{message}");
}

#[tokio::test]
async fn a_file_without_wal_is_never_closed_and_each_run_sees_its_present_state() {
    let (_directory, path, mut service) = start().await;
    let backup = fs::read(&path).unwrap();

    // Its header has the same counters, so SQLite would keep its cached pages and schema.
    let other = path.with_extension("other");
    let mut writer = database(&other).await;
    let rows = "CREATE TABLE log (text); INSERT INTO log SELECT zeroblob(50) FROM orders";
    execute(&mut writer, rows).await;
    let mut other = fs::read(&other).unwrap();
    for counters in [24..28, 40..44, 92..96] {
        other[counters.clone()].copy_from_slice(&backup[counters]);
    }

    let closes = Watch::new(&path, WatchFlags::CLOSE_NOWRITE);
    let read = SqliteCheck::new(&path);
    let search = SqliteCheck::new(&path).enable_quick_check();
    let assert_runs = async |of_read, of_search| {
        assert_run(&read, of_read).await;
        assert_run(&search, of_search).await;
        assert!(!closes.has_event());
    };
    assert_runs(Status::Healthy, Status::Healthy).await;

    // Restores in place.
    for contents in [&other, &backup] {
        fs::write(&path, contents).unwrap();
        assert_runs(Status::Healthy, Status::Healthy).await;
    }

    let mut file = fs::File::options().write(true).open(&path).unwrap();
    file.seek(SeekFrom::Start(3 * 4096)).unwrap();
    file.write_all(&[0xff; 4096]).unwrap();
    assert_runs(Status::Healthy, Status::Unhealthy).await;

    file.rewind().unwrap();
    file.write_all(b"no database").unwrap();
    assert_runs(Status::Unhealthy, Status::Unhealthy).await;

    fs::write(&path, &backup).unwrap();
    for change in [
        "INSERT INTO orders (text) SELECT text FROM orders",
        "CREATE INDEX texts ON orders (text)",
        "DELETE FROM orders WHERE id > 10; VACUUM",
        "PRAGMA page_size = 1024; VACUUM",
    ] {
        execute(&mut service, change).await;
        assert_runs(Status::Healthy, Status::Healthy).await;
    }
}

#[tokio::test]
async fn a_file_with_another_inode_or_other_permissions_is_opened_again() {
    let (_directory, path, service) = start().await;
    service.close().await.unwrap();
    let check = SqliteCheck::new(&path);
    assert_run(&check, Status::Healthy).await;

    let old = path.with_extension("old");
    fs::rename(&path, &old).unwrap();
    fs::write(&path, [b'x'; 1024]).unwrap();
    assert_run(&check, Status::Unhealthy).await;
    assert_eq!(descriptors_of(&old), 0);

    fs::rename(&old, &path).unwrap();
    assert_run(&check, Status::Healthy).await;

    // An open descriptor would hide the loss of a permission.
    let opens = Watch::new(&path, WatchFlags::OPEN);
    fs::set_permissions(&path, fs::Permissions::from_mode(0o400)).unwrap();
    assert_run(&check, Status::Healthy).await;
    assert!(opens.has_event());
}

#[tokio::test]
async fn no_connection_to_a_file_with_wal_is_kept() {
    let (_directory, path, mut service) = start().await;
    let log = path.with_extension("db-wal");
    let check = SqliteCheck::new(&path);
    assert_run(&check, Status::Healthy).await;

    let switch = "PRAGMA journal_mode = WAL; DELETE FROM orders WHERE id = 1";
    execute(&mut service, switch).await;
    assert_run(&check, Status::Healthy).await;
    service.close().await.unwrap();
    assert_eq!((log.exists(), descriptors_of(&path)), (false, 0));

    // The file is still in WAL mode, but has no log.
    assert_run(&check, Status::Healthy).await;
    assert_eq!((log.exists(), descriptors_of(&path)), (false, 0));

    let service = SqliteConnection::connect(path.to_str().unwrap()).await;
    let mut service = service.unwrap();
    execute(&mut service, "PRAGMA journal_mode = DELETE").await;
    let closes = Watch::new(&path, WatchFlags::CLOSE_NOWRITE);
    assert_run(&check, Status::Healthy).await;
    assert!(!closes.has_event());
}

/// Starts a node whose check reads the file nearly all the time.
async fn start_busy_node(path: &Path, service: &mut SqliteConnection) -> Health {
    let switch = "PRAGMA journal_mode = WAL; DELETE FROM orders WHERE id = 1";
    execute(service, switch).await;

    let health = Health::new();
    let check = SqliteCheck::new(path).enable_quick_check();
    let check = check.interval(Duration::from_millis(1)).timeout(WAIT_LIMIT);
    health.register(check).unwrap();
    health
        .register(check_fn("other", |_| async { true }))
        .unwrap();
    health.start().unwrap();
    assert!(health.run_now("sqlite").await.unwrap().is_healthy());
    tokio::time::sleep(Duration::from_millis(3)).await;
    health
}

#[tokio::test]
async fn the_check_stops_before_the_service_closes_its_resources() {
    let (_directory, path, mut service) = start().await;
    let health = start_busy_node(&path, &mut service).await;
    let shutdown = Shutdown::builder(&health).drain_delay(Duration::ZERO);
    let shutdown = shutdown.install().unwrap();

    let node = health.clone();
    let flush = Step::new("flush", |_| async move {
        assert!(node.run_now("sqlite").await.unwrap().is_healthy());
    });
    let close = Step::new("close", |_| async move {
        service.close().await.unwrap();
        assert!(!path.with_extension("db-wal").exists());
        assert!(health.run_now("sqlite").await.is_err());
        assert!(health.run_now("other").await.unwrap().is_healthy());
    });
    shutdown.add_step(Phase::Flush, flush).unwrap();
    shutdown.add_step(Phase::CloseResources, close).unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report:?}");
}

#[tokio::test]
async fn a_node_that_has_stopped_has_closed_the_file() {
    let (_directory, path, mut service) = start().await;
    let health = start_busy_node(&path, &mut service).await;

    health.stop().await;
    service.close().await.unwrap();
    assert!(!path.with_extension("db-wal").exists());
    assert_eq!(descriptors_of(&path), 0);
}

//! The backlog of a slot: its size against the server's limit, and its age in a new monitor.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use health_lag::{Evidence, FollowerStatus, LagOptions, Level};
use health_postgres::lag::PostgresSlots;
use health_testkit::lag::Polled;
use health_testkit::postgres::{address, admin, admin_address, end};
use health_testkit::server::Server;
use tokio_postgres::Client;

use super::{Watched, out_of_reach, start_with_logical_log};
use crate::lag::write;
use crate::{run, set};

const HOUR: Duration = Duration::from_hours(1);
/// A new monitor waits this long for a consumer to confirm.
const FIRST_REPORT: Duration = Duration::from_secs(16);

async fn create_slot(admin: &Client, name: &str) {
    let create = format!("SELECT pg_create_logical_replication_slot('{name}', 'test_decoding')");
    run(admin, &create).await;
}

/// Moves the log to the end of its current file of 16 MB.
async fn fill_file(admin: &Client) {
    write(admin, 1).await;
    run(admin, "SELECT pg_switch_wal()").await;
}

/// Makes the log so far an hour old.
fn age_the_log(server: &Server) {
    for entry in fs::read_dir(server.directory().join("data/pg_wal")).unwrap() {
        let file = File::open(entry.unwrap().path()).unwrap();
        file.set_modified(SystemTime::now() - HOUR).unwrap();
    }
}

#[tokio::test]
async fn half_of_the_servers_limit_is_critical_unless_a_slot_has_its_own() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    set(&admin, "max_slot_wal_keep_size", "80MB").await;
    fill_file(&admin).await;
    for slot in ["batch", "feed", "unreachable"] {
        create_slot(&admin, slot).await;
    }
    let options = out_of_reach()
        .for_follower("batch", LagOptions::new().critical_backlog(70 << 20))
        .for_follower("unreachable", LagOptions::new().critical_backlog(10 << 30));
    let source = PostgresSlots::connect(&admin_address(server.port), 3).unwrap();
    let watched = Watched::start(source, options);
    let level_beyond = async |slot, megabytes: u64| {
        let status = watched.until(slot, |status| status.backlog > Some(megabytes << 20));
        status.await.level
    };

    fill_file(&admin).await;
    fill_file(&admin).await;
    assert_eq!(level_beyond("feed", 30).await, Level::Normal);

    fill_file(&admin).await;
    assert_eq!(level_beyond("feed", 46).await, Level::Critical);
    assert_eq!(level_beyond("unreachable", 46).await, Level::Critical);
    assert_eq!(level_beyond("batch", 46).await, Level::Normal);
    let message = &watched.alerts("feed")[0];
    assert!(message.contains("(critical at 41943040)"), "{message}");
    assert!(message.contains("max_slot_wal_keep_size"), "{message}");

    // The server keeps this much in any case.
    set(&admin, "wal_keep_size", "1GB").await;
    let is_normal = watched.until("feed", |status| status.backlog_limit.is_none());
    is_normal.await;
    end(server);
}

#[tokio::test]
async fn a_new_monitor_learns_the_age_of_a_backlog_from_the_server() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    create_slot(&admin, "stopped").await;
    let physical = "SELECT pg_create_physical_replication_slot('standby', true)";
    run(&admin, physical).await;
    fill_file(&admin).await;
    create_slot(&admin, "idle").await;
    age_the_log(&server);
    // The first write after an idle hour.
    fill_file(&admin).await;
    create_slot(&admin, "running").await;
    write(&admin, 1).await;

    let start = |address: &str| {
        let source = PostgresSlots::connect(address, 4).unwrap();
        Watched::start(source.periodic("standby"), out_of_reach())
    };
    let watched = start(&admin_address(server.port));
    for slot in ["stopped", "standby"] {
        let status = watched.until(slot, |_| true).await;
        assert_eq!(status.level, Level::Critical, "{status}");
        let lag = status.lag_duration().unwrap();
        assert!(lag.abs_diff(HOUR) < HOUR / 10, "{status}");
    }
    for slot in ["idle", "running"] {
        let status = watched.until(slot, |_| true).await;
        assert!(status.behind > Some(0), "{status}");
        assert_eq!(watched.alerts(slot), [""; 0]);
    }
    // Only this backlog is known to be younger than the warning limit.
    for (slot, is_young) in [("running", true), ("idle", false)] {
        let is_overdue = |status: &FollowerStatus| status.no_progress > Some(FIRST_REPORT);
        let status = watched.until(slot, is_overdue).await;
        let is_known = status.evidence == Some(Evidence::Reported);
        assert_eq!(is_known, is_young, "{status}");
    }

    // This user may not list the files of the log, but can see the time of a checkpoint.
    run(&admin, "CHECKPOINT").await;
    let unprivileged = start(&address("app", server.port));
    let status = unprivileged.until("stopped", |_| true).await;
    assert_eq!(status.level, Level::Normal, "{status}");
    assert!(!server.log().contains("ERROR"), "{}", server.log());
    let source = PostgresSlots::connect(&address("app", server.port), 4).unwrap();
    let source = Polled::new("stopped", source);
    let dated = source.sample("its age", |sample| !sample.min_age.is_zero());
    assert!(dated.await.min_age < HOUR / 10);
    end(server);
}

#[tokio::test]
async fn no_log_is_kept_for_an_invalidated_slot() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    create_slot(&admin, "feed").await;
    let source = PostgresSlots::connect(&admin_address(server.port), 1).unwrap();
    let source = Polled::new("feed", source);
    let remark = source.reading().await.unwrap().remark.unwrap();
    assert!(remark.contains("are kept for it"), "{remark}");

    // PostgreSQL 18 has added the timeout.
    let timeout = "SELECT FROM pg_settings WHERE name = 'idle_replication_slot_timeout'";
    let has_timeout = admin.execute(timeout, &[]).await.unwrap() == 1;
    if has_timeout {
        set(&admin, "idle_replication_slot_timeout", "1s").await;
    } else {
        set(&admin, "max_slot_wal_keep_size", "0").await;
    }
    fill_file(&admin).await;
    fill_file(&admin).await;
    let checkpoints = async {
        loop {
            run(&admin, "CHECKPOINT").await;
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::select! {
        () = source.unknown("the slot has lost its log") => {}
        () = checkpoints => {}
    }

    let reading = source.reading().await.unwrap();
    assert_eq!(reading.remark, None);
    assert_eq!(reading.details.get("retained_bytes"), None);
    let error = reading.sample.unwrap_err();
    let names_timeout = error.message().contains("idle_replication_slot_timeout");
    assert_eq!(names_timeout, has_timeout, "{error}");
    end(server);
}

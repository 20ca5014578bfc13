//! Two promotions give two histories with the same timeline number.

use std::process::{Command, Stdio};
use std::time::Duration;

use health_core::Health;
use health_lag::{Condition, Follower, FollowerStatus, LagMonitor, LagSource, Position};
use health_postgres::ConnectionSource;
use health_postgres::lag::write_position;
use health_testkit::harness::{WAIT_LIMIT, eventually};
use health_testkit::postgres::{admin, admin_address, end, start, start_standby};
use health_testkit::server::{PASSWORD, Server};
use rustix::process::Signal;

use crate::lag::{
    STANDBY, primary_source, standby_source, start_streaming_standby, wait_until_true, write,
};
use crate::{run, set};

/// A monitor of one source of the standby.
struct Watcher {
    _health: Health,
    monitor: LagMonitor,
}

impl Watcher {
    fn start(source: impl LagSource) -> Self {
        let health = Health::new();
        let monitor = LagMonitor::new(&health).unwrap();
        let poller = monitor.poll("db", source).expect_follower(STANDBY);
        poller.interval(Duration::from_millis(50)).start().unwrap();
        health.start().unwrap();
        Self {
            _health: health,
            monitor,
        }
    }

    fn with_primary(standby: &Server, primary: &Server) -> Self {
        let primary = ConnectionSource::connect(&admin_address(primary.port)).unwrap();
        Self::start(standby_source(standby).primary(primary))
    }

    fn with_each_source(standby: &Server, primary: &Server) -> [Self; 3] {
        [
            Self::with_primary(standby, primary),
            Self::start(primary_source(primary)),
            Self::start(standby_source(standby)),
        ]
    }

    fn follower(&self) -> Follower {
        self.monitor.follower(STANDBY).unwrap()
    }

    async fn until(&self, what: &str, expected: impl Fn(&FollowerStatus) -> bool) {
        eventually(what, || {
            self.follower().status().filter(|status| !expected(status))
        })
        .await;
    }

    /// Waits until the standby is behind, and asserts that no read would go to it.
    async fn assert_lacks(&self, written: Position) {
        self.until("an overtaken standby", |status| status.behind > Some(0))
            .await;
        let follower = self.follower();
        let result = follower.wait_for(written, Duration::from_millis(100)).await;
        let status = follower.status().unwrap();
        assert!(
            result.is_err() && status.lag_at_most.is_none(),
            "{status:?}"
        );
    }

    async fn until_it_has(&self, written: Position) {
        let follower = self.follower();
        // The call fails at once while the standby is disconnected.
        crate::retry(async || follower.wait_for(written, WAIT_LIMIT).await.ok()).await;
    }
}

async fn follow(standby: &Server, primary: &Server) {
    let port = primary.port;
    let conninfo = format!("host=127.0.0.1 port={port} user=postgres password={PASSWORD}");
    set(&admin(standby.port).await, "primary_conninfo", &conninfo).await;
}

/// Returns the position of the write.
async fn write_to(primary: &Server, rows: u32) -> Position {
    let client = admin(primary.port).await;
    write(&client, rows).await;
    write_position(client).await.unwrap()
}

#[tokio::test]
async fn a_standby_that_the_primary_has_overtaken_is_not_proven_until_it_is_rebuilt() {
    let first = start().await;
    let mistaken = start_streaming_standby(&first).await;
    let mut primary = start_streaming_standby(&first).await;
    let standby = start_streaming_standby(&first).await;
    let on_standby = admin(standby.port).await;
    set(&on_standby, "wal_retrieve_retry_interval", "100ms").await;
    let written = write_to(&first, 1).await;
    let has_write = format!(
        "SELECT pg_last_wal_replay_lsn() - '0/0' >= {}",
        written.offset()
    );
    for server in [&mistaken, &primary, &standby] {
        wait_until_true(&admin(server.port).await, &has_write).await;
    }
    end(first);
    for server in [&mistaken, &primary] {
        let client = admin(server.port).await;
        set(&client, "wal_keep_size", "256MB").await;
        run(&client, "SELECT pg_promote()").await;
    }

    // The standby gets a segment ahead, behind the other primary.
    follow(&standby, &mistaken).await;
    let [on_mistaken, on_primary] = [admin(mistaken.port).await, admin(primary.port).await];
    run(&on_mistaken, "SELECT pg_switch_wal()").await;
    let ahead = write_to(&mistaken, 50).await;
    let sound = Watcher::with_primary(&standby, &mistaken);
    sound.until_it_has(ahead).await;
    let old = Watcher::with_primary(&standby, &primary);
    old.until("a standby that is ahead", |status| {
        status.conditions.contains(Condition::FollowerAhead)
    })
    .await;

    // The primary reaches that segment, so it accepts the standby.
    let lost = write_to(&primary, 1).await;
    run(&on_primary, "SELECT pg_switch_wal()").await;
    write(&on_primary, 1).await;
    follow(&standby, &primary).await;
    let streams = "SELECT count(replay_lsn) = 1 FROM pg_stat_replication";
    wait_until_true(&on_primary, streams).await;

    // The standby disconnects when it reads a record of the other history. The pause holds it in
    // the moment before that.
    run(&on_standby, "SELECT pg_wal_replay_pause()").await;
    let is_paused = "SELECT pg_get_wal_replay_pause_state() = 'paused'";
    wait_until_true(&on_standby, is_paused).await;
    write(&on_primary, 500).await;
    for watcher in Watcher::with_each_source(&standby, &primary) {
        watcher.assert_lacks(lost).await;
    }
    old.assert_lacks(lost).await;
    let status = old.follower().status().unwrap();
    assert!(status.explain().contains("was ahead"), "{status}");
    drop((old, sound));
    end(standby);
    end(mistaken);

    // A rebuilt standby is proven without a write.
    let mut standby = start_standby(&primary);
    let [with_primary, by_primary, alone] = Watcher::with_each_source(&standby, &primary);
    with_primary.until_it_has(lost).await;
    by_primary.until_it_has(lost).await;

    let watchers = [with_primary, by_primary, alone];
    let written = write_to(&primary, 1).await;
    set(
        &admin(standby.port).await,
        "wal_retrieve_retry_interval",
        "100ms",
    )
    .await;
    for server in [&mut standby, &mut primary] {
        for watcher in &watchers {
            watcher.until_it_has(written).await;
        }
        server.stop(Signal::INT);
        for watcher in &watchers {
            watcher.until("the restart", FollowerStatus::is_stale).await;
        }
        server.restart();
    }
    for watcher in &watchers {
        watcher.until_it_has(written).await;
    }
    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_standby_that_follows_another_primary_is_not_proven_by_its_progress() {
    let first = start().await;
    let mistaken = start_streaming_standby(&first).await;
    let primary = start_streaming_standby(&first).await;
    let standby = start_standby(&mistaken);
    write(&admin(first.port).await, 1).await;
    end(first);
    for server in [&mistaken, &primary] {
        run(&admin(server.port).await, "SELECT pg_promote()").await;
    }
    let sound = Watcher::with_primary(&standby, &mistaken);
    let watcher = Watcher::with_primary(&standby, &primary);

    let lost = write_to(&primary, 1).await;
    sound.until_it_has(write_to(&mistaken, 1_000).await).await;
    watcher
        .until("a standby that is ahead", |status| {
            status.conditions.contains(Condition::FollowerAhead)
        })
        .await;

    // A subscriber that copies a table has such a sender, without a slot. It is not a standby.
    let mut subscriber = Command::new("psql")
        .args(["--host=127.0.0.1", "--username=postgres", "--no-psqlrc"])
        .arg(format!("--port={}", primary.port))
        .arg("--dbname=dbname=postgres replication=database")
        .env("PGPASSWORD", PASSWORD)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let has_sender = "SELECT count(*) = 1 FROM pg_stat_replication";
    wait_until_true(&admin(primary.port).await, has_sender).await;

    write_to(&primary, 3_000).await;
    watcher.assert_lacks(lost).await;
    let new = Watcher::with_primary(&standby, &primary);
    new.assert_lacks(lost).await;
    sound.until_it_has(write_to(&mistaken, 1).await).await;
    for watcher in [watcher, new] {
        let samples = watcher.follower().status().unwrap().samples;
        watcher
            .until("new samples", |status| status.samples > samples + 1)
            .await;
        watcher.assert_lacks(lost).await;
    }

    // This closes the input of `psql`.
    subscriber.wait().unwrap();
    for server in [standby, mistaken, primary] {
        end(server);
    }
}

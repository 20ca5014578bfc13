//! The lag of a real pair: as the primary sees it, and as the standby itself sees it.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use health_core::integration::extensions::{extension_metrics, extension_sections};
use health_core::{CheckStatus, Health};
use health_lag::{
    FollowerReading, LagMonitor, LagOptions, LagSource, PollState, Polling, Sample, SourceError,
};
use health_postgres::lag::{NamedBy, PostgresPrimary, PostgresSlots, PostgresStandby};
use health_testkit::harness::{WAIT_LIMIT, eventually, until};
use health_testkit::log::Log;
use health_testkit::postgres::{admin, admin_address, end, open, start, start_standby};
use health_testkit::server::{PASSWORD, Server, free_port};
use tokio::time::{Instant, timeout_at};
use tokio_postgres::Client;

use crate::{pools, run, set};

/// The default name of a standby.
pub(super) const STANDBY: &str = "walreceiver";
const SHORT: Duration = Duration::from_secs(2);

/// A source that a monitor polls in the background.
pub(super) struct WatchedSource {
    _health: Health,
    watch: Polling,
}

impl WatchedSource {
    pub(super) fn start(source: impl LagSource) -> Self {
        let health = Health::new();
        health.start().unwrap();
        let polling = LagMonitor::new(&health)
            .unwrap()
            .poll("test", source)
            .interval(Duration::from_millis(20))
            .timeout(Duration::from_secs(1))
            .start()
            .unwrap();
        Self {
            watch: polling.clone(),
            _health: health,
        }
    }

    /// Waits for a poll that began after this call and has the expected result.
    pub(super) async fn until(
        &mut self,
        what: &str,
        expected: impl Fn(&PollState) -> bool,
    ) -> Arc<PollState> {
        let end = Instant::now() + WAIT_LIMIT;
        // A poll may be running.
        self.watch.next().await.unwrap();
        let mut last = None;
        loop {
            let Ok(state) = timeout_at(end, self.watch.next()).await else {
                panic!("timed out waiting for {what}: {last:?}")
            };
            let state = state.unwrap();
            if expected(&state) {
                return state;
            }
            last = Some(state);
        }
    }

    /// Waits for an expected sample of a follower.
    pub(super) async fn sample(
        &mut self,
        follower: &str,
        what: &str,
        expected: impl Fn(&Sample) -> bool,
    ) -> Sample {
        let is_expected =
            |state: &PollState| sample(state, follower).is_some_and(|sample| expected(&sample));
        let state = self.until(what, is_expected).await;
        sample(&state, follower).unwrap()
    }

    pub(super) async fn caught_up(&mut self, follower: &str) -> Sample {
        let what = "a follower that has caught up";
        self.sample(follower, what, |sample| sample.behind() == 0)
            .await
    }

    /// Waits until a follower has no data for this reason.
    pub(super) async fn no_data(&mut self, follower: &str, reason: &str) {
        self.until(reason, |state| {
            let sample = reading(state, follower).map(|reading| &reading.sample);
            matches!(sample, Some(Err(error)) if error.message().contains(reason))
        })
        .await;
    }

    /// Waits until a poll fails for this reason.
    pub(super) async fn fails(&mut self, reason: &str) {
        self.until(reason, |state| {
            let error = state.error.as_ref();
            error.is_some_and(|error| error.message().contains(reason))
        })
        .await;
    }
}

pub(super) fn reading<'a>(state: &'a PollState, follower: &str) -> Option<&'a FollowerReading> {
    state.followers.get(follower)
}

pub(super) fn sample(state: &PollState, follower: &str) -> Option<Sample> {
    reading(state, follower)?.sample.as_ref().ok().copied()
}

/// Inserts rows to advance the write-ahead log.
pub(super) async fn write(client: &Client, rows: u32) {
    let sql = format!(
        "CREATE TABLE IF NOT EXISTS load (id int, text text); \
         INSERT INTO load SELECT id, repeat('x', 500) FROM generate_series(1, {rows}) id"
    );
    run(client, &sql).await;
}

/// Starts a standby, and writes to its primary. A standby learns the position of its primary with
/// the first record, which an idle primary writes only after 15 s.
pub(super) async fn start_streaming_standby(primary: &Server) -> Server {
    let on_primary = admin(primary.port).await;
    // The checkpoint of the backup would remove log that an earlier standby has yet to receive.
    set(&on_primary, "wal_keep_size", "256MB").await;
    let standby = start_standby(primary);
    write(&on_primary, 1).await;
    standby
}

pub(super) fn primary_source(server: &Server) -> PostgresPrimary {
    PostgresPrimary::connect(&admin_address(server.port), 1).unwrap()
}

pub(super) fn standby_source(server: &Server) -> PostgresStandby {
    PostgresStandby::connect(STANDBY, &admin_address(server.port)).unwrap()
}

#[tokio::test]
async fn primary_and_standby_report_the_same_lag() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (on_primary, on_standby) = (admin(primary.port).await, admin(standby.port).await);
    let mut both = [
        WatchedSource::start(primary_source(&primary)),
        WatchedSource::start(standby_source(&standby)),
    ];
    for polled in &mut both {
        let sample = polled.caught_up(STANDBY).await;
        assert_eq!((sample.epoch, sample.received), (1, Some(sample.leader)));
    }

    // While the primary is idle, the standby has caught up, also if the log ends with a file. The
    // next record will begin after the head of a page.
    run(&on_primary, "SELECT pg_switch_wal()").await;
    for polled in &mut both {
        polled
            .sample(STANDBY, "the end of the file", |sample| {
                sample.behind() == 0 && sample.leader % (16 << 20) == 0
            })
            .await;
    }
    let insert = "SELECT pg_current_wal_insert_lsn()::text";
    let insert: String = on_primary.query_one(insert, &[]).await.unwrap().get(0);
    assert!(insert.ends_with("000028"), "{insert}");

    // Received, but not applied.
    run(&on_standby, "SELECT pg_wal_replay_pause()").await;
    wait_until_true(
        &on_standby,
        "SELECT pg_get_wal_replay_pause_state() = 'paused'",
    )
    .await;
    write(&on_primary, 2_000).await;
    for polled in &mut both {
        polled
            .sample(STANDBY, "the lag", |sample| {
                sample.behind() > 1_000_000 && sample.received == Some(sample.leader)
            })
            .await;
    }
    let state = both[1].until("a poll", |state| state.error.is_none()).await;
    let remark = reading(&state, STANDBY).unwrap().remark.as_ref().unwrap();
    // A standby can pause itself, and resuming it then shuts it down. So there is no advice.
    assert_eq!(remark, "replay is paused");
    run(&on_standby, "SELECT pg_wal_replay_resume()").await;
    for polled in &mut both {
        polled.caught_up(STANDBY).await;
    }
    drop(both);
    end(standby);
    end(primary);
}

#[tokio::test]
async fn check_log_page_and_metrics_show_a_stalled_standby_and_a_wrong_port() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let on_standby = admin(standby.port).await;
    run(&on_standby, "SELECT pg_wal_replay_pause()").await;
    let is_paused = "SELECT pg_get_wal_replay_pause_state() = 'paused'";
    wait_until_true(&on_standby, is_paused).await;
    write(&admin(primary.port).await, 100).await;

    for (port, words, series) in [
        (
            primary.port,
            "stalled",
            ("health_lag_condition", "stalled", 1.0),
        ),
        (
            free_port(),
            "is not accepting connections",
            ("health_lag_source_up", "db1", 0.0),
        ),
    ] {
        let log = Log::default();
        let _capture = log.capture();
        let health = Health::new();
        let options = LagOptions::new().stalled(SHORT);
        let lag = LagMonitor::with_options(&health, options).unwrap();
        let source = PostgresPrimary::connect(&admin_address(port), 1).unwrap();
        lag.poll("db1", source).start().unwrap();
        drop(lag);
        health.start().unwrap();

        eventually(words, || {
            let check = health.check_state("lag").unwrap();
            let is_logged = log.lines_with("health_lag").concat().contains(words);
            (!is_logged || !check.message().contains(words)).then_some(check)
        })
        .await;
        let check = health.check_state("lag").unwrap();
        assert_eq!(check.status(), CheckStatus::Unhealthy);
        assert!(check.details().unwrap().get("lag").is_some());
        let row = &extension_sections(&health)["lag"][0].rows[0];
        assert!(row.message.contains(words), "{row:?}");
        let metrics = extension_metrics(&health);
        let has_series = metrics.iter().any(|metric| {
            let mut samples = metric.samples.iter();
            samples.any(|sample| {
                sample
                    .labels
                    .iter()
                    .any(|(_, label)| (metric.name, &**label, sample.value) == series)
            })
        });
        assert!(has_series, "{metrics:?}");
        health.stop().await;
    }
    end(standby);
    end(primary);
}

/// Delays the replay of all later writes.
pub(super) async fn delay_replay(standby: &Server, delay: &str) {
    let client = admin(standby.port).await;
    set(&client, "recovery_min_apply_delay", delay).await;
    let is_set = "SELECT current_setting('recovery_min_apply_delay') <> '0'";
    wait_until_true(&client, is_set).await;

    // The server signals its sessions before the process that replays. It accepts the next
    // connection only after it has signalled them all.
    admin(standby.port).await;
}

/// Waits until a query answers with `true`.
pub(super) async fn wait_until_true(client: &Client, sql: &str) {
    let end = Instant::now() + WAIT_LIMIT;
    while !client.query_one(sql, &[]).await.unwrap().get::<_, bool>(0) {
        assert!(Instant::now() < end, "timed out waiting for {sql}");
    }
}

/// Each source works through a client and the pools of a service, and needs `pg_monitor`.
#[tokio::test]
async fn connections_and_privileges() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let on_primary = admin(primary.port).await;
    run(
        &on_primary,
        "SELECT pg_create_physical_replication_slot('kept', true)",
    )
    .await;
    WatchedSource::start(primary_source(&primary))
        .caught_up(STANDBY)
        .await;
    WatchedSource::start(standby_source(&standby))
        .caught_up(STANDBY)
        .await;

    let at = |server: &Server| health_testkit::postgres::address("app", server.port);
    for is_granted in [false, true] {
        if is_granted {
            run(&on_primary, "GRANT pg_monitor TO app").await;
            // The standby has the privilege as soon as it has applied the change.
            WatchedSource::start(primary_source(&primary))
                .caught_up(STANDBY)
                .await;
        }
        for (on_primary, on_standby) in pools(&at(&primary), 1)
            .into_iter()
            .zip(pools(&at(&standby), 1))
        {
            for sample in [
                poll_once(PostgresPrimary::new(on_primary, 1)).await,
                poll_once(PostgresStandby::new("s", on_standby)).await,
            ] {
                match sample {
                    Ok(_) => assert!(is_granted),
                    Err(error) => {
                        let is_hidden = error.message().contains("GRANT pg_monitor to the user");
                        assert!(is_hidden && error.is_permanent() && !is_granted, "{error}");
                    }
                }
            }
        }
    }
    let client = open(&at(&primary)).await.unwrap();
    let readings = PostgresSlots::new(client, 1).poll().await.unwrap();
    assert_eq!(readings.followers()[0].follower, "kept");
    end(standby);
    end(primary);
}

/// The sample of the first follower.
async fn poll_once(source: impl LagSource) -> Result<Sample, SourceError> {
    let readings = source.poll().await?;
    readings.followers()[0].sample.clone()
}

#[tokio::test]
async fn a_standby_that_ends_or_hangs_has_no_data_until_it_returns() {
    let primary = start().await;
    let mut standby = start_streaming_standby(&primary).await;
    let on_primary = admin(primary.port).await;
    let mut from_primary = WatchedSource::start(primary_source(&primary).max_silence(SHORT));
    let mut from_standby = WatchedSource::start(standby_source(&standby));
    // How often the standby replies while the primary is idle.
    let on_standby = admin(standby.port).await;
    run(
        &on_standby,
        "ALTER SYSTEM SET wal_receiver_status_interval = '1s'",
    )
    .await;
    run(&on_standby, "SELECT pg_reload_conf()").await;
    from_primary.caught_up(STANDBY).await;
    from_standby.caught_up(STANDBY).await;

    standby.kill();
    from_primary
        .until("the loss", |state| state.missing == 1)
        .await;
    from_standby.fails("is not accepting connections").await;
    // The position of the leader is still known.
    let state = from_primary
        .until("a poll", |state| state.error.is_none())
        .await;
    assert!(state.leader_position.unwrap() > 0);
    standby.restart();
    from_primary.caught_up(STANDBY).await;
    from_standby.caught_up(STANDBY).await;

    // The primary still counts it as connected.
    standby.suspend();
    write(&on_primary, 100).await;
    from_primary
        .no_data(STANDBY, "the standby has not replied for more than 2 s")
        .await;
    from_standby.fails("did not respond within 1 s").await;
    standby.resume();
    from_primary.caught_up(STANDBY).await;
    from_standby.caught_up(STANDBY).await;
    drop((from_primary, from_standby));
    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_failover_begins_another_epoch() {
    let mut primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let mut old = WatchedSource::start(primary_source(&primary));
    let mut follower = WatchedSource::start(standby_source(&standby).max_silence(SHORT));
    let mut new = WatchedSource::start(primary_source(&standby).named_by(NamedBy::Slot));
    let before = old.caught_up(STANDBY).await;
    follower.caught_up(STANDBY).await;
    new.fails("is a standby where a primary is expected").await;

    // A standby whose primary is silent must not count as caught up.
    primary.suspend();
    follower
        .no_data(STANDBY, "has had no message from its primary")
        .await;
    // The children of a suspended server would not end with it.
    primary.resume();
    primary.kill();
    old.fails("is not accepting connections").await;
    follower
        .no_data(STANDBY, "is not connected to its primary")
        .await;

    let on_standby = admin(standby.port).await;
    run(&on_standby, "SELECT pg_promote()").await;
    follower
        .no_data(STANDBY, "is a primary where a standby is expected")
        .await;
    let state = new
        .until("the new timeline", |state| state.epoch == Some(2))
        .await;
    assert!(state.leader_position.unwrap() >= before.leader);

    // A standby of the new primary, by the name of its slot.
    let second = start_streaming_standby(&standby).await;
    let on_second = admin(second.port).await;
    run(
        &on_standby,
        "SELECT pg_create_physical_replication_slot('second')",
    )
    .await;
    run(&on_second, "ALTER SYSTEM SET primary_slot_name = 'second'").await;
    run(&on_second, "SELECT pg_reload_conf()").await;
    write(&on_standby, 10).await;
    assert_eq!(new.caught_up("second").await.epoch, 2);
    let mut follower = WatchedSource::start(standby_source(&second));
    assert_eq!(follower.caught_up(STANDBY).await.epoch, 2);
    drop((old, new, follower));
    end(second);
    end(standby);
}

#[tokio::test]
async fn receivers_that_apply_nothing_are_left_out() {
    let primary = start().await;
    let on_primary = admin(primary.port).await;
    let standby = start_streaming_standby(&primary).await;
    let directory = tempfile::tempdir().unwrap();
    let mut receiver = Command::new("pg_receivewal")
        .args(["--host=127.0.0.1", "--username=postgres", "--no-loop"])
        .arg(format!("--port={}", primary.port))
        .arg(format!("--directory={}", directory.path().display()))
        .env("PGPASSWORD", PASSWORD)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let is_connected = "SELECT count(*) > 0 FROM pg_stat_replication \
                        WHERE application_name = 'pg_receivewal' AND state = 'streaming'";
    wait_until_true(&on_primary, is_connected).await;
    let mut polled = WatchedSource::start(primary_source(&primary));
    polled.caught_up(STANDBY).await;
    let state = polled.until("a poll", |state| state.error.is_none()).await;
    assert!(state.followers.keys().eq([STANDBY]), "{state:?}");
    drop(polled);
    receiver.kill().unwrap();
    until("the end of the receiver", || {
        receiver.try_wait().unwrap().is_some()
    });
    end(standby);
    end(primary);
}

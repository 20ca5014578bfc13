//! Situations that operators report, from real servers to the monitor's check.

use std::assert_matches;
use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use health_core::CheckStatus::{self, Degraded, Healthy, Unhealthy};
use health_core::{CheckExt, Health, Probe};
use health_lag::{
    AlertKind, Evidence, FollowerStatus, LagMonitor, LagOptions, LagSource, Level, Polling,
};
use health_postgres::ConnectionSource;
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby, write_position};
use health_testkit::harness::{WAIT_LIMIT, eventually, run_command};
use health_testkit::lag::Routed;
use health_testkit::postgres::{admin, admin_address, end, start, start_standby};
use health_testkit::proxy::Proxy;
use health_testkit::server::{PASSWORD, Server};
use rustix::process::Signal;
use tokio::time::{Instant, sleep};

use crate::lag::{
    STANDBY, delay_replay, primary_source, standby_source, start_streaming_standby,
    wait_until_true, write,
};
use crate::{run, set};

const INTERVAL: Duration = Duration::from_millis(50);
const CRITICAL: Duration = Duration::from_secs(1);

/// A node that polls one source, with short limits.
struct Node {
    health: Health,
    monitor: LagMonitor,
    polls: Polling,
}

impl Node {
    fn start(source: impl LagSource) -> Self {
        Self::with(source, LagOptions::default())
    }

    fn with(source: impl LagSource, options: LagOptions) -> Self {
        let health = Health::new();
        let short = LagOptions::new()
            .warning(CRITICAL / 2)
            .critical(CRITICAL)
            .stalled(CRITICAL)
            .silence(CRITICAL);
        let monitor = LagMonitor::with_options(&health, options.or(short)).unwrap();

        let poller = monitor.poll("db", source).interval(INTERVAL);
        let polls = poller.start().unwrap();
        health.start().unwrap();
        Self {
            health,
            monitor,
            polls,
        }
    }

    /// Adds a source of the same leader.
    fn and(self, source: impl LagSource) -> Self {
        let poller = self.monitor.poll("db", source).interval(INTERVAL);
        poller.start().unwrap();
        self
    }

    /// Waits for a result of the check.
    async fn reports(&self, status: CheckStatus, words: &str) {
        let deadline = Instant::now() + WAIT_LIMIT;
        loop {
            let check = self.health.run_now("lag").await.unwrap();
            if check.status() == status && check.message().contains(words) {
                return;
            }
            assert!(
                Instant::now() < deadline,
                "not {status:?}, {words}: {check:?}"
            );
            sleep(INTERVAL).await;
        }
    }

    /// Waits for a status of any follower.
    async fn until(&self, what: &str, expected: impl Fn(&FollowerStatus) -> bool) {
        eventually(what, || {
            Some(self.monitor.statuses()).filter(|all| !all.iter().any(&expected))
        })
        .await;
    }

    async fn first_status(mut self) -> FollowerStatus {
        self.polls.next().await;
        self.monitor.statuses().remove(0)
    }
}

fn pair(standby: &Server, primary: &Server) -> PostgresStandby {
    standby_source(standby)
        .primary(ConnectionSource::connect(&admin_address(primary.port)).unwrap())
}

async fn assert_critical_at_first_poll(alone: PostgresStandby) {
    let status = Node::start(alone).first_status().await;
    assert_eq!(
        (status.level, status.evidence),
        (Level::Critical, Some(Evidence::Unprovable)),
        "{status}"
    );
}

/// A source whose paused standby resumes after each query, and replays until a lock blocks it.
async fn resuming_source(standby: &Server) -> PostgresStandby {
    let client = Arc::new(admin(standby.port).await);
    let source = ConnectionSource::from_fn(client, |client, sql| async move {
        let rows = client.query(&sql, &[]).await?;
        run(&client, "SELECT pg_wal_replay_resume()").await;
        let is_blocked = "SELECT count(*) = 1 FROM pg_stat_activity \
            WHERE backend_type = 'startup' AND wait_event = 'relation'";
        wait_until_true(&client, is_blocked).await;
        Ok(rows.iter().map(|row| row.get(0)).collect())
    });
    PostgresStandby::new(STANDBY, source)
}

/// Whether a new node that serves from the follower is ready after the first poll.
async fn is_ready_at_first_poll(source: impl LagSource, options: LagOptions) -> bool {
    let health = Health::new();
    let short = LagOptions::new().warning(CRITICAL / 2).critical(CRITICAL);
    let monitor = LagMonitor::with_check(&health, options.or(short), CheckExt::critical).unwrap();
    let mut polls = monitor.poll("db", source).start().unwrap();
    health.start().unwrap();

    polls.next().await;
    // The first call may join a run that began before the poll had ended.
    for _ in 0..2 {
        health.run_now("lag").await.unwrap();
    }
    health.verdict(Probe::Ready).passing
}

/// Limits for one follower that no lag in a test reaches.
fn lenient(follower: &str, critical_backlog: Option<u64>) -> LagOptions {
    let mut limits = LagOptions::new()
        .warning(CRITICAL * 4_000)
        .critical(CRITICAL * 5_000);
    if let Some(size) = critical_backlog {
        limits = limits.critical_backlog(size);
    }
    LagOptions::new().for_follower(follower, limits)
}

/// Connects a standby to this port, under this name.
async fn follow(standby: &Server, port: u16, name: &str) {
    let conninfo = format!(
        "host=127.0.0.1 port={port} user=postgres password={PASSWORD} application_name={name}"
    );
    set(&admin(standby.port).await, "primary_conninfo", &conninfo).await;
    let streams = format!(
        "SELECT array_agg(application_name || state) IS NOT DISTINCT FROM '{{{name}streaming}}' FROM pg_stat_replication"
    );
    wait_until_true(&admin(port).await, &streams).await;
}

#[tokio::test]
async fn a_standby_alone_proves_nothing_but_notices_a_slow_link() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (link, port) = Proxy::start(primary.port, Duration::ZERO);
    follow(&standby, port, "far").await;
    let node = Node::start(standby_source(&standby));
    node.reports(Healthy, "unproven").await;
    assert!(!node.monitor.statuses()[0].is_proven());

    link.set_slow(true);
    let on_primary = admin(primary.port).await;
    let writes = async {
        loop {
            write(&on_primary, 14).await;
            sleep(INTERVAL).await;
        }
    };
    let recovers = async {
        node.until("a lag with nothing to apply", |status| {
            status.level == Level::Critical && status.behind == Some(0)
        })
        .await;
        link.set_slow(false);
        node.reports(Healthy, "unproven").await;
    };
    tokio::select! { () = writes => {}, () = recovers => {} }

    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_cascade_is_compared_with_its_primary() {
    let primary = start().await;
    let middle = start_streaming_standby(&primary).await;
    let on_middle = admin(middle.port).await;
    let leaf = start_standby(&middle);
    let [middle_node, leaf_node] =
        [&middle, &leaf].map(|standby| Node::start(pair(standby, &primary)));
    leaf_node.reports(Healthy, "caught up").await;

    set(&on_middle, "primary_conninfo", "").await;
    middle_node.reports(Unhealthy, "is not connected").await;
    write(&admin(primary.port).await, 1).await;
    leaf_node
        .until("the lag", |status| {
            status.level == Level::Critical && status.is_proven()
        })
        .await;

    Node::start(pair(&leaf, &middle))
        .reports(Unhealthy, "where a primary is expected")
        .await;
    [leaf, middle, primary].into_iter().for_each(end);
}

#[tokio::test]
async fn the_middle_server_of_a_cascade_names_the_source_for_its_leaves() {
    let primary = start().await;
    let middle = start_streaming_standby(&primary).await;
    // A standby streams before it accepts logins.
    Node::start(primary_source(&middle))
        .reports(Unhealthy, "primary is expected")
        .await;
    let source = primary_source(&middle);
    let error = source.poll().await.unwrap_err();
    assert!(error.message().ends_with("primary is expected"), "{error}");

    let leaf = start_standby(&middle);
    Node::start(source)
        .reports(Unhealthy, "one `PostgresStandby` for each leaf")
        .await;
    [leaf, middle, primary].into_iter().for_each(end);
}

#[tokio::test]
async fn paused_replay_is_named_and_an_old_lag_is_critical_at_the_first_poll() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (on_primary, on_standby) = (admin(primary.port).await, admin(standby.port).await);
    set(&on_standby, "wal_receiver_status_interval", "1s").await;
    set(&on_standby, "max_standby_streaming_delay", "-1").await;

    let node = Node::start(pair(&standby, &primary));
    node.reports(Healthy, "caught up").await;
    let alone = standby_source(&standby);
    alone.poll().await.unwrap();

    // The idle time before a write does not count as lag.
    sleep(CRITICAL).await;
    let paused = Instant::now();
    run(&on_standby, "SELECT pg_wal_replay_pause()").await;
    node.reports(Unhealthy, "replay is paused").await;

    let before = Instant::now();
    write(&on_primary, 1).await;
    node.until("the write", |status| {
        status.behind > Some(0) && status.not_received == Some(0)
    })
    .await;
    let sample = alone.poll().await.unwrap().followers()[0].sample.clone();
    let sample = sample.unwrap();
    assert!(sample.reported_lag <= Some(before.elapsed()));
    assert!(sample.min_age <= before.elapsed());
    for node in [
        Node::start(primary_source(&primary)),
        Node::start(pair(&standby, &primary)),
        Node::start(standby_source(&standby)),
    ] {
        let status = node.first_status().await;
        assert!(status.lag_duration() <= Some(paused.elapsed()), "{status}");
    }

    wait_until_true(
        &on_primary,
        "SELECT count(*) = 1 FROM pg_stat_replication WHERE replay_lag > '1s'",
    )
    .await;

    // Behind an idle primary, the last announcement dates the backlog. A running primary also
    // writes records by itself.
    primary.suspend();
    let is_old = "SELECT clock_timestamp() - latest_end_time \
        - (last_msg_receipt_time - last_msg_send_time) > '1s' FROM pg_stat_wal_receiver";
    wait_until_true(&on_standby, is_old).await;
    assert_critical_at_first_poll(standby_source(&standby)).await;
    primary.resume();

    run(&on_primary, "TRUNCATE load").await;
    for node in [
        Node::start(primary_source(&primary)),
        Node::start(pair(&standby, &primary)),
    ] {
        let status = node.first_status().await;
        assert_eq!(
            (status.level, status.evidence),
            (Level::Critical, Some(Evidence::Reported))
        );
    }

    // Behind a busy primary, the commits that the standby replays show its lag.
    run(&on_standby, "BEGIN; SELECT FROM load").await;
    assert_critical_at_first_poll(resuming_source(&standby).await).await;

    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_delayed_standby_is_healthy_within_its_limits_and_a_blocked_one_says_why() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (on_primary, on_standby) = (admin(primary.port).await, admin(standby.port).await);
    let strict = Node::start(pair(&standby, &primary));
    let with_limits = || Node::with(pair(&standby, &primary), lenient(STANDBY, None));
    strict.reports(Healthy, "caught up").await;

    run(&on_standby, "BEGIN; SELECT FROM load").await;
    run(&on_primary, "TRUNCATE load").await;
    strict
        .reports(Unhealthy, "a query on the standby blocks replay")
        .await;
    run(&on_standby, "COMMIT").await;

    delay_replay(&standby, "1h").await;
    let early = with_limits();
    early.reports(Healthy, STANDBY).await;

    write(&on_primary, 1).await;
    early
        .until("a standstill", |status| {
            status.no_progress > Some(CRITICAL + INTERVAL)
        })
        .await;
    strict.reports(Unhealthy, "replay is delayed").await;
    for node in [early, with_limits()] {
        node.reports(Healthy, "replay is delayed").await;
    }

    // The newest log is young, and no commit is replayed, so the standby cannot date its backlog.
    for (options, is_ready) in [(LagOptions::new(), false), (lenient(STANDBY, None), true)] {
        for source in [pair(&standby, &primary), standby_source(&standby)] {
            write(&on_primary, 1).await;
            let actual = is_ready_at_first_poll(source, options.clone()).await;
            assert_eq!(actual, is_ready);
        }
    }

    end(standby);
    end(primary);
}

#[tokio::test]
async fn an_open_transaction_is_no_lag_and_a_slot_has_a_limit_in_bytes() {
    let mut primary = start().await;
    set(&admin(primary.port).await, "wal_level", "logical").await;
    primary.kill();
    primary.restart();

    let (on_primary, writer) = (admin(primary.port).await, admin(primary.port).await);
    let standby = start_streaming_standby(&primary).await;
    drop(admin(standby.port).await);
    run(
        &on_primary,
        "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')",
    )
    .await;

    let slots = || PostgresSlots::connect(&admin_address(primary.port), 1).unwrap();
    let sources: [&dyn LagSource; 4] = [
        &primary_source(&primary),
        &pair(&standby, &primary),
        &standby_source(&standby),
        &slots(),
    ];
    Node::start(primary_source(&primary))
        .reports(Healthy, "caught up")
        .await;

    run(&writer, "BEGIN").await;
    let consume = "SELECT pg_replication_slot_advance('feed', replay_lsn) \
                   FROM pg_stat_replication, pg_replication_slots WHERE replay_lsn > confirmed_flush_lsn";
    let deadline = Instant::now() + WAIT_LIMIT;
    for source in sources {
        // Until the WAL writer has flushed the start of a record.
        loop {
            run(&on_primary, consume).await;
            let sample = source.poll().await.unwrap().followers()[0]
                .sample
                .clone()
                .unwrap();
            if sample.applied < sample.leader && sample.behind() == 0 {
                break;
            }
            assert!(Instant::now() < deadline, "{sample:?}");
            if sample.applied == sample.leader {
                write(&writer, 200).await;
            }
            sleep(INTERVAL * 5).await;
        }
    }

    write(&writer, 200).await;
    run(&writer, "COMMIT").await;
    Node::with(slots(), lenient("feed", Some(100_000)))
        .reports(Unhealthy, "limit 100000 (the slot has no consumer")
        .await;

    run(
        &on_primary,
        "SELECT pg_create_logical_replication_slot('subscription', 'pgoutput')",
    )
    .await;
    Node::with(slots(), lenient("feed", None))
        .reports(Unhealthy, "subscription: stopped")
        .await;

    end(standby);
    end(primary);
}

#[tokio::test]
async fn an_old_and_a_new_monitor_agree_after_a_replacement_a_death_and_a_failover() {
    let primary = start().await;
    let retired = start_streaming_standby(&primary).await;
    follow(&retired, primary.port, "retired").await;
    // The other standbys share one name.
    let successor = start_streaming_standby(&primary).await;
    let connected = async |server: &Server, count: u8| {
        let sql = format!("SELECT count(replay_lsn) = {count} FROM pg_stat_replication");
        wait_until_true(&admin(server.port).await, &sql).await;
    };
    connected(&primary, 2).await;

    let hosts = format!(
        "host=127.0.0.1,127.0.0.1 port={},{} user=postgres password={PASSWORD}",
        primary.port, successor.port
    );
    let node = || Node::start(PostgresPrimary::connect(&hosts, 2).unwrap());
    let old = node();

    let both_report = async |status, words| {
        for node in [&old, &node()] {
            node.reports(status, words).await;
            let is_healthy = status == Healthy;
            let timeout = if is_healthy { WAIT_LIMIT } else { CRITICAL };
            let mut throttle = node.monitor.throttle(2 * CRITICAL).timeout(timeout);
            let result = throttle.ready().await;
            assert_eq!(result.is_ok(), is_healthy, "{result:?}");
        }
    };

    let alerts = || {
        let alerts = old.monitor.alerts().into_iter();
        let alerts = alerts.filter(|alert| alert.kind == AlertKind::TooFewFollowers);
        alerts
            .map(|alert| alert.message.clone())
            .collect::<Vec<_>>()
    };
    both_report(Healthy, "caught up").await;

    let mut replacement = start_streaming_standby(&primary).await;
    connected(&primary, 3).await;
    end(retired);
    eventually("the departure", || old.monitor.follower("retired")).await;
    both_report(Healthy, "caught up").await;
    assert_eq!(alerts(), [""; 0]);

    replacement.kill();
    both_report(Unhealthy, "1 of 2 required").await;
    let alert = "1 of 2 required; walreceiver is gone";
    assert_matches!(&alerts()[..], [only] if only.contains(alert),
        "{:?}",
        alerts()
    );

    replacement.restart();
    write(&admin(primary.port).await, 1).await;
    both_report(Healthy, "caught up").await;

    // The replacement does not follow the new primary.
    end(primary);
    run(&admin(successor.port).await, "SELECT pg_promote()").await;
    let first = start_streaming_standby(&successor).await;
    connected(&successor, 1).await;
    eventually("the new primary", || {
        Some(old.polls.state()).filter(|state| state.epoch != Some(2))
    })
    .await;
    both_report(Unhealthy, "1 of 2 required").await;

    let second = start_streaming_standby(&successor).await;
    both_report(Healthy, "caught up").await;
    for server in [replacement, first, second, successor] {
        end(server);
    }
}

#[tokio::test]
async fn a_standby_counts_as_promoted_only_if_it_is_the_primary_of_its_source() {
    const FAULT: &str = "where a standby is expected";
    const NO_REPLICA: &str = "walreceiver: its address leads to the primary";
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let hosts = format!(
        "host=127.0.0.1,127.0.0.1 port={},{} user=postgres password={PASSWORD}",
        primary.port, standby.port
    );
    let with_hosts = || {
        let source = standby_source(&standby);
        Node::start(source.primary(ConnectionSource::connect(&hosts).unwrap()))
    };

    let (old, old_fixed) = (with_hosts(), Node::start(pair(&standby, &primary)));
    for node in [&old, &old_fixed] {
        node.reports(Healthy, "caught up").await;
    }

    let only = Node::start(pair(&primary, &primary));
    only.reports(Degraded, NO_REPLICA).await;
    let other = PostgresStandby::connect("other", &admin_address(standby.port)).unwrap();
    only.and(other).reports(Healthy, "other: ").await;

    // Both servers take writes.
    run(&admin(standby.port).await, "SELECT pg_promote()").await;
    for node in [&old, &with_hosts()] {
        node.reports(Unhealthy, FAULT).await;
    }

    let new_fixed = pair(&standby, &primary);
    end(primary);
    for node in [old, with_hosts()] {
        node.reports(Degraded, NO_REPLICA).await;
    }
    for node in [
        old_fixed,
        Node::start(new_fixed),
        Node::start(standby_source(&standby)),
    ] {
        node.reports(Unhealthy, FAULT).await;
    }
    end(standby);
}

#[tokio::test]
async fn a_standby_is_ahead_of_a_restored_primary_but_not_after_replay_from_an_archive() {
    let mut primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (on_primary, on_standby) = (admin(primary.port).await, admin(standby.port).await);
    set(&on_standby, "wal_retrieve_retry_interval", "100ms").await;
    let data = primary.directory().join("data");
    let backup = primary.directory().join("backup");
    let port = primary.port;
    let wait_for_write = async |node: &Node, limit| {
        let source = ConnectionSource::connect(&admin_address(port)).unwrap();
        let position = write_position(source).await.unwrap();
        let follower = node.monitor.follower(STANDBY).unwrap();
        follower.wait_for(position, limit).await
    };
    let patient = || {
        let options = LagOptions::new().silence(WAIT_LIMIT).stalled(WAIT_LIMIT);
        Node::with(standby_source(&standby), options)
    };
    let node = patient();
    node.reports(Healthy, "unproven").await;

    // The standby reconnects at the start of a file, so the idle primary sends nothing.
    set(&on_standby, "primary_conninfo", "").await;
    let has_left = "SELECT count(*) = 0 FROM pg_stat_wal_receiver";
    wait_until_true(&on_standby, has_left).await;
    write(&on_primary, 1).await;
    let switch = "SELECT pg_switch_wal()::text";
    let end_of_file: String = on_primary.query_one(switch, &[]).await.unwrap().get(0);
    let restore = format!("cp {}/pg_wal/%f %p", data.display());
    set(&on_standby, "restore_command", &restore).await;
    let has_restored = format!("SELECT pg_last_wal_replay_lsn() >= '{end_of_file}'");
    wait_until_true(&on_standby, &has_restored).await;
    set(&on_standby, "restore_command", "").await;
    follow(&standby, port, STANDBY).await;
    node.reports(Healthy, "unproven").await;
    let alerts = node.monitor.alerts();
    let mut kinds = alerts.iter().map(|alert| alert.kind);
    assert!(kinds.all(|kind| kind != AlertKind::FollowerAhead));
    write(&on_primary, 1).await;
    wait_for_write(&node, WAIT_LIMIT).await.unwrap();

    primary.stop(Signal::INT);
    run_command(Command::new("cp").arg("-a").arg(&data).arg(&backup));
    primary.restart();
    write(&admin(port).await, 2_000).await;
    let old = patient();
    old.reports(Healthy, "unproven").await;
    wait_for_write(&old, WAIT_LIMIT).await.unwrap();

    primary.stop(Signal::INT);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&backup, &data).unwrap();
    primary.restart();
    write(&admin(port).await, 1).await;
    for node in [old, patient(), Node::start(pair(&standby, &primary))] {
        node.reports(Unhealthy, "ahead of its leader").await;
        assert!(wait_for_write(&node, INTERVAL).await.is_err());
    }

    end(standby);
    end(primary);
}

#[tokio::test]
async fn a_standby_and_its_slot_of_the_same_name_are_two_followers() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let (on_primary, on_standby) = (admin(primary.port).await, admin(standby.port).await);
    let slot = format!("SELECT pg_create_physical_replication_slot('{STANDBY}', true)");
    run(&on_primary, &slot).await;
    set(&on_standby, "primary_slot_name", STANDBY).await;
    wait_until_true(&on_primary, "SELECT active FROM pg_replication_slots").await;
    write(&on_primary, 1).await;

    let slots = || PostgresSlots::connect(&admin_address(primary.port), 1).unwrap();
    let by_primary = Node::start(primary_source(&primary)).and(slots());
    let by_standby = Node::start(slots()).and(pair(&standby, &primary));
    for node in [&by_primary, &by_standby] {
        node.reports(Healthy, STANDBY).await;
    }

    // The slot keeps advancing, because the standby still receives the log.
    run(&on_standby, "SELECT pg_wal_replay_pause()").await;
    let is_paused = "SELECT pg_get_wal_replay_pause_state() = 'paused'";
    wait_until_true(&on_standby, is_paused).await;
    write(&on_primary, 1).await;
    for (node, slot) in [(by_primary, "walreceiver:2"), (by_standby, "walreceiver:1")] {
        eventually("a critical standby beside a current slot", || {
            let statuses = node.monitor.statuses();
            let levels = statuses
                .iter()
                .map(|status| (&*status.follower, status.level));
            let is_expected = levels.eq([(STANDBY, Level::Critical), (slot, Level::Normal)]);
            (!is_expected).then_some(statuses)
        })
        .await;
    }

    end(standby);
    end(primary);
}

#[tokio::test]
async fn reads_are_not_routed_to_a_standby_that_lacks_an_older_write() {
    let primary = start().await;
    let standby = start_streaming_standby(&primary).await;
    let writer = admin(primary.port).await;
    let by_standby = Routed::start(STANDBY, pair(&standby, &primary));
    let by_primary = Routed::start(STANDBY, primary_source(&primary));

    write(&writer, 1).await;
    tokio::join!(by_standby.listed(), by_primary.listed());

    // A delay, unlike a pause, does not mark the standby as stopped.
    delay_replay(&standby, "1h").await;
    write(&writer, 1).await;
    tokio::join!(
        by_standby.assert_lacks_write(),
        by_primary.assert_lacks_write()
    );

    end(standby);
    end(primary);
}

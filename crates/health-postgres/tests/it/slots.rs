//! Replication slots: one that is consumed, one without a consumer, one that loses its log, one
//! whose copy fails, one that is read periodically.

mod backlog;
mod subscribers;
mod subscriptions;

use std::time::Duration;

use health_core::Health;
use health_lag::{FollowerStatus, Guarantee, LagMonitor, LagOptions, LagSource, Sample};
use health_postgres::ConnectionSource;
use health_postgres::lag::PostgresSlots;
use health_testkit::harness::{WAIT_LIMIT, eventually, until_async};
use health_testkit::lag::{Pager, Polled};
use health_testkit::postgres::{address, admin, admin_address, end, read_slot, start};
use health_testkit::server::Server;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_postgres::Client;

use crate::lag::{WatchedSource, reading, sample, write};
use crate::{run, set};

pub(crate) async fn start_with_logical_log() -> Server {
    let mut server = start().await;
    let logical = "ALTER SYSTEM SET wal_level = 'logical'";
    run(&admin(server.port).await, logical).await;
    server.kill();
    server.restart();
    server
}

fn is_copying(sample: &Sample) -> bool {
    matches!(sample.guarantee, Guarantee::Copying(_))
}

/// Limits that no lag of a test reaches.
fn out_of_reach() -> LagOptions {
    LagOptions::new()
        .warning(Duration::from_mins(10))
        .critical(Duration::from_mins(20))
        .silence(WAIT_LIMIT)
}

/// A monitor of one source.
struct Watched {
    _health: Health,
    monitor: LagMonitor,
}

impl Watched {
    fn start(source: PostgresSlots, options: LagOptions) -> Self {
        let health = Health::new();
        let monitor = LagMonitor::with_options(&health, options).unwrap();
        let poller = monitor.poll("db1", source);
        poller.interval(Duration::from_millis(200)).start().unwrap();
        health.start().unwrap();
        Self {
            _health: health,
            monitor,
        }
    }

    /// Waits until `slot` has a sample, and its status is as expected.
    async fn until(
        &self,
        slot: &str,
        expected: impl Fn(&FollowerStatus) -> bool,
    ) -> FollowerStatus {
        let mut found = None;
        eventually(slot, || {
            let status = self.monitor.follower(slot).and_then(|slot| slot.status());
            found = status.filter(|status| status.samples > 0 && expected(status));
            found.is_none().then(|| self.monitor.statuses())
        })
        .await;
        found.unwrap()
    }

    /// The messages of the alerts for `slot`.
    fn alerts(&self, slot: &str) -> Vec<String> {
        let alerts = self.monitor.alerts();
        let of_slot = alerts.iter().filter(|alert| &*alert.follower == slot);
        of_slot.map(|alert| alert.message.clone()).collect()
    }
}

/// A publisher and a subscriber, each with the client of a superuser.
struct Pair {
    publisher: Server,
    subscriber: Server,
    on_publisher: Client,
    on_subscriber: Client,
}

impl Pair {
    async fn start() -> Self {
        let publisher = start_with_logical_log().await;
        let mut subscriber = start().await;
        let on_subscriber = admin(subscriber.port).await;
        for (name, value) in [
            ("wal_retrieve_retry_interval", "500ms"),
            ("max_logical_replication_workers", "10"),
            ("max_worker_processes", "12"),
        ] {
            set(&on_subscriber, name, value).await;
        }
        subscriber.kill();
        subscriber.restart();

        Self {
            on_publisher: admin(publisher.port).await,
            on_subscriber: admin(subscriber.port).await,
            publisher,
            subscriber,
        }
    }

    fn slots(&self, slots: usize) -> PostgresSlots {
        PostgresSlots::connect(&admin_address(self.publisher.port), slots).unwrap()
    }

    /// A source that reads the subscriber of `slot` as a user without privileges.
    fn with_subscriber(&self, slot: &str) -> PostgresSlots {
        let address = address("app", self.subscriber.port).replace("/service", "/postgres");
        let subscriber = ConnectionSource::connect(&address).unwrap();
        self.slots(1).subscriber(slot, subscriber)
    }

    /// Creates a table on both servers, with 100 rows on the publisher.
    async fn create_table(&self, table: &str) {
        let create = format!("CREATE TABLE {table} (id int PRIMARY KEY)");
        let insert = format!("INSERT INTO {table} SELECT generate_series(1, 100)");
        run(&self.on_subscriber, &create).await;
        run(&self.on_publisher, &format!("{create}; {insert}")).await;
    }

    /// Creates a table, and a publication of the same name.
    async fn publish(&self, table: &str) {
        self.create_table(table).await;
        let publish = format!("CREATE PUBLICATION {table} FOR TABLE {table}");
        run(&self.on_publisher, &publish).await;
    }

    /// The statement that creates a subscription.
    fn subscription(&self, name: &str, publications: &str) -> String {
        let address = admin_address(self.publisher.port);
        format!("CREATE SUBSCRIPTION {name} CONNECTION '{address}' PUBLICATION {publications}")
    }

    async fn subscribe(&self, name: &str, publications: &str) {
        let subscribe = self.subscription(name, publications);
        run(&self.on_subscriber, &subscribe).await;
    }

    async fn copied_rows(&self, table: &str) -> u64 {
        let rows = format!("SELECT FROM {table}");
        self.on_subscriber.execute(&rows, &[]).await.unwrap()
    }

    fn end(self) {
        end(self.subscriber);
        end(self.publisher);
    }
}

#[tokio::test]
async fn a_subscription_is_degraded_until_it_has_copied_its_tables() {
    let publisher = start_with_logical_log().await;
    let subscriber = start().await;
    let on_publisher = admin(publisher.port).await;
    let on_subscriber = admin(subscriber.port).await;
    set(&on_subscriber, "wal_retrieve_retry_interval", "1s").await;
    let table = "CREATE TABLE orders (id int PRIMARY KEY)";
    let publish = "INSERT INTO orders SELECT generate_series(1, 100); CREATE PUBLICATION shop FOR TABLE orders";
    run(&on_publisher, &format!("{table}; {publish}")).await;
    // This row makes each copy fail.
    run(
        &on_subscriber,
        &format!("{table}; INSERT INTO orders VALUES (1)"),
    )
    .await;
    let address = admin_address(publisher.port);
    let subscribe = format!("CREATE SUBSCRIPTION shop CONNECTION '{address}' PUBLICATION shop");
    run(&on_subscriber, &subscribe).await;
    let failed_copies = || subscriber.log().matches("duplicate key").count();
    until_async("two failed copies", || failed_copies() >= 2).await;

    let slots = PostgresSlots::connect(&address, 1).unwrap();
    let pager = Pager::start(slots.subscriber("shop", admin(subscriber.port).await));
    let copying = "degraded: shop: 0 positions behind, lag not known yet (the subscriber has not copied public.orders)";
    pager.check_says(copying).await;
    let before = failed_copies();
    until_async("more failed copies", || failed_copies() >= before + 2).await;
    pager.check_says(copying).await;

    run(&on_subscriber, "DELETE FROM orders").await;
    pager.check_says("healthy: shop: caught up").await;
    let rows = on_subscriber.query("SELECT id FROM orders", &[]).await;
    assert_eq!(rows.unwrap().len(), 100);
    pager.assert_quiet();
    end(subscriber);
    end(publisher);
}

#[tokio::test]
async fn a_copy_counts_until_its_last_table_has_arrived() {
    const TABLES: usize = 12;
    let for_each_table = |sql: &str| -> String {
        (0..TABLES)
            .map(|number| sql.replace("{}", &format!("t{number}")))
            .collect()
    };
    let publisher = start_with_logical_log().await;
    let subscriber = start().await;
    let on_publisher = admin(publisher.port).await;
    let on_subscriber = admin(subscriber.port).await;
    set(&on_subscriber, "max_sync_workers_per_subscription", "1").await;
    let create = for_each_table("CREATE TABLE {} (id int PRIMARY KEY);");
    let insert = for_each_table("INSERT INTO {} VALUES (1);");
    let publish = format!("{create} {insert} CREATE PUBLICATION shop FOR ALL TABLES");
    run(&on_publisher, &publish).await;
    run(&on_subscriber, &create).await;
    // These uncommitted rows hold up the first table until a poll has seen its copy.
    let blocker = admin(subscriber.port).await;
    run(&blocker, &format!("BEGIN; {insert}")).await;
    let address = admin_address(publisher.port);
    let subscribe = format!("CREATE SUBSCRIPTION shop CONNECTION '{address}' PUBLICATION shop");
    run(&on_subscriber, &subscribe).await;

    let slots = PostgresSlots::connect(&address, 1).unwrap();
    let slots = slots.subscriber("shop", admin(subscriber.port).await);
    let source = Polled::new("shop", slots);
    source.sample("the copy", is_copying).await;
    run(&blocker, "ROLLBACK").await;
    source.sample("its end", |sample| !is_copying(sample)).await;
    let copied = "SELECT FROM pg_subscription_rel WHERE srsubstate = 'r'";
    let copied = on_subscriber.query(copied, &[]).await.unwrap();
    assert_eq!(copied.len(), TABLES);
    end(subscriber);
    end(publisher);
}

#[tokio::test]
async fn a_slot_retains_the_log_until_it_is_consumed_lost_or_dropped() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    let source = || PostgresSlots::connect(&admin_address(server.port), 0).unwrap();
    let mut all = WatchedSource::start(source());
    let mut logical = WatchedSource::start(source().logical_only());
    let state = all.until("a poll", |state| state.error.is_none()).await;
    assert!(state.followers.is_empty());
    for sql in [
        "SELECT pg_create_logical_replication_slot('feed', 'test_decoding')",
        "SELECT pg_create_physical_replication_slot('fresh')",
        "SELECT pg_create_physical_replication_slot('kept', true)",
    ] {
        run(&admin, sql).await;
    }
    // PostgreSQL 19 reserves the name for its own slot.
    let internal = "SELECT pg_create_physical_replication_slot('pg_conflict_detection') \
                    WHERE current_setting('server_version_num')::int < 190000";
    run(&admin, internal).await;
    write(&admin, 2_000).await;
    let state = all
        .until("the lag", |state| {
            sample(state, "feed").is_some_and(|sample| sample.behind() > 1_000_000)
        })
        .await;
    let feed = reading(&state, "feed").unwrap();
    assert_eq!(feed.details["active"], false);
    assert_eq!(feed.details["type"], "logical");
    assert_eq!(feed.details["wal_status"], "reserved");
    let retained = feed.details["retained_bytes"].as_u64().unwrap();
    assert!(retained >= feed.sample.as_ref().unwrap().behind());
    let remark = feed.remark.as_ref().unwrap();
    assert!(remark.contains(&format!("{retained} bytes")), "{remark}");
    assert!(sample(&state, "kept").unwrap().behind() > 1_000_000);
    let fresh = reading(&state, "fresh").unwrap().sample.as_ref();
    assert!(fresh.unwrap_err().message().contains("never used"));
    assert!(state.followers.keys().eq(["feed", "fresh", "kept"]));
    let state = logical.until("a poll", |state| state.error.is_none()).await;
    assert!(state.followers.keys().eq(["feed"]));

    let before = sample(&state, "feed").unwrap().applied;
    let consume = "SELECT pg_logical_slot_get_changes('feed', NULL, NULL)";
    run(&admin, consume).await;
    all.sample("feed", "the confirmation", |sample| {
        sample.applied > before + 1_000_000 && sample.behind() < 100_000
    })
    .await;

    run(&admin, "SELECT pg_drop_replication_slot('kept')").await;
    all.until("the end of the slot", |state| {
        !state.followers.contains_key("kept")
    })
    .await;

    run(&admin, "ALTER SYSTEM SET max_slot_wal_keep_size = '1MB'").await;
    run(&admin, "SELECT pg_reload_conf()").await;
    for _ in 0..3 {
        write(&admin, 100).await;
        run(&admin, "SELECT pg_switch_wal()").await;
    }
    // A checkpoint removes the log. The checkpointer may learn of the new limit only later.
    let is_lost = "SELECT wal_status = 'lost' FROM pg_replication_slots WHERE slot_name = 'feed'";
    let deadline = Instant::now() + WAIT_LIMIT;
    while !admin
        .query_one(is_lost, &[])
        .await
        .unwrap()
        .get::<_, bool>(0)
    {
        assert!(Instant::now() < deadline, "the slot keeps its log");
        run(&admin, "CHECKPOINT").await;
    }
    all.no_data("feed", "the slot has lost its log").await;
    drop((all, logical));
    end(server);
}

#[tokio::test]
async fn a_periodic_slot_alerts_only_when_its_runs_have_stopped() {
    const PERIOD: Duration = Duration::from_secs(10);
    let server = start_with_logical_log().await;
    let port = server.port;
    let admin = admin(port).await;
    run(&admin, "CREATE PUBLICATION shop FOR ALL TABLES").await;
    for slot in ["abandoned", "ended", "running"] {
        let create = format!("SELECT pg_create_logical_replication_slot('{slot}', 'pgoutput')");
        run(&admin, &create).await;
    }
    // The write leaves the slot behind until its next run.
    let run_consumer = async |slot: &'static str| {
        let end = admin.query_one("SELECT pg_current_wal_flush_lsn()::text", &[]);
        let end: String = end.await.unwrap().get(0);
        let read = spawn_blocking(move || read_slot(port, slot, "shop", &end));
        read.await.unwrap();
        write(&admin, 1).await;
    };

    // The limits that the rustdoc suggests. A prediction could come before or after the warning.
    let periodic = LagOptions::new()
        .warning(PERIOD * 5 / 2)
        .critical(PERIOD * 3)
        .horizon(Duration::ZERO);
    let out_of_reach = LagOptions::new()
        .warning(Duration::from_mins(10))
        .critical(Duration::from_mins(20));
    let options = LagOptions::new()
        .silence(Duration::from_secs(15))
        .for_follower("abandoned", out_of_reach)
        .for_follower("ended", periodic.clone())
        .for_follower("running", periodic);
    let slots = PostgresSlots::connect(&admin_address(port), 3).unwrap();
    let mut pager = Pager::with_options(slots.periodic("ended").periodic("running"), options);

    run_consumer("running").await;
    run_consumer("ended").await;
    let keep_running = async {
        loop {
            run_consumer("running").await;
            sleep(PERIOD).await;
        }
    };
    tokio::select! {
        _ = pager.receives(&["abandoned stalled firing", "ended lag firing"]) => {}
        () = keep_running => {}
    }
    end(server);
}

#[tokio::test]
async fn an_inactive_slot_has_stopped_only_if_it_stands_still() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    for sql in [
        "SELECT pg_create_physical_replication_slot('member', true)",
        "SELECT pg_create_logical_replication_slot('feed', 'pgoutput')",
        "SELECT pg_create_physical_replication_slot('still', true)",
    ] {
        run(&admin, sql).await;
    }
    let slots = PostgresSlots::connect(&admin_address(server.port), 3).unwrap();
    let watched = Watched::start(slots, out_of_reach().silence(Duration::from_secs(3)));
    watched.until("still", |status| status.stopped).await;

    write(&admin, 1).await;
    let advance = "SELECT pg_replication_slot_advance(name, pg_current_wal_flush_lsn()) \
                   FROM unnest('{member,feed}'::name[]) name";
    run(&admin, advance).await;
    write(&admin, 1).await;
    until_async("an alert", || !watched.alerts("still").is_empty()).await;
    assert!(watched.alerts("still")[0].contains("has stopped replicating"));

    for slot in ["member", "feed"] {
        let status = watched.until(slot, |status| status.behind > Some(0)).await;
        assert!(!status.stopped && status.conditions.is_empty(), "{status}");
    }
    end(server);
}

#[tokio::test]
async fn an_unused_physical_slot_has_not_stopped_while_it_is_at_the_end_of_the_log() {
    let server = start_with_logical_log().await;
    let admin = admin(server.port).await;
    let create = "SELECT pg_create_physical_replication_slot('member', true)";
    run(&admin, create).await;
    let first_sample = async || {
        let slots = PostgresSlots::connect(&admin_address(server.port), 1).unwrap();
        let readings = slots.poll().await.unwrap();
        readings.followers()[0].sample.clone().unwrap()
    };

    // The server may write a record of its own after an advance.
    let advance = "SELECT pg_replication_slot_advance('member', pg_current_wal_flush_lsn())";
    let level = crate::retry(async || {
        run(&admin, advance).await;
        Some(first_sample().await).filter(|sample| sample.behind() == 0)
    });
    assert!(!level.await.stopped);

    write(&admin, 1).await;
    assert!(first_sample().await.stopped);
    end(server);
}

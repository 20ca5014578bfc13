//! The alerts that a subscriber receives through the faults of a real pair.

use futures_util::future::join_all;
use health_postgres::ConnectionSource;
use health_postgres::lag::{PostgresPrimary, PostgresSlots, PostgresStandby};
use health_testkit::lag::Pager;
use health_testkit::log::Log;
use health_testkit::postgres::{address, admin, admin_address, end, start, start_standby};
use health_testkit::server::{Server, free_port};
use rustix::process::Signal;

use crate::lag::wait_until_true;
use crate::{run, set};

fn by_primary(primary: &Server) -> Pager {
    Pager::start(PostgresPrimary::connect(&admin_address(primary.port), 1).unwrap())
}

fn standby_source(standby: &Server) -> PostgresStandby {
    PostgresStandby::connect("b", &admin_address(standby.port)).unwrap()
}

fn by_both(standby: &Server, primary: &Server) -> Pager {
    let primary = ConnectionSource::connect(&admin_address(primary.port)).unwrap();
    Pager::start(standby_source(standby).primary(primary))
}

/// A monitor for each kind of source.
struct Pagers {
    by_primary: Pager,
    by_slot: Pager,
    by_both: Pager,
    standby_alone: Pager,
}

impl Pagers {
    fn start(primary: &Server, standby: &Server) -> Self {
        Self {
            by_primary: by_primary(primary),
            by_slot: Pager::start(PostgresSlots::connect(&admin_address(primary.port), 1).unwrap()),
            by_both: by_both(standby, primary),
            standby_alone: Pager::start(standby_source(standby)),
        }
    }

    /// Waits until all checks are healthy, and asserts that no further alert has arrived.
    async fn settle(&self) {
        for pager in [
            &self.by_primary,
            &self.by_slot,
            &self.by_both,
            &self.standby_alone,
        ] {
            pager.check_says("healthy").await;
            pager.assert_quiet();
        }
    }

    async fn per_replica_receive(&mut self, expected: &str) {
        self.by_both.receives(&[expected]).await;
        self.standby_alone.receives(&[expected]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_rings_once_until_it_is_over_and_a_restart_does_not() {
    let mut primary = start().await;
    let standby = start_standby(&primary);
    let on_standby = admin(standby.port).await;
    // The default of 5 s would leave a busy machine too little of the tolerance.
    set(&on_standby, "wal_retrieve_retry_interval", "2s").await;
    let slot = "SELECT pg_create_physical_replication_slot('b')";
    run(&admin(primary.port).await, slot).await;
    set(&on_standby, "primary_slot_name", "b").await;
    let uses_slot = "SELECT active FROM pg_replication_slots";
    wait_until_true(&admin(primary.port).await, uses_slot).await;
    let mut old = Pagers::start(&primary, &standby);
    old.settle().await;

    primary.stop(Signal::INT);
    old.by_both
        .check_says("degraded: db1: the primary of b: postgres")
        .await;
    primary.restart();
    let on_primary = admin(primary.port).await;
    old.settle().await;
    // With a backlog from the restart, a stall would fire before the silence does.
    old.by_both.check_says("healthy: b: caught up").await;

    standby.suspend();
    run(&on_primary, "CREATE TABLE orders ()").await;
    let stalled = ["walreceiver stalled firing"];
    old.by_primary.receives(&stalled).await;
    old.by_slot.receives(&["b stalled firing"]).await;
    old.per_replica_receive("b no_data firing").await;
    old.by_both.check_says("unhealthy: b: ").await;

    // The primary gives up on the silent connection.
    set(&on_primary, "wal_sender_timeout", "1s").await;
    let dropped = ["db1 too_few_followers firing", "walreceiver stalled ended"];
    old.by_primary.receives(&dropped).await;
    set(&on_primary, "wal_sender_timeout", "60s").await;

    let mut new = Pagers::start(&primary, &standby);
    let missing = ["db1 too_few_followers firing"];
    new.by_primary.receives(&missing).await;
    new.by_slot.receives(&["b stalled firing"]).await;
    new.per_replica_receive("b no_data firing").await;

    standby.resume();
    for mut pagers in [old, new] {
        let returned = ["db1 too_few_followers recovered"];
        pagers.by_primary.receives(&returned).await;
        pagers.by_slot.receives(&["b stalled recovered"]).await;
        pagers.per_replica_receive("b no_data recovered").await;
        pagers.settle().await;
    }
    drop((on_primary, on_standby));
    end(standby);
    end(primary);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_source_that_has_never_worked_rings_with_its_error() {
    let primary = start().await;
    let standby = start_standby(&primary);
    let wrong_password = format!("postgres://app:wrong@127.0.0.1:{}/service", primary.port);
    let cases = [
        (wrong_password, "rejected the login"),
        (address("app", primary.port), "pg_monitor"),
        (admin_address(free_port()), "is not accepting connections"),
    ];
    by_primary(&primary).check_says("healthy").await;
    join_all(cases.map(async |(address, error)| {
        let mut pager = Pager::start(PostgresPrimary::connect(&address, 1).unwrap());
        let messages = pager.receives(&["db1 no_data firing"]).await;
        assert!(messages[0].contains(error), "{messages:?}");
        pager.assert_quiet();
    }))
    .await;
    end(standby);
    end(primary);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_alert_for_a_dead_primary_names_it_and_leaves_no_gap_if_the_standby_never_returns() {
    let mut primary = start().await;
    let mut standby = start_standby(&primary);
    let mut pager = by_primary(&primary);
    pager.check_says("healthy").await;
    primary.kill();
    let messages = pager.receives(&["walreceiver no_data firing"]).await;
    let cause = "(db1, the primary of walreceiver: postgres is not accepting connections";
    assert!(messages[0].contains(cause), "{messages:?}");

    standby.kill();
    primary.restart();
    let missing = ["db1 too_few_followers firing", "walreceiver no_data ended"];
    pager.receives(&missing).await;
    end(primary);
}

#[tokio::test]
async fn the_check_and_the_log_name_the_server_that_has_the_problem() {
    let log = Log::default();
    let _captured = log.capture();
    let primary = start().await;
    let mut standby = start_standby(&primary);
    let pager = by_both(&standby, &primary);
    pager.check_says("healthy").await;
    primary.suspend();
    pager
        .check_says("degraded: db1: the primary of b: the source did not respond")
        .await;
    primary.resume();
    drop(pager);

    standby.kill();
    by_both(&standby, &primary)
        .check_says("unhealthy: b: postgres is not accepting connections")
        .await;
    let lines = log.lines_with("is not accepting connections");
    let names_b = |line: &String| line.contains("follower=b") && !line.contains("db1");
    assert!(!lines.is_empty() && lines.iter().all(names_b), "{lines:?}");
    end(primary);
}

#[tokio::test]
async fn the_primary_may_be_listed_as_a_standby_of_itself_only() {
    let log = Log::default();
    let _captured = log.capture();
    let primary = start().await;
    by_both(&primary, &primary)
        .check_says("degraded: b: its address leads to the primary")
        .await;
    assert_eq!(log.lines_with("because it is the primary").len(), 1);

    let other = start().await;
    by_both(&other, &primary)
        .check_says("unhealthy: b: no sample yet (postgres is a primary")
        .await;
    end(other);
    end(primary);
}

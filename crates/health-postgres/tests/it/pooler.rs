//! A pooler queues queries, and rejects logins with errors of its own, also while the server behind
//! it is down.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use health_core::{CheckExt, CheckState, CheckStatus};
use health_postgres::{ConnectionSource, PostgresCheck};
use health_testkit::haproxy;
use health_testkit::harness::{Monitored, WAIT_LIMIT, pass};
use health_testkit::outage::full_pools_survive_rejected_logins;
use health_testkit::postgres::{self, address, start_pooler, start_pooler_for};
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;
use health_testkit::warnings::rejected_logins_only_degrade;
use sqlx::PgPool;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::warnings::pools_survive;
use crate::{connect, deadpool, run, sqlx, sqlx08, start_without_password};

/// Rejects new clients with the SQLSTATE that `PgBouncer` also uses at its limits.
const DISABLE: &str = "DISABLE service";
const DISABLED: &str = "is disabled";

async fn console(pooler: &Server) -> Client {
    let address = format!("postgres://app@127.0.0.1:{}/pgbouncer", pooler.port);
    postgres::open(&address).await.unwrap()
}

async fn command(pooler: &Server, command: &str) {
    run(&console(pooler).await, command).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_error_only_degrades_pools_that_respond() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    pools_survive(pooler.port, 5, command(&pooler, DISABLE), DISABLED).await;

    command(&pooler, "ENABLE service").await;
    let full = deadpool(&address("app", pooler.port), 1);
    let checks = [PostgresCheck::new(full.clone()).into()];
    let occupy = async { full.get().await.unwrap() };
    full_pools_survive_rejected_logins(checks, occupy, command(&pooler, DISABLE), DISABLED).await;

    postgres::end(server);
}

#[tokio::test]
async fn an_unknown_error_only_degrades_a_dedicated_connection() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    rejected_logins_only_degrade(
        || connect(pooler.port).into(),
        command(&pooler, DISABLE),
        command(&pooler, "KILL service"),
        DISABLED,
    )
    .await;

    postgres::end(server);
}

/// Sends requests as a service would. The pooler queues the first one after an outage, and reports
/// the outage only to later ones.
async fn until_outage_is_reported(address: &str) {
    let request = async || {
        postgres::open(address)
            .await?
            .batch_execute("SELECT 1")
            .await
    };
    loop {
        if let Ok(Err(error)) = timeout(Duration::from_millis(200), request()).await
            && let Some(error) = error.as_db_error()
            && error.message().contains("server login has been failing")
        {
            return;
        }
    }
}

/// Asserts that the first run after `outage` fails, on full pools that have just responded.
async fn full_pools_fail_at_once(pooler: &Server, outage: impl Future<Output = ()>) {
    let address = address("app", pooler.port);
    let deadpool = deadpool(&address, 1);
    let sqlx = sqlx(&address, 1);
    let checks = [
        PostgresCheck::new(deadpool.clone()),
        PostgresCheck::new(sqlx.clone()),
    ];
    let checks = checks.map(|check| {
        let check = check.interval(Duration::from_secs(3_600)).thresholds(1, 1);
        Monitored::start(check.timeout(Duration::from_secs(2)))
    });
    for check in &checks {
        check.run_until("a response", CheckState::is_healthy).await;
    }

    let _taken = (deadpool.get().await.unwrap(), sqlx.acquire().await.unwrap());
    outage.await;
    timeout(WAIT_LIMIT, until_outage_is_reported(&address))
        .await
        .unwrap();
    for state in join_all(checks.iter().map(Monitored::run_now)).await {
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    }
    join_all(checks.map(Monitored::stop)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_fails_the_first_run() {
    let server = start_without_password().await;
    let admin = postgres::admin(server.port).await;
    let pooler = start_pooler(&server);

    full_pools_fail_at_once(&pooler, run(&admin, "DROP DATABASE service WITH (FORCE)")).await;

    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_server_fails_the_first_run() {
    let server = start_without_password().await;
    let pooler = start_pooler(&server);

    full_pools_fail_at_once(&pooler, async { postgres::end(server) }).await;
}

/// The pooler queues the first run's query outside of the pool, and never reports the outage to it.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_server_behind_haproxy_fails_the_run_after_its_retries() {
    let mut server = start_without_password().await;
    let haproxy = haproxy::start(server.port);
    let pooler = start_pooler_for(haproxy.port);
    let address = address("app", pooler.port);
    let pool = deadpool(&address, 1);
    let check = PostgresCheck::new(pool.clone()).progress_timeout(HOUR);
    let check = check.interval(HOUR).timeout(Duration::from_secs(2));
    let check = Monitored::start(check.thresholds(1, 1));
    check.run_until("a response", CheckState::is_healthy).await;

    let _taken = pool.get().await.unwrap();
    server.kill();
    // HAProxy closes the pooler's connections a moment later.
    let console = console(&pooler).await;
    let is_row = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::Row(_));
    let all_are_closed = async {
        while console
            .simple_query("SHOW SERVERS")
            .await
            .unwrap()
            .iter()
            .any(is_row)
        {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, all_are_closed).await.unwrap();
    check.run_now().await;

    timeout(WAIT_LIMIT, until_outage_is_reported(&address))
        .await
        .unwrap();
    let state = check.run_now().await;
    assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    check.stop().await;
}

/// The default size of the pooler's own pool.
const SERVER_CONNECTIONS: i64 = 20;
const QUEUED: &str = "keeps queries waiting";
const HOUR: Duration = Duration::from_hours(1);

/// A critical check of each kind of client. The first pool tests a connection before it lends it.
fn check_each_client(pooler: &Server, progress_timeout: Duration) -> [Monitored; 4] {
    let address = address("app", pooler.port);
    let checks = [
        PostgresCheck::new(PgPool::connect_lazy(&address).unwrap()),
        PostgresCheck::new(sqlx08(&address, 10)),
        PostgresCheck::new(deadpool(&address, 10)),
        connect(pooler.port),
    ];
    checks.map(|check| {
        let check = check.progress_timeout(progress_timeout).critical();
        Monitored::start(check.timeout(Duration::from_secs(2)))
    })
}

async fn until_all(checks: &[Monitored], status: CheckStatus) -> Vec<Arc<CheckState>> {
    let has_status = |state: &CheckState| state.status() == status;
    let runs = checks
        .iter()
        .map(|check| check.run_until("its status", has_status));
    join_all(runs).await
}

/// Locks a table, and makes every connection of the pooler wait for it until `admin` commits.
async fn lock_table(server: &Server, admin: &Client, pooler: &Server) -> JoinSet<()> {
    run(admin, "CREATE TABLE orders ()").await;
    run(admin, "BEGIN; LOCK orders").await;
    let mut requests = JoinSet::new();
    for _ in 0..SERVER_CONNECTIONS {
        let client = postgres::open(&address("app", pooler.port)).await.unwrap();
        requests.spawn(async move { run(&client, "SELECT FROM orders").await });
    }

    let observer = postgres::admin(server.port).await;
    let all_wait = async {
        let count = "SELECT count(*) FROM pg_locks WHERE NOT granted";
        while observer
            .query_one(count, &[])
            .await
            .unwrap()
            .get::<_, i64>(0)
            < SERVER_CONNECTIONS
        {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, all_wait).await.unwrap();
    requests
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queue_only_degrades_until_the_progress_timeout() {
    let server = start_without_password().await;
    let admin = postgres::client(server.port).await;
    let pooler = start_pooler(&server);
    let patient = check_each_client(&pooler, HOUR);
    let impatient = check_each_client(&pooler, Duration::from_secs(3));
    until_all(&patient, CheckStatus::Healthy).await;
    until_all(&impatient, CheckStatus::Healthy).await;

    let requests = lock_table(&server, &admin, &pooler).await;
    for state in until_all(&patient, CheckStatus::Degraded).await {
        assert!(state.reason().contains(QUEUED), "{state:?}");
    }
    let never_served = check_each_client(&pooler, HOUR);

    // A query that a run has abandoned also counts towards the pooler's limit of clients.
    let mut clients = Vec::new();
    while let Ok(client) = postgres::open(&address("app", pooler.port)).await {
        clients.push(client);
    }
    until_all(&impatient, CheckStatus::Unhealthy).await;
    until_all(&never_served, CheckStatus::Unhealthy).await;
    for _ in 0..3 {
        for state in join_all(patient.iter().map(Monitored::run_now)).await {
            assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
        }
    }

    drop(clients);
    run(&admin, "COMMIT").await;
    requests.join_all().await;
    for checks in [patient, impatient, never_served] {
        until_all(&checks, CheckStatus::Healthy).await;
        join_all(checks.map(Monitored::stop)).await;
    }
    postgres::end(server);
}

/// How many clients wait for a server, including those that have disconnected.
async fn waiting_clients(console: &Client) -> usize {
    let clients = console.simple_query("SHOW CLIENTS").await.unwrap();
    let is_waiting = |client: &&SimpleQueryMessage| matches!(client, SimpleQueryMessage::Row(row) if row.get("state") == Some("waiting"));
    clients.iter().filter(is_waiting).count()
}

/// The pools have room, so each run could send a query. The logins of the last one wait too.
#[tokio::test(flavor = "multi_thread")]
async fn runs_do_not_fill_the_queue_with_abandoned_queries() {
    let server = start_without_password().await;
    let admin = postgres::client(server.port).await;
    let pooler = start_pooler(&server);
    let console = console(&pooler).await;
    let [sqlx, sqlx08, plain, dedicated] = check_each_client(&pooler, HOUR);
    dedicated.stop().await;
    let read_write = address("app", pooler.port) + "?target_session_attrs=read-write";
    let declared = PostgresCheck::new(deadpool(&read_write, 10)).behind_pooler();
    let declared = Monitored::start(declared.timeout(Duration::from_secs(2)).critical());
    let pools = [sqlx, sqlx08, plain, declared];
    until_all(&pools, CheckStatus::Healthy).await;

    let requests = lock_table(&server, &admin, &pooler).await;
    until_all(&pools, CheckStatus::Degraded).await;
    // By the end of these runs, each pool's ping and both of its outside queries are in the queue.
    for _ in 0..2 {
        join_all(pools.iter().map(Monitored::run_now)).await;
    }
    let before = waiting_clients(&console).await;
    for _ in 0..2 {
        for state in join_all(pools.iter().map(Monitored::run_now)).await {
            assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
        }
    }
    assert_eq!(waiting_clients(&console).await, before);

    run(&admin, "COMMIT").await;
    requests.join_all().await;
    until_all(&pools, CheckStatus::Healthy).await;
    join_all(pools.map(Monitored::stop)).await;
    postgres::end(server);
}

/// The queries that wait on the old connections end only at the progress timeout, many runs later.
#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_check_recovers_as_soon_as_its_pooler_is_replaced() {
    let server = start_without_password().await;
    let stalled = start_pooler(&server);
    let replacement = start_pooler(&server);
    let (proxy, port) = Proxy::start(stalled.port, Duration::ZERO);
    let check = PostgresCheck::new(deadpool(&address("app", port), 10));
    let check = check.progress_timeout(Duration::from_secs(20));
    let check = check.interval(HOUR).timeout(Duration::from_secs(2));
    let check = Monitored::start(check.thresholds(3, 1));
    check.run_until("a response", CheckState::is_healthy).await;

    let admin = postgres::client(server.port).await;
    let requests = lock_table(&server, &admin, &stalled).await;
    let is_stuck = |state: &CheckState| state.status() == CheckStatus::Unhealthy;
    check.run_until("the progress timeout", is_stuck).await;

    proxy.blackhole_existing();
    proxy.move_to(replacement.port);
    check.run_now().await;
    let state = check.run_now().await;
    assert!(state.is_healthy(), "{state:?}");

    drop(requests);
    check.stop().await;
    postgres::end(server);
}

#[tokio::test]
async fn a_query_for_the_role_waits_like_any_other_but_a_silent_pooler_is_an_outage() {
    let server = start_without_password().await;
    let admin = postgres::client(server.port).await;
    let pooler = start_pooler(&server);
    let address = address("app", pooler.port);
    let read_write = format!("{address}?target_session_attrs=read-write");
    let read_only = format!("{address}?target_session_attrs=read-only");
    let two_hosts = address.replace("/service", &format!(",127.0.0.2:{}/service", pooler.port));
    let configured = ConnectionSource::connect_with(read_write.parse().unwrap(), NoTls);
    let checks = [
        PostgresCheck::connect(&read_write).unwrap(),
        PostgresCheck::new(configured.unwrap()),
        PostgresCheck::connect(&two_hosts)
            .unwrap()
            .expect_writable(),
    ];
    let start = |check: PostgresCheck| Monitored::start(check.timeout(Duration::from_secs(2)));
    let checks = checks.map(start);
    until_all(&checks, CheckStatus::Healthy).await;

    let mismatched = start(PostgresCheck::connect(&read_only).unwrap());
    let is_refused = |state: &CheckState| state.reason().contains("read-only");
    assert!(
        !mismatched
            .run_until("a refusal", is_refused)
            .await
            .is_healthy()
    );
    mismatched.stop().await;

    let requests = lock_table(&server, &admin, &pooler).await;
    for state in until_all(&checks, CheckStatus::Degraded).await {
        assert!(state.reason().contains(QUEUED), "{state:?}");
    }

    drop(requests);
    pooler.suspend();
    // A login that is waiting for the role is given up after 10 s.
    pass(Duration::from_secs(10)).await;
    until_all(&checks, CheckStatus::Unhealthy).await;
    join_all(checks.map(Monitored::stop)).await;
    postgres::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_server_is_no_queue() {
    let mut server = start_without_password().await;
    let pooler = start_pooler(&server);
    let checks = check_each_client(&pooler, HOUR);
    until_all(&checks, CheckStatus::Healthy).await;

    server.kill();
    until_all(&checks, CheckStatus::Unhealthy).await;
    join_all(checks.map(Monitored::stop)).await;
}

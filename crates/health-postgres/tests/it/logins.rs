//! The login outside of an sqlx pool: what it decides, and when there is none.

use std::time::Duration;

use health_core::{Check, CheckContext, Outcome, Status};
use health_lag::LagSource as _;
use health_postgres::PostgresCheck;
use health_postgres::lag::{PostgresPrimary, write_position};
use health_testkit::harness::{WAIT_LIMIT, eventually, pass};
use health_testkit::postgres::{self, address};
use health_testkit::proxy::Proxy;
use health_testkit::server::free_port;
use rustix::process::Signal;
use sqlx::postgres::{PgPool, PgPoolOptions};
use tokio::time::{sleep, timeout};

use crate::{deadpool, run, start_without_password};

/// A wait for this long fails the test, so a result shows that there was no such wait.
const NEVER: Duration = Duration::from_secs(3_600);
/// The timeout of a run that is meant to reach it.
const SHORT: Duration = Duration::from_secs(1);

fn pool_of_one(port: u16) -> PgPool {
    let options = PgPoolOptions::new().max_connections(1);
    let options = options.acquire_timeout(NEVER);
    options.connect_lazy(&address("app", port)).unwrap()
}

async fn run_check(check: &PostgresCheck, limit: Duration) -> Outcome {
    let cx = CheckContext::for_test(limit);
    timeout(WAIT_LIMIT, check.check(&cx)).await.unwrap()
}

fn assert_unhealthy(outcome: &Outcome, words: &str) {
    assert_eq!(outcome.status(), Status::Unhealthy, "{outcome:?}");
    assert!(outcome.message().contains(words), "{outcome:?}");
}

/// Awaits `work` while a request holds the pool's connection for longer than a refused login takes.
async fn while_busy<T>(pool: &PgPool, work: impl Future<Output = T>) -> T {
    let taken = pool.acquire().await.unwrap();
    let request = async {
        sleep(Duration::from_millis(500)).await;
        drop(taken);
    };
    tokio::join!(work, request).0
}

#[tokio::test]
async fn a_failed_login_decides_nothing_while_the_pool_delivers() {
    let server = start_without_password().await;
    let admin = postgres::admin(server.port).await;
    run(&admin, "GRANT pg_monitor TO app").await;
    let pool = pool_of_one(server.port);
    let working = (*pool.connect_options()).clone();
    let check = PostgresCheck::new(pool.clone());
    let source = PostgresPrimary::new(pool.clone(), 0);
    let assert_both_work = async || {
        for _ in 0..2 {
            let outcome = while_busy(&pool, run_check(&check, NEVER)).await;
            assert_eq!(outcome.status(), Status::Healthy, "{outcome:?}");
            while_busy(&pool, source.poll()).await.unwrap();
        }
    };
    assert_eq!(run_check(&check, NEVER).await.status(), Status::Healthy);
    source.poll().await.unwrap();

    run(&admin, "ALTER ROLE app CONNECTION LIMIT 0").await;
    assert_both_work().await;
    // A pooler that stops gracefully closes its port first.
    pool.set_connect_options(working.clone().port(free_port()));
    assert_both_work().await;
    pool.set_connect_options(working);
    server.signal(Signal::TERM);
    eventually("the smart shutdown", || {
        let log = server.log();
        (!log.contains("smart shutdown")).then_some(log)
    })
    .await;
    assert_both_work().await;

    // A pool that has leaked no longer delivers, so the login decides.
    let _leaked = pool.acquire().await.unwrap();
    let mut outcome = run_check(&check, SHORT).await;
    // On a busy machine the login may time out before it is refused.
    while outcome.message().contains("in time") {
        outcome = run_check(&check, SHORT).await;
    }
    assert_unhealthy(&outcome, "shutting down");
    assert_unhealthy(&run_check(&check, NEVER).await, "shutting down");
}

#[tokio::test]
async fn a_frozen_server_fails_a_full_pool_and_a_stopped_one_costs_one_wait() {
    const REFUSED: &str = "is not accepting connections";
    let mut server = start_without_password().await;
    let admin = postgres::admin(server.port).await;
    run(&admin, "GRANT pg_monitor TO app").await;
    let pool = pool_of_one(server.port);
    let check = PostgresCheck::new(pool.clone());
    let source = PostgresPrimary::new(pool.clone(), 0);
    assert_eq!(run_check(&check, NEVER).await.status(), Status::Healthy);
    source.poll().await.unwrap();

    let taken = pool.acquire().await.unwrap();
    server.suspend();
    let outcome = run_check(&check, SHORT).await;
    assert_unhealthy(&outcome, "did not accept the connection in time");

    server.kill();
    drop(taken.detach());
    assert_unhealthy(&run_check(&check, SHORT).await, REFUSED);
    assert_unhealthy(&run_check(&check, NEVER).await, REFUSED);
    // The poller cancels the first poll at its timeout.
    let _ = timeout(SHORT, source.poll()).await;
    let error = timeout(WAIT_LIMIT, source.poll()).await.unwrap();
    assert!(error.unwrap_err().message().contains(REFUSED));
}

#[tokio::test]
async fn a_login_that_ends_just_before_the_deadline_is_healthy() {
    let server = start_without_password().await;
    for check in [
        PostgresCheck::new(pool_of_one(server.port)),
        PostgresCheck::new(deadpool(&address("app", server.port), 1)),
    ] {
        // The clock jumps while the pool logs in. The deadline is at 950 s.
        let cx = CheckContext::for_test(Duration::from_secs(1_000));
        let (outcome, ()) = tokio::join!(check.check(&cx), pass(Duration::from_secs(905)));
        assert_eq!(outcome.status(), Status::Healthy, "{outcome:?}");
    }
    postgres::end(server);
}

#[tokio::test]
async fn write_position_only_waits_for_the_pool() {
    let server = start_without_password().await;
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    let pool = pool_of_one(port);
    let position = while_busy(&pool, write_position(pool.clone())).await;
    position.unwrap();
    assert_eq!(proxy.accepted(), 1);
    postgres::end(server);

    let impatient = PgPoolOptions::new().acquire_timeout(SHORT);
    let dead = impatient.connect_lazy(&address("app", free_port()));
    let error = write_position(dead.unwrap()).await.unwrap_err();
    assert!(error.message().contains("no free connection"), "{error}");
}

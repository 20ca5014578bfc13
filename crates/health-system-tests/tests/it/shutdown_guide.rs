//! Runs the code of `docs/shutdown.md` for a migration and for closing a pool, and that of
//! `docs/workers.md` for tasks that a service already has.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use health_core::{Health, Probe};
use health_testkit::harness::until_async;
use health_testkit::log::Log;
use health_testkit::postgres;

include!(concat!(env!("OUT_DIR"), "/adopt.rs"));

mod starting {
    include!(concat!(env!("OUT_DIR"), "/migrate.rs"));
}

mod closing {
    include!(concat!(env!("OUT_DIR"), "/clean_up.rs"));

    pub(super) fn attach(shutdown: &Shutdown, pool: sqlx::PgPool) {
        clean_up(shutdown, tempfile::tempfile().unwrap(), pool).unwrap();
    }
}

#[tokio::test]
async fn replicas_that_migrate_at_the_same_time_all_start() {
    let database = postgres::start().await;
    let admin = postgres::admin(database.port).await;
    // Keeps a new table uncommitted for long enough that the migrations overlap.
    let slow_down = "CREATE FUNCTION pause() RETURNS event_trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep(0.3); END';
        CREATE EVENT TRIGGER pause ON ddl_command_end EXECUTE FUNCTION pause()";
    admin.batch_execute(slow_down).await.unwrap();

    let url = postgres::admin_address(database.port);
    let replicas = [Health::new(), Health::new()].map(|health| {
        let shutdown = Shutdown::new(&health).unwrap();
        starting::migrate(&shutdown, sqlx::PgPool::connect_lazy(&url).unwrap()).unwrap();
        health.start().unwrap();
        (health, shutdown)
    });

    for (health, shutdown) in &replicas {
        until_async("the end of the migration", || {
            health.verdict(Probe::Ready).passing || shutdown.is_announced()
        })
        .await;
        assert!(!shutdown.is_announced(), "a migration has failed");
    }
    admin.batch_execute("SELECT id FROM jobs").await.unwrap();
    postgres::end(database);
}

#[tokio::test]
async fn a_stuck_connection_causes_a_warning_and_a_clean_exit() {
    let database = postgres::start().await;
    for is_stuck in [false, true] {
        let log = Log::up_to(tracing::Level::WARN);
        let _capture = log.capture();
        let url = postgres::admin_address(database.port);
        let pool = sqlx::PgPool::connect(&url).await.unwrap();
        let _connection = is_stuck.then_some(pool.acquire().await.unwrap());
        let shutdown = Shutdown::builder(&Health::new()).drain_delay(Duration::ZERO);
        let shutdown = shutdown.install().unwrap();
        closing::attach(&shutdown, pool);

        shutdown.request("test");
        let report = shutdown.run().await;
        assert_eq!(report.exit_code(), 0, "{report}");
        assert_eq!(log.text().contains("stopped waiting"), is_stuck);
    }
    postgres::end(database);
}

#[tokio::test(start_paused = true)]
async fn an_adopted_task_is_cancelled_and_a_spawned_one_finishes() {
    let health = Health::new();
    let shutdown = Shutdown::new(&health).unwrap();
    adopt(&shutdown).unwrap();
    health.start().unwrap();
    sleep(Duration::from_mins(5)).await;
    assert!(!shutdown.is_announced());

    let is_sent = Arc::new(AtomicBool::new(false));
    let sent = Arc::clone(&is_sent);
    shutdown.spawn_task("mail", async move {
        sleep(Duration::from_secs(12)).await;
        sent.store(true, Ordering::Relaxed);
    });
    shutdown.request("test");
    let report = shutdown.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(is_sent.load(Ordering::Relaxed));
}

#[tokio::test(start_paused = true)]
async fn the_recipes_are_accepted_with_the_shortest_deadline_of_a_platform() {
    let shutdown = Shutdown::builder(&Health::new()).deadline(Duration::from_secs(4));
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    adopt(&shutdown).unwrap();
    let pool = sqlx::PgPool::connect_lazy("postgres://127.0.0.1:1/none");
    closing::attach(&shutdown, pool.unwrap());
}

//! Runs the code of `docs/recipes/outbox.md` on a real PostgreSQL.

use std::cell::RefCell;

use health_core::Health;
use health_shutdown::Shutdown;
use health_testkit::harness::{WAIT_LIMIT, until_async};
use health_testkit::log::Log;
use health_testkit::postgres;
use health_testkit::proxy::Proxy;
use sqlx::PgPool;
use tokio::sync::Mutex;
use tokio::time::{Duration, sleep, timeout};
use tokio_postgres::Client;

const RECIPE: &str = include_str!("../../../../docs/recipes/outbox.md");

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/outbox.rs"));
}

// Each test runs its worker on its own thread.
thread_local! {
    static SENT: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Sending the `held` mail lasts until this is unlocked.
static HOLD: Mutex<()> = Mutex::const_new(());

async fn send(mail: &str) -> anyhow::Result<()> {
    SENT.with_borrow_mut(|sent| sent.push(mail.to_owned()));
    if mail == "held" {
        drop(HOLD.lock().await);
    }
    Ok(())
}

async fn create_table(client: &Client) {
    let (_, rest) = RECIPE.split_once("```sql").unwrap();
    let (sql, _) = rest.split_once("```").unwrap();
    client.batch_execute(sql).await.unwrap();
}

fn start_replica(port: u16) -> Shutdown {
    let builder = Shutdown::builder(&Health::new()).drain_delay(Duration::ZERO);
    let replica = builder.install().unwrap();
    let pool = PgPool::connect_lazy(&postgres::address("app", port)).unwrap();
    let deliver = |worker| recipe::deliver(worker, pool);
    replica
        .spawn_worker("outbox", Duration::from_mins(1), deliver)
        .unwrap();
    replica
}

async fn stop(replica: Shutdown) {
    replica.request("test");
    let report = replica.run().await;
    assert_eq!(report.exit_code(), 0, "{report}");
}

/// Waits until `query` returns a row.
async fn until_found(client: &Client, query: &str) {
    let found = async {
        while client.query(query, &[]).await.unwrap().is_empty() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(WAIT_LIMIT, found).await.is_ok(), "no row: {query}");
}

#[tokio::test]
async fn a_claim_does_not_read_the_whole_backlog() {
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    create_table(&client).await;
    let backlog = "INSERT INTO outbox (mail) SELECT generate_series(1, 10000); ANALYZE outbox";
    client.batch_execute(backlog).await.unwrap();

    let (_, update) = recipe::CLAIM.split_once(';').unwrap();
    let explain = format!("EXPLAIN {update}");
    let rows = client.query(&explain, &[]).await.unwrap();
    let plan: String = rows.iter().map(|row| row.get::<_, &str>(0)).collect();
    assert!(!plan.contains("Seq Scan"), "{plan}");
}

#[tokio::test]
async fn a_connection_that_falls_silent_in_a_query_is_left_behind() {
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    create_table(&client).await;
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    client.batch_execute("BEGIN; LOCK outbox").await.unwrap();
    let replica = start_replica(port);
    until_found(&client, "SELECT FROM pg_locks WHERE NOT granted").await;

    proxy.blackhole_existing();
    client.batch_execute("COMMIT").await.unwrap();
    let insert = "INSERT INTO outbox (mail) VALUES ('first')";
    client.batch_execute(insert).await.unwrap();

    until_async("the mail", || SENT.with_borrow(Vec::len) == 1).await;
    stop(replica).await;
}

#[tokio::test]
async fn a_long_lock_repeats_no_mail_and_keeps_only_one_connection() {
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    create_table(&client).await;
    let insert = "INSERT INTO outbox (mail) VALUES ('held')";
    client.batch_execute(insert).await.unwrap();

    let hold = HOLD.lock().await;
    let replica = start_replica(server.port);
    until_async("the mail", || SENT.with_borrow(Vec::len) == 1).await;
    client.batch_execute("BEGIN; LOCK outbox").await.unwrap();
    drop(hold);

    // The `DELETE` times out, and then the server ends a claim.
    let waiting = "SELECT FROM pg_locks WHERE NOT granted";
    until_found(&client, &format!("{waiting} OFFSET 1")).await;
    stop(replica).await;
    assert!(log.text().contains("failed to delete"), "{}", log.text());
    assert_eq!(client.query(waiting, &[]).await.unwrap().len(), 1);

    client.batch_execute("COMMIT").await.unwrap();
    until_found(&client, "SELECT WHERE NOT EXISTS (TABLE outbox)").await;
}

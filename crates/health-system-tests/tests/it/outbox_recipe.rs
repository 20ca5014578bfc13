//! Runs the code of `docs/recipes/outbox.md` on a real PostgreSQL.

use std::cell::RefCell;

use health_core::Health;
use health_shutdown::Shutdown;
use health_testkit::harness::{WAIT_LIMIT, until_async};
use health_testkit::postgres;
use health_testkit::proxy::Proxy;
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

#[expect(clippy::unused_async, reason = "the recipe awaits it")]
async fn send(mail: &str) -> anyhow::Result<()> {
    SENT.with_borrow_mut(|sent| sent.push(mail.to_owned()));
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
    let deliver = |worker| recipe::deliver(worker, postgres::address("app", port));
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
    timeout(WAIT_LIMIT, found).await.expect(query);
}

/// Waits for a first mail to be sent, and then locks the table until a claim waits.
async fn block_a_claim(client: &Client) {
    let insert = "INSERT INTO outbox (mail) VALUES ('first')";
    client.batch_execute(insert).await.unwrap();
    until_found(client, "SELECT WHERE NOT EXISTS (TABLE outbox)").await;

    // On a connection that has yet to prepare the claim, the lock would block only that step.
    let all_have_claimed = "SELECT FROM pg_stat_activity \
        WHERE usename = 'app' AND pid <> pg_backend_pid() HAVING every(query LIKE 'UPDATE%')";
    until_found(client, all_have_claimed).await;

    client.batch_execute("BEGIN; LOCK outbox").await.unwrap();
    until_found(client, "SELECT FROM pg_locks WHERE NOT granted").await;
}

#[tokio::test]
async fn a_claim_does_not_read_the_whole_backlog() {
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    create_table(&client).await;
    let backlog = "INSERT INTO outbox (mail) SELECT generate_series(1, 10000); ANALYZE outbox";
    client.batch_execute(backlog).await.unwrap();

    let explain = format!("EXPLAIN {}", recipe::CLAIM);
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
    let replica = start_replica(port);
    block_a_claim(&client).await;

    proxy.blackhole_existing();
    client.batch_execute("COMMIT").await.unwrap();
    let insert = "INSERT INTO outbox (mail) VALUES ('second')";
    client.batch_execute(insert).await.unwrap();

    until_async("the second mail", || SENT.with_borrow(Vec::len) == 2).await;
    stop(replica).await;
    assert_eq!(SENT.take(), ["first", "second"]);
}

#[tokio::test]
async fn a_claim_that_has_timed_out_behind_a_lock_delays_no_mail() {
    let server = postgres::start().await;
    let client = postgres::client(server.port).await;
    create_table(&client).await;
    let replica = start_replica(server.port);
    block_a_claim(&client).await;

    // The stop waits until the claim has timed out.
    let insert = "INSERT INTO outbox (mail) VALUES ('second')";
    client.batch_execute(insert).await.unwrap();
    stop(replica).await;
    let has_timed_out = "SELECT FROM pg_locks WHERE waitstart < clock_timestamp() - interval '10s'";
    until_found(&client, has_timed_out).await;

    // The second lock waits for the abandoned claim.
    let unlock = "COMMIT; BEGIN; LOCK outbox";
    client.batch_execute(unlock).await.unwrap();
    let due = "SELECT FROM outbox WHERE due <= now()";
    assert_eq!(client.query(due, &[]).await.unwrap().len(), 1);
}

//! Subscriptions as their publisher sees them: their copies, and their progress.

use std::time::Duration;

use health_lag::{Condition, WaitError};
use health_postgres::lag::write_position;
use health_testkit::harness::{WAIT_LIMIT, until_async};
use health_testkit::postgres::{address, admin, open};

use super::{Pair, Watched, out_of_reach};
use crate::{retry, run, set};

#[tokio::test]
async fn a_slot_alone_proves_only_that_the_log_is_confirmed() {
    let pair = Pair::start().await;
    // No copy can start.
    let workers = "max_sync_workers_per_subscription";
    set(&pair.on_subscriber, workers, "0").await;
    pair.publish("orders").await;
    pair.subscribe("shop", "orders").await;
    let watched = Watched::start(pair.slots(1), out_of_reach());
    let position = write_position(admin(pair.publisher.port).await).await;
    let position = position.unwrap();

    let is_confirmed = watched.until("shop", |status| status.explain() == "log confirmed");
    let status = is_confirmed.await;
    assert_eq!(pair.copied_rows("orders").await, 0);
    assert_eq!(status.lag_at_most, None);

    let error = watched.monitor.followers_within(WAIT_LIMIT).unwrap_err();
    assert!(error.to_string().contains("::subscriber"), "{error}");
    let shop = watched.monitor.follower("shop").unwrap();
    let result = shop.wait_for(position, WAIT_LIMIT).await;
    assert_eq!(result, Err(WaitError::Unprovable(error)));

    shop.wait_for_confirmed(position, WAIT_LIMIT).await.unwrap();
    watched.monitor.throttle(WAIT_LIMIT).ready().await.unwrap();
    pair.end();
}

#[tokio::test]
async fn the_slot_of_a_copy_is_listed_once_it_is_abandoned() {
    let pair = Pair::start().await;
    let Pair { on_subscriber, .. } = &pair;
    for table in ["abandoned", "failing", "slow"] {
        pair.publish(table).await;
    }
    let conflicts = "INSERT INTO abandoned VALUES (1); INSERT INTO failing VALUES (1)";
    run(on_subscriber, conflicts).await;
    let blocker = admin(pair.subscriber.port).await;
    run(&blocker, "BEGIN; INSERT INTO slow VALUES (1)").await;
    pair.subscribe("orders_sync_eu", "slow").await;
    pair.subscribe("failing", "failing").await;
    let abandoned = pair.subscription("abandoned", "abandoned");
    run(
        on_subscriber,
        &format!("{abandoned} WITH (disable_on_error)"),
    )
    .await;

    let copies = "SELECT FROM pg_replication_slots WHERE slot_name ~ '^pg_'";
    let count_copies = async || pair.on_publisher.execute(copies, &[]).await.unwrap();
    retry(async || (count_copies().await == 3).then_some(())).await;

    // This copy is in another database, and does not connect under the name of its slot.
    let table = "CREATE TABLE other (id int PRIMARY KEY)";
    let publish = "INSERT INTO other VALUES (1); CREATE PUBLICATION other FOR TABLE other";
    let service = address("postgres", pair.publisher.port);
    let on_service = open(&service).await.unwrap();
    run(&on_service, &format!("{table}; {publish}")).await;
    run(on_subscriber, table).await;
    run(&blocker, "INSERT INTO other VALUES (1)").await;
    let renamed = format!(
        "CREATE SUBSCRIPTION renamed CONNECTION '{service}?application_name=mine' PUBLICATION other"
    );
    run(on_subscriber, &renamed).await;
    retry(async || (count_copies().await == 4).then_some(())).await;

    let watched = Watched::start(pair.slots(4), out_of_reach());
    let name = "SELECT format('pg_%s_sync_%s_%s', oid, 'abandoned'::regclass::oid, system_identifier) \
                FROM pg_subscription, pg_control_system() WHERE subname = 'abandoned'";
    let name: String = on_subscriber.query_one(name, &[]).await.unwrap().get(0);
    let status = watched.until(&name, |status| status.stopped).await;
    assert!(status.explain().contains("are kept for it"), "{status}");
    let statuses = watched.monitor.statuses();
    let names: Vec<_> = statuses.iter().map(|status| &*status.follower).collect();
    let expected = ["abandoned", "failing", "orders_sync_eu", &name, "renamed"];
    assert_eq!(names, expected);
    pair.end();
}

#[tokio::test]
async fn a_subscriber_that_applies_a_backlog_is_not_stalled() {
    let pair = Pair::start().await;
    let Pair {
        on_publisher,
        on_subscriber,
        ..
    } = &pair;
    // A busy subscriber confirms only when it is asked to, after half of this time.
    set(on_publisher, "wal_sender_timeout", "10min").await;
    set(on_subscriber, "wal_receiver_timeout", "10min").await;
    for (name, action) in [
        ("blocked", "PERFORM pg_sleep(600)"),
        ("busy", "PERFORM pg_sleep(0.003)"),
        ("reconnecting", "PERFORM pg_sleep(1); RAISE 'refused'"),
    ] {
        let table = format!("CREATE TABLE {name} (payload text)");
        let publish = format!("{table}; CREATE PUBLICATION {name} FOR TABLE {name}");
        run(on_publisher, &publish).await;
        let trigger = format!(
            "{table}; CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql \
             AS $$ BEGIN {action}; RETURN NEW; END $$; \
             CREATE TRIGGER delay BEFORE INSERT ON {name} FOR EACH ROW EXECUTE FUNCTION {name}(); \
             ALTER TABLE {name} ENABLE ALWAYS TRIGGER delay"
        );
        run(on_subscriber, &trigger).await;
        let subscribe = pair.subscription(name, name);
        let options = "WITH (copy_data = false, enabled = false)";
        run(on_subscriber, &format!("{subscribe} {options}")).await;
    }
    // The rows fill the socket, but are small in the log. A row that took several reads would make
    // the subscriber confirm.
    let backlog = "DO $$ BEGIN FOR i IN 1..3000 LOOP \
                   INSERT INTO busy SELECT repeat('x', 3000) FROM generate_series(1, 10); \
                   IF i <= 1000 THEN INSERT INTO reconnecting VALUES (repeat('x', 20000)); END IF; \
                   COMMIT; END LOOP; END $$";
    run(on_publisher, "INSERT INTO blocked VALUES ('')").await;
    run(on_publisher, backlog).await;
    for name in ["busy", "blocked", "reconnecting"] {
        run(on_subscriber, &format!("ALTER SUBSCRIPTION {name} ENABLE")).await;
    }
    until_async("an error", || pair.subscriber.log().contains("refused")).await;

    let options = out_of_reach().stalled(Duration::from_secs(20));
    let watched = Watched::start(pair.slots(3), options);
    let stalls = async {
        for slot in ["blocked", "reconnecting"] {
            let has_stalled = watched.until(slot, |status| {
                status.conditions.contains(Condition::Stalled)
                    && status.no_progress > Some(Duration::from_secs(22))
            });
            has_stalled.await;
        }
    };
    // The publisher keeps sending to the blocked subscriber, because its socket is not full.
    let trickle = async {
        loop {
            run(on_publisher, "INSERT INTO blocked VALUES ('')").await;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::select! {
        () = stalls => {}
        () = trickle => {}
    }

    let busy = watched.until("busy", |_| true).await;
    assert!(busy.behind > Some(0), "{busy}");
    assert_eq!(watched.alerts("busy"), [""; 0]);
    pair.end();
}

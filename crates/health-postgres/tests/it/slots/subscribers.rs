//! Slots whose subscriber is named: reads need every published table, and a subscriber's response.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use health_lag::WaitError;
use health_postgres::ConnectionSource;
use health_postgres::lag::{PostgresSlots, write_position};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::lag::{Polled, Routed};
use health_testkit::postgres::{address, admin, admin_address, end};
use tokio::time::Instant;

use super::{Pair, Watched, is_copying, out_of_reach, start_with_logical_log};
use crate::{run, set};

/// Waits until the status of `slot` says `words`, and asserts that no read would go to it.
async fn assert_unreadable(pair: &Pair, watched: &Watched, slot: &str, words: &str) {
    let position = write_position(admin(pair.publisher.port).await).await;
    let position = position.unwrap();
    let follower = watched.until(slot, |status| status.explain().contains(words));
    let follower = watched.monitor.follower(&follower.await.follower).unwrap();
    let confirmed = follower.wait_for_confirmed(position, WAIT_LIMIT).await;
    confirmed.unwrap();

    let result = follower.wait_for(position, Duration::from_millis(50)).await;
    assert_matches!(result, Err(WaitError::Timeout(_)));
    assert!(!is_routed_to(watched, slot));
}

/// Waits until `slot` has all writes so far, and asserts that a read would go to it.
async fn assert_readable(pair: &Pair, watched: &Watched, slot: &str) {
    let position = write_position(admin(pair.publisher.port).await).await;
    let is_proven = watched.until(slot, |status| status.lag_at_most.is_some());
    let follower = watched.monitor.follower(&is_proven.await.follower).unwrap();

    let result = follower.wait_for(position.unwrap(), WAIT_LIMIT).await;
    result.unwrap();
    assert!(is_routed_to(watched, slot));
}

fn is_routed_to(watched: &Watched, slot: &str) -> bool {
    let followers = watched.monitor.followers_within(WAIT_LIMIT).unwrap();
    followers.iter().any(|follower| follower.name() == slot)
}

#[tokio::test]
async fn a_subscriber_is_read_from_only_with_every_published_table() {
    let pair = Pair::start().await;
    let Pair {
        on_publisher,
        on_subscriber,
        ..
    } = &pair;
    let workers = "max_sync_workers_per_subscription";
    set(on_subscriber, workers, "0").await;
    // The servers then quote differently, as two versions do with a new keyword.
    let quote_all = "ALTER ROLE app SET quote_all_identifiers = on";
    run(on_subscriber, quote_all).await;
    pair.publish("orders").await;
    let tables = "CREATE SCHEMA \"Eu\"; CREATE UNLOGGED TABLE \"Eu\".cache (); \
                  CREATE TABLE events (id int) PARTITION BY RANGE (id); \
                  CREATE TABLE events_all PARTITION OF events DEFAULT";
    run(on_publisher, tables).await;
    run(on_subscriber, tables).await;
    let publish = "CREATE PUBLICATION eu FOR TABLES IN SCHEMA \"Eu\"; \
                   CREATE PUBLICATION events FOR TABLE events WITH (publish_via_partition_root)";
    run(on_publisher, publish).await;
    pair.subscribe("shop", "orders, eu, events").await;
    let watched = Watched::start(pair.with_subscriber("shop"), out_of_reach());
    let lacks = async |tables: &str| {
        let words = format!("(the subscriber has not copied {tables})");
        assert_unreadable(&pair, &watched, "shop", &words).await;
    };

    lacks("public.events and 1 more").await;
    set(on_subscriber, workers, "2").await;
    assert_readable(&pair, &watched, "shop").await;
    assert_eq!(pair.copied_rows("orders").await, 100);

    pair.create_table("\"Eu\".items").await;
    lacks("\"Eu\".items").await;
    run(on_subscriber, "ALTER SUBSCRIPTION shop REFRESH PUBLICATION").await;
    assert_readable(&pair, &watched, "shop").await;
    assert_eq!(pair.copied_rows("\"Eu\".items").await, 100);

    // Another team adds a slot, which does not keep reads from the subscriber.
    let slot = "SELECT pg_create_logical_replication_slot('audit', 'test_decoding')";
    run(on_publisher, slot).await;
    watched.until("audit", |_| true).await;
    assert_readable(&pair, &watched, "shop").await;
    assert!(!is_routed_to(&watched, "audit"));
    let only_audit = watched.monitor.select().exclude("shop");
    only_audit.followers_within(WAIT_LIMIT).unwrap_err();

    // A migration does not hold up the proof.
    run(on_publisher, "BEGIN; LOCK orders, events").await;
    let fresh = Polled::new("shop", pair.with_subscriber("shop"));
    fresh.sample("a proof", |sample| !is_copying(sample)).await;
    run(on_publisher, "ROLLBACK").await;

    // Each end of the source leads to the wrong database.
    let publisher = admin_address(pair.publisher.port);
    let subscriber = admin_address(pair.subscriber.port);
    let elsewhere = |port| address("app", port);
    for (publisher, subscriber, words) in [
        (elsewhere(pair.publisher.port), subscriber, "`postgres`"),
        (
            publisher,
            elsewhere(pair.subscriber.port),
            "no subscription",
        ),
    ] {
        let subscriber = ConnectionSource::connect(&subscriber).unwrap();
        let source = PostgresSlots::connect(&publisher, 1).unwrap();
        let source = Polled::new("shop", source.subscriber("shop", subscriber));
        assert!(is_copying(&source.remarked(words).await));
    }

    let routed = Routed::start("shop", pair.with_subscriber("shop"));
    routed.listed().await;
    run(on_subscriber, "BEGIN; LOCK orders").await;
    run(on_publisher, "INSERT INTO orders VALUES (101)").await;
    routed.assert_lacks_write().await;
    assert_eq!(watched.alerts("shop"), [""; 0]);
    pair.end();
}

#[tokio::test]
async fn a_wrong_address_proves_nothing_and_causes_few_logins() {
    let pair = Pair::start().await;
    pair.publish("orders").await;
    pair.subscribe("shop", "orders").await;
    let own = Polled::new("shop", pair.with_subscriber("shop"));
    own.sample("a proof", |sample| !is_copying(sample)).await;

    // Another shard has the same names. Its log is first shorter, and then longer.
    let shard = start_with_logical_log().await;
    let on_shard = admin(shard.port).await;
    run(&on_shard, "CREATE PUBLICATION orders").await;
    let create = "SELECT pg_create_logical_replication_slot('shop', 'pgoutput')";
    run(&on_shard, create).await;
    let slots = PostgresSlots::connect(&admin_address(shard.port), 1).unwrap();
    let subscriber = admin(pair.subscriber.port).await;
    let foreign = Polled::new("shop", slots.subscriber("shop", subscriber));
    assert!(is_copying(&foreign.remarked("another primary").await));
    run(&on_shard, "SELECT pg_switch_wal(); CREATE TABLE later ()").await;
    let advance = "SELECT pg_replication_slot_advance('shop', pg_current_wal_flush_lsn())";
    run(&on_shard, advance).await;
    assert!(is_copying(&foreign.remarked("another primary").await));

    let stranger = ConnectionSource::connect(&address("stranger", pair.subscriber.port)).unwrap();
    let rejected = Polled::new("shop", pair.slots(1).subscriber("shop", stranger));
    let begin = Instant::now();
    rejected.remarked("cannot query the subscriber").await;
    for _ in 0..30 {
        assert!(is_copying(
            &rejected.reading().await.unwrap().sample.unwrap()
        ));
    }
    let log = pair.subscriber.log();
    let is_rejection = |line: &&str| line.contains("FATAL") && line.contains("stranger");
    let logins = u128::try_from(log.lines().filter(is_rejection).count()).unwrap();
    let allowed = 1 + begin.elapsed().as_millis() / 500;
    assert!((1..=allowed).contains(&logins), "{log}");
    end(shard);
    pair.end();
}

#[tokio::test]
async fn a_silent_subscriber_hides_no_other_slot_and_a_slow_one_is_still_proven() {
    let pair = Pair::start().await;
    for name in ["near", "far"] {
        pair.publish(name).await;
        pair.subscribe(name, name).await;
    }
    let delay_ms = Arc::new(AtomicU64::new(700));
    let client = Arc::new(admin(pair.subscriber.port).await);
    let state = (client, Arc::clone(&delay_ms));
    let far = ConnectionSource::from_fn(state, |(client, delay_ms), sql| async move {
        let delay = Duration::from_millis(delay_ms.load(Ordering::Relaxed));
        tokio::time::sleep(delay).await;
        let rows = client.query(&sql, &[]).await?;
        Ok(rows.iter().map(|row| row.get(0)).collect())
    });
    let source = pair.with_subscriber("near").subscriber("far", far);
    let watched = Watched::start(source, out_of_reach());
    assert_readable(&pair, &watched, "far").await;

    // The last proof is from before this table.
    delay_ms.store(3_600_000, Ordering::Relaxed);
    pair.create_table("items").await;
    let publish = "ALTER PUBLICATION far ADD TABLE items";
    run(&pair.on_publisher, publish).await;
    let position = write_position(admin(pair.publisher.port).await).await;
    let far = watched.monitor.follower("far").unwrap();
    let wait = far.wait_for(position.unwrap(), Duration::from_secs(1));
    wait.await.unwrap_err();

    assert_unreadable(&pair, &watched, "far", "did not respond within 5 s").await;
    run(&pair.on_publisher, "INSERT INTO near VALUES (101)").await;
    assert_readable(&pair, &watched, "near").await;
    assert_eq!(pair.copied_rows("near").await, 101);
    pair.end();
}

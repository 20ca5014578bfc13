//! With every fault of the test doubles, the checks leave nothing behind.

use health_checks::distributed::{KeyValue, KeyValueCheck, Messages, PubSub, PubSubCheck};
use health_testkit::faults::{Fault, FaultyKeyValue, FaultyPubSub};
use tokio::time::{Instant, timeout};

use crate::harness::Monitored;
use crate::support::ms;

const ANY: [Fault; 10] = [
    Fault::None,
    Fault::None,
    Fault::Drop,
    Fault::Delay(ms(50)),
    Fault::Delay(ms(30_000)),
    Fault::Corrupt,
    Fault::Duplicate,
    Fault::Fail,
    Fault::HangAfter,
    Fault::Panic,
];

/// A random order of these faults, which is the same in each run of the test.
fn shuffled(seed: u64, faults: &[Fault]) -> Vec<Fault> {
    let mut random = fastrand::Rng::with_seed(seed);
    let faults = (0..10_000).map(|_| *random.choice(faults).unwrap());
    faults.collect()
}

#[tokio::test(start_paused = true)]
async fn no_order_of_faults_leaves_a_subscription() {
    let broker = FaultyPubSub::default();
    broker.on_subscribe().script(shuffled(1, &ANY), Fault::None);
    broker.on_publish().script(shuffled(2, &ANY), Fault::None);
    let check = Monitored::start(PubSubCheck::new(broker.clone()));
    let mut healthy = 0;
    for _ in 0..500 {
        let state = check.run_now().await;
        healthy += u32::from(state.is_healthy());
        assert_eq!(broker.subscriptions(), 0);
    }
    assert!((1..499).contains(&healthy), "{healthy}");
    check.stop().await;
}

#[tokio::test(start_paused = true)]
async fn no_order_of_faults_leaves_more_than_a_key() {
    let store = FaultyKeyValue::default();
    store.on_put().script(shuffled(1, &ANY), Fault::None);
    store.on_get().script(shuffled(2, &ANY), Fault::None);
    // A check cannot notice a deletion that is lost without an error.
    let mut deletions = shuffled(3, &ANY);
    deletions.retain(|fault| *fault != Fault::Drop);
    store.on_delete().script(deletions, Fault::None);
    let check = Monitored::start(KeyValueCheck::new(store.clone()));
    let mut healthy = 0;
    for _ in 0..500 {
        let state = check.run_now().await;
        healthy += u32::from(state.is_healthy());
        assert!(store.keys().len() <= 1, "{:?}", store.keys());
    }
    assert!((1..499).contains(&healthy), "{healthy}");
    for faults in [store.on_put(), store.on_get(), store.on_delete()] {
        faults.always(Fault::None);
    }
    assert!(check.run_now().await.is_healthy());
    assert_eq!(store.keys(), [""; 0]);
    check.stop().await;
}

/// The next message, if it arrives within a second.
async fn received(messages: &mut dyn Messages) -> Option<Vec<u8>> {
    timeout(ms(1000), messages.next()).await.ok()?.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_delayed_message_is_not_lost_if_a_wait_is_cancelled() {
    let broker = FaultyPubSub::default();
    broker
        .on_publish()
        .script([Fault::Delay(ms(2500))], Fault::None);
    let mut messages = broker.subscribe("t").await.unwrap();
    let begin = Instant::now();
    broker.publish("t", b"late").await.unwrap();
    broker.publish("t", b"next").await.unwrap();
    assert_eq!(received(messages.as_mut()).await, None);
    assert_eq!(received(messages.as_mut()).await, None);
    assert_eq!(received(messages.as_mut()).await.unwrap(), b"late");
    assert_eq!(received(messages.as_mut()).await.unwrap(), b"next");
    assert_eq!(begin.elapsed(), ms(2500));
}

#[tokio::test(start_paused = true)]
async fn a_delayed_value_shows_when_it_is_due() {
    let store = FaultyKeyValue::default();
    store
        .on_put()
        .script([Fault::None, Fault::Delay(ms(100))], Fault::None);
    store.put("k", b"old").await.unwrap();
    store.put("k", b"new").await.unwrap();
    assert_eq!(store.get("k").await.unwrap().unwrap(), b"old");
    tokio::time::sleep(ms(100)).await;
    assert_eq!(store.get("k").await.unwrap().unwrap(), b"new");
    store.delete("k").await.unwrap();
    assert_eq!(store.get("k").await.unwrap(), None);
    assert_eq!(store.keys(), [""; 0]);
}

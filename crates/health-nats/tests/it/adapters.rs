//! NATS as a message broker.

use health_checks::distributed::{PubSub, PubSubCheck};
use health_nats::NatsPubSub;

use crate::{start, url};
use health_testkit::harness::{alone, leaks_nothing};
use health_testkit::outage::recovers_from_kill;

#[tokio::test]
async fn messages_arrive_on_each_kind_of_connection() {
    let server = start(&[]);
    let client = async_nats::connect(url(&server)).await.unwrap();
    for broker in [
        NatsPubSub::connect(&url(&server)).unwrap(),
        NatsPubSub::new(client.clone()),
    ] {
        let mut messages = broker.subscribe("probe").await.unwrap();
        broker.publish("elsewhere", b"other").await.unwrap();
        // The server knows the subscription by now, so a message from another connection arrives
        // too.
        client.publish("probe", "1".into()).await.unwrap();
        assert_eq!(messages.next().await.unwrap().unwrap(), b"1");
        broker.publish("probe", b"\xff\0").await.unwrap();
        assert_eq!(messages.next().await.unwrap().unwrap(), b"\xff\0");
        messages.close().await.unwrap();
        assert!(broker.subscribe("not a subject").await.is_err());
    }
}

#[tokio::test]
async fn the_loopback_recovers_from_a_kill() {
    let mut server = start(&[]);
    let client = async_nats::connect(url(&server)).await.unwrap();
    for broker in [
        NatsPubSub::connect(&url(&server)).unwrap(),
        NatsPubSub::new(client),
    ] {
        recovers_from_kill(&mut server, [PubSubCheck::new(broker)]).await;
    }
}

#[test]
fn many_messages_leak_nothing() {
    alone("adapters::many_messages_leak_nothing", || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let server = start(&[]);
            let broker = NatsPubSub::connect(&url(&server)).unwrap();
            leaks_nothing(PubSubCheck::new(broker)).await;
        });
    });
}

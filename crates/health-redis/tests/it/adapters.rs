//! Redis as a key-value store and as a message broker.

use std::time::Duration;

use health_checks::distributed::{KeyValue, KeyValueCheck, PubSub, PubSubCheck};
use health_redis::{RedisKeyValue, RedisPubSub};
use redis::io::tcp::TcpSettings;
use redis::{Client, IntoConnectionInfo};

use crate::{clients, connection, execute, start, start_replica, url};
use health_testkit::assertions::assert_unhealthy;
use health_testkit::harness::{
    Monitored, WAIT_LIMIT, alone, connections, eventually, leaks_nothing,
};
use health_testkit::outage::recovers_from_kill;

#[tokio::test]
async fn values_have_an_expiry_and_can_be_deleted() {
    let server = start(&[]);
    let mut other = connection(&server).await;
    for store in [
        RedisKeyValue::connect(&url(&server)).unwrap(),
        RedisKeyValue::new(connection(&server).await),
    ] {
        let value = b"not text: \xff\0\r\n".as_slice();
        assert_eq!(store.get("probe").await.unwrap(), None);
        store.put("probe", b"old").await.unwrap();
        store.put("probe", value).await.unwrap();
        assert_eq!(store.get("probe").await.unwrap().as_deref(), Some(value));
        let left: i64 = execute(&mut other, "TTL probe").await;
        assert!((1..=300).contains(&left), "{left}");
        store.delete("probe").await.unwrap();
        store.delete("probe").await.unwrap();
        assert_eq!(store.get("probe").await.unwrap(), None);
    }
}

#[tokio::test]
async fn a_read_only_replica_is_quoted_in_each_run() {
    let primary = start(&[]);
    let replica = start_replica(&primary);
    let store = RedisKeyValue::connect(&url(&replica)).unwrap();
    let monitored = Monitored::start(KeyValueCheck::new(store));
    let quote =
        "failed: redis responded with READONLY: You can't write against a read only replica.";
    monitored
        .run_until("the refusal", |state| state.message().ends_with(quote))
        .await;
    assert_unhealthy(&*monitored.run_now().await, quote);
    monitored.stop().await;
}

#[tokio::test]
async fn messages_arrive_and_no_subscription_is_left() {
    let server = start(&[]);
    let mut other = connection(&server).await;
    let broker = RedisPubSub::connect(&url(&server)).unwrap();
    for close in [true, false] {
        let mut messages = broker.subscribe("probe").await.unwrap();
        broker.publish("elsewhere", b"other").await.unwrap();
        broker.publish("probe", b"\xff\0").await.unwrap();
        assert_eq!(messages.next().await.unwrap().unwrap(), b"\xff\0");
        if close {
            messages.close().await.unwrap();
        } else {
            drop(messages);
        }
        let unsubscribed = async {
            while !execute::<Vec<String>>(&mut other, "PUBSUB CHANNELS")
                .await
                .is_empty()
            {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(WAIT_LIMIT, unsubscribed)
            .await
            .unwrap();
        assert_eq!(clients(&mut other).await, 1);
    }
}

#[tokio::test]
async fn a_killed_server_fails_calls_and_ends_subscriptions() {
    let mut server = start(&[]);
    let broker = RedisPubSub::connect(&url(&server)).unwrap();
    let store = RedisKeyValue::connect(&url(&server)).unwrap();
    let mut messages = broker.subscribe("probe").await.unwrap();
    store.put("probe", b"").await.unwrap();
    server.kill();
    assert_eq!(messages.next().await.unwrap(), None);
    assert!(broker.publish("probe", b"").await.is_err());
    assert!(broker.subscribe("probe").await.is_err());
    assert!(store.get("probe").await.is_err());
    server.restart();
    assert_eq!(store.get("probe").await.unwrap(), None);
    broker.publish("probe", b"").await.unwrap();
}

#[tokio::test]
async fn the_loopbacks_recover_from_a_kill() {
    let mut server = start(&[]);
    let broker = RedisPubSub::connect(&url(&server)).unwrap();
    recovers_from_kill(&mut server, [PubSubCheck::new(broker)]).await;
    let store = RedisKeyValue::connect(&url(&server)).unwrap();
    recovers_from_kill(&mut server, [KeyValueCheck::new(store)]).await;
}

#[test]
fn many_messages_leak_nothing() {
    alone("adapters::many_messages_leak_nothing", || {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let server = start(&[]);
            let mut other = connection(&server).await;
            // Each run has a connection of its own. Closing it with a reset avoids `TIME_WAIT`.
            let reset = TcpSettings::default().set_linger_time(Duration::ZERO);
            let info = url(&server).into_connection_info().unwrap();
            let client = Client::open(info.set_tcp_settings(reset)).unwrap();
            leaks_nothing(PubSubCheck::new(RedisPubSub::new(client))).await;
            eventually("the end of the connections", || {
                let left = connections(server.port);
                (left > 1).then_some(left)
            })
            .await;
            let left: Vec<String> = execute(&mut other, "PUBSUB CHANNELS").await;
            assert_eq!((left.len(), clients(&mut other).await), (0, 0));
        });
    });
}

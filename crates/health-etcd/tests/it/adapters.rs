//! etcd as a key-value store.

use etcd_client::GetOptions;
use health_checks::distributed::{KeyValue, KeyValueCheck};
use health_etcd::EtcdKeyValue;

use crate::proxy::Proxy;
use crate::{client, endpoint, start, wait_for_leader};
use health_testkit::harness::{alone, block_on, leaks_nothing};
use health_testkit::outage::recovers_from_kill;
use health_testkit::server::Server;

#[tokio::test]
async fn values_are_kept_by_a_lease_and_deleted() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let mut other = client(&server).await;
    for store in [
        EtcdKeyValue::connect(&endpoint(&server)).unwrap(),
        EtcdKeyValue::new(client(&server).await),
    ] {
        let value = b"not text: \xff\0\r\n".as_slice();
        assert_eq!(store.get("probe").await.unwrap(), None);
        store.put("probe", value).await.unwrap();
        assert_eq!(store.get("probe").await.unwrap().as_deref(), Some(value));
        let found = other.get("probe", None).await.unwrap();
        let lease = other.lease_time_to_live(found.kvs()[0].lease(), None).await;
        assert_eq!(lease.unwrap().granted_ttl(), 300);
        store.delete("probe").await.unwrap();
        store.delete("probe").await.unwrap();
        assert_eq!(store.get("probe").await.unwrap(), None);
        assert_eq!(other.leases().await.unwrap().leases(), []);
    }
}

async fn leases(server: &Server) -> usize {
    client(server).await.leases().await.unwrap().leases().len()
}

/// The connection breaks after the lease was granted, before the answer. The lease is still used
/// and revoked.
#[tokio::test]
async fn a_lease_whose_grant_got_no_answer_is_revoked() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let proxy = Proxy::start(server.port).await;
    let store = EtcdKeyValue::connect(&format!("127.0.0.1:{}", proxy.port)).unwrap();
    assert_eq!(store.get("probe").await.unwrap(), None);
    proxy.cut();
    store.put("probe", b"value").await.unwrap();
    assert!(proxy.is_cut());
    assert_eq!(leases(&server).await, 1);
    assert_eq!(
        store.get("probe").await.unwrap().as_deref(),
        Some(&b"value"[..])
    );
    store.delete("probe").await.unwrap();
    assert_eq!(leases(&server).await, 0);
    assert_eq!(store.get("probe").await.unwrap(), None);
}

#[tokio::test]
async fn a_later_delete_revokes_the_lease() {
    let mut server = start(&[]);
    wait_for_leader(&server).await;
    let store = EtcdKeyValue::connect(&endpoint(&server)).unwrap();
    store.put("probe", b"value").await.unwrap();
    server.kill();
    assert!(store.delete("probe").await.is_err());
    server.restart();
    wait_for_leader(&server).await;
    assert_eq!(leases(&server).await, 1);
    store.delete("probe").await.unwrap();
    assert_eq!(leases(&server).await, 0);
    assert_eq!(store.get("probe").await.unwrap(), None);
}

#[tokio::test]
async fn the_loopback_recovers_from_a_kill() {
    let mut server = start(&[]);
    wait_for_leader(&server).await;
    for store in [
        EtcdKeyValue::connect(&endpoint(&server)).unwrap(),
        EtcdKeyValue::new(client(&server).await),
    ] {
        recovers_from_kill(&mut server, [KeyValueCheck::new(store)]).await;
    }
    let mut other = client(&server).await;
    let all = GetOptions::new().with_all_keys().with_count_only();
    assert_eq!(other.get("", Some(all)).await.unwrap().count(), 0);
}

#[test]
fn many_values_leak_nothing() {
    alone("adapters::many_values_leak_nothing", || {
        block_on(async {
            let server = start(&[]);
            wait_for_leader(&server).await;
            let mut other = client(&server).await;
            let store = EtcdKeyValue::connect(&endpoint(&server)).unwrap();
            leaks_nothing(KeyValueCheck::new(store)).await;
            assert_eq!(other.leases().await.unwrap().leases(), []);
        });
    });
}

//! Dedicated connections follow the addresses of the primary and the replica through a `FAILOVER`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use health_checks::distributed::KeyValue as _;
use health_core::{CheckExt, CheckState};
use health_lag::LagSource as _;
use health_redis::lag::{RedisPrimary, RedisReplica};
use health_redis::{ConnectionSource, DatabaseRole, RedisCheck, RedisKeyValue};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::Monitored;
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;

use crate::availability::{becomes, run};
use crate::{connect, start, start_replica, url};

/// An address that leads to `server` until it is moved.
fn address_of(server: &Server) -> (Arc<Proxy>, String) {
    let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
    (proxy, format!("redis://127.0.0.1:{port}"))
}

async fn wait_for_role(server: &Server, role: DatabaseRole) {
    let check = connect(server).expect_role(role);
    becomes(check, health_core::CheckStatus::Healthy, "responds").await;
}

#[tokio::test]
async fn a_connection_leaves_a_server_in_the_wrong_role() {
    const WRONG_ROLE: &str = "is a replica where a primary is expected";
    let first = start(&[]);
    let second = start_replica(&first);
    wait_for_role(&second, DatabaseRole::Replica).await;
    let (to_primary, primary) = address_of(&first);
    let (to_replica, replica) = address_of(&second);
    let check = RedisCheck::connect(&primary).unwrap();
    let check = Monitored::start(check.expect_role(DatabaseRole::Primary).thresholds(1, 1));
    let store = RedisKeyValue::connect(&primary).unwrap();
    let by_primary = RedisPrimary::connect(&primary, 1).unwrap();
    let alone = RedisReplica::connect("replica", &replica).unwrap();
    let by_both = RedisReplica::connect("former", &url(&first)).unwrap();
    let by_both = by_both.primary(ConnectionSource::connect(&primary).unwrap());
    let assert_all_work = async || {
        assert!(check.run_now().await.is_healthy());
        store.put("key", b"value").await.unwrap();
        by_primary.poll().await.unwrap();
        alone.poll().await.unwrap();
        by_both.poll().await.unwrap();
    };
    check.run_until("a response", CheckState::is_healthy).await;
    assert_all_work().await;

    run(&first, "FAILOVER").await;
    wait_for_role(&first, DatabaseRole::Replica).await;
    // An address that stays wrong keeps failing.
    for _ in 0..2 {
        assert_failed_with(&*check.run_now().await, WRONG_ROLE);
        store.put("key", b"value").await.unwrap_err();
        by_primary.poll().await.unwrap_err();
        alone.poll().await.unwrap_err();
        by_both.poll().await.unwrap_err();
    }

    to_primary.move_to(second.port);
    to_replica.move_to(first.port);
    // A scheduled run may have connected just before the move.
    check.run_now().await;
    assert_all_work().await;
    let connections = || to_primary.accepted() + to_replica.accepted();
    let before = connections();
    assert_all_work().await;
    assert_eq!(connections(), before);
    check.stop().await;
}

#[tokio::test]
async fn a_connection_leaves_a_promoted_replica_at_most_once_a_second() {
    let primary = start(&[]);
    let replica = start_replica(&primary);
    wait_for_role(&replica, DatabaseRole::Replica).await;
    let (proxy, address) = address_of(&primary);
    let source = RedisReplica::connect("replica", &address).unwrap();
    let source = source.primary(ConnectionSource::connect(&url(&primary)).unwrap());
    let is_listed = async || !source.poll().await.unwrap().followers().is_empty();

    let start = Instant::now();
    for _ in 0..100 {
        assert!(!is_listed().await);
    }
    assert!(proxy.accepted() as u64 <= 2 + start.elapsed().as_secs());

    proxy.move_to(replica.port);
    tokio::time::sleep(Duration::from_secs(1)).await;
    is_listed().await;
    assert!(is_listed().await);
}

//! The checks on a primary and a replica that a sentinel monitors.

use std::sync::Arc;
use std::time::Duration;

use deadpool_redis::Runtime;
use health_checks::distributed::KeyValue as _;
use health_core::CheckStatus::{Degraded, Healthy, Unhealthy};
use health_core::{CheckExt, CheckState};
use health_redis::{ConnectionSource, DatabaseRole, RedisCheck, RedisKeyValue};
use health_testkit::harness::Monitored;
use redis::RedisConnectionInfo;
use redis::sentinel::SentinelServerType::{Master, Replica};
use redis::sentinel::{SentinelClient, SentinelNodeConnectionInfo};
use tokio::sync::Mutex;

use crate::availability::{becomes, run};
use crate::topology::{SERVICE, SentinelSet, start_sentinel, wait_for};
use crate::{connect, connection, execute, start, url};

/// Each way in which a service reaches its primary through the sentinel.
fn sources(set: &SentinelSet) -> [ConnectionSource; 3] {
    let pool = set.pool_config().create_pool(Some(Runtime::Tokio1));
    [
        set.client(Master).into(),
        Arc::new(Mutex::new(set.client(Master))).into(),
        pool.unwrap().into(),
    ]
}

fn monitor(check: RedisCheck) -> Monitored {
    Monitored::start(check.thresholds(1, 1))
}

fn expect_primary(source: ConnectionSource) -> Monitored {
    monitor(RedisCheck::new(source).expect_role(DatabaseRole::Primary))
}

async fn wait_until_healthy(checks: &[Monitored]) {
    for check in checks {
        check.run_until("a primary", CheckState::is_healthy).await;
    }
}

#[tokio::test]
async fn the_checks_follow_a_failover_and_fail_without_a_primary() {
    let mut set = SentinelSet::start(Vec::new).await;
    let mut checks = Vec::from(sources(&set).map(expect_primary));
    checks.extend(sources(&set).map(RedisCheck::new).map(monitor));
    let stores = sources(&set).map(RedisKeyValue::new);
    wait_until_healthy(&checks).await;
    for store in &stores {
        store.put("key", b"before").await.unwrap();
    }
    let reader = RedisCheck::new(set.client(Replica)).expect_role(DatabaseRole::Replica);
    becomes(reader, Healthy, "is a replica").await;

    set.primary.kill();
    for check in &checks {
        assert_eq!(check.run_now().await.status(), Unhealthy);
    }

    set.fail_over_after(Duration::from_secs(1)).await;
    wait_until_healthy(&checks).await;
    for store in &stores {
        store.put("key", b"after").await.unwrap();
    }
    let value: String = execute(&mut connection(&set.replica).await, "GET key").await;
    assert_eq!(value, "after");

    // The sentinel still responds.
    set.replica.kill();
    for check in checks {
        let is_lost = |state: &CheckState| state.message().contains("through its sentinels");
        let state = check.run_until("a failed lookup", is_lost).await;
        assert_eq!(state.status(), Unhealthy);
        check.stop().await;
    }
}

#[tokio::test]
async fn only_a_fixed_address_stays_on_a_demoted_server() {
    let set = SentinelSet::start(Vec::new).await;
    let checks = sources(&set).map(expect_primary);
    wait_until_healthy(&checks).await;

    run(&set.sentinel, "SENTINEL FAILOVER cache").await;
    let lookup = "SENTINEL GET-MASTER-ADDR-BY-NAME cache";
    wait_for(&set.sentinel, lookup, &set.replica.port.to_string()).await;
    // The sentinel would send these commands itself after about 10 s.
    let demote = format!("REPLICAOF 127.0.0.1 {}", set.replica.port);
    run(&set.primary, &demote).await;
    run(&set.primary, "CLIENT KILL TYPE normal").await;

    wait_until_healthy(&checks).await;
    let fixed = connect(&set.primary).expect_role(DatabaseRole::Primary);
    becomes(fixed, Unhealthy, "is a replica where a primary").await;
    for check in checks {
        check.stop().await;
    }
}

#[tokio::test]
async fn dead_sentinels_only_degrade_while_a_connection_is_open() {
    let mut set = SentinelSet::start(Vec::new).await;
    let checks = sources(&set).map(expect_primary);
    wait_until_healthy(&checks).await;

    set.sentinel.kill();
    let [client, _, pool] = &checks;
    client.run_after_a_minute().await;
    let has_renewed = |state: &CheckState| state.message().contains("through its sentinels");
    let state = client.run_until("a renewal", has_renewed).await;
    assert_eq!(state.status(), Degraded, "{state:?}");
    assert_eq!(pool.run_now().await.status(), Healthy);

    run(&set.primary, "CLIENT KILL TYPE normal").await;
    for check in checks {
        let is_unhealthy = |state: &CheckState| state.status() == Unhealthy;
        check.run_until("a failed lookup", is_unhealthy).await;
        check.stop().await;
    }
}

/// For a replica, the client waits for one sentinel after another, which outlasts a renewal.
#[tokio::test]
async fn silent_sentinels_only_degrade_while_a_connection_is_open() {
    let set = SentinelSet::start(Vec::new).await;
    let sentinels = vec![url(&set.sentinel); 3];
    let client = SentinelClient::build(sentinels, SERVICE.to_owned(), None, Replica);
    let check = monitor(RedisCheck::new(client.unwrap()));
    check.run_until("a replica", CheckState::is_healthy).await;

    set.sentinel.suspend();
    check.run_after_a_minute().await;
    let has_renewed = |state: &CheckState| state.message().contains("through its sentinels");
    let state = check.run_until("a renewal", has_renewed).await;
    assert_eq!(state.status(), Degraded, "{state:?}");
    check.stop().await;
}

#[tokio::test]
async fn the_address_of_a_sentinel_is_no_data_server() {
    let primary = start(&[]);
    let sentinel = start_sentinel(primary.port);
    for check in [
        connect(&sentinel),
        connect(&sentinel).expect_role(DatabaseRole::Primary),
        connect(&sentinel).watch_memory(),
    ] {
        becomes(check, Unhealthy, "pass a `SentinelClient`").await;
    }
}

#[tokio::test]
async fn the_login_uses_the_clients_user_and_database() {
    let set = SentinelSet::start(Vec::new).await;
    run(&set.primary, "ACL SETUSER app on >right ~* +@all").await;
    run(&set.primary, "ACL SETUSER default -set").await;
    let client = |password: &str| {
        let settings = RedisConnectionInfo::default().set_username("app");
        let settings = settings.set_password(password).set_db(3);
        let node = SentinelNodeConnectionInfo::default().set_redis_connection_info(settings);
        SentinelClient::build(
            vec![url(&set.sentinel)],
            SERVICE.to_owned(),
            Some(node),
            Master,
        )
        .unwrap()
    };

    let store = RedisKeyValue::new(client("right"));
    store.put("key", b"value").await.unwrap();
    wait_for(&set.primary, "INFO keyspace", "db3:keys=1").await;

    becomes(RedisCheck::new(client("wrong")), Unhealthy, "WRONGPASS").await;
}

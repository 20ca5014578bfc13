//! Writes that a server refuses count, even if its settings look fine.

use std::time::Duration;

use health_core::Status::{self, Degraded, Healthy, Unhealthy};
use health_core::{Check, CheckContext};
use health_redis::{DatabaseRole, RedisCheck};
use health_testkit::harness::{WAIT_LIMIT, pass};
use health_testkit::server::Server;
use redis::{InfoDict, RedisResult};

use crate::availability::{becomes, run, with_acl};
use crate::{connect, connection, execute, start, start_replica};

const MEGABYTE: usize = 1 << 20;

async fn statuses<const N: usize>(checks: &[RedisCheck; N]) -> Vec<Status> {
    let mut statuses = Vec::new();
    for check in checks {
        let outcome = check.check(&CheckContext::for_test(WAIT_LIMIT)).await;
        statuses.push(outcome.status());
    }
    statuses
}

async fn message(check: &RedisCheck) -> String {
    let outcome = check.check(&CheckContext::for_test(WAIT_LIMIT)).await;
    outcome.message().to_owned()
}

/// Writes a value of `bytes` to a new key.
async fn write(server: &Server, bytes: usize) -> RedisResult<()> {
    let mut client = connection(server).await;
    let id: u64 = execute(&mut client, "CLIENT ID").await;
    let mut set = redis::cmd("SET");
    set.arg(id).arg(vec![0_u8; bytes]);
    let result = set.exec_async(&mut client).await;

    // The server keeps a buffer of that size for a moment, which would fill it.
    run(server, &format!("CLIENT KILL ID {id}")).await;
    result
}

/// Writes a value of `bytes`, and returns the code of the server's refusal.
async fn refusal(server: &Server, bytes: usize) -> String {
    let error = write(server, bytes).await.unwrap_err();
    error.code().unwrap().to_owned()
}

/// Leaves `bytes` of room, so that `used_memory` stays below the limit.
async fn leave_room(server: &Server, bytes: usize) {
    let info: InfoDict = execute(&mut connection(server).await, "INFO memory").await;
    let limit = info.get::<usize>("used_memory").unwrap() + bytes;
    run(server, &format!("CONFIG SET maxmemory {limit}")).await;
}

/// A check without a role and one that expects a primary, after their first run.
async fn checks(server: &Server) -> [RedisCheck; 2] {
    let checks = [
        connect(server),
        connect(server).expect_role(DatabaseRole::Primary),
    ];
    assert_eq!(statuses(&checks).await, [Healthy, Healthy]);
    checks
}

#[tokio::test]
async fn an_oversized_value_only_degrades_a_server_that_has_room() {
    let server = start(&[]);
    // The server is 92 % full.
    run(&server, "SETRANGE lasting 80000000 x").await;
    leave_room(&server, 7 * MEGABYTE).await;
    let checks = checks(&server).await;

    for _ in 0..3 {
        assert_eq!(refusal(&server, 12 * MEGABYTE).await, "OOM");
        write(&server, 1_000).await.unwrap();
        assert_eq!(statuses(&checks).await, [Degraded, Degraded]);
    }
    assert!(message(&checks[1]).await.contains("OOM"));

    pass(Duration::from_secs(60)).await;
    assert_eq!(statuses(&checks).await, [Healthy, Healthy]);
}

#[tokio::test]
async fn a_server_that_refuses_large_values_is_only_degraded_until_it_is_over_its_limit() {
    for policy in ["volatile-lru", "noeviction"] {
        let server = start(&[]);
        run(&server, &format!("CONFIG SET maxmemory-policy {policy}")).await;
        run(&server, "SETRANGE lasting 20000000 x").await;
        leave_room(&server, MEGABYTE * 3 / 4).await;
        let checks = checks(&server).await;
        let refuse_a_value = async || {
            assert_eq!(refusal(&server, MEGABYTE).await, "OOM");
            // The service also has small keys that expire, and evicting them makes no room.
            run(&server, "SET session x EX 3600").await;
        };

        for _ in 0..3 {
            refuse_a_value().await;
            assert_eq!(statuses(&checks).await, [Degraded, Degraded], "{policy}");
        }
        assert!(message(&checks[1]).await.contains("OOM"));

        // From now on the service writes less often than the checks run.
        for _ in 0..2 {
            pass(Duration::from_secs(40)).await;
            assert_eq!(statuses(&checks).await, [Degraded, Degraded], "{policy}");
            refuse_a_value().await;
            assert_eq!(statuses(&checks).await, [Degraded, Degraded], "{policy}");
        }

        // The server is over its limit, and no key expires.
        run(&server, "DEL session").await;
        run(&server, "CONFIG SET maxmemory 10mb").await;
        assert_eq!(statuses(&checks).await, [Degraded, Unhealthy], "{policy}");

        run(&server, "FLUSHALL SYNC").await;
        assert_eq!(statuses(&checks).await, [Degraded, Degraded], "{policy}");
        pass(Duration::from_secs(60)).await;
        assert_eq!(statuses(&checks).await, [Healthy, Healthy], "{policy}");
    }
}

#[tokio::test]
async fn a_full_cache_that_evicts_any_key_is_only_degraded() {
    let server = start(&["--maxmemory-policy", "allkeys-lru"]);
    run(&server, "CONFIG SET maxmemory 12mb").await;
    let checks = checks(&server).await;

    for _ in 0..3 {
        run(&server, "CONFIG SET maxmemory 12mb").await;
        assert_eq!(refusal(&server, 16 * MEGABYTE).await, "OOM");
        run(&server, "SETRANGE large 8000000 x").await;
        leave_room(&server, MEGABYTE / 2).await;
        assert_eq!(statuses(&checks).await, [Degraded, Degraded]);
    }
}

#[tokio::test]
async fn a_demoted_server_is_degraded_while_clients_write_to_it() {
    let first = start(&[]);
    let second = start_replica(&first);
    let is_replica = async |server| {
        let check = connect(server).expect_role(DatabaseRole::Replica);
        becomes(check, health_core::CheckStatus::Healthy, "responds").await;
    };
    is_replica(&second).await;
    let checks = [
        connect(&first),
        with_acl(&first, "+@all -@dangerous").await,
        connect(&first).expect_role(DatabaseRole::Replica),
    ];
    assert_eq!(statuses(&checks).await, [Healthy, Healthy, Unhealthy]);

    run(&first, "FAILOVER").await;
    is_replica(&first).await;
    run(&first, "GET key").await;
    assert_eq!(statuses(&checks).await, [Healthy; 3]);

    assert_eq!(refusal(&first, 1).await, "READONLY");
    for _ in 0..2 {
        assert_eq!(statuses(&checks).await, [Degraded, Healthy, Healthy]);
        assert!(message(&checks[0]).await.contains("READONLY"));
        pass(Duration::from_secs(30)).await;
    }
    assert_eq!(statuses(&checks).await, [Healthy; 3]);
}

#[tokio::test]
async fn a_promoted_server_is_not_degraded_for_what_it_refused_as_a_replica() {
    let primary = start(&[]);
    let replica = start_replica(&primary);
    becomes(
        connect(&replica),
        health_core::CheckStatus::Healthy,
        "responds",
    )
    .await;
    let checks = [connect(&replica)];
    assert_eq!(statuses(&checks).await, [Healthy]);
    assert_eq!(refusal(&replica, 1).await, "READONLY");
    assert_eq!(statuses(&checks).await, [Degraded]);

    // No run has seen this refusal before the promotion.
    assert_eq!(refusal(&replica, 1).await, "READONLY");
    run(&replica, "REPLICAOF NO ONE").await;
    assert_eq!(statuses(&checks).await, [Healthy]);
}

//! A server that responds, but refuses commands, is not healthy.

use health_core::CheckStatus::{self, Degraded, Healthy, Unhealthy};
use health_core::{CheckExt, Registration};
use health_redis::{DatabaseRole, RedisCheck};
use health_testkit::harness::Monitored;
use health_testkit::server::{Server, free_port};

use crate::{command, connect, connection, execute, start, start_replica};

pub(crate) async fn becomes(check: impl Into<Registration>, status: CheckStatus, words: &str) {
    let monitored = Monitored::start(check.into().thresholds(1, 1));
    monitored
        .run_until(words, |state| {
            state.status() == status && state.message().contains(words)
        })
        .await;
    monitored.stop().await;
}

pub(crate) async fn run(server: &Server, command: &str) {
    execute::<()>(&mut connection(server).await, command).await;
}

pub(crate) async fn with_acl(server: &Server, rules: &str) -> RedisCheck {
    run(
        server,
        &format!("ACL SETUSER narrow reset on >right {rules}"),
    )
    .await;
    RedisCheck::connect(&format!("redis://narrow:right@127.0.0.1:{}", server.port)).unwrap()
}

#[tokio::test]
async fn a_cluster_that_is_down_is_unhealthy() {
    let server = Server::start(|directory, port| {
        let bus = free_port().to_string();
        command(
            directory,
            port,
            &["--cluster-enabled", "yes", "--cluster-port", &bus],
        )
    });
    for check in [
        connect(&server),
        with_acl(&server, "+@all -@dangerous").await,
    ] {
        becomes(check, Unhealthy, "CLUSTERDOWN").await;
    }
    run(&server, "CONFIG SET cluster-require-full-coverage no").await;
    run(&server, "CLUSTER ADDSLOTS 0").await;
    becomes(connect(&server), Degraded, "only some keys").await;
    run(&server, "CLUSTER ADDSLOTSRANGE 1 16383").await;
    becomes(connect(&server), Healthy, "responds").await;
}

#[tokio::test]
async fn a_primary_that_refuses_writes_is_not_healthy() {
    let server = start(&[]);
    let _replica = start_replica(&server);
    let primary = || connect(&server).expect_role(DatabaseRole::Primary);
    for (setting, working, refusing) in [("min-replicas-to-write", 1, 2), ("maxmemory", 0, 1)] {
        run(&server, &format!("CONFIG SET {setting} {working}")).await;
        becomes(primary(), Healthy, "responds").await;
        run(&server, &format!("CONFIG SET {setting} {refusing}")).await;
        becomes(connect(&server), Degraded, setting).await;
        becomes(primary(), Unhealthy, setting).await;
        run(&server, &format!("CONFIG SET {setting} {working}")).await;
    }
}

#[tokio::test]
async fn a_full_server_is_healthy_only_if_it_can_evict() {
    let server = start(&["--maxmemory-policy", "volatile-lru"]);
    run(&server, "SETRANGE lasting 8000000 x").await;
    run(&server, "CONFIG SET maxmemory 6mb").await;
    becomes(connect(&server), Degraded, "cannot evict").await;
    run(&server, "EXPIRE lasting 3600").await;
    becomes(connect(&server), Healthy, "responds").await;
}

#[tokio::test]
async fn a_server_that_cannot_save_is_unhealthy() {
    let server = start(&["--save", "3600", "1"]);
    becomes(connect(&server), Healthy, "responds").await;
    std::fs::create_dir(server.directory().join("dump.rdb")).unwrap();
    run(&server, "BGSAVE").await;
    let words = format!("MISCONF: {} is configured to save", crate::product());
    becomes(connect(&server), Unhealthy, &words).await;
}

#[tokio::test]
async fn a_replica_without_its_primary_is_not_healthy() {
    let server = start(&[]);
    run(&server, &format!("REPLICAOF 127.0.0.1 {}", free_port())).await;
    becomes(connect(&server), Degraded, "is stale").await;
    run(&server, "CONFIG SET replica-serve-stale-data no").await;
    becomes(
        connect(&server),
        Unhealthy,
        "MASTERDOWN: Link with MASTER is down",
    )
    .await;
}

#[tokio::test]
async fn the_status_commands_are_optional() {
    let server = start(&["--rename-command", "INFO", ""]);
    becomes(connect(&server), Healthy, "responds").await;
    let server = start(&[]);
    becomes(with_acl(&server, "+ping").await, Healthy, "responds").await;
}

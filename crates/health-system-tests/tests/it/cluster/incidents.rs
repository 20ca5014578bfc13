//! Quorum, digests and recovery, with members in this process that meet in PostgreSQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use health_cluster::{Cluster, Incident, Recovery, Store, keys};
use health_core::{Health, ReporterSpec};
use health_postgres::PostgresStore;
use health_testkit::harness::until_async;
use health_testkit::postgres;
use health_testkit::server::Server;

const INTERVAL: Duration = Duration::from_millis(200);
const LEASE: Duration = Duration::from_secs(2);

fn store(server: &Server) -> PostgresStore {
    PostgresStore::connect(&postgres::address("app", server.port), "shop").unwrap()
}

/// Joins a cluster of three that requires a quorum.
async fn join(name: &str, server: &Server) -> (Health, Cluster) {
    let health = Health::builder().node_id(name).build();
    health.start().unwrap();
    let builder = Cluster::builder(&health).interval(INTERVAL).lease(LEASE);
    let cluster = builder
        .size(3)
        .require_quorum()
        .join(store(server))
        .await
        .unwrap();
    (health, cluster)
}

async fn join_all(server: &Server) -> [(Health, Cluster); 3] {
    [
        join("a", server).await,
        join("b", server).await,
        join("c", server).await,
    ]
}

/// The members that an incident names.
fn named(cluster: &Cluster, check: &str) -> Option<String> {
    let mut incidents = cluster.state().incidents.into_iter();
    Some(
        incidents
            .find(|incident| incident.check == check)?
            .members
            .join(" "),
    )
}

#[tokio::test]
async fn only_a_majority_has_a_leader() {
    let server = postgres::start().await;
    let (_node, a) = join("a", &server).await;
    let is_alone = || named(&a, Incident::QUORUM).as_deref() == Some("a") && !a.is_leader();
    until_async("the incident", is_alone).await;

    let (_node, b) = join("b", &server).await;
    until_async("a leader", || {
        (a.is_leader() || b.is_leader()) && named(&a, Incident::QUORUM).is_none()
    })
    .await;

    b.leave().await;
    until_async("the incident", is_alone).await;
    tokio::time::sleep(LEASE * 2).await;
    assert!(is_alone());

    a.leave().await;
    postgres::end(server);
}

#[tokio::test]
async fn all_members_name_a_diverged_one_until_it_agrees_again() {
    let server = postgres::start().await;
    let members = join_all(&server).await;

    let mut height = 0;
    for (digests, expected) in [(["x", "y", "x"], Some("b")), (["x"; 3], None)] {
        until_async(&format!("the incident names {expected:?}"), || {
            height += 1;
            for ((_, member), digest) in members.iter().zip(digests) {
                member.set_digest(height, digest);
            }
            members
                .iter()
                .all(|(_, member)| named(member, Incident::DIGEST).as_deref() == expected)
        })
        .await;
    }

    postgres::end(server);
}

#[tokio::test]
async fn the_cooldown_of_a_recovery_action_outlasts_its_leader() {
    let server = postgres::start().await;
    let (members, runs) = (join_all(&server).await, Arc::new(AtomicU32::new(0)));
    let _reporters = members.each_ref().map(|(health, cluster)| {
        let memory = health
            .register_reporter(ReporterSpec::new("memory"))
            .unwrap();
        memory.set_unhealthy("full");
        let runs = runs.clone();
        let scale = move |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            async { Ok(()) }
        };
        cluster
            .register_recovery(Recovery::on_exhaustion("memory", scale))
            .unwrap();
        memory
    });

    let leader = || {
        members
            .iter()
            .map(|(_, member)| member)
            .find(|member| member.is_leader())
    };
    until_async("the action", || runs.load(Ordering::Relaxed) > 0).await;
    assert!(store(&server).get(keys::COOLDOWNS).await.unwrap().is_some());

    if let Some(leader) = leader() {
        leader.leave().await;
    }
    until_async("a successor", || leader().is_some()).await;
    // Longer than the successor waits before it acts.
    tokio::time::sleep(LEASE * 2).await;
    assert_eq!(runs.load(Ordering::Relaxed), 1);

    postgres::end(server);
}

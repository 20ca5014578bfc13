//! The tables of a cluster on the page.

use std::assert_matches;
use std::future::ready;
use std::sync::atomic::{AtomicBool, Ordering};

use health_cluster::{Job, MemoryStore};
use health_core::extension::Field;
use health_core::integration::endpoints::{Subject, timeline};
use health_core::integration::extensions::extension_sections;
use health_core::{CheckExt, CheckStatus, Health, ReporterSpec, check_fn};
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::{LEASE, builder, crash, field, join, list, node, table, wait_for_leadership};

/// Each table as `TITLE: NAME NAME`.
fn tables(health: &Health) -> Vec<String> {
    let mut tables = Vec::new();
    for section in &extension_sections(health)["cluster"] {
        let names: Vec<_> = section.rows.iter().map(|row| &*row.name).collect();
        tables.push(format!("{}: {}", section.title, names.join(" ")));
    }
    tables
}

#[tokio::test(start_paused = true)]
async fn each_kind_has_its_own_table_while_it_has_rows() {
    let store = MemoryStore::new();
    let members = [join("a", &store).await, join("b", &store).await];
    let (health, _) = &members[0];
    sleep(LEASE * 2).await;
    assert_eq!(tables(health), ["Members: a b"]);

    for (health, cluster) in &members {
        let check = check_fn("db", |_| async { false });
        health.register(check).unwrap();
        let job = Job::every("import", LEASE, |_| async {}).timeout(LEASE);
        cluster.spawn_job(job).unwrap();
        #[cfg(feature = "config")]
        {
            let limit = cluster.register_config("limit", |_: &u32| Ok::<_, String>(()));
            limit.await.unwrap();
        }
    }
    sleep(LEASE * 20).await;
    let expected = [
        "Incidents: db",
        "Members: a b",
        "Jobs: import",
        #[cfg(feature = "config")]
        "Documents: limit",
    ];
    assert_eq!(tables(health), expected);
    for (title, name) in [
        ("Incidents", "began"),
        ("Members", "seen"),
        ("Jobs", "last success"),
    ] {
        let row = &table(health, title)[0];
        assert_matches!(field(row, name), Some(Field::Time(_)), "{row:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_member_cannot_see_without_the_store_is_unknown() {
    let store = FaultyStore::default();
    let mut members = Vec::new();
    for name in ["a", "b"] {
        let health = node(name);
        let cluster = builder(&health).join(store.clone()).await.unwrap();
        let job = Job::every("import", LEASE, |_| async {}).timeout(LEASE);
        cluster.spawn_job(job).unwrap();
        #[cfg(feature = "config")]
        {
            let limit = cluster.register_config("limit", |_: &u32| Ok::<_, String>(()));
            limit.await.unwrap();
        }
        members.push((health, cluster));
        sleep(LEASE * 2).await;
    }
    let (health, cluster) = &members[1];
    let mut events = cluster.subscribe();
    assert_eq!(table(health, "Jobs")[0].status, Some(CheckStatus::Healthy));

    store.set(Fault::Stalls);
    sleep(LEASE * 3).await;
    assert_eq!(list(cluster)[0], ("a".into(), CheckStatus::Unknown, false));
    let message = &table(health, "Leader")[0].message;
    assert_eq!(message, "no leader is known; the store is unavailable");
    let job = &table(health, "Jobs")[0];
    assert_eq!(job.status, Some(CheckStatus::Unknown));
    assert_eq!(field(job, "next attempt"), None);
    #[cfg(feature = "config")]
    assert_eq!(
        field(&table(health, "Documents")[0], "applied on"),
        Some(&Field::Text("1 of 2 members, 1 unknown".into()))
    );

    store.set(Fault::None);
    sleep(LEASE * 3).await;
    assert_eq!(list(cluster)[0], ("a".into(), CheckStatus::Healthy, true));
    assert_eq!(table(health, "Jobs")[0].status, Some(CheckStatus::Healthy));
    assert_eq!(tables(health)[0], "Members: a b");
    while let Ok(event) = events.try_recv() {
        let is_about_leader = matches!(event, health_cluster::ClusterEvent::LeaderChanged { .. });
        assert!(is_about_leader, "no member has left: {event:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_member_shows_a_new_leader_in_its_timeline_and_its_table() {
    let store = MemoryStore::new();
    let (first_node, first) = join("a", &store).await;
    wait_for_leadership(&first).await;
    let others = [join("b", &store).await, join("c", &store).await];
    sleep(LEASE * 2).await;

    crash(&first_node).await;
    sleep(LEASE * 10).await;
    let leader = others[0].1.state().leader.unwrap();
    assert_ne!(leader, "a");
    for (health, _) in &others {
        let changes = timeline(health).changes;
        let leaders = changes
            .iter()
            .rev()
            .filter_map(|change| match &change.subject {
                Subject::Leader { to, .. } => to.as_deref(),
                _ => None,
            });
        assert_eq!(leaders.collect::<Vec<_>>(), ["a", &leader]);

        let mut rows = table(health, "Members");
        rows.retain(|row| row.is_highlighted);
        let names: Vec<_> = rows.iter().map(|row| &row.name).collect();
        assert_eq!(names, [&leader]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_failures_of_an_unknown_member_are_shown_as_past() {
    let store = MemoryStore::new();
    let (health, _cluster) = join("a", &store).await;
    let (other, _other_cluster) = join("b", &store).await;
    other.register(check_fn("db", |_| async { false })).unwrap();
    sleep(LEASE * 2).await;
    assert_eq!(table(&health, "Members")[1].message, "failing: db");

    crash(&other).await;
    sleep(LEASE * 10).await;
    let row = &table(&health, "Members")[1];
    assert_eq!(row.status, Some(CheckStatus::Unknown));
    assert_eq!(row.message, "last seen failing: db");
}

#[tokio::test(start_paused = true)]
async fn a_degraded_member_names_the_checks_that_its_heartbeat_has() {
    let store = MemoryStore::new();
    let (health, _cluster) = join("a", &store).await;
    let (other, _other_cluster) = join("b", &store).await;
    let cache = other.register_reporter(ReporterSpec::new("cache")).unwrap();
    cache.set_degraded("slow");
    sleep(LEASE).await;
    let row = &table(&health, "Members")[1];
    assert_eq!(row.status, Some(CheckStatus::Degraded));
    assert_eq!(row.message, "");

    // The check passes once, and then stays below its threshold.
    let passes = AtomicBool::new(true);
    let check = check_fn("db", move |_| ready(passes.swap(false, Ordering::Relaxed)));
    other
        .register(check.critical().thresholds(1000, 1))
        .unwrap();
    sleep(LEASE * 10).await;
    let row = &table(&health, "Members")[1];
    assert_eq!(row.status, Some(CheckStatus::Degraded));
    assert_eq!(row.message, "not passing: db");
}

#[tokio::test(start_paused = true)]
async fn an_attempt_whose_time_has_passed_is_due_now() {
    let store = FaultyStore::default();
    let health = node("a");
    let cluster = builder(&health).lease(LEASE * 100).interval(LEASE * 10);
    let cluster = cluster.join(store.clone()).await.unwrap();
    let job = Job::every("import", LEASE * 20, |_| async {}).timeout(LEASE);
    cluster.spawn_job(job).unwrap();
    sleep(LEASE * 19).await;
    let next_attempt = || field(&table(&health, "Jobs")[0], "next attempt").cloned();
    assert_matches!(next_attempt(), Some(Field::Time(_)));

    // The attempt waits until its start is stored.
    store.set(Fault::Stalls);
    sleep(LEASE * 2).await;
    assert_eq!(next_attempt(), Some(Field::Text("due now".into())));
}

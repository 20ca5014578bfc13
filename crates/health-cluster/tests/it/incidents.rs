//! Events, partitions and state digests.

use std::assert_matches;
use std::iter;
use std::time::Duration;

use health_cluster::{Cluster, ClusterEvent, Incident, JoinError, MemoryStore, Store, keys};
use tokio::time::sleep;

use super::faulty_store::{Fault, FaultyStore};
use super::{LEASE, crash, join, node, wait_for_leadership};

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

#[tokio::test(start_paused = true)]
async fn a_failover_sends_events_and_opens_no_incident() {
    let store = MemoryStore::new();
    let (first_node, first) = join("a", &store).await;
    let epoch = wait_for_leadership(&first).await;
    let (_, second) = join("b", &store).await;
    sleep(LEASE).await;

    let mut events = second.subscribe();
    let (_, third) = join("c", &store).await;
    sleep(LEASE).await;
    crash(&first_node).await;
    for _ in 0..300 {
        sleep(LEASE / 10).await;
        assert_eq!(
            [second.state().incidents, third.state().incidents],
            [[], []]
        );
    }

    let leader = second.state().leader.unwrap();
    let events: Vec<_> = iter::from_fn(|| events.try_recv().ok())
        .filter_map(|event| match event {
            ClusterEvent::Joined { member, .. } => Some(format!("+{member}")),
            ClusterEvent::Left { member, .. } => Some(format!("-{member}")),
            ClusterEvent::LeaderChanged { leader, epoch, .. } => {
                Some(format!("{}@{}", leader?, epoch?))
            }
            other => panic!("{other:?}"),
        })
        .collect();
    assert_eq!(events, ["+c", &format!("{leader}@{}", epoch + 1), "-a"]);
}

#[tokio::test(start_paused = true)]
async fn a_minority_has_no_leader_until_the_partition_heals() {
    let store = FaultyStore::default();
    let builder = |name| crate::builder(&node(name)).require_quorum();
    assert_matches!(builder("a").join(store.clone()).await, Err(JoinError::Size));

    let a = builder("a")
        .size(3)
        .join(store.records.clone())
        .await
        .unwrap();
    a.expect_members(["a", "v", "w", "x", "y", "z"]);
    sleep(LEASE * 5).await;
    assert!(!a.is_leader());

    let b = builder("b").size(3).join(store.clone()).await.unwrap();
    b.step_down();
    for (fault, has_quorum) in [
        (Fault::None, true),
        (Fault::Unavailable, false),
        (Fault::None, true),
    ] {
        store.set(fault);
        sleep(LEASE * 3).await;
        assert_eq!(a.is_leader() || b.is_leader(), has_quorum);
        for member in [&a, &b] {
            assert_eq!(
                named(member, Incident::QUORUM),
                (!has_quorum).then(|| member.state().id)
            );
        }
    }
}

#[cfg(feature = "peers")]
#[tokio::test]
async fn members_on_two_copies_of_the_store_report_a_split_brain() {
    use health_testkit::harness::until_async;

    let join = async |name, store: &MemoryStore| {
        let builder = crate::builder(&node(name))
            .listen_for_peers("127.0.0.1:0")
            .interval(Duration::from_millis(200));
        builder
            .lease(Duration::from_secs(1))
            .join(store.clone())
            .await
            .unwrap()
    };

    let (left, right) = (MemoryStore::new(), MemoryStore::new());
    let (a, b) = (join("a", &left).await, join("b", &right).await);
    for (from, to, prefix) in [(&left, &right, "member/a/"), (&right, &left, "member/b/")] {
        for (key, record) in from.list(prefix).await.unwrap() {
            to.put(&key, None, &record.value).await.unwrap();
        }
    }

    until_async("the incident", || {
        named(&a, Incident::SPLIT_BRAIN).as_deref() == Some("a b")
    })
    .await;

    b.leave().await;
    until_async("its end", || a.state().incidents.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn all_members_name_a_diverged_one_while_the_summary_rarely_changes() {
    let store = MemoryStore::new();
    let mut members = Vec::new();
    for number in 0..10 {
        members.push(join(&number.to_string(), &store).await.1);
    }

    let mut summaries = Vec::new();
    for (steps, expected) in [(0..2000, None), (2000..4000, Some("7")), (4000..6000, None)] {
        for step in steps {
            for (number, member) in (0..).zip(&members) {
                let height = step + number * 13;
                member.set_digest(
                    height,
                    format!("{height} {}", number == 7 && expected.is_some()),
                );
            }
            sleep(Duration::from_millis(20)).await;
            summaries.push(
                store
                    .get(keys::SUMMARY)
                    .await
                    .unwrap()
                    .map(|record| record.version),
            );
        }

        for member in &members {
            assert_eq!(named(member, Incident::DIGEST).as_deref(), expected);
        }
    }

    summaries.dedup();
    assert!(
        summaries.len() < 20,
        "{} summaries in 120 intervals",
        summaries.len()
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_the_store_is_named_only_while_it_fails() {
    let store = FaultyStore::default();
    let health = node("a");
    let builder = crate::builder(&health).size(3).require_quorum();
    builder.join(store.clone()).await.unwrap();

    for (fault, words) in [
        (Fault::Unavailable, "the store is unavailable"),
        (Fault::None, "sees 1 of 3 members"),
        (Fault::RefusesWrites, "the store is unavailable"),
        (Fault::None, "sees 1 of 3 members"),
    ] {
        store.set(fault);
        sleep(LEASE * 5).await;
        let check = health.check_state("cluster").unwrap();
        assert!(check.message().contains(words), "{check:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_minority_that_may_lead_reports_a_refused_lease() {
    let store = FaultyStore::default();
    let health = node("a");
    let builder = crate::builder(&health).size(3);
    builder.join(store.clone()).await.unwrap();

    store.set(Fault::RefusesLease);
    sleep(LEASE * 5).await;
    let check = health.check_state("cluster").unwrap();
    assert!(check.message().contains("permission denied"), "{check:?}");
}

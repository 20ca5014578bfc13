//! The budgets of the default timings.

use std::time::Duration;

use health_cluster::{Cluster, ClusterBuilder};
use health_core::Health;
use tokio::time::{sleep, timeout};

use super::faulty_store::{Fault, FaultyStore};
use super::{node, wait_for_leadership};

const SECOND: Duration = Duration::from_secs(1);

/// Three members that know each other. The first one leads.
async fn start(
    store: &FaultyStore,
    options: fn(ClusterBuilder) -> ClusterBuilder,
) -> Vec<(Health, Cluster)> {
    let mut members = Vec::new();
    for name in ["a", "b", "c"] {
        let health = node(name);
        let cluster = options(Cluster::builder(&health));
        let cluster = cluster.join(store.clone()).await.unwrap();
        #[cfg(feature = "config")]
        cluster
            .register_config("limit", |_: &u32| Ok::<_, String>(()))
            .await
            .unwrap();
        members.push((health, cluster));
        sleep(SECOND * 7 / 10).await;
    }
    sleep(SECOND * 30).await;
    members.sort_by_key(|(_, cluster)| !cluster.is_leader());
    members
}

#[tokio::test(start_paused = true)]
async fn three_idle_members_make_at_most_ten_calls_a_second() {
    let store = FaultyStore::default();
    let _members = start(&store, |builder| builder).await;
    store.count_all();
    sleep(SECOND * 60).await;
    let calls = store.count_all();
    assert!(calls <= 600, "{calls} calls in a minute");
}

/// The members start at different paused times, so their clocks disagree and their turns to read
/// are uneven.
#[tokio::test(start_paused = true)]
async fn a_planned_handover_takes_less_than_half_a_second() {
    for round in 0..20 {
        let members = start(&FaultyStore::default(), |builder| builder).await;
        sleep(SECOND * round / 5).await;
        members[0].0.begin_shutdown();
        let handover = async {
            tokio::select! {
                _ = wait_for_leadership(&members[1].1) => {}
                _ = wait_for_leadership(&members[2].1) => {}
            }
        };
        assert!(timeout(SECOND / 2, handover).await.is_ok(), "round {round}");
        for (health, _) in &members {
            health.stop().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn stalls_of_five_seconds_end_no_term() {
    let options: [fn(ClusterBuilder) -> ClusterBuilder; 2] = [
        |builder| builder,
        |builder| builder.size(3).require_quorum(),
    ];
    for options in options {
        for fault in [Fault::Stalls, Fault::Unavailable, Fault::RefusesWrites] {
            let store = FaultyStore::default();
            let members = start(&store, options).await;
            let leader = &members[0].1;
            let epoch = leader.epoch().unwrap();
            // The stalls begin at different times between two renewals.
            for round in 0..20 {
                store.set(fault);
                sleep(SECOND * 5).await;
                store.set(Fault::None);
                sleep(SECOND * 10 + SECOND * round / 5).await;
                assert_eq!(leader.epoch(), Some(epoch), "round {round}");
            }
            for (health, _) in &members {
                health.stop().await;
            }
        }
    }
}

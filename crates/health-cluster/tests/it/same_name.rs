//! The lease belongs to a process, not to its name. The timings are the defaults, in paused time.

use std::time::Duration;

use health_cluster::{Cluster, Job, MemoryStore};
use health_core::{CheckExt, CheckStatus, Health, check_fn};
use health_testkit::log::Log;
use tokio::time::sleep;

use super::{assert_degraded, crash, node, table};

const SECOND: Duration = Duration::from_secs(1);

async fn join(name: &str, store: &MemoryStore) -> (Health, Cluster) {
    let health = node(name);
    let cluster = Cluster::join(&health, store.clone()).await.unwrap();
    let job = Job::endless("relay", |worker, _| async move { worker.stopped().await });
    cluster.spawn_job(job.timeout(SECOND)).unwrap();
    (health, cluster)
}

/// The leader `a`, and `b`.
async fn pair(store: &MemoryStore) -> [(Health, Cluster); 2] {
    let a = join("a", store).await;
    sleep(SECOND * 10).await;
    let b = join("b", store).await;
    sleep(SECOND * 10).await;
    assert!(a.1.is_leader());
    [a, b]
}

/// Asserts that the state, the page and the `members` command show this `leader`, in one row.
async fn assert_leader((health, cluster): &(Health, Cluster), leader: Option<&str>) {
    let expected = Vec::from_iter(leader);
    assert_eq!(cluster.state().leader.as_deref(), leader);

    let rows = table(health, "Members");
    let leading = rows.iter().filter(|row| row.is_highlighted);
    assert_eq!(Vec::from_iter(leading.map(|row| &*row.name)), expected);
    let job = leader.map_or(CheckStatus::Unknown, |_| CheckStatus::Healthy);
    assert_eq!(table(health, "Jobs")[0].status, Some(job));

    #[cfg(feature = "admin")]
    {
        let command = health_core::integration::extensions::extension_command(health, "members");
        let rows = command.unwrap().run("ann", serde_json::json!({})).await;
        let rows = rows.unwrap();
        let leading = rows.as_array().unwrap().iter();
        let leading = leading.filter(|row| row["leader"] == true);
        assert_eq!(Vec::from_iter(leading.map(|row| &row["member"])), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_killed_and_restarted_does_not_lead_until_it_is_elected() {
    let store = MemoryStore::new();
    let [(killed, _), b] = pair(&store).await;

    crash(&killed).await;
    let members = [join("a", &store).await, b];
    sleep(SECOND * 3).await;
    for _ in 0..6 {
        for member in &members {
            assert!(!member.1.is_leader());
            assert_leader(member, None).await;
        }
        sleep(SECOND).await;
    }
    for (health, _) in &members {
        let check = health.check_state("cluster").unwrap();
        assert!(check.details().unwrap()["leader"].is_null(), "{check:?}");
    }

    sleep(SECOND * 20).await;
    let (_, elected) = members.iter().find(|(_, it)| it.is_leader()).unwrap();
    for member in &members {
        assert_leader(member, Some(&elected.state().id)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_running_processes_with_one_name_only_one_leads() {
    let store = MemoryStore::new();
    let [a, b] = pair(&store).await;

    let twin = join("a", &store).await;
    sleep(SECOND * 30).await;
    for member in [&a, &twin, &b] {
        assert_leader(member, Some("a")).await;
    }
    for (health, _) in [&a, &twin] {
        assert_degraded(health, "another process also uses the member name `a`");
    }

    let log = Log::default();
    let _captured = log.capture();
    for (health, _) in [&a, &twin, &b] {
        let check = check_fn("db", |_| async { false }).interval(SECOND);
        health.register(check).unwrap();
    }
    sleep(SECOND * 30).await;
    let opened = log.lines_with("opened an incident");
    assert_eq!(opened.len(), 1, "{opened:?}");
}

#[tokio::test(start_paused = true)]
async fn a_clean_restart_hands_over_at_once() {
    let store = MemoryStore::new();
    let [(stopped, _), b] = pair(&store).await;

    stopped.stop().await;
    sleep(SECOND).await;
    let a = join("a", &store).await;
    sleep(SECOND * 3).await;
    for member in [&a, &b] {
        assert_leader(member, Some("b")).await;
    }
}

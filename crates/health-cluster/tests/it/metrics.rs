//! The metrics of a cluster.

use std::time::Duration;

use health_cluster::MemoryStore;
use health_core::check_fn;
use health_core::extension::Metric;
use health_core::integration::extensions::extension_metrics;
use tokio::time::sleep;

use super::{LEASE, node};

#[tokio::test(start_paused = true)]
async fn the_metrics_show_the_whole_cluster() {
    let store = MemoryStore::new();
    let nodes = ["a", "b"].map(node);
    let mut clusters = Vec::new();
    for health in &nodes {
        health
            .register(check_fn("db", |_| async { false }))
            .unwrap();
        clusters.push(crate::builder(health).join(store.clone()).await.unwrap());
    }
    clusters[0].expect_members(["a", "b", "c"]);
    sleep(Duration::from_secs(3)).await;

    let mut samples = Vec::new();
    for metric in extension_metrics(&nodes[0]) {
        for sample in metric.samples {
            let label = sample.labels.first().map_or("", |(_, value)| value);
            samples.push(format!("{}{{{label}}} {}", metric.name, sample.value));
        }
    }

    let epoch = format!("health_cluster_epoch{{}} {}", clusters[0].epoch().unwrap());
    assert_eq!(
        samples,
        [
            "health_cluster_members{degraded} 2",
            "health_cluster_members{healthy} 0",
            "health_cluster_members{starting} 0",
            "health_cluster_members{stopping} 0",
            "health_cluster_members{unhealthy} 0",
            "health_cluster_members{unknown} 1",
            "health_cluster_ready_members{} 2",
            "health_cluster_is_leader{} 1",
            &epoch,
            "health_cluster_incident_members{db} 2"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn an_endless_job_keeps_its_counts_through_a_restart_and_a_new_term() {
    let (health, cluster) = crate::join("a", &MemoryStore::new()).await;
    let mut calls = 0;
    let added = crate::spawn_endless(&cluster, "mail", LEASE, move |worker, _| {
        calls += 1;
        async move {
            if worker
                .attempt("send", async { assert!(calls > 1) })
                .await
                .is_ok()
            {
                worker.stopped().await;
            }
        }
    });
    added.unwrap();

    sleep(LEASE * 2).await;
    cluster.step_down();
    sleep(LEASE * 4).await;

    let mut metrics = extension_metrics(&health).into_iter();
    let metric = metrics.find(|metric| metric.name == "health_cluster_job_attempts_total");
    let expected = Metric::counter("", "").series(
        ["job_name", "action", "result"],
        [
            (["mail", "send", "succeeded"], 2.0),
            (["mail", "send", "failed"], 1.0),
            (["mail", "send", "cancelled"], 0.0),
        ],
    );
    assert_eq!(metric.unwrap().samples, expected.samples);
}

//! The metrics of a cluster.

use std::time::Duration;

use health_cluster::MemoryStore;
use health_core::check_fn;
use health_core::integration::extension_metrics;
use tokio::time::sleep;

use super::node;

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

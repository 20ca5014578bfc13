//! The metrics of a cluster, in the format of Prometheus.

use std::time::Duration;

use health_cluster::{Cluster, ClusterCollector, MemoryStore};
use health_core::check_fn;
use prometheus::{Registry, TextEncoder};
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
        clusters.push(Cluster::join(health, store.clone()).await.unwrap());
    }
    clusters[0].expect_members(["a", "b", "c"]);
    sleep(Duration::from_secs(3)).await;
    let registry = Registry::new();
    let collector = ClusterCollector::new(&clusters[0]).unwrap();
    registry.register(Box::new(collector)).unwrap();
    let text = TextEncoder::new().encode_to_string(&registry.gather());
    let text = text.unwrap();
    let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(
        samples,
        [
            "health_cluster_epoch 1",
            "health_cluster_incident_members{check=\"db\"} 2",
            "health_cluster_is_leader 1",
            "health_cluster_members{status=\"degraded\"} 2",
            "health_cluster_members{status=\"unknown\"} 1",
            "health_cluster_ready_members 2",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn concurrent_scrapes_lose_no_series() {
    let cluster = Cluster::join(&node("a"), MemoryStore::new()).await.unwrap();
    let registry = Registry::new();
    let collector = ClusterCollector::new(&cluster).unwrap();
    registry.register(Box::new(collector)).unwrap();
    let expected = registry.gather();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for _ in 0..1_000 {
                    assert_eq!(registry.gather(), expected);
                }
            });
        }
    });
}

//! Recovery that requests drive: the rate check, the cluster and the shutdown manager together, in
//! paused time.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode};
use axum::{Router, routing::get};
use health_checks::passive::{RateCheck, RateRecorder};
use health_cluster::{Cluster, MemoryStore, Recovery, Store, keys};
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::time::sleep;
use tower::ServiceExt;

struct Replica {
    health: Health,
    cluster: Cluster,
    requests: RateRecorder,
    shutdown: Shutdown,
}

async fn start(store: &MemoryStore, count: usize) -> Vec<Replica> {
    let mut replicas = Vec::new();
    for number in 0..count {
        let health = Health::builder().node_id(number.to_string()).build();
        let requests = RateCheck::with_window(Duration::from_secs(10))
            .attach(&health)
            .unwrap();
        let shutdown = Shutdown::builder(&health)
            .print_report(false)
            .install()
            .unwrap();

        let cluster = Cluster::builder(&health)
            .lease(Duration::from_secs(3))
            .interval(Duration::from_secs(1))
            .join(store.clone())
            .await
            .unwrap();
        cluster
            .register_recovery(Recovery::on_errors(shutdown.clone()))
            .unwrap();

        health.start().unwrap();
        replicas.push(Replica {
            health,
            cluster,
            requests,
            shutdown,
        });
    }
    replicas
}

#[tokio::test(start_paused = true)]
async fn errors_restart_one_member_and_only_while_most_are_well() {
    // `+` is well, `E` has errors, `e` has errors in too few requests, `B` has one burst, and `.`
    // is idle. `M` has errors in maintenance.
    for (members, expected) in [
        ("++E", 1),
        ("+++EE", 1),
        ("+++++++EE", 1),
        ("EEE", 0),
        ("+EE", 0),
        ("+.E", 0),
        ("++e", 0),
        ("++B", 0),
        ("++M", 0),
        ("E", 0),
    ] {
        let replicas = start(&MemoryStore::new(), members.len()).await;
        for second in 0..40 {
            for (replica, kind) in replicas.iter().zip(members.chars()) {
                let (count, status) = match kind {
                    '.' => continue,
                    'e' => (1, StatusCode::BAD_GATEWAY),
                    'E' => (5, StatusCode::BAD_GATEWAY),
                    'M' => {
                        replica.health.begin_maintenance("a repair");
                        (5, StatusCode::BAD_GATEWAY)
                    }
                    'B' if second == 10 => (50, StatusCode::BAD_GATEWAY),
                    _ => (5, StatusCode::NOT_FOUND),
                };

                let app = Router::new()
                    .route("/", get(move || async move { status }))
                    .layer(replica.requests.clone());
                for _ in 0..count {
                    app.clone()
                        .oneshot(Request::new(Body::empty()))
                        .await
                        .unwrap();
                }
            }
            sleep(Duration::from_secs(1)).await;
        }

        let restarted = replicas
            .iter()
            .zip(members.chars())
            .filter(|(replica, _)| replica.shutdown.is_announced());
        assert_eq!(
            restarted.map(|(_, kind)| kind).collect::<String>(),
            "E".repeat(expected),
            "{members}"
        );

        for replica in replicas {
            replica.cluster.leave().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_outlier_loses_weight_and_traffic_does_not_change_the_summary() {
    let store = MemoryStore::new();
    let replicas = start(&store, 9).await;

    // How many members are slow, their requests per second, and their weight.
    for (slow, rate, weight) in [
        (1, 5, 10),
        (1, 1, 100),
        (9, 5, 100),
        (4, 5, 10),
        (0, 5, 100),
    ] {
        let mut summaries = Vec::new();
        for second in 0..40 {
            for (number, replica) in replicas.iter().rev().enumerate() {
                let (rate, ms) = if number < slow { (rate, 900) } else { (5, 20) };
                for _ in 0..rate {
                    replica
                        .requests
                        .record(true, Duration::from_micros(ms * 1000 + second * 50));
                }
            }
            sleep(Duration::from_secs(1)).await;
            summaries.push(store.get(keys::SUMMARY).await.unwrap());
        }

        assert!(summaries[20].is_some() && summaries[20] == summaries[39]);
        let weights: Vec<_> = replicas
            .iter()
            .rev()
            .map(|replica| replica.cluster.weight())
            .collect();
        assert_eq!(weights, [vec![weight; slow], vec![100; 9 - slow]].concat());
    }
}

//! The store of a cluster passes the suite of every store.

use std::sync::Arc;
use std::time::Duration;

use health_cluster::Store;
use health_etcd::EtcdStore;
use health_testkit::cluster;
use health_testkit::log::Log;
use tokio::time::{advance, pause, resume};
use tracing::Level;

use crate::{client, endpoint, start, wait_for_leader};

#[tokio::test(flavor = "multi_thread")]
async fn the_store_conforms_with_each_client() {
    let mut server = start(&[]);
    wait_for_leader(&server).await;
    let (endpoint, client) = (endpoint(&server), client(&server).await);
    for own in [true, false] {
        let open = |name: &str| -> Arc<dyn Store> {
            let name = format!("{own}/{name}");
            Arc::new(if own {
                EtcdStore::connect(&endpoint, name).unwrap()
            } else {
                EtcdStore::new(client.clone(), name)
            })
        };
        cluster::conforms(async |name| open(name)).await;
        cluster::survives_outages(&mut server, open("outages")).await;
    }
}

#[tokio::test]
async fn members_share_their_configuration() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    cluster::shares_configuration(async || EtcdStore::connect(&endpoint(&server), "shop").unwrap())
        .await;
}

#[tokio::test]
async fn an_etcd_that_is_never_compacted_causes_a_warning() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let mut client = client(&server).await;
    let store = EtcdStore::new(client.clone(), "shop");
    let log = Log::up_to(Level::WARN);
    let _capture = log.capture();
    let warnings_after = async |hours: u64| {
        pause();
        advance(Duration::from_secs(hours * 3600)).await;
        resume();
        store.get("count").await.unwrap();
        log.lines_with("has not compacted").len()
    };
    cluster::add_to_count(&store, 5).await;
    assert_eq!(warnings_after(5).await, 0);
    assert_eq!(warnings_after(1).await, 1);
    assert_eq!(warnings_after(1).await, 1);
    client.compact(3, None).await.unwrap();
    assert_eq!(warnings_after(6).await, 1);
}

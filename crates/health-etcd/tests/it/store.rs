//! The store of a cluster passes the suite of every store.

use std::sync::Arc;

use health_cluster::Store;
use health_etcd::EtcdStore;
use health_testkit::cluster;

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

//! The store of a cluster passes the suite of every store.

mod space;
mod status_proxy;

use std::sync::Arc;

use health_cluster::Store;
use health_etcd::EtcdStore;
use health_testkit::cluster;

use crate::roles::{connect, start_with_roles};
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
async fn white_space_around_the_name_is_ignored_unless_it_has_records() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let mut client = client(&server).await;
    let stored = client.put("health-cluster/stored\n/job/mail", "old", None);
    stored.await.unwrap();

    cluster::trims_names(async |name| EtcdStore::new(client.clone(), name)).await;
}

#[tokio::test]
async fn a_role_need_not_cover_the_untrimmed_name() {
    let server = start_with_roles(&[]).await;
    let store = connect(&server, "shop:secret@", "shop\n");
    store.put("leader", None, b"").await.unwrap();
}

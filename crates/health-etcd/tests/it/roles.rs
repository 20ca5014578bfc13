//! The store as a user who may do only what the documentation grants.

use etcd_client::{Client, ConnectOptions, Permission};
use health_cluster::{Store, StoreError};
use health_etcd::EtcdStore;
use health_testkit::cluster;

use crate::{client, endpoint, start, wait_for_leader};

#[tokio::test(flavor = "multi_thread")]
async fn the_store_needs_only_its_role() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let mut root = client(&server).await;
    let keys = Permission::read_write("health-cluster/shop/").with_prefix();
    root.role_add("shop").await.unwrap();
    root.role_grant_permission("shop", keys).await.unwrap();
    for (user, role) in [("root", "root"), ("shop", "shop")] {
        root.user_add(user, "secret", None).await.unwrap();
        root.user_grant_role(user, role).await.unwrap();
    }
    root.auth_enable().await.unwrap();

    let options = ConnectOptions::new().with_user("shop", "secret");
    let shop = Client::connect([endpoint(&server)], Some(options)).await;
    let open = |name| EtcdStore::new(shop.as_ref().unwrap().clone()).cluster(name);
    let store = open("shop");
    cluster::add_to_count(&store, 10).await;
    assert_eq!(cluster::read_count(&store).await, 10);
    let refused = open("billing").write("leader", None, Some(b"a")).await;
    assert!(
        matches!(refused, Err(StoreError::Unavailable(_))),
        "{refused:?}"
    );
}

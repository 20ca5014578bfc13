//! The store and the check as a user who may do only what the documentation grants.

use std::assert_matches;
use std::time::Duration;

use etcd_client::{Client, ConnectOptions, Permission};
use health_cluster::{Store, StoreError};
use health_core::{CheckExt, CheckState};
use health_etcd::{EtcdCheck, EtcdStore};
use health_testkit::assertions::{assert_failed_with, failed_with};
use health_testkit::cluster;
use health_testkit::harness::{Monitored, result};
use health_testkit::server::Server;

use crate::{client, endpoint, start, wait_for_leader};

pub(crate) async fn start_with_roles(arguments: &'static [&'static str]) -> Server {
    let server = start(arguments);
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
    server
}

pub(crate) fn connect(server: &Server, login: &str, cluster: &str) -> EtcdStore {
    EtcdStore::connect(&format!("{login}{}", endpoint(server)), cluster).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_store_needs_only_its_role_and_renews_its_token() {
    let server = start_with_roles(&["--auth-token-ttl", "1"]).await;
    let login = async || {
        let options = ConnectOptions::new().with_user("shop", "secret");
        Client::connect([endpoint(&server)], Some(options))
            .await
            .unwrap()
    };
    let stores = [
        EtcdStore::new(login().await, "shop"),
        connect(&server, "shop:secret@", "shop"),
    ];
    for store in &stores {
        cluster::add_to_count(store, 10).await;
    }
    // Each use extends a token, so the test cannot poll for the expiry.
    let mut witness = login().await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    witness
        .get("health-cluster/shop/count", None)
        .await
        .unwrap_err();
    for store in &stores {
        let written = store.put("count", None, b"").await;
        assert_matches!(written, Err(StoreError::Conflict));
        assert_eq!(cluster::read_count(store).await, 20);
    }
}

#[tokio::test]
async fn a_refusal_names_its_remedy() {
    let server = start_with_roles(&[]).await;
    for (login, words) in [
        (
            "shop:secret@",
            "PermissionDenied: etcdserver: permission denied",
        ),
        ("shop:wrong@", "authentication failed"),
        ("", "user name is empty"),
    ] {
        let error = connect(&server, login, "other")
            .put("leader", None, b"a")
            .await
            .unwrap_err();
        assert_matches!(error, StoreError::Refused(_));
        assert!(error.to_string().contains(words), "{error}");
    }
}

/// Some etcd releases deny the status to this user, but Debian 12's does not.
#[tokio::test]
async fn the_check_of_an_ordinary_user_passes_until_an_alarm_or_a_lost_quorum() {
    let server = start_with_roles(&["--quota-backend-bytes", "100000"]).await;
    let check = |login| EtcdCheck::connect(&format!("{login}@{}", endpoint(&server))).unwrap();
    assert_failed_with(&*result(check("shop:wrong")).await, "authentication failed");
    let check = Monitored::start(check("shop:secret").thresholds(1, 1));
    check.run_until("a response", CheckState::is_healthy).await;

    let options = ConnectOptions::new().with_user("root", "secret");
    let root = Client::connect([endpoint(&server)], Some(options));
    let mut root = root.await.unwrap();
    while root.put("key", vec![0; 10_000], None).await.is_ok() {}
    check
        .run_until("the alarm", |state| failed_with(state, "NOSPACE"))
        .await;

    // The second member never starts.
    root.member_add(["http://127.0.0.1:1"], None).await.unwrap();
    check
        .run_until("the lost quorum", |state| {
            failed_with(state, "no leader") || failed_with(state, "in time")
        })
        .await;
    check.stop().await;
}

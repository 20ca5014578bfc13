//! Authentication is enabled, disabled or changed while the clients run.

use std::assert_matches;
use std::time::Duration;

use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use health_checks::distributed::KeyValue;
use health_cluster::{Cluster, Store, StoreError};
use health_core::{CheckExt, Health};
use health_etcd::{ConnectionSource, EtcdCheck, EtcdKeyValue, EtcdStore};
use health_testkit::assertions::assert_failed_with;
use health_testkit::authority::Authority;
use health_testkit::cluster;
use health_testkit::harness::{Monitored, until_async};
use health_testkit::log::Log;
use health_testkit::tls::{Files, passes};

use crate::roles::{connect, start_with_roles};
use crate::{client, endpoint, start, tls, wait_for_leader};

/// `admin` is a client without a user, and `source` logs in as `root` with a password.
async fn follows_the_server(mut admin: Client, source: impl Fn(&str) -> ConnectionSource) {
    admin.user_add("root", "right", None).await.unwrap();
    admin.user_grant_role("root", "root").await.unwrap();

    let [check, wrong_check] = ["right", "wrong"]
        .map(|password| Monitored::start(EtcdCheck::new(source(password)).thresholds(1, 1)));
    let [store, wrong_store] =
        ["right", "wrong"].map(|password| EtcdStore::new(source(password), "shop"));
    let key_value = EtcdKeyValue::new(source("right"));
    let assert_all_work = async || {
        let state = check.run_now().await;
        assert!(state.is_healthy(), "{state:?}");
        let version = store.put("leader", None, b"").await.unwrap();
        store.delete("leader", &version).await.unwrap();
        key_value.put("probe", b"").await.unwrap();
    };

    assert_all_work().await;
    assert!(wrong_check.run_now().await.is_healthy());
    cluster::add_to_count(&wrong_store, 1).await;

    admin.auth_enable().await.unwrap();
    assert_all_work().await;
    // A scheduled run may have begun before the change.
    wrong_check.run_now().await;
    assert_failed_with(&*wrong_check.run_now().await, "authentication failed");
    let error = wrong_store.get("leader").await.unwrap_err();
    assert_matches!(error, StoreError::Refused(_));
    assert!(
        error.to_string().contains("authentication failed"),
        "{error}"
    );

    let root = ("root".to_owned(), "right".to_owned());
    admin.update_user(Some(root)).await.unwrap();
    admin.auth_disable().await.unwrap();
    assert_all_work().await;
}

#[tokio::test]
async fn credentials_are_used_while_the_server_requires_them() {
    let server = start(&[]);
    wait_for_leader(&server).await;
    let source = |password: &str| {
        ConnectionSource::connect(&format!("root:{password}@{}", endpoint(&server))).unwrap()
    };
    follows_the_server(client(&server).await, source).await;
}

/// Without a token, etcd takes the name in the certificate for the user, and denies permission.
#[tokio::test]
async fn a_client_certificate_does_not_replace_the_credentials() {
    let authority = Authority::new();
    let server = tls::start(Files::new(&authority, "localhost"), true);
    let files = Files::new(&authority, "shop");
    let endpoint = format!("https://localhost:{}", server.port);
    let url = format!(
        "{endpoint}?cacert={}&cert={}&key={}",
        files.root, files.certificate, files.key
    );
    passes(EtcdCheck::connect(&url).unwrap()).await;

    let read = |path| std::fs::read(path).unwrap();
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(&authority.root))
        .identity(Identity::from_pem(
            read(&files.certificate),
            read(&files.key),
        ));
    let admin = Client::connect([endpoint], Some(ConnectOptions::new().with_tls(tls))).await;
    let source = |password: &str| {
        ConnectionSource::connect_with(&url, |options| options.with_user("root", password)).unwrap()
    };
    follows_the_server(admin.unwrap(), source).await;
}

/// A new password ends the user's tokens, so no open connection hides the rejection.
#[tokio::test]
async fn a_cluster_logs_a_changed_password_once() {
    let server = start_with_roles(&[]).await;
    let log = Log::default();
    let _captured = log.capture();
    let health = Health::builder().node_id("a").build();
    health.start().unwrap();
    let store = connect(&server, "shop:secret@", "shop");
    let builder = Cluster::builder(&health).lease(Duration::from_secs(3));
    let cluster = builder.join(store).await.unwrap();
    until_async("a leader", || cluster.epoch().is_some()).await;

    let options = ConnectOptions::new().with_user("root", "secret");
    let mut root = Client::connect([endpoint(&server)], Some(options))
        .await
        .unwrap();
    root.user_change_password("shop", "other").await.unwrap();
    let warnings = || {
        let mut lines = log.lines_with("authentication failed");
        lines.retain(|line| line.contains("WARN") || line.contains("ERROR"));
        lines
    };
    until_async("a warning", || !warnings().is_empty()).await;
    until_async("the end of the lease", || cluster.epoch().is_none()).await;
    assert_eq!(warnings().len(), 1, "{:?}", warnings());
}

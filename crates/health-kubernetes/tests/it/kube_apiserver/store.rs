//! The store: conformance, permissions, and other objects in its namespace.

use std::assert_matches;
use std::sync::Arc;

use health_cluster::{Store, StoreError};
use health_kubernetes::KubernetesStore;
use health_testkit::cluster;
use kube::api::PostParams;

use super::server::{CONFIG_MAPS, LEASES, Namespace, create};

#[tokio::test]
async fn the_store_conforms() {
    let namespace = Namespace::new("conformance", &[LEASES]).await;
    cluster::conforms(async |name| Arc::new(namespace.store(name)) as _).await;
}

/// Uses each verb once.
async fn exercise(store: &dyn Store, prefix: &str) -> Result<(), StoreError> {
    let key = format!("{prefix}a");
    let old = store.put(&key, None, b"\xff").await?;
    assert_eq!(store.get(&key).await?.unwrap().value, b"\xff");
    let new = store.put(&key, Some(&old), b"text").await?;
    assert_matches!(
        store.put(&key, Some(&old), b"text").await,
        Err(StoreError::Conflict)
    );
    assert_eq!(store.list(prefix).await?[&key].value, b"text");
    store.delete(&key, &new).await
}

#[tokio::test]
async fn each_verb_of_the_roles_is_needed_and_is_named_when_missing() {
    let complete = Namespace::new("complete", &[LEASES, CONFIG_MAPS]).await;
    exercise(&complete.store("shop"), "audit/").await.unwrap();
    let (_, verbs) = LEASES.split_once("verbs: [").unwrap();
    let (verbs, _) = verbs.split_once(']').unwrap();
    for verb in verbs.split(", ") {
        let roles =
            [LEASES, CONFIG_MAPS].map(|role| role.replace(verbs, &verbs.replace(verb, "watch")));
        let namespace = Namespace::new(&format!("no-{verb}"), &[&roles[0], &roles[1]]).await;
        for (prefix, resource) in [("member/", "leases"), ("audit/", "configmaps")] {
            assert_refused(
                &exercise(&namespace.store("shop"), prefix)
                    .await
                    .unwrap_err(),
                &format!(
                    "cannot {verb} {resource} in the namespace `no-{verb}`: the API server responded with 403: "
                ),
            );
        }
    }

    let store = KubernetesStore::new(complete.admin.clone(), "shop").namespace("missing");
    assert_refused(
        &exercise(&store, "member/").await.unwrap_err(),
        "\"missing\" not found",
    );
}

#[tokio::test]
async fn foreign_leases_are_not_records() {
    let namespace = Namespace::new("foreign", &[LEASES]).await;
    let (store, leases) = (namespace.store("shop"), namespace.leases());
    let labels = "{health-cluster/name: shop, health-cluster/group: member}";
    for name in ["shop", "leader", "shop-leader", "health.taken.leader"] {
        let lease = format!(
            "{{apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {{name: {name}, labels: {labels}}}}}"
        );
        create(&namespace.admin, &lease).await;
    }
    let version = store.put("member/a", None, b"").await.unwrap();
    let mut copy = leases.get("health.shop.member.a").await.unwrap();
    (copy.metadata.name, copy.metadata.resource_version) = (Some("copy".into()), None);
    leases.create(&PostParams::default(), &copy).await.unwrap();
    store.delete("member/a", &version).await.unwrap();

    assert!(store.list("member/").await.unwrap().is_empty());
    assert_eq!(store.get("leader").await.unwrap(), None);
    assert_refused(
        &namespace.store("taken").get("leader").await.unwrap_err(),
        "the Lease `health.taken.leader` is not a record",
    );
}

#[tokio::test]
async fn white_space_around_the_name_and_the_namespace_is_ignored_unless_it_has_records() {
    const STORED: &str = "
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: health.stored--d5d52eb1da8d32a3.job.mail
  labels: {health-cluster/name: stored--d5d52eb1da8d32a3, health-cluster/group: job}
  annotations: {health-cluster/key: job/mail, health-cluster/encoding: text, health-cluster/value: old}
";
    let namespace = Namespace::new("trimmed", &[LEASES]).await;
    create(&namespace.admin, STORED).await;

    cluster::trims_names(async |name| namespace.store(name).namespace("\u{feff} trimmed\n")).await;
}

#[track_caller]
fn assert_refused(error: &StoreError, words: &str) {
    assert_matches!(error, StoreError::Refused(_));
    assert!(error.to_string().contains(words), "{error}");
}

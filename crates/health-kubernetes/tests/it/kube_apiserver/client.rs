//! The inferred client, and a client of the service.

use std::process::Command;

use health_cluster::Store;
use health_kubernetes::{KubernetesStore, infer_client};
use health_testkit::harness::run_command;
use http::{Response, StatusCode};
use kube::client::{Body, Client, retry::RetryPolicy};
use tower::ServiceBuilder;

use super::server::{LEASES, Namespace};

/// Runs itself in a new process, which has no crypto provider yet.
#[tokio::test]
async fn a_client_is_inferred_from_the_environment() {
    if std::env::var_os("HEALTH_TEST_CHILD").is_some() {
        let store = KubernetesStore::new(infer_client().await.unwrap(), "shop");
        store.put("child", None, b"").await.unwrap();
        return;
    }
    let namespace = Namespace::new("inferred", &[LEASES]).await;
    let kubeconfig = tempfile::NamedTempFile::new().unwrap();
    serde_json::to_writer(&kubeconfig, &namespace.kubeconfig).unwrap();
    run_command(
        Command::new(std::env::current_exe().unwrap())
            .arg("a_client_is_inferred_from_the_environment")
            .env_clear()
            .envs([
                ("HTTPS_PROXY", "http://127.0.0.1:1"),
                ("NO_PROXY", "127.0.0.1,localhost"),
            ])
            .env("HEALTH_TEST_CHILD", "1")
            .env("KUBECONFIG", kubeconfig.path()),
    );
    assert!(
        namespace
            .store("shop")
            .get("child")
            .await
            .unwrap()
            .is_some()
    );
}

#[tokio::test]
async fn a_retrying_client_does_not_turn_an_applied_write_into_a_conflict() {
    let namespace = Namespace::new("retries", &[LEASES]).await;
    let gateway = ServiceBuilder::new()
        .retry(RetryPolicy::server_retry())
        .buffer(1)
        .map_response(|mut response: Response<_>| {
            if response.status() == StatusCode::CREATED {
                *response.status_mut() = StatusCode::GATEWAY_TIMEOUT;
                return response.map(|_| Body::empty());
            }
            response
        })
        .service_fn({
            let client = namespace.client();
            move |request| {
                let client = client.clone();
                async move { client.send(request).await }
            }
        });
    let store = KubernetesStore::new(Client::new(gateway, "retries"), "shop");
    let version = store.put("key", None, b"").await.unwrap();
    assert_eq!(store.get("key").await.unwrap().unwrap().version, version);
}

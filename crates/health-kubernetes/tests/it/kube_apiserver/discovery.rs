//! Discovery from EndpointSlices.

use health_cluster::Discovery;
use health_kubernetes::EndpointSlices;
use serde_json::{Value, json};

use super::server::{LEASES, Namespace, SLICES, create};

#[tokio::test]
async fn pods_are_expected_until_they_terminate() {
    let namespace = Namespace::new("discovery", &[LEASES, SLICES]).await;
    let pod = |name, address, conditions: Value| json!({"addresses": [address], "targetRef": {"kind": "Pod", "name": name}, "conditions": conditions});
    let first = json!([
        pod("dual", "10.0.0.1", json!({"ready": true})),
        pod("unready", "10.0.0.2", json!({"ready": false})),
        pod("terminating", "10.0.0.3", json!({"terminating": true})),
    ]);
    let second =
        json!([{"addresses": ["10.0.0.4"], "hostname": "host"}, {"addresses": ["10.0.0.5"]}]);
    for (service, family, endpoints) in [
        ("shop", "IPv4", first),
        ("shop", "IPv4", second),
        ("shop", "IPv6", json!([pod("dual", "fd00::1", json!({}))])),
        ("other", "IPv6", json!([pod("other", "fd00::2", json!({}))])),
        ("empty", "IPv4", Value::Null),
    ] {
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"generateName": service, "labels": {"kubernetes.io/service-name": service}},
            "addressType": family, "endpoints": endpoints,
        });
        create(&namespace.admin, &slice.to_string()).await;
    }

    let service = |name| EndpointSlices::new(namespace.client(), name);
    let members = service("shop").members().await.unwrap();
    assert_eq!(Vec::from_iter(members), ["dual", "host", "unready"]);
    assert!(service("empty").members().await.unwrap().is_empty());
    for (discovery, words) in [
        (service("missing"), "has no EndpointSlices"),
        (
            service("shop").namespace("default"),
            "cannot list endpointslices",
        ),
    ] {
        let error = discovery.members().await.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}

//! The Kubernetes manifests match the published schemas and the defaults of the program.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use health_core::integration::shutdown::LIVENESS_STALL;
use health_examples::duration;
use health_shutdown::DEFAULT_DEADLINE;
use health_testkit::skip::{self, Need};
use serde_json::{Value, json};

use super::file::{File, folder};
use super::margins::{WAIT, drain_delay};
use super::pair::host;
use super::program::{free_address, run, tool};
use super::prometheus::Prometheus;
use crate::process::{Directory, Node, binary, exchange};

fn manifests() -> Vec<Value> {
    serde_saphyr::from_multiple(File::read("kubernetes.yaml").text()).unwrap()
}

fn manifest(kind: &str) -> Value {
    let found = manifests()
        .into_iter()
        .find(|manifest| manifest["kind"] == kind);
    found.unwrap_or_else(|| panic!("there is no {kind}"))
}

fn seconds(value: &Value) -> Duration {
    Duration::from_secs(value.as_u64().unwrap())
}

#[test]
fn the_manifests_follow_the_published_schemas() {
    let validator = tool("kubernetes-validate").display().to_string();
    let path = folder().join("kubernetes.yaml").display().to_string();
    for version in ["1.25", "1.37"] {
        let (good, output) = run(&validator, &["--strict", "-k", version, &path], "");
        assert!(good, "{version}: {output}");
    }

    // The validator detects an error.
    let wrong = File::read("kubernetes.yaml").with("failureThreshold", "failureLimit");
    let directory = Directory::new("kubernetes");
    let (good, output) = run(
        &validator,
        &["--strict", "-k", "1.37", &wrong.put(&directory)],
        "",
    );
    assert!(!good, "{output}");
}

#[test]
fn the_manifests_match_the_defaults_of_the_program() {
    let pod = &manifest("Deployment")["spec"]["template"]["spec"];
    let container = &pod["containers"][0];
    let flag = |name: &str| {
        let mut arguments = container["args"].as_array().unwrap().iter();
        let value = arguments.find_map(|argument| argument.as_str()?.strip_prefix(name));
        value.unwrap_or_else(|| panic!("there is no {name}"))
    };

    let port = &container["ports"][0];
    let address = format!("[::]:{}", port["containerPort"]);
    assert_eq!(flag("--listen="), address);
    assert_eq!(duration(flag("--drain-delay=")).unwrap(), drain_delay());
    assert_eq!(duration(flag("--deadline=")).unwrap(), DEFAULT_DEADLINE);

    let grace = seconds(&pod["terminationGracePeriodSeconds"]);
    assert_eq!(grace, DEFAULT_DEADLINE + Duration::from_secs(5));

    let threshold = |probe: &Value| {
        seconds(&probe["periodSeconds"])
            * u32::try_from(probe["failureThreshold"].as_u64().unwrap()).unwrap()
    };
    assert!(threshold(&container["readinessProbe"]) <= drain_delay());
    // Readiness must fail well before liveness restarts the node.
    assert!(threshold(&container["livenessProbe"]) >= LIVENESS_STALL);
    assert!(threshold(&container["livenessProbe"]) > threshold(&container["readinessProbe"]));

    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        let probe = &container[probe];
        assert_eq!(probe["httpGet"]["port"], port["name"]);
        assert!(seconds(&probe["timeoutSeconds"]) <= threshold(probe));
        assert!(seconds(&probe["timeoutSeconds"]) > WAIT);
    }

    let service = manifest("Service");
    assert_eq!(service["spec"]["ports"][0]["targetPort"], port["name"]);
    let labels = &manifest("Deployment")["spec"]["template"]["metadata"]["labels"];
    assert_eq!(&service["spec"]["selector"], labels);
    assert_eq!(
        &manifest("PodDisruptionBudget")["spec"]["selector"]["matchLabels"],
        labels
    );
}

#[test]
fn the_pod_listens_on_ipv4_and_ipv6() {
    let container = &manifest("Deployment")["spec"]["template"]["spec"]["containers"][0];
    let arguments: Vec<String> = serde_json::from_value(container["args"].clone()).unwrap();
    let port = format!(":{}", container["ports"][0]["containerPort"]);
    let any_port: Vec<_> = arguments
        .iter()
        .map(|argument| argument.replace(&port, ":0"))
        .collect();
    let any_port: Vec<_> = any_port.iter().map(String::as_str).collect();
    let node = Node::start_as(&any_port);

    let (_, port) = node.address.rsplit_once(':').unwrap();
    let mut hosts = vec!["127.0.0.1"];
    if skip::has_ipv6() {
        hosts.push("[::1]");
    }
    for host in hosts {
        let pod = TcpStream::connect(format!("{host}:{port}")).unwrap();
        assert_eq!(exchange(pod, "/health/live").0, 200, "{host}");
    }
}

#[test]
fn the_paths_of_the_probes_exist() {
    let node = Node::start(&[]);
    node.wait_for("/ready", 200);

    let pod = &manifest("Deployment")["spec"]["template"];
    let container = &pod["spec"]["containers"][0];
    for probe in ["startupProbe", "readinessProbe", "livenessProbe"] {
        let path = container[probe]["httpGet"]["path"].as_str().unwrap();
        assert_eq!(node.get(path).0, 200, "{path}");
    }
    let path = pod["metadata"]["annotations"]["prometheus.io/path"]
        .as_str()
        .unwrap();
    assert_eq!(node.get(path).0, 200, "{path}");
}

/// Mounts `/` read-only and a volume at `$1`, and executes the rest of the arguments.
const AS_IN_THE_POD: &str =
    "mount -o remount,bind,ro / && mount -t tmpfs none $1 && shift && exec \"$@\"";

#[test]
fn the_disk_check_passes_with_a_read_only_root() {
    let container = &manifest("Deployment")["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    let volume = container["volumeMounts"][0]["mountPath"].as_str().unwrap();

    let namespaces = ["--map-root-user", "--mount"];
    if !skip::can_run_under(Need::MountNamespace, "unshare", &namespaces) {
        return;
    }

    let mut command = Command::new("unshare");
    command
        .args(namespaces)
        .args(["sh", "-c", AS_IN_THE_POD, "sh", volume])
        // The volume may hide the path of the checkout, but not the current directory.
        .current_dir(binary("node").parent().unwrap())
        .arg("./node")
        .args(["--listen", "127.0.0.1:0", "--drain-delay", "0"])
        .env_remove("TMPDIR");
    let node = Node::start_by(&mut command);
    node.wait_for("/health/checks/disk", 200);
}

/// Service discovery returns a target for each port of each pod, with labels
/// (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#pod>); here a file
/// does the same.
#[test]
fn prometheus_finds_the_pods_of_the_manifest() {
    let node = Node::start(&[]);
    node.wait_for("/ready", 200);

    let pod = &manifest("Deployment")["spec"]["template"];
    let target = |name: &str, port: &Value, phase: &str, address: &str| {
        let mut labels = json!({
            "__meta_kubernetes_namespace": "shop",
            "__meta_kubernetes_pod_name": name,
            "__meta_kubernetes_pod_phase": phase,
            "__meta_kubernetes_pod_container_port_name": port,
        });
        let annotations = pod["metadata"]["annotations"].as_object().unwrap();
        for (key, value) in annotations {
            let key = key.replace(['.', '/', '-'], "_");
            labels[format!("__meta_kubernetes_pod_annotation_{key}")] = value.clone();
        }
        json!({ "targets": [address], "labels": labels })
    };

    let port = &pod["spec"]["containers"][0]["ports"][0]["name"];
    let unused = free_address();
    let mut without = target("not-asked-for", port, "Running", &unused);
    without["labels"]["__meta_kubernetes_pod_annotation_prometheus_io_scrape"] = json!("false");
    let targets = json!([
        target("node-1", port, "Running", host(&node)),
        target("other-port", &json!("traffic"), "Running", &unused),
        target("in-its-init-container", port, "Pending", &unused),
        target("ended", port, "Succeeded", &unused),
        without,
    ]);

    let directory = Directory::new("pods");
    let found = directory.path("pods.json");
    std::fs::write(&found, targets.to_string()).unwrap();
    let files = format!("file_sd_configs:\n      - files: [{:?}]", found.display());
    let config = File::read("prometheus.kubernetes.yml")
        .with("kubernetes_sd_configs:\n      - role: pod", &files);

    let mut prometheus = Prometheus::start(config, 1, &directory);
    prometheus.wait("the node's figures, and nothing else", |server| {
        let info = r#"health_node_info{namespace="shop", pod="node-1"}"#;
        server.query(info).is_some() && server.targets() == Some(1)
    });
}

//! The blackbox exporter probes a node.

use health_testkit::skip::{self, Need};

use super::file::File;
use super::pair::{Pair, host};
use super::program::{Program, free_address, get, run};
use super::prometheus::{Prometheus, config};
use crate::process::{Directory, Node};

/// Starts the exporter. Returns it with its address.
fn exporter(file: &File, directory: &Directory) -> (Program, String) {
    let file = file.put(directory);
    let program = "prometheus-blackbox-exporter";
    let config = format!("--config.file={file}");
    let (good, output) = run(program, &[&config, "--config.check"], "");
    assert!(good, "{output}");
    let address = free_address();
    let listen = format!("--web.listen-address={address}");
    let mut exporter = Program::start(directory, program, &[&config, &listen]);
    exporter.wait("an answer", || {
        get(&format!("http://{address}/-/healthy")).0 == 200
    });
    (exporter, address)
}

/// Whether a probe succeeds, and its status code.
fn probe(exporter: &str, module: &str, node: &Node, path: &str) -> (String, String) {
    probe_url(exporter, module, &format!("{}{path}", node.address))
}

fn probe_url(exporter: &str, module: &str, target: &str) -> (String, String) {
    let url = format!("http://{exporter}/probe?module={module}&target={target}");
    let (_, figures) = get(&url);
    let figure = |name: &str| {
        figures
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
            .map_or_default(str::to_owned)
    };
    (figure("probe_success"), figure("probe_http_status_code"))
}

fn is(success: &str, code: &str) -> (String, String) {
    (success.to_owned(), code.to_owned())
}

#[test]
fn the_exporter_sees_what_a_prober_sees() {
    let directory = Directory::new("blackbox");
    directory.write("db");
    directory.write("cache");
    let db = directory.check("db", ":critical");
    let cache = directory.check("cache", "");
    let node = Node::start(&[
        "--without-own-checks",
        "--interval",
        "50ms",
        "--file-check",
        &db,
        "--file-check",
        &cache,
    ]);
    let (_exporter, address) = exporter(&File::read("blackbox.yml"), &directory);

    let probe = |module: &str, path: &str| probe(&address, module, &node, path);
    // The status of the node comes first. A single check may be healthy earlier.
    node.wait_until("/health", |_, body| {
        body.starts_with(r#"{"status":"healthy""#)
    });
    assert_eq!(probe("health_ready", "/ready"), is("1", "200"));
    assert_eq!(probe("health_live", "/live"), is("1", "200"));
    assert_eq!(probe("health_healthy", "/health"), is("1", "200"));
    // The probe checks the body: 200 from another page fails.
    assert_eq!(probe("health_ready", "/live"), is("0", "200"));

    directory.remove("cache");
    node.wait_until("/health", |_, body| body.contains(r#""status":"degraded""#));
    assert_eq!(probe("health_ready", "/ready"), is("1", "200"));
    assert_eq!(probe("health_healthy", "/health"), is("0", "200"));

    directory.remove("db");
    node.wait_for("/ready", 503);
    assert_eq!(probe("health_ready", "/ready"), is("0", "503"));
    assert_eq!(probe("health_live", "/live"), is("1", "200"));
}

/// Mounts the `hosts` file of the current directory at `/etc/hosts`, and executes its arguments.
const WITH_HOSTS: &str = "mount --bind hosts /etc/hosts && exec \"$@\"";

#[test]
fn a_node_on_ipv4_passes_under_a_name_that_also_has_an_ipv6_address() {
    let namespaces = ["--map-root-user", "--mount"];
    if !skip::can_run_under(Need::MountNamespace, "unshare", &namespaces) {
        return;
    }

    let directory = Directory::new("dual-stack");
    let hosts = "127.0.0.1 localhost\n::1 localhost\n";
    std::fs::write(directory.path("hosts"), hosts).unwrap();
    let file = File::read("blackbox.yml").put(&directory);
    let config = format!("--config.file={file}");
    let address = free_address();
    let listen = format!("--web.listen-address={address}");

    let mut arguments = namespaces.to_vec();
    arguments.extend(["sh", "-c", WITH_HOSTS, "sh"]);
    arguments.extend(["prometheus-blackbox-exporter", &config, &listen]);
    let mut exporter = Program::start(&directory, "unshare", &arguments);

    let node = Node::start(&["--without-own-checks"]);
    let (_, port) = node.address.rsplit_once(':').unwrap();
    for (module, path) in [
        ("health_ready", "/ready"),
        ("health_live", "/live"),
        ("health_healthy", "/health"),
    ] {
        let target = format!("http://localhost:{port}{path}");
        exporter.wait(module, || {
            probe_url(&address, module, &target) == is("1", "200")
        });
    }
}

#[test]
fn prometheus_alerts_for_what_the_exporter_sees() {
    let pair = Pair::start("probed");
    let (exporter, address) = exporter(&File::read("blackbox.yml"), &pair.directory);
    let nodes = [&pair.a, &pair.b].map(host);
    let mut prometheus = Prometheus::with_prober(&nodes, &address, &pair.directory);
    let success = |node: &str, value: u8| {
        format!(r#"probe_success{{job="health-ready", instance="http://{node}/ready"}} == {value}"#)
    };
    for node in nodes {
        let query = success(node, 1);
        prometheus.wait(&query, |server| server.query(&query).is_some());
    }
    let failing = "HealthProbeFailing";
    prometheus.wait("no alert", |server| {
        server.fires(failing, None) == Some(false)
    });

    // The node still runs, and is scraped.
    pair.directory.remove("db-a");
    let query = success(nodes[0], 0);
    prometheus.wait(&query, |server| server.query(&query).is_some());
    prometheus.wait(failing, |server| server.fires(failing, None) == Some(true));
    let alert =
        |node: &str| format!(r#"ALERTS{{alertname="{failing}", instance="http://{node}/ready"}}"#);
    let (one, other) = (alert(nodes[0]), alert(nodes[1]));
    prometheus.wait("of one node", |server| {
        server.query(&one).is_some() && server.query(&other).is_none()
    });

    pair.directory.write("db-a");
    prometheus.wait("its end", |server| {
        server.fires(failing, None) == Some(false)
    });

    // Without the exporter there are no probe results.
    drop(exporter);
    prometheus.wait("of the other node too", |server| {
        server.fires(failing, None) == Some(true) && server.query(&other).is_some()
    });
}

#[test]
fn prometheus_and_the_exporter_use_the_token() {
    let directory = Directory::new("token");
    let token = directory.path("token");
    std::fs::write(&token, "a-token-of-the-operator-of-this-test").unwrap();
    let token = token.display().to_string();
    let node = Node::start(&["--without-own-checks", "--token-file", &token]);
    node.wait_for("/ready", 200);
    let given = |file: File| {
        file.with("# authorization:", "authorization:")
            .with("/etc/prometheus/health.token", &token)
    };

    let (_without, address) = exporter(&File::read("blackbox.yml"), &directory);
    assert_eq!(
        probe(&address, "health_ready", &node, "/ready"),
        is("1", "200")
    );
    assert_eq!(
        probe(&address, "health_live", &node, "/live"),
        is("1", "200")
    );
    assert_eq!(
        probe(&address, "health_healthy", &node, "/health"),
        is("0", "401")
    );
    let (_with, address) = exporter(&given(File::read("blackbox.yml")), &directory);
    assert_eq!(
        probe(&address, "health_healthy", &node, "/health"),
        is("1", "200")
    );

    let config = given(config(&[host(&node)], &address));
    let mut prometheus = Prometheus::start(config, 1, &directory);
    let info = "health_node_info";
    prometheus.wait(info, |server| server.query(info).is_some());
}

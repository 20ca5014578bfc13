//! Alertmanager mutes the alerts on single nodes during a cluster-wide incident.

use health_core::{CheckExt, Health, check_fn};
use health_http::HealthServer;
use prometheus::{IntGaugeVec, Opts, Registry};
use serde_json::Value;
use tokio::runtime::Runtime;

use super::alerts;
use super::file::File;
use super::program::{Program, free_address, get, run};
use super::prometheus::{Prometheus, config};
use crate::process::Directory;

/// Starts Alertmanager with the documented file. Returns it with its address.
fn start(directory: &Directory) -> (Program, String) {
    let file = File::read("alertmanager.yml").put(directory);
    let (good, output) = run("amtool", &["check-config", &file], "");
    assert!(good, "{output}");
    let address = free_address();
    let arguments = [
        &format!("--config.file={file}"),
        &format!("--storage.path={}", directory.path("state").display()),
        &format!("--web.listen-address={address}"),
        "--cluster.listen-address=",
    ];
    let mut program = Program::start(directory, "prometheus-alertmanager", &arguments);
    program.wait("an answer", || {
        get(&format!("http://{address}/-/healthy")).0 == 200
    });
    (program, address)
}

/// Whether Alertmanager mutes an alert, for a check if one is given; `None` if it does not have the alert.
fn is_muted(address: &str, alert: &str, check: Option<&str>) -> Option<bool> {
    let (_, body) = get(&format!("http://{address}/api/v2/alerts"));
    let alerts: Vec<Value> = serde_json::from_str(&body).ok()?;
    let found = alerts.iter().find(|it| {
        let labels = &it["labels"];
        labels["alertname"] == alert && check.is_none_or(|check| labels["check"] == check)
    });
    found.map(|it| it["status"]["state"] == "suppressed")
}

#[test]
fn an_incident_mutes_the_alerts_that_its_cause_raises_on_a_node() {
    let runtime = Runtime::new().unwrap();
    let _context = runtime.enter();
    let health = Health::new();
    for name in ["db", "disk"] {
        let check = check_fn(name, |_| async { false });
        health.register(check.critical()).unwrap();
    }
    health.start().unwrap();
    // Only a member of a cluster exports this metric.
    let opts = Opts::new(
        "health_cluster_incident_members",
        "Members on which a check fails.",
    );
    let incidents = IntGaugeVec::new(opts, &["check"]).unwrap();
    incidents.with_label_values(&["db"]).set(2);
    let registry = Registry::new();
    registry.register(Box::new(incidents.clone())).unwrap();
    let server = HealthServer::builder(&health)
        .service(|service| service.registry(registry))
        .bind("127.0.0.1:0")
        .unwrap()
        .serve()
        .unwrap();

    let directory = Directory::new("alertmanager");
    let (mut alertmanager, address) = start(&directory);
    let node = server.local_addr().to_string();
    let config = config(&[&node], &free_address()).with("127.0.0.1:9093", &address);
    let _prometheus = Prometheus::start(config, 1, &directory);
    let mut wait = |alert: &str, check: Option<&str>, muted: bool| {
        alertmanager.wait(&format!("{alert} {check:?}, muted: {muted}"), || {
            is_muted(&address, alert, check) == Some(muted)
        });
    };
    let critical = "HealthCriticalCheckFailing";
    wait("HealthClusterIncident", Some("db"), false);
    wait(critical, Some("db"), true);
    wait("HealthNodeUnhealthy", None, true);
    wait("HealthNodeNotReady", None, true);
    // The cause of the incident does not explain this one.
    wait(critical, Some("disk"), false);

    incidents.reset();
    wait(critical, Some("db"), false);
    wait("HealthNodeUnhealthy", None, false);
}

#[test]
fn the_muted_alerts_exist() {
    let rules = alerts::rules();
    let file = File::read("alertmanager.yml");
    let words = file.text().split(|it: char| !it.is_ascii_alphanumeric());
    let mut count = 0;
    for word in words.filter(|it| it.starts_with("Health")) {
        // `HealthCheck.+` is a pattern.
        let mut names = rules.iter().map(alerts::name);
        assert!(names.any(|it| it.starts_with(word)), "there is no {word}");
        count += 1;
    }
    assert!(count > 5, "{count}");
}

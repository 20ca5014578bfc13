//! Alerts use metrics that nodes have, and fire and resolve in a running Prometheus.
//! `alerts.test.yml` tests when each one fires.

use health_checks::system::MemoryCheck;
use health_cluster::Incident;
use health_core::{CheckExt, CheckStatus, Health, Probe};
use health_http::HealthServer;
use serde_json::Value;

use super::alerts;
use super::pair::host;
use super::program::free_address;
use super::prometheus::Prometheus;
use crate::cluster::replicas::Replicas;
use crate::process::{Directory, Node};

/// The selectors of an expression: metric and labels.
fn selectors(expression: &str) -> Vec<&str> {
    let begins = expression.match_indices("health_").map(|(at, _)| at);
    begins
        .filter(|at| !expression[..*at].ends_with(|c: char| c.is_alphanumeric() || c == '_'))
        .map(|at| {
            let rest = &expression[at..];
            let name = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            let name = name.unwrap_or(rest.len());
            let labels = rest[name..].starts_with('{').then(|| rest.find('}'));
            &rest[..labels.flatten().map_or(name, |end| end + 1)]
        })
        .collect()
}

/// A selector for each alternative value of its labels.
fn alternatives(selector: &str) -> Vec<String> {
    let Some((before, after)) = selector.split_once("=~\"") else {
        return vec![selector.to_owned()];
    };
    let (values, after) = after.split_once('"').unwrap();
    let each = values.split('|');
    each.map(|value| format!("{before}=\"{value}\"{after}"))
        .collect()
}

/// The selector without the status of a check, because only the current status has a series. The
/// statuses must be valid.
fn any_status(selector: &str) -> String {
    match selector.split_once("status=") {
        Some((before, after)) if before.starts_with("health_check_status{") => {
            let after = after.trim_start_matches(['~', '"']);
            let (statuses, after) = after.split_once('"').unwrap();
            let known = |status| {
                let mut all = CheckStatus::ALL.iter().map(|status| status.as_str());
                status == "disabled" || all.any(|known| known == status)
            };
            assert!(statuses.split('|').all(known), "{selector}");
            format!("{before}{after}")
        }
        _ => selector.to_owned(),
    }
}

/// The labels in the annotations of a rule.
fn labels(rule: &Value) -> Vec<String> {
    let texts = rule["annotations"].to_string();
    let names = texts.split("$labels.").skip(1);
    let names = names.map(|rest| rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
    names
        .map(|mut words| words.next().unwrap().to_owned())
        .collect()
}

/// Neither program registers a collector.
#[test]
fn every_alert_has_its_series_and_labels() {
    let directory = Directory::new("selectors");
    let (critical, other) = (
        directory.check("db", ":critical"),
        directory.check("cache", ""),
    );
    let checks = ["--file-check", &critical, "--file-check", &other];
    // Only a polled source has `health_lag_source_up`.
    let source = format!("--check=queue=redis://{}", free_address());
    let node = Node::start(&[&checks[..], &[&source, "--apply-time=1s", "--job-time=1s"]].concat());

    let store = format!("sqlite:{}", directory.path("cluster.db").display());
    let replicas = Replicas::start(&store, "5s");
    // A check that fails on several members is an incident.
    for replica in &replicas.0 {
        std::fs::remove_file(replica.database.path()).unwrap();
    }

    // Only the leader counts the attempts of a job.
    let ports = replicas.0.iter().map(|replica| replica.process.port);
    let members: Vec<_> = ports.map(|port| format!("127.0.0.1:{port}")).collect();
    let mut targets = vec![host(&node)];
    targets.extend(members.iter().map(String::as_str));
    let mut prometheus = Prometheus::with_prober(&targets, &free_address(), &directory);

    let mut selected = 0;
    // These members have none of the faults, so the filter is only compared with their names.
    let faults = [Incident::DIGEST, Incident::QUORUM, Incident::SPLIT_BRAIN].join("|");
    let faults = format!("{{check=~\"{faults}\"}}");
    for rule in alerts::rules() {
        let expression = rule["expr"].as_str().unwrap().replace(&faults, "");
        let selectors = selectors(&expression);
        for selector in &selectors {
            for selector in alternatives(&any_status(selector)) {
                prometheus.wait(&selector, |server| server.query(&selector).is_some());
                selected += 1;
            }
        }

        // The alert has the labels of the first selector.
        if let Some(first) = selectors.first()
            && let Some((before, _)) = expression.split_once(first)
            && (before.is_empty() || before.trim_end().ends_with('('))
        {
            let first = any_status(first);
            prometheus.wait(&first, |server| {
                let series = server.query(&first).unwrap_or_default();
                let named = labels(&rule);
                let missing = |one: &Value| named.iter().any(|name| one["metric"][name].is_null());
                !series.is_empty() && !series.iter().any(missing)
            });
        }
    }
    assert!(selected > 20, "{selected}");
}

#[test]
fn selectors_are_found() {
    for (expression, expected) in [
        (
            "rate(health_a[5m]) > 1 or health_b == 1",
            &["health_a", "health_b"][..],
        ),
        (
            r#"up{job="health"} == 1 unless on (x) health_a"#,
            &["health_a"],
        ),
        (r#"health_a{b=~"c|d"} == 1"#, &[r#"health_a{b=~"c|d"}"#]),
    ] {
        assert_eq!(selectors(expression), expected);
    }

    assert_eq!(
        alternatives(r#"a{b=~"c|d", e="f"}"#),
        [r#"a{b="c", e="f"}"#, r#"a{b="d", e="f"}"#]
    );
}

#[test]
fn an_alert_fires_and_resolves() {
    let directory = Directory::new("alerts");
    directory.write("db");
    let db = directory.check("db", ":critical");
    let node = Node::start(&[
        "--without-own-checks",
        "--interval",
        "100ms",
        "--file-check",
        &db,
    ]);
    node.wait_for("/ready", 200);

    let mut prometheus = Prometheus::of(&node, &directory);
    prometheus.wait("the check's figures", |server| {
        server
            .query(r#"health_check_status{check="db",status="healthy"} == 1"#)
            .is_some()
    });
    let critical = "HealthCriticalCheckFailing";
    prometheus.wait("no alert", |server| {
        server.fires(critical, Some("db")) == Some(false)
    });

    directory.remove("db");
    prometheus.wait("the alert on the check", |server| {
        server.fires(critical, Some("db")) == Some(true)
    });
    let unready = "HealthNodeNotReady";
    prometheus.wait(unready, |server| server.fires(unready, None) == Some(true));

    directory.write("db");
    prometheus.wait("its end", |server| {
        server.fires(critical, Some("db")) == Some(false)
    });
    prometheus.wait(unready, |server| server.fires(unready, None) == Some(false));

    drop(node);
    prometheus.wait("a node that is gone", |server| {
        server.fires("HealthNodeDown", None) == Some(true)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn full_memory_raises_the_critical_alert_on_a_ready_node() {
    let health = Health::new();
    let memory = MemoryCheck::of_process(1).critical().probes(Probe::Health);
    health.register(memory).unwrap();
    health.start().unwrap();
    let server = HealthServer::builder(&health).bind("127.0.0.1:0").unwrap();
    let server = server.serve().unwrap();

    let directory = Directory::new("memory-alert");
    let mut prometheus = Prometheus::at(&server.local_addr().to_string(), &directory);
    let critical = "HealthCriticalCheckFailing";
    prometheus.wait(critical, |server| {
        server.fires(critical, Some("memory")) == Some(true)
    });
    assert!(health.verdict(Probe::Ready).passing);
}

#[test]
fn the_alert_of_a_stopped_replica_fires_and_resolves() {
    let directory = Directory::new("lag-alerts");
    let stopped = Node::start(&["--without-own-checks", "--apply-time", "1h"]);
    let mut prometheus = Prometheus::of(&stopped, &directory);

    let alerts = [
        "HealthLagBreachPredicted",
        "HealthReplicationBroken",
        // The `lag` check.
        "HealthCheckNotHealthy",
    ];
    for alert in alerts {
        prometheus.wait(alert, |server| server.fires(alert, None) == Some(true));
    }

    let address = stopped.address.clone();
    drop(stopped);
    let listen = address.strip_prefix("http://").unwrap();
    let _again = Node::start_as(&[
        "--listen",
        listen,
        "--without-own-checks",
        "--apply-time",
        "0",
    ]);
    for alert in alerts {
        prometheus.wait(alert, |server| server.fires(alert, None) == Some(false));
    }
}

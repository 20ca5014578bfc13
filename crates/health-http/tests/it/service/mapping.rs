//! Compares the tables of statuses in `docs/formats.md` with real responses.

use std::time::Duration;

use health_core::integration::checks::waiting;
use health_core::{CheckExt, Group, Health, Outcome, Reporter, ReporterSpec, check_fn};
use health_http::HealthService;
use serde_json::Value;

use super::get;

const PAGE: &str = include_str!("../../../../../docs/formats.md");
const LONG: Duration = Duration::from_hours(100);

/// The cells of each row of the table under that line, without their marks.
fn rows(title: &str) -> Vec<Vec<String>> {
    let table = PAGE.split(&format!("{title}\n\n")).nth(1).unwrap();
    let lines = table
        .lines()
        .take_while(|line| line.starts_with('|'))
        .skip(2);
    lines
        .map(|line| {
            let cells = line.trim_matches('|').split(" | ");
            cells.map(|cell| cell.trim().replace('`', "")).collect()
        })
        .collect()
}

/// A node with a check in each state, named `STATUS-CAUSE`.
async fn node() -> (Health, Vec<Reporter>) {
    let health = Health::new();
    let checks = [
        check_fn("healthy-reported", |_| async { true }),
        check_fn("degraded-reported", |_| async { Outcome::degraded("slow") }),
        check_fn("unhealthy-reported", |_| async { false }),
        check_fn("unhealthy-timeout", |_| std::future::pending::<()>())
            .timeout(Duration::from_millis(20)),
        check_fn("unhealthy-panic", |_| async {
            panic!("on purpose") as bool
        }),
        check_fn("unhealthy-pending", |_| async { waiting("no data".into()) }),
        check_fn("unknown-pending", |_| async { true }).initial_delay(LONG),
        check_fn("unknown-disabled", |_| async { true }).disabled(),
    ];
    for check in checks {
        health.register(check.min_interval(LONG)).unwrap();
    }

    let component = |name: &str| health.register_reporter(ReporterSpec::new(name)).unwrap();
    let silent = component("starting-pending");
    let leaving = component("stopping-reported");
    leaving.set_stopping("bye");
    let beating = ReporterSpec::new("unknown-stale").heartbeat(Duration::from_secs(5));
    let beating = health.register_reporter(beating).unwrap();
    beating.set_healthy();
    drop(component("stopped-dropped"));

    let dying = component("panicked-panic");
    let death = tokio::spawn(async move {
        let _dying = dying;
        panic!("on purpose");
    });
    assert!(death.await.unwrap_err().is_panic());

    health.start().unwrap();
    for name in [
        "healthy-reported",
        "degraded-reported",
        "unhealthy-reported",
        "unhealthy-timeout",
        "unhealthy-panic",
        "unhealthy-pending",
    ] {
        health.run_now(name).await.unwrap();
    }
    tokio::time::advance(Duration::from_secs(60)).await;
    (health, vec![silent, leaving, beating])
}

#[tokio::test(start_paused = true)]
async fn checks_are_as_documented() {
    let (health, _parts) = node().await;
    let service = HealthService::builder(&health).details().build();
    let rows = rows("a check or a reporter:");
    assert_eq!(rows.len(), 13);

    for row in rows {
        let [
            native,
            cause,
            code,
            components,
            ietf,
            actuator,
            microprofile,
            kubernetes,
        ] = &row[..]
        else {
            panic!("{row:?}");
        };

        let name = format!("{native}-{cause}");
        let check = health.check_state(&name).unwrap();
        assert_eq!(
            (check.status().as_str(), check.cause().as_str()),
            (&**native, &**cause)
        );

        for (format, expected) in [
            ("native", native),
            ("components", components),
            ("ietf", ietf),
            ("actuator", actuator),
            ("microprofile", microprofile),
        ] {
            let path = format!("/health/checks/{name}?format={format}");
            let reply = get(&service, &path).await;
            assert_eq!(reply.status.to_string(), *code, "{path}");
            assert_eq!(reply.json()["status"], expected.as_str(), "{path}");
            let whole = get(&service, &format!("/health?format={format}"))
                .await
                .json();
            assert_eq!(
                in_whole(&whole, format, &name),
                expected.as_str(),
                "{name} {format}"
            );
        }

        let text = get(&service, "/health?format=kubernetes&verbose")
            .await
            .text;
        let line = kubernetes.replace('…', &name);
        assert!(
            text.lines().any(|received| received == line),
            "{line}\n{text}"
        );
    }
}

/// The status of a check in the report.
fn in_whole(whole: &Value, format: &str, name: &str) -> String {
    let check = match format {
        "native" => &whole["checks"][name],
        "ietf" => ["responseTime", "state"]
            .iter()
            .map(|measured| &whole["checks"][format!("{name}:{measured}")][0])
            .find(|check| !check.is_null())
            .unwrap(),
        "microprofile" => whole["checks"]
            .as_array()
            .unwrap()
            .iter()
            .find(|check| check["name"] == name)
            .unwrap(),
        _ => &whole["components"][name],
    };
    check["status"].as_str().unwrap().to_owned()
}

/// A node with this status, and the component that causes it.
fn node_that_is(status: &str) -> (Health, Reporter) {
    let health = Health::new();
    let part = health.register_reporter(ReporterSpec::new("part").critical());
    let part = part.unwrap();
    if status != "starting" {
        health.start().unwrap();
        part.set_healthy();
    }
    match status {
        "degraded" => part.set_degraded("slow"),
        "unhealthy" => part.set_unhealthy("gone"),
        "stopping" => health.begin_shutdown(),
        _ => {}
    }
    (health, part)
}

/// What a path answers in each format, against a row of the page: its code and its other cells.
async fn assert_becomes(service: &HealthService, path: &str, native: &str, cells: &[&str]) {
    let [code, others @ .., kubernetes] = cells else {
        panic!("{cells:?}");
    };
    let formats = ["components", "ietf", "actuator", "microprofile"];
    assert_eq!(formats.len(), others.len());

    for (format, expected) in formats.iter().zip(others).chain([(&"native", &native)]) {
        let reply = get(service, &format!("{path}?format={format}")).await;
        assert_eq!(reply.status.to_string(), *code, "{path} {format}");
        assert_eq!(reply.json()["status"], *expected, "{path} {format}");
    }

    let text = get(service, &format!("{path}?format=kubernetes&verbose")).await;
    assert_eq!(text.status.to_string(), *code, "{path}");
    let last = text.text.lines().last().unwrap();
    assert!(last.ends_with(kubernetes), "{path}: {last}");
}

#[tokio::test(start_paused = true)]
async fn nodes_are_as_documented() {
    let rows = rows("the node, a group or a probe:");
    assert_eq!(rows.len(), 7);

    // The last two are of probes.
    for row in &rows[..5] {
        let (native, cells) = row.split_first().unwrap();
        let cells: Vec<_> = cells.iter().map(String::as_str).collect();
        let (health, _part) = node_that_is(native);
        health
            .register_group(Group::listed("all", ["part"]))
            .unwrap();
        let service = HealthService::builder(&health).details().build();
        for path in ["/health", "/ready", "/health/groups/all"] {
            assert_becomes(&service, path, native, &cells).await;
        }
    }

    let (health, _part) = node_that_is("healthy");
    health.begin_maintenance("reindexing");
    let cells: Vec<_> = rows[5][1..].iter().map(String::as_str).collect();
    assert_becomes(
        &HealthService::builder(&health).details().build(),
        "/ready",
        "maintenance",
        &cells,
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn passing_probes_of_an_unhealthy_node_are_as_documented() {
    let rows = rows("the node, a group or a probe:");
    let row = rows.last().unwrap();
    assert_eq!(row[0], "starting or stopping, of a probe that passes");

    for (position, status, paths) in [
        (0, "starting", &["/live"][..]),
        (1, "stopping", &["/live", "/startup"]),
    ] {
        // A cell with two words has one for each of the two.
        let cells = row[1..].iter().map(|cell| match cell.split_once(", ") {
            Some((starting, stopping)) => [starting, stopping][position],
            None => cell,
        });
        let cells: Vec<_> = cells.collect();

        let (health, _part) = node_that_is(status);
        let service = HealthService::builder(&health).details().build();
        for path in paths {
            assert_becomes(&service, path, status, &cells).await;
        }
    }
}

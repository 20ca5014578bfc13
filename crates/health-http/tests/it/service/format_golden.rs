//! Every format on every route that speaks it, in each state of a node, byte for byte.
//!
//! A change here is a change of the format: `UPDATE_GOLDEN=1` updates the files.

use std::fmt::Write as _;
use std::time::Duration;

use health_core::{CheckExt, Group, Health, Outcome, Reporter, ReporterSpec, check_fn};
use health_http::HealthService;
use hyper::header;
use serde_json::{Value, json};

use super::{format_names, get};
use crate::stack::golden::{compare, laid_out, timeless};

/// No check is due again within the test.
const LONG: Duration = Duration::from_secs(3_600);

/// A node with a check in every state, and with text that needs escaping.
pub(super) struct Node {
    pub(super) health: Health,
    pub(super) service: HealthService,
    /// Kept, because dropping a reporter changes its state.
    pub(super) _parts: Vec<Reporter>,
}

pub(super) fn node() -> Node {
    let health = Health::builder().node_id("node-1").version("1.4.2").build();

    let hostile = "she said \"no\"\u{1f4a5} <b>é</b> \\ \u{2028}end";
    let checks = [
        check_fn("database", |_| async {
            Outcome::healthy()
                .detail("connections", 12)
                .detail("up", true)
        })
        .critical()
        .tag("storage")
        .tag("datastore"),
        check_fn("cache", move |_| async move {
            Outcome::degraded(hostile)
                .detail("hit_rate", 0.25)
                .detail("key \"quoted\"\n", "a\tb")
                .detail("nested", json!({"a": [1, null], "b": "c"}))
                .detail("nothing", Value::Null)
                .detail("message", "its own")
        })
        .tag("storage"),
        check_fn("mail", |_| async {
            Outcome::unhealthy("550 relay refused")
        })
        .informational(),
        check_fn("disk:data", |_| async { Outcome::unhealthy("96 % used") }).tag("system"),
        check_fn("queue", |_| std::future::pending::<()>()).timeout(Duration::from_millis(20)),
        check_fn("lost", |_| async { panic!("secret internals") as bool }),
        check_fn("replica", |_| async { true }).disabled(),
    ];
    for check in checks {
        health.register(check.min_interval(LONG)).unwrap();
    }

    let mut parts = Vec::new();
    let live = |name| ReporterSpec::new(name).live();
    for (spec, set_state) in [
        (
            live("ingest").startup(),
            Reporter::set_healthy as fn(&Reporter),
        ),
        (live("index"), |part| part.set_degraded("rebuilding")),
        (live("silent"), |_| {}),
    ] {
        let part = health.register_reporter(spec).unwrap();
        set_state(&part);
        parts.push(part);
    }
    drop(
        health
            .register_reporter(ReporterSpec::new("worker"))
            .unwrap(),
    );

    health
        .register_group(Group::tagged("storage", "storage"))
        .unwrap();
    Node {
        service: HealthService::builder(&health).details().build(),
        health,
        _parts: parts,
    }
}

/// Appends what each path answers.
async fn append_answers(out: &mut String, service: &HealthService, paths: &[String]) {
    for path in paths {
        let reply = get(service, path).await;
        let kind = reply.headers.get(header::CONTENT_TYPE);
        let kind = kind.map_or("-", |kind| kind.to_str().unwrap());
        writeln!(out, "GET {path}\n{} {kind}", reply.status).unwrap();

        if kind.ends_with("json") {
            reply.json();
            let body = timeless(&reply.text);
            out.push_str(&laid_out(&unmeasured(&body)));
        } else {
            out.push_str(&reply.text);
            if !reply.text.ends_with('\n') {
                out.push_str("(no line break)\n");
            }
        }
        out.push('\n');
    }
}

/// The text with each measured time of the IETF format replaced.
fn unmeasured(json: &str) -> String {
    let mut parts = json.split("\"observedValue\":");
    let mut out = parts.next().unwrap().to_owned();
    for part in parts {
        let end = part.find(',').unwrap();
        let value = &part[..end];
        let is_number = value.parse::<f64>().is_ok();
        let value = if is_number { "0.5" } else { value };
        write!(out, "\"observedValue\":{value}{}", &part[end..]).unwrap();
    }
    out
}

/// The paths of a format in a node that is running.
pub(super) fn everything(format: &str) -> Vec<String> {
    let spoken = [
        "/health",
        "/health/ready",
        "/health/live",
        "/health/startup",
        "/health/groups/storage",
        "/health/groups/nonexistent",
        "/health/checks/database",
        "/health/checks/cache",
        "/health/checks/disk:data",
        "/health/checks/lost",
        "/health/checks/replica",
        "/health/checks/ingest",
        "/health/checks/worker",
        "/health/checks/nonexistent",
    ];
    let mut paths: Vec<_> = spoken
        .iter()
        .map(|path| format!("{path}?format={format}"))
        .collect();

    let others: &[&str] = match format {
        "kubernetes" => &[
            "/readyz?verbose",
            "/livez?verbose",
            "/health/startup?verbose",
            "/startupz?exclude=ingest",
            "/health?format=kubernetes&verbose",
            "/health/groups/storage?format=kubernetes&verbose",
            "/readyz?verbose&exclude=cache&exclude=nonexistent&exclude=a%22b,c&exclude=%ff",
            "/livez?verbose&exclude=silent",
            "/livez?exclude=silent",
        ],
        "actuator" => &[
            "/actuator/health",
            "/actuator/health/liveness",
            "/actuator/health/readiness",
            "/actuator/health/storage",
            "/actuator/health/storage/cache",
            "/actuator/health/storage/mail",
            "/actuator/health/liveness/ingest",
            "/actuator/health/liveness/cache",
            "/actuator/health/mail",
            "/actuator/health/nonexistent",
        ],
        _ => &[],
    };
    paths.extend(others.iter().map(|path| (*path).to_owned()));
    paths
}

/// The paths whose answers follow the life of the node.
fn lifecycle_paths(format: &str) -> Vec<String> {
    let mut paths: Vec<_> = ["/health", "/ready", "/live", "/startup"]
        .iter()
        .map(|path| format!("{path}?format={format}"))
        .collect();
    if format == "kubernetes" {
        paths.push("/health/startup?verbose".to_owned());
        paths.push("/health/groups/storage?format=kubernetes".to_owned());
    }
    paths
}

#[tokio::test(start_paused = true)]
async fn every_format_matches_its_golden_file() {
    // The golden files of the native format are JSON, and have a test of their own.
    for format in format_names().filter(|name| *name != "native") {
        let Node {
            health,
            service,
            _parts,
        } = node();

        let mut out = String::from("# starting\n\n");
        append_answers(&mut out, &service, &lifecycle_paths(format)).await;

        health.start().unwrap();
        for name in ["database", "cache", "mail", "disk:data", "queue", "lost"] {
            health.run_now(name).await.unwrap();
        }
        out.push_str("# running\n\n");
        append_answers(&mut out, &service, &everything(format)).await;

        health_core::integration::shutdown::begin_shutdown_deferring_logs(&health, LONG).write();
        out.push_str("# stopping\n\n");
        append_answers(&mut out, &service, &lifecycle_paths(format)).await;

        health.stop().await;
        compare(&format!("{format}.txt"), &out);
        assert!(!out.contains("secret internals"));
    }
}

//! The native JSON on the wire, byte for byte except for times.
//!
//! A change here is a change of the format: `UPDATE_GOLDEN=1` updates the files.

use std::path::PathBuf;
use std::time::Duration;

use health_core::{CheckExt, Health, Outcome, ReporterSpec, check_fn};
use health_testkit::harness::until;

use super::node::{Placement, runtime, serve};
use crate::client::get;

/// No check is due again within the test.
const LONG: Duration = Duration::from_secs(3_600);

#[test]
fn native_responses_match_the_golden_files() {
    let health = Health::builder().node_id("node-1").version("1.4.2").build();
    let checks = [
        check_fn("database", |_| async {
            Outcome::healthy()
                .with_message("all connections work")
                .detail("connections", 12)
                .detail("dsn", "postgres://app:hunter2@db/orders")
        })
        .critical()
        .description("the primary")
        .tag("storage"),
        check_fn("cache", |_| async {
            Outcome::degraded("hit rate is \"low\"").detail("hit_rate", 0.25)
        }),
        check_fn("mail", |_| async { Outcome::failed("550 relay refused") }).informational(),
        check_fn("queue", |_| std::future::pending::<()>()).timeout(Duration::from_millis(20)),
        check_fn("ledger", |_| async { true }).passive(),
        check_fn("replica", |_| async { true }).disabled(),
    ];
    for check in checks {
        health.register(check.min_interval(LONG)).unwrap();
    }

    let ingest = health
        .register_reporter(ReporterSpec::new("ingest").critical().live())
        .unwrap();
    ingest.set_healthy();
    let _silent = health
        .register_reporter(ReporterSpec::new("index").informational())
        .unwrap();
    drop(
        health
            .register_reporter(ReporterSpec::new("worker"))
            .unwrap(),
    );

    let runtime = runtime(1);
    let (handle, address) = serve(&runtime, &health, Placement::Application);
    until("every first result", || {
        ["database", "cache", "mail", "queue", "ledger"]
            .iter()
            .all(|name| health.check_state(name).unwrap().runs() == 1)
    });

    for (path, file) in [
        ("/health", "native_report.json"),
        ("/health/checks", "native_checks.json"),
    ] {
        let reply = get(address, path);
        assert_eq!(reply.status, 200, "{reply:?}");
        // Panics unless the body is valid JSON.
        reply.json();
        compare(file, &laid_out(&timeless(&reply.body)));
    }

    runtime.block_on(async {
        handle.close().await;
        health.stop().await;
    });
}

pub(crate) fn compare(file: &str, got: &str) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/golden")
        .join(file);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, got).unwrap();
    }

    let expected = std::fs::read_to_string(&path);
    let expected =
        expected.unwrap_or_else(|error| panic!("{file}: {error}; run with UPDATE_GOLDEN=1"));
    let old: Vec<_> = expected.split('\n').collect();
    let new: Vec<_> = got.split('\n').collect();
    if let Some(at) = (0..old.len().max(new.len())).find(|at| old.get(*at) != new.get(*at)) {
        let line = |lines: &[&str]| lines.get(at).unwrap_or(&"(end of file)").to_string();
        panic!(
            "tests/golden/{file}, line {}:\n  expected: {}\n  got:      {}\n\
             If the change is intended, run with UPDATE_GOLDEN=1.",
            at + 1,
            line(&old),
            line(&new)
        );
    }
}

/// The text with each time, and each time span that was measured, replaced; nothing is reordered.
pub(crate) fn timeless(json: &str) -> String {
    let mut out = json.to_owned();
    for (key, stand_in) in [
        ("timestamp", "\"TIME\""),
        ("time", "\"TIME\""),
        ("start_time", "\"TIME\""),
        ("last_update", "\"TIME\""),
        ("since", "\"TIME\""),
        ("uptime", "0"),
        ("latency", "0"),
    ] {
        let key = format!("\"{key}\":");
        let mut parts = out.split(&key);
        let mut replaced = parts.next().unwrap().to_owned();
        for part in parts {
            let end = part.find([',', '}']).unwrap();
            let value = &part[..end];
            replaced += &key;
            if value == "null" {
                replaced += value;
            } else {
                assert_eq!(
                    value.starts_with('"'),
                    stand_in.starts_with('"'),
                    "{key}{value}"
                );
                replaced += stand_in;
            }
            replaced += &part[end..];
        }
        out = replaced;
    }
    out
}

/// One field per line, in the order of the response, so that differences are easy to read.
pub(crate) fn laid_out(json: &str) -> String {
    let mut out = String::new();
    let (mut depth, mut quoted, mut escaped) = (0_usize, false, false);
    for byte in json.chars() {
        if byte == '}' && !quoted {
            depth -= 1;
            if out.ends_with(char::is_whitespace) {
                // An empty object stays on its line.
                out.truncate(out.trim_end().len());
            } else {
                line(&mut out, depth);
            }
        }

        out.push(byte);
        match byte {
            '"' if !escaped => quoted = !quoted,
            '{' if !quoted => {
                depth += 1;
                line(&mut out, depth);
            }
            ',' if !quoted => line(&mut out, depth),
            _ => {}
        }
        escaped = byte == '\\' && !escaped;
    }
    out.push('\n');
    out
}

fn line(out: &mut String, depth: usize) {
    out.push('\n');
    out.push_str(&"  ".repeat(depth));
}

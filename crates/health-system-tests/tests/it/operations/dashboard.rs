//! The dashboard: its queries run in a Prometheus that scrapes a node, and its fields match
//! Grafana's types.

use serde_json::Value;

use super::file::{File, folder};
use super::pair::host;
use super::program::{free_address, run, tool};
use super::prometheus::Prometheus;
use crate::process::{Directory, Node};

/// Replaces Grafana's variables.
pub(super) fn filled(expression: &str) -> String {
    expression
        .replace("$job", "health")
        .replace("$instance", ".*")
        .replace("$node", ".*")
        .replace("$check", ".*")
        .replace("$follower", ".*")
        .replace("$__rate_interval", "10s")
        // Offsets are removed, so that the test need not wait for them.
        .replace("offset 1m", "offset 1s")
}

/// Two nodes with the same checks. The replica of the second has stopped, so that there is a lag.
#[test]
fn every_panel_has_data_of_two_nodes() {
    let directory = Directory::new("dashboard");
    let gone = directory.check("gone", "");
    let start = |more: &[&str]| Node::start(&[&["--interval", "100ms"], more].concat());
    let first = start(&[
        "--node-id",
        "a",
        "--file-check",
        &gone,
        "--job-time",
        "100ms",
    ]);
    let second = start(&[
        "--node-id",
        "b",
        "--without-own-checks",
        "--apply-time",
        "1h",
    ]);
    let nodes = [&first, &second].map(host);
    let mut prometheus = Prometheus::with_prober(&nodes, &free_address(), &directory);

    let dashboard: Value = serde_json::from_str(File::read("dashboard.json").text()).unwrap();
    let mut queries = 0;
    for panel in dashboard["panels"].as_array().unwrap() {
        for target in panel["targets"].as_array().into_iter().flatten() {
            let expression = filled(target["expr"].as_str().unwrap());
            assert!(!expression.contains('$'), "{expression}");
            prometheus.wait(&format!("{}: {expression}", panel["title"]), |server| {
                server.query(&expression).is_some()
            });
            queries += 1;
        }
    }
    assert!(queries >= 30, "{queries}");

    for variable in dashboard["templating"]["list"].as_array().unwrap() {
        let Some(query) = variable["query"]["query"].as_str() else {
            continue;
        };
        let query = filled(query);
        let inner = query.strip_prefix("label_values(").unwrap();
        let (matching, label) = inner.strip_suffix(')').unwrap().rsplit_once(", ").unwrap();
        let least = if ["node_id", "instance"].contains(&label) {
            2
        } else {
            1
        };
        prometheus.wait(&query, |server| {
            let values = server.label_values(label, matching);
            values.is_some_and(|values| values.len() >= least)
        });
    }

    // There are no restarts yet.
    let annotations = dashboard["annotations"]["list"].as_array().unwrap();
    let restarts: Vec<String> = annotations
        .iter()
        .map(|mark| filled(mark["expr"].as_str().unwrap()))
        .collect();
    for query in &restarts {
        prometheus.wait(query, |server| server.query(query).is_none());
    }
    let listen = host(&second).to_owned();
    drop(second);
    let _again = Node::start_as(&["--listen", &listen, "--node-id", "b"]);
    for query in &restarts {
        prometheus.wait(query, |server| {
            let marks = server.query(query).unwrap_or_default();
            marks.len() == 1 && marks[0]["metric"]["instance"] == listen
        });
    }
}

/// The units of the panels match the names of the metrics.
#[test]
fn units_are_those_of_the_metrics() {
    for panel in panels() {
        let unit = &panel["fieldConfig"]["defaults"]["unit"];
        for target in panel["targets"].as_array().into_iter().flatten() {
            let expression = target["expr"].as_str().unwrap();
            let expected: &[&str] = if expression.contains(") / sum") {
                &["percentunit"]
            } else if expression.contains("rate(") {
                &["ops", "reqps", "cps"]
            } else if expression.contains("_seconds") {
                &["s"]
            } else if expression.contains("_score") {
                &["percentunit"]
            } else {
                &["short"]
            };
            assert!(
                expected.iter().any(|known| unit == known),
                "{}: {unit}",
                panel["title"]
            );
        }
    }
}

/// The types drop unknown fields, so the output must equal the input. They are those of Grafana
/// 10.1, and accept any text as a unit, a colour or an option of a transformation.
#[test]
fn grafana_knows_every_field() {
    let python = tool("python3").display().to_string();
    let schema = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/operations/schema.py");
    let check = |dashboard: &str| run(&python, &[schema, dashboard], "");
    // The title of an annotation belongs to the data source, which the types do not cover.
    let known = "dashboard.annotations.list[0].titleFormat is not known\n";
    let (good, output) = check(&folder().join("dashboard.json").display().to_string());
    assert!(
        good,
        "{output}; `cargo xtask ci test` installs what it needs"
    );
    assert_eq!(output, known);
    // The check detects an unknown field.
    let directory = Directory::new("schema");
    for (right, wrong) in [
        (r#""noValue""#, r#""novalue""#),
        (r#""mode": "absolute""#, r#""mode": "relative""#),
        (r#""graphMode": "none""#, r#""graphMode": "no""#),
    ] {
        let path = File::read("dashboard.json").with(right, wrong);
        let (_, output) = check(&path.put(&directory));
        assert!(output.lines().count() > 1, "{wrong}: {output}");
    }
}

/// The panels, including rows.
pub(super) fn panels() -> Vec<Value> {
    let dashboard: Value = serde_json::from_str(File::read("dashboard.json").text()).unwrap();
    dashboard["panels"].as_array().unwrap().clone()
}

#[test]
fn panels_have_titles_and_descriptions_and_do_not_overlap() {
    let panels = panels();
    let number = |panel: &Value, side: &str| panel["gridPos"][side].as_u64().unwrap();
    let area = |panel: &Value| {
        let (x, y) = (number(panel, "x"), number(panel, "y"));
        (x..x + number(panel, "w"), y..y + number(panel, "h"))
    };
    for (index, panel) in panels.iter().enumerate() {
        assert!(panel["title"].is_string());
        if panel["type"] != "row" {
            assert_described(panel);
        }
        let (x, y) = area(panel);
        assert!(x.end <= 24, "{}", panel["title"]);
        for other in &panels[..index] {
            let (others_x, others_y) = area(other);
            let apart = x.start >= others_x.end
                || others_x.start >= x.end
                || y.start >= others_y.end
                || others_y.start >= y.end;
            assert!(apart, "{} lies on {}", panel["title"], other["title"]);
        }
    }
}

fn assert_described(panel: &Value) {
    let title = &panel["title"];
    let defaults = &panel["fieldConfig"]["defaults"];
    assert!(panel["description"].is_string(), "{title}");
    assert!(defaults["unit"].is_string(), "{title}");
    let thresholds = defaults["thresholds"]["steps"].is_array();
    assert!(panel["type"] == "table" || thresholds, "{title}");
    for target in panel["targets"].as_array().unwrap() {
        let expression = target["expr"].as_str().unwrap();
        for filter in [r#"job="$job""#, r#"instance=~"$instance""#] {
            assert!(expression.contains(filter), "{title}: {expression}");
        }
        // The range must fit the scrape interval.
        let is_rate = ["rate(", "increase("]
            .iter()
            .any(|part| expression.contains(part));
        assert_eq!(
            is_rate,
            expression.contains("[$__rate_interval]"),
            "{title}"
        );
        let legend = target["legendFormat"].as_str().unwrap();
        assert!(panel["type"] == "table" || !legend.is_empty(), "{title}");
    }
}

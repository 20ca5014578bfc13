//! promtool checks the files, the rules in the guide to metrics, and a scrape.

use super::file::folder;
use super::program::run;
use crate::process::{Directory, Node};

#[test]
fn promtool_finds_no_fault_with_the_files() {
    let path = |name: &str| folder().join(name).display().to_string();
    for arguments in [
        ["check", "rules", &path("alerts.yml")],
        ["check", "config", &path("prometheus.yml")],
        ["test", "rules", &path("alerts.test.yml")],
    ] {
        let (good, output) = run("promtool", &arguments, "");
        assert!(good, "{output}");
    }
}

/// Only node `a` and its `db` check have a low score that counts.
const SCORE_TESTS: &str = r#"
rule_files: [scores.yml]
tests:
  - interval: 1m
    input_series:
      - { series: 'health_node_score{instance="a"}', values: 0.5x15 }
      - { series: 'health_node_score{instance="b"}', values: 0.75x15 }
      - { series: 'health_check_score{instance="a", check="db"}', values: 0.8x15 }
      - { series: 'health_check_status{instance="a", check="db", impact="critical"}', values: 1x15 }
      - { series: 'health_check_score{instance="b", check="db"}', values: 0.9x15 }
      - { series: 'health_check_score{instance="a", check="hint"}', values: 0x15 }
      - { series: 'health_check_status{instance="a", check="hint", impact="informational"}', values: 1x15 }
    alert_rule_test:
      - { eval_time: 9m, alertname: HealthNodeScoreLow, exp_alerts: [] }
      - { eval_time: 9m, alertname: HealthCheckScoreLow, exp_alerts: [] }
      - eval_time: 11m
        alertname: HealthNodeScoreLow
        exp_alerts:
          - exp_labels: { severity: warning, instance: a }
            exp_annotations: { summary: the health score of a is 0.5 }
      - eval_time: 11m
        alertname: HealthCheckScoreLow
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, check: db }
            exp_annotations: { summary: the score of check db on a is 0.8 }
"#;

#[test]
fn the_alerts_of_the_guide_fire_for_low_scores() {
    let guide = include_str!("../../../../../docs/metrics.md");
    let (_, rest) = guide.split_once("```yaml\n").unwrap();
    let (rules, _) = rest.split_once("```").unwrap();

    let directory = Directory::new("scores");
    std::fs::write(directory.path("scores.yml"), rules).unwrap();
    let tests = directory.path("scores.test.yml");
    std::fs::write(&tests, SCORE_TESTS).unwrap();
    let (good, output) = run("promtool", &["test", "rules", tests.to_str().unwrap()], "");
    assert!(good, "{output}");
}

#[test]
fn promtool_finds_no_fault_with_a_scrape() {
    let directory = Directory::new("metrics");
    directory.write("db");
    let good = directory.check("db", ":critical");
    let missing = directory.check("gone", "");
    let node = Node::start(&[
        "--checks",
        "5",
        "--interval",
        "50ms",
        "--file-check",
        &good,
        "--file-check",
        &missing,
    ]);

    node.wait_until("/metrics", |_, text| {
        text.contains(
            "health_check_status{check=\"gone\",impact=\"non_critical\",status=\"unhealthy\"} 1",
        )
    });
    let (code, scrape) = node.get("/metrics");
    assert_eq!(code, 200);
    for part in [
        "health_shutdown_phase",
        "health_http_connections ",
        "health_node_info",
        "health_node_score ",
        "health_check_score{",
        "health_lag_seconds",
    ] {
        assert!(scrape.contains(part), "{part} is missing in {scrape}");
    }

    let (good, output) = run("promtool", &["check", "metrics"], &scrape);
    assert!(good && output.trim().is_empty(), "{output}");
}

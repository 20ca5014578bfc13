//! The rules of alerts and their tests: each alert has a test in which it fires and one in which it
//! does not.

use std::assert_matches;

use serde::Deserialize;
use serde_json::Value;

use super::file::File;

/// `alerts.test.yml`.
#[derive(Deserialize)]
struct Tests {
    tests: Vec<Group>,
}

#[derive(Clone, Deserialize)]
struct Group {
    input_series: Vec<Series>,
    alert_rule_test: Vec<Case>,
}

#[derive(Clone, Deserialize)]
struct Series {
    series: String,
}

#[derive(Clone, Deserialize)]
struct Case {
    alertname: String,
    exp_alerts: Vec<Value>,
}

impl Tests {
    fn read() -> Self {
        serde_saphyr::from_str(File::read("alerts.test.yml").text()).unwrap()
    }

    /// The tests of one alert, with their series.
    fn of(&self, alert: &str) -> Vec<Group> {
        let mut groups = self.tests.clone();
        for group in &mut groups {
            group.alert_rule_test.retain(|case| case.alertname == alert);
        }
        groups.retain(|group| !group.alert_rule_test.is_empty());
        groups
    }
}

/// All rules.
pub(super) fn rules() -> Vec<Value> {
    let file: Value = serde_saphyr::from_str(File::read("alerts.yml").text()).unwrap();
    let groups = file["groups"].as_array().unwrap().iter();
    let rules: Vec<Value> = groups
        .flat_map(|group| group["rules"].as_array().unwrap().clone())
        .collect();
    assert!(rules.len() > 10);
    rules
}

pub(super) fn name(rule: &Value) -> &str {
    rule["alert"].as_str().unwrap()
}

#[test]
fn every_alert_has_tests_that_fire_and_that_do_not() {
    let (rules, tests) = (rules(), Tests::read());
    for rule in &rules {
        let expression = rule["expr"].as_str().unwrap();
        let groups = tests.of(name(rule));
        let has = |fires: bool| {
            groups.iter().any(|group| {
                let cases = &mut group.alert_rule_test.iter();
                // A test without an alert is only meaningful with series that the rule uses.
                let metric = |input: &Series| input.series.split('{').next().unwrap().to_owned();
                group
                    .input_series
                    .iter()
                    .any(|input| expression.contains(&metric(input)))
                    && cases.any(|case| case.exp_alerts.is_empty() != fires)
            })
        };
        assert!(has(true), "{} never fires in a test", name(rule));
        assert!(has(false), "{} is never silent in a test", name(rule));
    }
    for case in tests.tests.iter().flat_map(|group| &group.alert_rule_test) {
        let known = rules.iter().any(|rule| name(rule) == case.alertname);
        assert!(known, "there is no {}", case.alertname);
    }
}

#[test]
fn every_alert_has_annotations_and_a_severity() {
    for rule in &rules() {
        for text in ["summary", "description"] {
            let text = rule["annotations"][text].as_str();
            assert!(text.is_some_and(|text| !text.is_empty()), "{}", name(rule));
        }
        let severity = rule["labels"]["severity"].as_str();
        assert_matches!(severity, Some("critical" | "warning"), "{}", name(rule));
    }
}

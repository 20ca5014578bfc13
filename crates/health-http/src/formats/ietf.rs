//! `application/health+json` of draft-inadarei-api-health-check-06. Section 3.1 defines the status
//! codes, and section 4 the keys of `checks`.

use std::borrow::Cow;
use std::time::Duration;

use health_core::integration::json::Object;
use health_core::{CheckState, CheckStatus, NodeStatus};
use serde::Serialize;
use serde_json::Value;

use super::time::Timestamp;
use super::{Definition, Subject, json};

pub(super) const FORMAT: Definition = Definition {
    name: "ietf",
    content_type: "application/health+json",
    render,
    render_check,
    not_found: None,
};

#[derive(Default, Serialize)]
struct Document<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    version: &'a str,
    #[serde(rename = "releaseId", skip_serializing_if = "str::is_empty")]
    release_id: &'a str,
    #[serde(rename = "serviceId", skip_serializing_if = "str::is_empty")]
    service_id: &'a str,
    /// Omitted when all is well (section 3.5).
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checks: Option<Object<String, [Reading<'a>; 1]>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Reading<'a> {
    component_id: &'a str,
    component_type: &'static str,
    observed_value: Value,
    observed_unit: &'static str,
    status: &'static str,
    /// When the value was observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    output: Option<Cow<'a, str>>,
}

impl<'a> Reading<'a> {
    fn new(check: &'a CheckState) -> Self {
        let (observed_value, observed_unit) = if check.is_reporter() {
            (Value::from(check.status().as_str()), "text")
        } else {
            (Value::from(check.latency().map(millis)), "ms")
        };
        Self {
            component_id: check.name(),
            component_type: component_type(check.spec().tags()),
            observed_value,
            observed_unit,
            status: status(check.status()),
            time: check.at().map(Timestamp),
            output: check.problem(),
        }
    }
}

fn millis(latency: Duration) -> f64 {
    latency.div_duration_f64(Duration::from_millis(1))
}

/// The types that the draft defines (section 4.2); a tag of that name chooses one.
fn component_type(tags: &[String]) -> &'static str {
    ["datastore", "system"]
        .into_iter()
        .find(|kind| tags.iter().any(|tag| tag == kind))
        .unwrap_or("component")
}

fn status(status: CheckStatus) -> &'static str {
    match status {
        CheckStatus::Healthy => "pass",
        CheckStatus::Degraded => "warn",
        _ => "fail",
    }
}

/// The key and the value of a check in `checks`.
fn entry(check: &CheckState) -> (String, [Reading<'_>; 1]) {
    let name = check.name().replace(':', "%3A");
    let measurement = if check.is_reporter() {
        "state"
    } else {
        "responseTime"
    };
    (format!("{name}:{measurement}"), [Reading::new(check)])
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    let (version, node_id) = subject
        .report
        .map_or(("", ""), |report| (&*report.version, &*report.node_id));
    json(&Document {
        status: match (subject.passing, subject.status) {
            (false, _) => "fail",
            (true, NodeStatus::Healthy) => "pass",
            (true, _) => "warn",
        },
        version,
        release_id: version,
        service_id: node_id,
        output: subject.message_unless_healthy(),
        checks: subject
            .report
            .map(|report| report.checks.iter().map(|check| entry(check)).collect()),
    })
}

fn render_check(check: &CheckState) -> Vec<u8> {
    let reading = Reading::new(check);
    json(&Document {
        status: reading.status,
        output: reading.output.as_deref(),
        checks: Some(Object::from_iter([entry(check)])),
        ..Document::default()
    })
}

//! JSON with the status of the node and that of each component.

use std::borrow::Cow;

use health_core::integration::json::Object;
use health_core::{
    CheckState, CheckStatus, NodeStatus,
    model::{Cause, Lifecycle},
};
use serde::Serialize;
use serde_json::{Map, Value};

use super::{Definition, Subject, check_map, json};

pub(super) const FORMAT: Definition = Definition {
    name: "components",
    content_type: "application/json",
    render,
    render_check: |check| json(&Component::new(check)),
    not_found: None,
};

#[derive(Serialize)]
struct App<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a str>,
    components: Object<&'a str, Component<'a>>,
}

#[derive(Serialize)]
struct Component<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<&'a Map<String, Value>>,
}

impl<'a> Component<'a> {
    fn new(check: &'a CheckState) -> Self {
        Self {
            status: status(check),
            message: check.problem(),
            details: check.details(),
        }
    }
}

fn status(check: &CheckState) -> &'static str {
    match (check.status(), check.cause()) {
        (CheckStatus::Healthy, _) => "ready",
        (CheckStatus::Degraded, _) => "affected",
        (CheckStatus::Panicked, _) | (CheckStatus::Unhealthy, Cause::Panic) => "panicked",
        (CheckStatus::Stopping, _) => "shutting_down",
        (CheckStatus::Stopped, _) => "shut_down",
        _ => "not_ready",
    }
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    let stopped = subject
        .report
        .is_some_and(|report| report.lifecycle == Lifecycle::Stopped);
    json(&App {
        status: match subject.status {
            NodeStatus::Healthy => "ready",
            NodeStatus::Degraded => "affected",
            // A node that is starting passes liveness.
            NodeStatus::Starting if subject.passing => "ready",
            NodeStatus::Stopping if stopped => "shut_down",
            NodeStatus::Stopping => "shutting_down",
            _ => "not_ready",
        },
        message: subject.maintenance_message(),
        components: check_map(subject.checks(), Component::new),
    })
}

//! The health endpoint of Spring Boot Actuator, version 3 of its media type.
//!
//! A status is `UP`, `DOWN`, `OUT_OF_SERVICE` or `UNKNOWN`, and has a `description` if something is
//! wrong. Spring has no degraded status: that is `UP` with a description.

use std::borrow::Cow;
use std::sync::Arc;

use health_core::{CheckState, CheckStatus, NodeStatus};
use serde::Serialize;
use serde_json::{Map, Value};

use super::{Definition, Scope, Subject, check_map, json};

pub(super) const FORMAT: Definition = Definition {
    name: "actuator",
    content_type: "application/vnd.spring-boot.actuator.v3+json",
    render,
    render_check: |check| json(&Indicator::new(check)),
    not_found: Some(""),
};

#[derive(Serialize)]
struct Composite<'a, C> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    components: Option<C>,
    #[serde(skip_serializing_if = "Option::is_none")]
    groups: Option<Vec<&'a str>>,
}

#[derive(Serialize)]
struct Indicator<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<&'a Map<String, Value>>,
}

impl<'a> Indicator<'a> {
    fn new(check: &'a CheckState) -> Self {
        Self {
            status: match check.status {
                CheckStatus::Healthy | CheckStatus::Degraded => "UP",
                CheckStatus::Unhealthy | CheckStatus::Stopped | CheckStatus::Panicked => "DOWN",
                CheckStatus::Starting | CheckStatus::Stopping => "OUT_OF_SERVICE",
                CheckStatus::Unknown => "UNKNOWN",
            },
            description: check.problem(),
            details: check.details.as_deref().filter(|map| !map.is_empty()),
        }
    }
}

/// The groups of the node and those that Spring Boot has for the probes, sorted.
fn with_probes(named: &[Arc<str>]) -> Vec<&str> {
    let mut groups: Vec<&str> = named.iter().map(AsRef::as_ref).collect();
    for probe in ["liveness", "readiness"] {
        if let Err(position) = groups.binary_search(&probe) {
            groups.insert(position, probe);
        }
    }
    groups
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    let checks = subject.checks();
    json(&Composite {
        status: match (subject.passing, subject.status) {
            (true, _) => "UP",
            (false, NodeStatus::Starting | NodeStatus::Stopping | NodeStatus::Maintenance) => {
                "OUT_OF_SERVICE"
            }
            (false, _) => "DOWN",
        },
        description: subject.message_unless_healthy(),
        // Spring omits the key if there are no components.
        components: (!checks.is_empty())
            .then(|| check_map(checks, |check| (check.name(), Indicator::new(check)))),
        groups: match subject.scope {
            Scope::Node { groups } if subject.report.is_some() => Some(with_probes(groups)),
            _ => None,
        },
    })
}

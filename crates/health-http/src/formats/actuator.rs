//! Spring Boot Actuator's health endpoint, version 3 of its media type.
//!
//! Its paths have their own prefix, because `/health/{component}` could not tell a check named
//! `ready` from the probe.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use health_core::integration::json::Object;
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
struct Composite<'a> {
    status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<&'a str>,
    /// Spring omits the key if there are no components.
    #[serde(skip_serializing_if = "Object::is_empty")]
    components: Object<&'a str, Indicator<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    groups: Option<BTreeSet<&'a str>>,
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
            status: match check.status() {
                CheckStatus::Healthy | CheckStatus::Degraded => "UP",
                CheckStatus::Unhealthy | CheckStatus::Stopped | CheckStatus::Panicked => "DOWN",
                CheckStatus::Starting | CheckStatus::Stopping => "OUT_OF_SERVICE",
                _ => "UNKNOWN",
            },
            description: check.problem(),
            details: check.details().filter(|map| !map.is_empty()),
        }
    }
}

/// The groups of the node and those that Spring Boot has for the probes.
fn with_probes(named: &[Arc<str>]) -> BTreeSet<&str> {
    let named = named.iter().map(AsRef::as_ref);
    named.chain(["liveness", "readiness"]).collect()
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    json(&Composite {
        status: match (subject.passing, subject.status) {
            (true, _) => "UP",
            (false, NodeStatus::Starting | NodeStatus::Stopping | NodeStatus::Maintenance) => {
                "OUT_OF_SERVICE"
            }
            (false, _) => "DOWN",
        },
        description: subject.message_unless_healthy(),
        components: check_map(subject.checks(), Indicator::new),
        groups: match subject.scope {
            Scope::Node { groups } if subject.report.is_some() => Some(with_probes(groups)),
            _ => None,
        },
    })
}

//! The wire format of Eclipse MicroProfile Health 4 (appendix B).
//!
//! A status is `UP` or `DOWN`. `checks` is always there. A value in `data` is a string, a number or a
//! boolean: nested details are written as a string of JSON, `null` is left out. A check that is not
//! healthy, or whose latest result was not, also has `message` and `cause` in `data`, unless it has
//! details of that name.

use std::borrow::Cow;

use health_core::{CheckState, CheckStatus, model::Cause};
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

use super::{Definition, Subject, json};

pub(super) const FORMAT: Definition = Definition {
    name: "microprofile",
    content_type: "application/json",
    render,
    render_check,
    not_found: None,
};

#[derive(Serialize)]
struct Payload<'a> {
    status: &'static str,
    checks: Vec<Procedure<'a>>,
}

#[derive(Serialize)]
struct Procedure<'a> {
    name: &'a str,
    status: &'static str,
    #[serde(skip_serializing_if = "Data::is_empty")]
    data: Data<'a>,
}

impl<'a> Procedure<'a> {
    fn new(check: &'a CheckState) -> Self {
        Self {
            name: check.name(),
            status: up(is_up(check)),
            data: Data {
                details: check.details.as_deref(),
                problem: check.problem().map(|problem| (problem, check.cause)),
            },
        }
    }
}

struct Data<'a> {
    details: Option<&'a Map<String, Value>>,
    problem: Option<(Cow<'a, str>, Cause)>,
}

impl Data<'_> {
    fn is_empty(&self) -> bool {
        self.problem.is_none()
            && self
                .details
                .is_none_or(|map| map.values().all(Value::is_null))
    }
}

impl Serialize for Data<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let details = self.details.into_iter().flatten();
        let scalars = details.filter_map(|(key, value)| Some((key.as_str(), scalar(value)?)));
        let known = |key: &str| self.details.is_some_and(|map| map.contains_key(key));
        let ours = self.problem.iter().flat_map(|(problem, cause)| {
            let message = Value::from(problem.as_ref());
            [("message", message), ("cause", Value::from(cause.as_str()))]
        });
        serializer.collect_map(scalars.chain(ours.filter(|(key, _)| !known(key))))
    }
}

/// A value that this format can hold.
fn scalar(value: &Value) -> Option<Value> {
    match value {
        Value::Null => None,
        Value::Array(_) | Value::Object(_) => Some(Value::from(value.to_string())),
        scalar => Some(scalar.clone()),
    }
}

fn is_up(check: &CheckState) -> bool {
    matches!(check.status, CheckStatus::Healthy | CheckStatus::Degraded)
}

fn up(is_up: bool) -> &'static str {
    if is_up { "UP" } else { "DOWN" }
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    // Only a check can carry a message in this format.
    let maintenance = subject.maintenance_message().map(|message| Procedure {
        name: "maintenance",
        status: up(false),
        data: Data {
            details: None,
            problem: Some((message.into(), Cause::Reported)),
        },
    });
    json(&Payload {
        status: up(subject.passing),
        checks: subject
            .checks()
            .iter()
            .map(|it| Procedure::new(it))
            .chain(maintenance)
            .collect(),
    })
}

fn render_check(check: &CheckState) -> Vec<u8> {
    json(&Payload {
        status: up(is_up(check)),
        checks: vec![Procedure::new(check)],
    })
}

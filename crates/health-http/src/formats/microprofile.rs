//! The wire format of Eclipse MicroProfile Health 4 (appendix B).

use health_core::{CheckState, model::Cause};
use serde::Serialize;
use serde_json::{Map, Value};

use super::{Definition, Subject, is_passing, json};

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
    #[serde(skip_serializing_if = "Map::is_empty")]
    data: Map<String, Value>,
}

impl<'a> Procedure<'a> {
    fn new(check: &'a CheckState) -> Self {
        let problem = check
            .problem()
            .map(|message| problem(&message, check.cause()));
        let mut data = problem.unwrap_or_default();
        let details = check.details().into_iter().flatten();
        data.extend(details.filter_map(|(key, value)| Some((key.clone(), scalar(value)?))));
        Self {
            name: check.name(),
            status: up(is_passing(check)),
            data,
        }
    }
}

fn problem(message: &str, cause: Cause) -> Map<String, Value> {
    let fields = [("message", message), ("cause", cause.as_str())];
    Map::from_iter(fields.map(|(key, value)| (key.to_owned(), value.into())))
}

/// A value that this format can hold.
fn scalar(value: &Value) -> Option<Value> {
    match value {
        Value::Null => None,
        Value::Array(_) | Value::Object(_) => Some(Value::from(value.to_string())),
        scalar => Some(scalar.clone()),
    }
}

fn up(is_up: bool) -> &'static str {
    if is_up { "UP" } else { "DOWN" }
}

fn render(subject: &Subject<'_>) -> Vec<u8> {
    // Only a check can carry a message in this format.
    let maintenance = subject.maintenance_message().map(|message| Procedure {
        name: "maintenance",
        status: up(false),
        data: problem(message, Cause::Reported),
    });
    let checks = subject.checks().iter().map(|check| Procedure::new(check));
    json(&Payload {
        status: up(subject.passing),
        checks: checks.chain(maintenance).collect(),
    })
}

fn render_check(check: &CheckState) -> Vec<u8> {
    json(&Payload {
        status: up(is_passing(check)),
        checks: vec![Procedure::new(check)],
    })
}

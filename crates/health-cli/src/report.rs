//! Parses health reports in `health-http`'s JSON formats. Other servers, such as Spring Boot, use
//! some of these formats too.
//!
//! Objects are parsed one level at a time. A whole tree of `Value`s can take a hundred times the
//! memory of its text.

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use health_checks::http::client::BufferedResponse;
use serde::de::{DeserializeOwned, Deserializer as _, MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::text::one_line;

/// How deeply checks may be nested.
const MAX_DEPTH: usize = 16;
/// The most that the names of all checks may take. Each repeats the names of its parents, so only
/// nested checks can reach this.
const MAX_NAME_BYTES: usize = 4 << 20;
/// A longer name is truncated.
const MAX_NAME_CHARS: usize = 500;

/// A JSON object whose fields are not parsed yet.
pub(crate) type Object<'a> = BTreeMap<String, &'a RawValue>;

/// What the body of a response contains.
#[derive(Debug)]
pub(crate) enum Body {
    Report(RemoteReport),
    /// Something other than a report.
    Text(String),
    /// What may be a report, with the reason why it cannot be read.
    Unreadable(String),
}

#[derive(Debug, Default)]
pub(crate) struct RemoteReport {
    pub(crate) status: String,
    pub(crate) message: Option<String>,
    /// The message of the maintenance that the node is in.
    pub(crate) maintenance: Option<String>,
    /// Each has another name.
    pub(crate) checks: Vec<RemoteCheck>,
}

#[derive(Debug)]
pub(crate) struct RemoteCheck {
    /// One printable line.
    pub(crate) name: String,
    pub(crate) status: String,
    pub(crate) message: Option<String>,
    /// Whether the check reports replication lag.
    pub(crate) is_lag: bool,
}

impl Body {
    pub(crate) fn of(response: &BufferedResponse) -> Self {
        let body = whole_body(response).and_then(Self::parse);
        body.unwrap_or_else(Self::Unreadable)
    }

    fn parse(text: String) -> Result<Self, String> {
        if !text.trim_start().starts_with('{') {
            return Ok(Self::Text(text));
        }
        let report: Object<'_> = serde_json::from_str(&text)
            .map_err(|error| format!("the body is not valid JSON: {error}"))?;
        let Some(status) = field(&report, "status") else {
            return Ok(Self::Text(text));
        };

        let mut checks = CheckList::default();
        checks.add_children(&report, None, 1)?;
        let maintenance = child(&report, "readiness_override").filter(|cause| {
            field::<String>(cause, "kind").is_some_and(|kind| kind == "maintenance")
        });
        Ok(Self::Report(RemoteReport {
            status,
            message: message(&report),
            maintenance: maintenance.as_ref().and_then(message),
            checks: worst_of_each_name(checks.checks),
        }))
    }
}

/// Returns the body as text, unless the client has cut it off.
pub(crate) fn whole_body(response: &BufferedResponse) -> Result<String, String> {
    if response.is_truncated {
        let limit = response.body.len() >> 20;
        return Err(format!("the body is larger than {limit} MiB"));
    }
    let text = String::from_utf8_lossy(&response.body);
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

/// Flattens nested checks, and names them `NAME/CHECK` as in Spring Boot's paths.
#[derive(Default)]
struct CheckList {
    checks: Vec<RemoteCheck>,
    name_bytes: usize,
}

impl CheckList {
    /// Adds the checks of `parent`, which is the report or the check called `parent_name`.
    fn add_children(
        &mut self,
        parent: &Object<'_>,
        parent_name: Option<&str>,
        depth: usize,
    ) -> Result<(), String> {
        for (name, check) in children(parent) {
            let name = match parent_name {
                Some(parent_name) => format!("{parent_name}/{name}"),
                None => name,
            };
            self.check_limits(&name, depth)?;

            let check = object(check.get()).unwrap_or_default();
            let count = self.checks.len();
            self.add_children(&check, Some(&name), depth + 1)?;
            if self.checks.len() == count {
                self.checks.extend(RemoteCheck::parse(&name, &check));
            }
        }
        Ok(())
    }

    fn check_limits(&mut self, name: &str, depth: usize) -> Result<(), String> {
        self.name_bytes += name.len();
        let excess = if depth > MAX_DEPTH {
            format!("its checks are nested more than {MAX_DEPTH} deep")
        } else if self.name_bytes > MAX_NAME_BYTES {
            format!(
                "the names of its checks exceed {} MiB",
                MAX_NAME_BYTES >> 20
            )
        } else {
            return Ok(());
        };
        Err(format!("cannot read the report: {excess}"))
    }
}

/// The checks directly below `parent`, with their names.
fn children<'a>(parent: &Object<'a>) -> Vec<(String, &'a RawValue)> {
    let Some(checks) = parent.get("checks").or_else(|| parent.get("components")) else {
        return Vec::new();
    };
    match serde_json::Deserializer::from_str(checks.get()).deserialize_map(AllFields) {
        Ok(checks) => checks
            .into_iter()
            .map(|(name, check)| (name, worst_measurement(check)))
            .collect(),
        Err(_) => items(checks)
            .into_iter()
            .filter_map(|check| Some((field(&object(check.get())?, "name")?, check)))
            .collect(),
    }
}

/// Reads the fields of an object, sorted by name. A map would keep only the last of each name.
struct AllFields;

impl<'a> Visitor<'a> for AllFields {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Self::Value::new();
        while let Some(field) = map.next_entry()? {
            fields.push(field);
        }
        fields.sort_by(|(a, _), (b, _)| a.cmp(b));
        Ok(fields)
    }
}

/// The IETF draft has a list of measurements for each check, and their status is optional. In the
/// other formats, this returns `check`.
fn worst_measurement(check: &RawValue) -> &RawValue {
    let severity = |measurement: &&RawValue| {
        let status: String = field(&object(measurement.get())?, "status")?;
        Some(Severity::of(&status))
    };
    // Of equal ones, `max_by_key` returns the last.
    let worst = items(check).into_iter().rev().max_by_key(severity);
    worst.unwrap_or(check)
}

/// Keeps the worst check of each name, in the place of the first.
fn worst_of_each_name(checks: Vec<RemoteCheck>) -> Vec<RemoteCheck> {
    let mut places = HashMap::new();
    let mut worst: Vec<RemoteCheck> = Vec::new();
    for check in checks {
        let place = *places.entry(check.name.clone()).or_insert(worst.len());
        match worst.get_mut(place) {
            None => worst.push(check),
            Some(kept) if Severity::of(&check.status) > Severity::of(&kept.status) => *kept = check,
            Some(_) => {}
        }
    }
    worst
}

/// How bad a status is.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Healthy,
    /// Such as `warn`, or a word that is not known.
    Doubtful,
    OutOfService,
    Failing,
}

impl Severity {
    fn of(status: &str) -> Self {
        match status {
            _ if is_healthy(status) => Self::Healthy,
            _ if is_failing(status) => Self::Failing,
            _ if is_out_of_service(status) => Self::OutOfService,
            _ => Self::Doubtful,
        }
    }
}

impl RemoteCheck {
    fn parse(name: &str, check: &Object<'_>) -> Option<Self> {
        let status = field(check, "status")?;
        let details = child(check, "details").unwrap_or_default();
        let message = message(check)
            .or_else(|| message(&child(check, "data")?))
            .or_else(|| message(&details));
        Some(Self {
            name: one_line(name, MAX_NAME_CHARS),
            status,
            message,
            is_lag: details.contains_key("lag"),
        })
    }

    pub(crate) fn is_healthy(&self) -> bool {
        is_healthy(&self.status)
    }
}

pub(crate) fn is_healthy(status: &str) -> bool {
    let healthy = ["healthy", "ready", "pass", "up", "ok"];
    healthy.iter().any(|word| status.eq_ignore_ascii_case(word))
}

/// Whether `status` names a failure.
pub(crate) fn is_failing(status: &str) -> bool {
    let failing = [
        "unhealthy",
        "not_ready",
        "fail",
        "error",
        "down",
        "panicked",
    ];
    failing.iter().any(|word| status.eq_ignore_ascii_case(word))
}

/// Whether `status` says that a node takes no traffic, because of a failure or on purpose.
pub(crate) fn is_out_of_service(status: &str) -> bool {
    let planned = [
        "starting",
        "stopping",
        "maintenance",
        "shutting_down",
        "shut_down",
        "out_of_service",
    ];
    is_failing(status) || planned.iter().any(|word| status.eq_ignore_ascii_case(word))
}

fn message(object: &Object<'_>) -> Option<String> {
    let names = ["reason", "message", "output", "description", "error"];
    names.iter().find_map(|name| field(object, name))
}

pub(crate) fn object(json: &str) -> Option<Object<'_>> {
    serde_json::from_str(json).ok()
}

/// The field called `name`, if it is an object.
pub(crate) fn child<'a>(parent: &Object<'a>, name: &str) -> Option<Object<'a>> {
    object(parent.get(name)?.get())
}

/// The field called `name`, if it is a `T`.
pub(crate) fn field<T: DeserializeOwned>(object: &Object<'_>, name: &str) -> Option<T> {
    serde_json::from_str(object.get(name)?.get()).ok()
}

/// The items of `value`, if it is an array.
fn items(value: &RawValue) -> Vec<&RawValue> {
    serde_json::from_str(value.get()).unwrap_or_default()
}

//! Parses health reports in `health-http`'s JSON formats. Other servers, such as Spring Boot, use
//! some of these formats too.
//!
//! Objects are parsed one level at a time. A whole tree of `Value`s can take a hundred times the
//! memory of its text.

use std::collections::BTreeMap;

use health_checks::http::client::BufferedResponse;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// How deeply checks may be nested.
const MAX_DEPTH: usize = 16;
/// The most that the names of all checks may take. Each repeats the names of its parents, so only
/// nested checks can reach this.
const MAX_NAME_BYTES: usize = 4 << 20;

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
    pub(crate) checks: Vec<RemoteCheck>,
}

#[derive(Debug)]
pub(crate) struct RemoteCheck {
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
            checks: checks.checks,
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
                self.checks.extend(RemoteCheck::parse(name, &check));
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
    match object(checks.get()) {
        Some(checks) => checks
            .into_iter()
            // The IETF draft has a list of measurements for each check.
            .map(|(name, check)| (name, items(check).first().copied().unwrap_or(check)))
            .collect(),
        None => items(checks)
            .into_iter()
            .filter_map(|check| Some((field(&object(check.get())?, "name")?, check)))
            .collect(),
    }
}

impl RemoteCheck {
    fn parse(name: String, check: &Object<'_>) -> Option<Self> {
        let status = field(check, "status")?;
        let details = child(check, "details").unwrap_or_default();
        let message = message(check)
            .or_else(|| message(&child(check, "data")?))
            .or_else(|| message(&details));
        Some(Self {
            name,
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
    let failing = ["unhealthy", "not_ready", "fail", "down", "panicked"];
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

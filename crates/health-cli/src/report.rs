//! Parses health reports in `health-http`'s JSON formats. Other servers, such as Spring Boot, use
//! some of these formats too.

use serde_json::Value;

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

impl RemoteReport {
    /// Returns `None` if `body` is not a report.
    pub(crate) fn parse(body: &[u8]) -> Option<Self> {
        let report: Value = serde_json::from_slice(body).ok()?;
        Some(Self {
            status: report.get("status")?.as_str()?.to_owned(),
            message: message(&report),
            maintenance: report
                .get("readiness_override")
                .filter(|cause| cause.get("kind").is_some_and(|kind| kind == "maintenance"))
                .and_then(message),
            checks: checks(&report),
        })
    }
}

fn checks(report: &Value) -> Vec<RemoteCheck> {
    let checks = report.get("checks").or_else(|| report.get("components"));
    match checks {
        Some(Value::Object(checks)) => checks
            .iter()
            // The IETF draft has a list of measurements for each check.
            .flat_map(|(name, check)| RemoteCheck::parse(name, check.get(0).unwrap_or(check)))
            .collect(),
        Some(Value::Array(checks)) => checks
            .iter()
            .filter_map(|check| Some(RemoteCheck::parse(check.get("name")?.as_str()?, check)))
            .flatten()
            .collect(),
        _ => Vec::new(),
    }
}

impl RemoteCheck {
    /// Parses a check. Nested checks are flattened, and named `NAME/CHECK` as in Spring Boot's
    /// paths.
    fn parse(name: &str, check: &Value) -> Vec<Self> {
        let mut nested = checks(check);
        if !nested.is_empty() {
            for check in &mut nested {
                check.name = format!("{name}/{}", check.name);
            }
            return nested;
        }
        let Some(status) = check.get("status").and_then(Value::as_str) else {
            return Vec::new();
        };
        let message = message(check)
            .or_else(|| message(check.get("data")?))
            .or_else(|| message(check.get("details")?));
        vec![Self {
            name: name.to_owned(),
            status: status.to_owned(),
            message,
            is_lag: check.pointer("/details/lag").is_some(),
        }]
    }

    pub(crate) fn is_healthy(&self) -> bool {
        is_healthy(&self.status)
    }
}

pub(crate) fn is_healthy(status: &str) -> bool {
    let healthy = ["healthy", "ready", "pass", "up", "ok"];
    healthy.iter().any(|word| status.eq_ignore_ascii_case(word))
}

fn message(value: &Value) -> Option<String> {
    let fields = ["reason", "message", "output", "description", "error"];
    let text = fields.iter().find_map(|field| value.get(field)?.as_str());
    text.map(ToOwned::to_owned)
}

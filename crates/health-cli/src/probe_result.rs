//! Decides whether a response passes, and gives the reason in one line.

use reqwest::StatusCode;

use crate::report::{Body, RemoteReport};
use crate::text::one_line;

/// Longer texts are truncated.
const MAX_REASON_CHARS: usize = 1000;
const MAX_CHECK_CHARS: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProbeResult {
    pub(crate) passing: bool,
    /// One printable line.
    pub(crate) reason: String,
}

impl ProbeResult {
    fn new(passing: bool, reason: &str) -> Self {
        let reason = one_line(reason, MAX_REASON_CHARS);
        Self { passing, reason }
    }

    pub(crate) fn passing(reason: impl AsRef<str>) -> Self {
        Self::new(true, reason.as_ref())
    }

    pub(crate) fn failing(reason: impl AsRef<str>) -> Self {
        Self::new(false, reason.as_ref())
    }

    /// Statuses from 200 to 399 pass, as in Kubernetes.
    pub(crate) fn from_http(status: StatusCode, body: &Body) -> Self {
        let passing = (200..400).contains(&status.as_u16());
        match describe(body) {
            Some(text) => Self::new(passing, &format!("{status}: {text}")),
            None => Self::new(passing, &status.to_string()),
        }
    }
}

/// Summarizes a body by its failing checks, or else by its message or its text.
fn describe(body: &Body) -> Option<String> {
    match body {
        Body::Report(report) => Some(describe_report(report)),
        Body::Text(text) => describe_text(text),
        Body::Unreadable(reason) => Some(reason.clone()),
    }
}

fn describe_text(text: &str) -> Option<String> {
    // The Kubernetes text format marks failing checks with `[-]`.
    let failing: Vec<&str> = text
        .lines()
        .filter(|line| line.starts_with("[-]"))
        .collect();
    if !failing.is_empty() {
        return Some(failing.join(", "));
    }
    let is_page = text.trim_start().starts_with('<');
    (!is_page && !text.trim().is_empty()).then(|| text.to_owned())
}

fn describe_report(report: &RemoteReport) -> String {
    let failing = report.checks.iter().filter(|check| !check.is_healthy());
    let failing: Vec<String> = failing
        .map(|check| match &check.message {
            Some(message) => format!("{} ({})", check.name, one_line(message, MAX_CHECK_CHARS)),
            None => check.name.clone(),
        })
        .collect();
    if failing.is_empty() {
        return report.message.as_ref().unwrap_or(&report.status).clone();
    }
    let checks = format!("{}: {}", report.status, failing.join(", "));
    match &report.maintenance {
        Some(maintenance) => format!("{maintenance}; {checks}"),
        None => checks,
    }
}

#[cfg(test)]
mod tests {
    use health_checks::http::client::BufferedResponse;

    use super::*;

    fn reason(body: &str) -> String {
        let mut response = BufferedResponse::default();
        response.body = body.into();
        let result = ProbeResult::from_http(StatusCode::SERVICE_UNAVAILABLE, &Body::of(&response));
        assert!(!result.passing);
        let reason = result.reason.strip_prefix("503 Service Unavailable");
        reason.unwrap().to_owned()
    }

    #[test]
    fn codes_are_judged_as_by_kubernetes() {
        for (code, passing) in [
            (199, false),
            (200, true),
            (399, true),
            (400, false),
            (503, false),
        ] {
            let status = StatusCode::from_u16(code).unwrap();
            assert_eq!(
                ProbeResult::from_http(status, &Body::Text(String::new())).passing,
                passing,
                "{code}"
            );
        }
    }

    #[test]
    fn failing_checks_are_named_in_every_format() {
        for (format, body) in [
            (
                "native",
                r#"{"status":"x","checks":{"a":{"status":"healthy"},"b":{"status":"unhealthy","reason":"why"}}}"#,
            ),
            (
                "components",
                r#"{"status":"x","components":{"a":{"status":"ready"},"b":{"status":"not_ready","message":"why"}}}"#,
            ),
            (
                "ietf",
                r#"{"status":"x","checks":{"a":[{"status":"pass"}],"b":[{"status":"fail","output":"why"}]}}"#,
            ),
            (
                "actuator",
                r#"{"status":"x","components":{"a":{"status":"UP"},"b":{"status":"DOWN","description":"why"}}}"#,
            ),
            (
                "microprofile",
                r#"{"status":"x","checks":[{"name":"a","status":"UP"},{"name":"b","status":"DOWN","data":{"message":"why"}}]}"#,
            ),
        ] {
            assert_eq!(reason(body), ": x: b (why)", "{format}");
        }
    }

    #[test]
    fn other_bodies_are_shown_unless_empty_or_html() {
        for (body, expected) in [
            ("", ""),
            ("database is down\n", ": database is down"),
            ("<html><body>down</body></html>", ""),
            (r#"{"status":"DOWN"}"#, ": DOWN"),
            (
                r#"{"ready":false,"status":"x","message":"1 of 2 checks not healthy: a"}"#,
                ": 1 of 2 checks not healthy: a",
            ),
            (
                "[+]log ok\n[-]db failed\n[-]etcd failed\nreadyz check failed\n",
                ": [-]db failed, [-]etcd failed",
            ),
            (
                r#"{"status":"DOWN","components":{"db":{"status":"DOWN","components":{"a":{"status":"UP"},"b":{"status":"DOWN","details":{"error":"refused"}}}}}}"#,
                ": DOWN: db/b (refused)",
            ),
            (r#"{"error":"x"}"#, r#": {"error":"x"}"#),
        ] {
            assert_eq!(reason(body), expected, "{body}");
        }
    }

    #[test]
    fn the_reason_is_one_bounded_printable_line() {
        let hostile = "a\r\nb\u{1b}[2Jc\u{202e}d\0e\u{2028}f\u{9b}";
        assert_eq!(reason(hostile), ": a b[2Jcde f");
        let json = format!(
            r#"{{"status":"x","checks":{{"a\u001b\n":{{"status":"{0}","message":"{0}"}}}}}}"#,
            "y".repeat(9_999)
        );
        assert_eq!(reason(&json), format!(": x: a ({}…)", "y".repeat(100)));
        for long in ["é".repeat(99_999), "[".repeat(99_999)] {
            assert_eq!(reason(&long).chars().count(), 1 + MAX_REASON_CHARS - 23);
        }
    }
}

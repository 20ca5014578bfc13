//! Reads the status that a server reports in a JSON body.

use std::fmt;

use health_core::integration::text::BYTE_ORDER_MARK;
use serde::Deserializer as _;
use serde::de::{IgnoredAny, MapAccess, Visitor};

/// The statuses that mean a failure in Spring Boot Actuator, MicroProfile Health, the IETF draft,
/// Elasticsearch and our own format.
const FAILURES: [&str; 6] = [
    "down",
    "out_of_service",
    "fail",
    "error",
    "red",
    "unhealthy",
];

/// The top-level `status` of a JSON object, if it means a failure. The body may be truncated after
/// that field.
pub(super) fn failure(body: &[u8]) -> Option<String> {
    let body = String::from_utf8_lossy(body);
    let mut json = serde_json::Deserializer::from_str(body.trim_start_matches(BYTE_ORDER_MARK));

    let mut status = None;
    // Fails unless `status` is the last field, because the visitor stops there.
    let _ = json.deserialize_map(StatusVisitor(&mut status));
    status.filter(|status| FAILURES.contains(&status.to_ascii_lowercase().as_str()))
}

/// Stores the `status` field of an object.
struct StatusVisitor<'a>(&'a mut Option<String>);

impl<'de> Visitor<'de> for StatusVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            if name.eq_ignore_ascii_case("status") {
                *self.0 = fields.next_value()?;
                break;
            }
            fields.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_at_the_top_level_counts() {
        for (body, expected) in [
            (r#"{"status":"DOWN"}"#, Some("DOWN")),
            (r#"{"status":"OUT_OF_SERVICE"}"#, Some("OUT_OF_SERVICE")),
            (r#"{"db":{"status":"pass"},"status":"fail"}"#, Some("fail")),
            (r#"{"status":"error","output":"trunca"#, Some("error")),
            ("\u{feff} {\"Status\": \"Unhealthy\"}\n", Some("Unhealthy")),
            (r#"{"db":{"status":"DOWN"},"status":"UP"}"#, None),
            (r#"{"db":{"status":"DOWN"}}"#, None),
            (r#"[{"status":"DOWN"}]"#, None),
            (r#"{"cluster_name":"shop","status":"red"}"#, Some("red")),
            (r#"{"cluster_name":"shop","status":"yellow"}"#, None),
            (r#"{"status":"redirected"}"#, None),
            (r#"{"status":"warn"}"#, None),
            (r#"{"status":"downloading"}"#, None),
            (r#"{"status":"down"#, None),
            (r#"{"status":500}"#, None),
            (r#"{"status":null}"#, None),
            (r#"<p>{"status":"DOWN"}</p>"#, None),
            ("", None),
        ] {
            assert_eq!(failure(body.as_bytes()).as_deref(), expected, "{body}");
        }
    }
}

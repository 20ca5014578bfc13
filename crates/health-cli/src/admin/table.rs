//! Renders a JSON object, or an array of objects, as a table.

use std::slice;
use std::time::Duration;

use health_core::integration::util::HumanDuration;
use serde_json::Value;

use super::result::{CommandResult, escape};
use crate::columns::align;
use crate::report::Object;
use crate::text::one_line;

/// These columns come first. The others follow alphabetically, and a document is last.
const ORDER: [&str; 10] = [
    "entry", "when", "member", "name", "leader", "status", "ready", "version", "who", "what",
];
/// A column with a longer cell moves to the end, so that the others stay readable.
const MAX_WIDTH: usize = 72;

pub(super) fn render(result: &CommandResult<'_>) -> String {
    let rows = match result {
        CommandResult::Row(row) => slice::from_ref(row),
        CommandResult::Rows(rows) => rows,
        CommandResult::Other(value) => return format_field("", value.get()) + "\n",
    };
    let Some(first) = rows.first() else {
        return "-\n".to_owned();
    };
    let mut columns: Vec<_> = first.keys().collect();
    columns.sort_by_key(|name| {
        let is_wide = rows.iter().any(|row| column(row, name).len() > MAX_WIDTH);
        let position = ORDER.iter().take_while(|column| *column != name).count();
        (*name == "document", is_wide, position)
    });
    let headings: Vec<_> = columns
        .iter()
        .map(|name| one_line(&name.to_uppercase(), MAX_WIDTH))
        .collect();
    let mut lines = vec![headings.join("\t")];
    for row in rows {
        let cells: Vec<_> = columns.iter().map(|name| column(row, name)).collect();
        lines.push(cells.join("\t"));
    }
    align(&lines, 2).join("\n") + "\n"
}

/// The text of `row` in the column called `name`.
fn column(row: &Object<'_>, name: &str) -> String {
    let field = row.get(name).map(|json| format_field(name, json.get()));
    field.unwrap_or_default()
}

fn format_field(name: &str, json: &str) -> String {
    match (name, json.parse::<Value>()) {
        ("ready", Ok(Value::Null)) => "unknown".to_owned(),
        (_, Ok(Value::Null)) => "-".to_owned(),
        ("document", _) | (_, Err(_)) => json_line(json),
        ("seen", Ok(value)) => value.as_u64().map_or_else(|| cell(&value), age),
        (_, Ok(value)) => cell(&value),
    }
}

fn age(seconds: u64) -> String {
    format!(
        "{} ago",
        HumanDuration::rounded(Duration::from_secs(seconds))
    )
}

/// Puts `json` on one line, and keeps its meaning.
fn json_line(json: &str) -> String {
    let parts = json.split(['\n', '\r', '\t']).map(str::trim_ascii);
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    escape(&parts.join(" "))
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Array(items) if items.iter().all(Value::is_string) => {
            items.iter().map(cell).collect::<Vec<_>>().join(", ")
        }
        Value::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Value::String(text) => one_line(text, usize::MAX),
        other => one_line(&other.to_string(), usize::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::CommandResult;

    fn render(json: &str) -> String {
        super::render(&CommandResult::parse(json).unwrap())
    }

    #[test]
    fn a_document_keeps_its_tokens_on_one_line() {
        for (document, expected) in [
            (
                "{\r\n\t\"z\": 1.0,\n  \"a\": \"b  c\"\n}",
                r#"{ "z": 1.0, "a": "b  c" }"#,
            ),
            (
                "[\"\u{9b}2J\u{202e}\", \"ที่\u{a0}\"]",
                "[\"\\u009b2J\\u202e\", \"ที่\u{a0}\"]",
            ),
            ("true", "true"),
            ("null", "-"),
        ] {
            let table = render(&format!(r#"{{"document": {document}}}"#));
            assert_eq!(table, format!("DOCUMENT\n{expected}\n"));
        }
    }

    #[test]
    fn columns_are_ordered_and_aligned_without_control_characters() {
        let rows = serde_json::json!([{"a": null, "member": "node-\u{1b}100"}, {"a": true, "member": "b"}, {"a": ["x", "y"], "member": "c"}]);
        assert_eq!(
            render(&rows.to_string()),
            "MEMBER    A\nnode-100  -\nb         yes\nc         x, y\n"
        );
    }

    #[test]
    fn an_unknown_readiness_is_not_shown_as_no() {
        let rows = serde_json::json!([{"ready": true}, {"ready": false}, {"ready": null}]);
        assert_eq!(render(&rows.to_string()), "READY\nyes\nno\nunknown\n");
    }

    #[test]
    fn the_age_of_a_heartbeat_has_a_unit() {
        let rows = serde_json::json!([{"seen": 0}, {"seen": 75}, {"seen": null}]);
        assert_eq!(render(&rows.to_string()), "SEEN\n0 s ago\n75 s ago\n-\n");
    }
}

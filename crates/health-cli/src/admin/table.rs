//! Renders a JSON object, or an array of objects, as a table.

use std::slice;
use std::time::Duration;

use humantime::format_duration;
use serde_json::Value;

use crate::columns::align;
use crate::probe_result::one_line;

/// These columns come first. The others follow alphabetically, and a document is last.
const ORDER: [&str; 10] = [
    "entry", "when", "member", "name", "leader", "status", "ready", "version", "who", "what",
];
/// A column with a longer cell moves to the end, so that the others stay readable.
const MAX_WIDTH: usize = 72;

pub(super) fn render(result: &Value) -> String {
    let rows = result
        .as_array()
        .map_or(slice::from_ref(result), Vec::as_slice);
    let Some(Value::Object(first)) = rows.first() else {
        return cell(result) + "\n";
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
fn column(row: &Value, name: &str) -> String {
    let Some(value) = row.get(name) else {
        return String::new();
    };
    match (name, value.as_u64()) {
        ("seen", Some(seconds)) => format!("{} ago", format_duration(Duration::from_secs(seconds))),
        _ => cell(value),
    }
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
    #[test]
    fn columns_are_ordered_and_aligned_without_control_characters() {
        let rows = serde_json::json!([{"a": null, "member": "node-\u{1b}100"}, {"a": true, "member": "b"}, {"a": ["x", "y"], "member": "c"}]);
        assert_eq!(
            super::render(&rows),
            "MEMBER    A\nnode-100  -\nb         yes\nc         x, y\n"
        );
    }

    #[test]
    fn the_age_of_a_heartbeat_has_a_unit() {
        let rows = serde_json::json!([{"seen": 0}, {"seen": 75}, {"seen": null}]);
        assert_eq!(super::render(&rows), "SEEN\n0s ago\n1m 15s ago\n-\n");
    }
}

//! Renders a JSON object, or an array of objects, as a table.

use std::slice;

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
    let text = |row: &Value, name: &str| row.get(name).map(cell).unwrap_or_default();
    columns.sort_by_key(|name| {
        let is_wide = rows.iter().any(|row| text(row, name).len() > MAX_WIDTH);
        let position = ORDER.iter().take_while(|column| *column != name).count();
        (*name == "document", is_wide, position)
    });
    let line = |cell: &dyn Fn(&str) -> String| {
        let cells: Vec<_> = columns.iter().map(|name| cell(name)).collect();
        cells.join("\t")
    };
    let mut lines = vec![line(&|name| one_line(&name.to_uppercase(), MAX_WIDTH))];
    lines.extend(rows.iter().map(|row| line(&|name| text(row, name))));
    align(&lines, 2).join("\n") + "\n"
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
}

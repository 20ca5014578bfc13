//! Renders a JSON object, or an array of objects, as a table.

use std::{iter, slice};

use serde_json::Value;

use crate::probe_result::one_line;

/// These columns come first. The others follow alphabetically, and a document is last.
const ORDER: [&str; 10] = [
    "entry", "when", "member", "name", "leader", "status", "ready", "version", "who", "what",
];
/// A longer cell does not widen its column.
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
        (
            ORDER.iter().take_while(|it| *it != name).count(),
            *name == "document",
        )
    });
    let mut lines = vec![Vec::new(); rows.len() + 1];
    for name in columns {
        let values = rows
            .iter()
            .map(|row| row.get(name).map(cell).unwrap_or_default());
        let cells: Vec<_> = iter::once(one_line(&name.to_uppercase(), MAX_WIDTH))
            .chain(values)
            .collect();
        let widths = cells.iter().map(|it| it.chars().count());
        let width = widths
            .filter(|it| *it <= MAX_WIDTH)
            .max()
            .unwrap_or_default();
        for (line, cell) in lines.iter_mut().zip(cells) {
            line.push(format!("{cell:width$}"));
        }
    }
    lines
        .iter()
        .map(|line| line.join("  ").trim_end().to_owned() + "\n")
        .collect()
}

fn cell(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Value::String(text) => one_line(text, usize::MAX),
        other => one_line(&other.to_string(), usize::MAX),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn columns_are_ordered_and_aligned_without_control_characters() {
        let rows = serde_json::json!([{"a": null, "member": "node-\u{1b}100"}, {"a": true, "member": "b"}]);
        assert_eq!(
            super::render(&rows),
            "MEMBER    A\nnode-100  -\nb         yes\n"
        );
    }
}

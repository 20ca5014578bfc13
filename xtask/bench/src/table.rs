//! The table of results, as Markdown and as JSON.

use std::io::{self, Write};

use serde_json::{Value, json};
use tabwriter::TabWriter;

use crate::budgets::Figure;

/// A measured figure.
pub(crate) struct Row {
    figure: Figure,
    /// What distinguishes this row from others of the same figure.
    case: String,
    value: f64,
    details: String,
}

impl Row {
    pub(crate) fn new(figure: Figure, case: impl Into<String>, value: f64) -> Self {
        Self {
            figure,
            case: case.into(),
            value,
            details: String::new(),
        }
    }

    pub(crate) fn details(mut self, details: String) -> Self {
        self.details = details;
        self
    }

    /// NaN, which is the result of no measured values, misses every budget.
    pub(crate) fn misses_budget(&self) -> bool {
        let is_met = |at_most| self.value <= at_most;
        !self.figure.at_most.is_none_or(is_met)
    }

    fn cells(&self) -> [String; 5] {
        let Figure {
            title,
            unit,
            at_most,
        } = self.figure;
        let title = match self.case.as_str() {
            "" => title.to_owned(),
            case => format!("{title} ({case})"),
        };
        let verdict = match at_most {
            None => "",
            Some(_) if self.misses_budget() => "missed",
            Some(_) => "met",
        };
        [
            title,
            format!("{:.2} {unit}", self.value),
            at_most.map_or_else(String::new, |limit| format!("≤ {limit} {unit}")),
            verdict.to_owned(),
            self.details.clone(),
        ]
    }
}

pub(crate) fn write_markdown(out: impl Write, rows: &[Row]) -> io::Result<()> {
    let mut table = TabWriter::new(out).padding(1);
    writeln!(table, "| figure\t| measured\t| budget\t|\t| details\t|")?;
    writeln!(table, "{}|", "| ---\t".repeat(5))?;
    for row in rows {
        writeln!(table, "| {}\t|", row.cells().join("\t| "))?;
    }
    table.flush()
}

pub(crate) fn json(rows: &[Row]) -> String {
    let row = |row: &Row| {
        json!({
            "figure": row.figure.title,
            "case": row.case,
            "value": row.value,
            "unit": row.figure.unit,
            "budget": row.figure.at_most,
            "missed": row.misses_budget(),
            "details": row.details,
        })
    };
    format!("{:#}", rows.iter().map(row).collect::<Value>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(value: f64, at_most: Option<f64>) -> Row {
        let figure = Figure {
            title: "a figure",
            unit: "ms",
            at_most,
        };
        Row::new(figure, "a case", value)
    }

    #[test]
    fn a_budget_is_met_up_to_its_limit() {
        for (value, at_most, missed) in [
            (2.0, Some(2.0), false),
            (2.1, Some(2.0), true),
            (f64::NAN, Some(2.0), true),
            (2.1, None, false),
        ] {
            assert_eq!(row(value, at_most).misses_budget(), missed, "{value}");
        }
    }

    #[test]
    fn the_columns_are_aligned() {
        let mut text = Vec::new();
        write_markdown(&mut text, &[row(1.0, None), row(12.5, Some(2.0))]).unwrap();
        let text = String::from_utf8(text).unwrap();
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(
            lines[3],
            "| a figure (a case) | 12.50 ms | ≤ 2 ms | missed |         |"
        );
        let width = |line: &&str| line.chars().count();
        assert!(lines.iter().map(width).all(|it| it == width(&lines[0])));
    }
}

//! Tables that extensions add to the page.

use std::borrow::Cow;

use super::row::{Field, Row, Series};
use crate::model::spec::MAX_NAME;
use crate::sanitize::redact::Redaction;
use crate::sanitize::{MAX_MESSAGE, sanitize_line};

/// The maximum number of rows of a section.
pub const MAX_ROWS: usize = 256;
/// The maximum number of fields of a row.
pub const MAX_FIELDS: usize = 16;
/// The maximum number of points, expected points and limits of a series, each.
pub const MAX_POINTS: usize = 120;

/// A table on the page, which [`Extension::section`](super::Extension::section) returns.
///
/// The page shows at most 256 rows, 16 fields of a row, and 120 points of a series.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Section {
    /// The heading.
    pub title: String,
    /// The rows.
    pub rows: Vec<Row>,
    /// How many rows, fields and points were over their limits and left out.
    pub dropped: u64,
}

impl Section {
    /// Creates a section with the first 256 of `rows`.
    pub fn new(title: impl Into<String>, rows: impl IntoIterator<Item = Row>) -> Self {
        let mut rows = rows.into_iter();
        Self {
            title: title.into(),
            rows: rows.by_ref().take(MAX_ROWS).collect(),
            // Counts only some of the others: the iterator may be endless.
            dropped: rows.take(MAX_ROWS).count() as u64,
        }
    }

    /// Removes credentials, and applies the limits.
    pub(crate) fn sanitize(mut self, redaction: &Redaction) -> Self {
        let mut trimmer = Trimmer {
            redaction,
            dropped: self.dropped,
        };
        trimmer.text(&mut self.title, MAX_NAME);
        trimmer.rows(&mut self.rows);
        self.dropped = trimmer.dropped;
        self
    }
}

/// Cuts rows to their limits, and counts what was left out.
struct Trimmer<'a> {
    redaction: &'a Redaction,
    dropped: u64,
}

impl Trimmer<'_> {
    fn rows(&mut self, rows: &mut Vec<Row>) {
        self.cut(rows, MAX_ROWS);
        for row in rows {
            self.text(&mut row.name, MAX_NAME);
            self.text(&mut row.message, MAX_MESSAGE);
            self.cut(&mut row.fields, MAX_FIELDS);
            for named in &mut row.fields {
                self.text(&mut named.name, MAX_NAME);
                match &mut named.field {
                    Field::Text(text) if self.redaction.is_secret(&named.name) => {
                        crate::sanitize::redact::MASK.clone_into(text);
                    }
                    Field::Text(text) => self.text(text, MAX_MESSAGE),
                    Field::Series(series) => self.series(series),
                    Field::Number(_) | Field::Seconds(_) | Field::Bytes(_) | Field::Share(_) => (),
                }
            }
        }
    }

    fn series(&mut self, series: &mut Series) {
        self.text(&mut series.unit, MAX_NAME);
        self.cut_front(&mut series.points, MAX_POINTS);
        self.cut(&mut series.forecast, MAX_POINTS);
        self.cut(&mut series.limits, MAX_POINTS);
        for (name, _) in &mut series.limits {
            self.text(name, MAX_NAME);
        }
    }

    fn text(&self, text: &mut String, bound: usize) {
        *text = sanitize_line(Cow::Owned(std::mem::take(text)), self.redaction, bound).into_owned();
    }

    fn cut<T>(&mut self, items: &mut Vec<T>, max: usize) {
        self.dropped += u64::try_from(items.len().saturating_sub(max)).unwrap_or(u64::MAX);
        items.truncate(max);
    }

    /// Removes the oldest items, which come first.
    fn cut_front<T>(&mut self, items: &mut Vec<T>, max: usize) {
        let over = items.len().saturating_sub(max);
        self.dropped += u64::try_from(over).unwrap_or(u64::MAX);
        items.drain(..over);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sanitized(rows: impl IntoIterator<Item = Row>) -> Section {
        Section::new("title", rows).sanitize(&Redaction::default())
    }

    #[test]
    fn rows_over_the_limits_are_cut_and_counted() {
        let long = Row::new("n".repeat(200)).message("x\ny".repeat(1000));
        let state = sanitized([long]);
        assert!(state.rows[0].name.len() <= MAX_NAME);
        assert!(
            state.rows[0].message.len() <= MAX_MESSAGE && !state.rows[0].message.contains('\n')
        );

        let state = sanitized(
            (0..)
                .map(|i| Row::new(format!("row-{i}")))
                .take(MAX_ROWS + 5),
        );
        assert_eq!((state.rows.len(), state.dropped), (MAX_ROWS, 5));

        let points: Vec<[f64; 2]> = (0..200_i32).map(|i| [f64::from(i), f64::NAN]).collect();
        let series = Series {
            points,
            ..Series::default()
        };
        let wide = (0..20).fold(
            Row::new("wide").field("s", Field::Series(series)),
            |row, i| row.field(format!("f{i}"), Field::Number(1.0)),
        );
        let state = sanitized([wide]);
        assert_eq!(state.dropped, 5 + 80);
        let Field::Series(kept) = &state.rows[0].fields[0].field else {
            panic!("a series went in");
        };
        assert!(
            (kept.points[0][0] - 80.0).abs() < f64::EPSILON,
            "the newest stay"
        );
        let json = serde_json::to_value(&state.rows).unwrap();
        assert!(json[0]["fields"][0]["value"]["points"][0][1].is_null());
    }

    #[test]
    fn secrets_are_masked() {
        let state = sanitized([Row::new("primary")
            .message("postgres://app:hunter2@db/x is gone")
            .field("password", Field::Text("hunter2".into()))
            .field("url", Field::Text("redis://:hunter2@cache".into()))]);
        let json = serde_json::to_string(&state.rows).unwrap();
        assert!(!json.contains("hunter2"), "{json}");
    }
}

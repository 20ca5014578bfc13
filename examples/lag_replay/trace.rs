//! Parses the header and the rows of a trace.

use csv::ByteRecord;
use thiserror::Error;

const COLUMNS: [&str; 3] = ["t_secs", "leader_pos", "applied_pos"];
/// The longest text of a field in an error.
const SHOWN: usize = 40;
/// About three thousand years, in seconds. Later times are probably in another unit.
const MOST_TIME: f64 = 1e11;

/// The columns of the header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Columns {
    /// The indices of the required columns.
    places: [usize; 3],
    count: usize,
}

/// A row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Row {
    /// The time as it was written.
    pub(crate) time_text: String,
    /// The time in seconds.
    pub(crate) time: f64,
    /// The position of the leader.
    pub(crate) leader: u64,
    /// The position of the follower.
    pub(crate) applied: u64,
}

/// Why a header or a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum TraceError {
    /// The input is empty.
    #[error("the input is empty; it needs a header with t_secs, leader_pos and applied_pos")]
    Empty,
    /// A column is missing.
    #[error(
        "the header has no column {0:?}; it needs t_secs, leader_pos and applied_pos, with commas between"
    )]
    Missing(&'static str),
    /// A column occurs twice.
    #[error("the header has the column {0:?} twice")]
    Twice(&'static str),
    /// The row is too short.
    #[error("there is no {0}: the row has too few fields")]
    Short(&'static str),
    /// The row has more fields than the header.
    #[error(
        "the row has {found} fields, but the header has {expected}; write numbers without commas, and quote text that has one"
    )]
    Wide {
        /// The number of fields in the row.
        found: usize,
        /// The number of fields in the header.
        expected: usize,
    },
    /// Not a time.
    #[error("t_secs {0:?} is not a finite number")]
    Time(String),
    /// The time is out of range.
    #[error("t_secs {0:?} is too far from any date; times are in seconds")]
    Range(String),
    /// The row is too long.
    #[error("the row is longer than 16 MiB")]
    TooLong,
    /// Not a position.
    #[error("{column} {text:?} is not a position; positions are numbers from 0 to 2^64 - 1")]
    Position {
        /// The column.
        column: &'static str,
        /// The text of the field.
        text: String,
    },
}

impl Columns {
    /// Finds the columns by their names, in a header unless it was too long.
    pub(crate) fn of(header: Option<&ByteRecord>) -> Result<Self, TraceError> {
        let header = header.ok_or(TraceError::TooLong)?;
        let names: Vec<_> = header.iter().map(name).collect();
        if names.iter().all(String::is_empty) {
            return Err(TraceError::Empty);
        }
        let mut places = [0; 3];
        for (place, column) in places.iter_mut().zip(COLUMNS) {
            let mut found = names.iter().enumerate().filter(|(_, name)| *name == column);
            *place = found.next().ok_or(TraceError::Missing(column))?.0;
            if found.next().is_some() {
                return Err(TraceError::Twice(column));
            }
        }
        Ok(Self {
            places,
            count: names.len(),
        })
    }

    /// Reads a row, unless it was too long.
    pub(crate) fn row(&self, record: Option<&ByteRecord>) -> Result<Row, TraceError> {
        let record = record.ok_or(TraceError::TooLong)?;
        self.check_width(record)?;

        let [time, leader, applied] = self.places;
        let [time_column, leader_column, applied_column] = COLUMNS;
        let time_text = text_field(record, time, time_column)?;
        let number: Option<f64> = time_text.parse().ok();
        let Some(time) = number.filter(|time| time.is_finite()) else {
            return Err(TraceError::Time(shown(&time_text)));
        };
        if time.abs() > MOST_TIME {
            return Err(TraceError::Range(shown(&time_text)));
        }
        Ok(Row {
            time,
            leader: position_field(record, leader, leader_column)?,
            applied: position_field(record, applied, applied_column)?,
            time_text,
        })
    }

    /// Refuses a row with too many fields: a decimal comma, for example, shifts the later ones.
    ///
    /// Trailing commas are harmless after a required column, because its value would be in the
    /// field that they leave empty.
    fn check_width(&self, record: &ByteRecord) -> Result<(), TraceError> {
        let is_last_required = self.places.contains(&(self.count - 1));
        let mut surplus = record.iter().skip(self.count);
        if surplus.all(|field| is_last_required && field.trim_ascii().is_empty()) {
            return Ok(());
        }
        Err(TraceError::Wide {
            found: record.len(),
            expected: self.count,
        })
    }
}

/// Reads the field at `index` as text. `column` names it in an error.
fn text_field(
    record: &ByteRecord,
    index: usize,
    column: &'static str,
) -> Result<String, TraceError> {
    let field = record.get(index).ok_or(TraceError::Short(column))?;
    Ok(String::from_utf8_lossy(field).trim().to_owned())
}

/// Reads the field at `index` as a position. `column` names it in an error.
fn position_field(
    record: &ByteRecord,
    index: usize,
    column: &'static str,
) -> Result<u64, TraceError> {
    let text = text_field(record, index, column)?;
    position(&text).ok_or_else(|| TraceError::Position {
        column,
        text: shown(&text),
    })
}

fn name(field: &[u8]) -> String {
    String::from_utf8_lossy(field).trim().to_owned()
}

fn shown(text: &str) -> String {
    text.chars().take(SHOWN).collect()
}

/// A whole number, or the whole part of one with a fraction.
fn position(text: &str) -> Option<u64> {
    if let Ok(whole) = text.parse() {
        return Some(whole);
    }
    // Only a number with an exponent is parsed as a float, which may lose digits.
    if let Some((whole, fraction)) = text.split_once('.')
        && !whole.is_empty()
        && fraction.bytes().all(|byte| byte.is_ascii_digit())
    {
        return whole.parse().ok();
    }
    let number: f64 = text.parse().ok()?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it is within the range"
    )]
    (0.0..18_446_744_073_709_551_616.0)
        .contains(&number)
        .then_some(number as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(fields: &[&str]) -> ByteRecord {
        ByteRecord::from(fields.to_vec())
    }

    #[test]
    fn columns_are_found_by_name_in_any_order() {
        let header = record(&["x", " applied_pos ", "t_secs", "", "leader_pos"]);
        let columns = Columns::of(Some(&header)).unwrap();
        let row = columns
            .row(Some(&record(&["?", "5", " 1.50", "", "9.9"])))
            .unwrap();
        assert_eq!(
            row,
            Row {
                time_text: "1.50".to_owned(),
                time: 1.5,
                leader: 9,
                applied: 5,
            }
        );
    }

    #[test]
    fn a_header_that_lacks_a_column_is_refused() {
        for (header, error) in [
            (vec![], TraceError::Empty),
            (vec![""], TraceError::Empty),
            (vec!["0", "1", "2"], TraceError::Missing("t_secs")),
            (
                vec!["t_secs", "leader_pos"],
                TraceError::Missing("applied_pos"),
            ),
            (
                vec!["t_secs", "leader_pos", "applied_pos", "t_secs"],
                TraceError::Twice("t_secs"),
            ),
        ] {
            assert_eq!(
                Columns::of(Some(&record(&header))),
                Err(error),
                "{header:?}"
            );
        }
    }

    #[test]
    fn positions_are_numbers_from_zero_on() {
        for (text, expected) in [
            ("0", Some(0)),
            ("18446744073709551615", Some(u64::MAX)),
            ("9007199254740993.7", Some(9_007_199_254_740_993)),
            ("7.", Some(7)),
            ("1e3", Some(1_000)),
            ("1.5E3", Some(1_500)),
            ("-0.0", None),
            ("18446744073709551616", None),
            ("-1", None),
            ("-0.5", None),
            ("nan", None),
            ("inf", None),
            ("", None),
            ("0/7E82A38", None),
            ("1 000", None),
        ] {
            assert_eq!(position(text), expected, "{text:?}");
        }
    }

    #[test]
    fn a_row_is_refused_if_a_comma_may_have_shifted_its_fields() {
        for (further_columns, row, is_read) in [
            ("", "0,5,100,90", false),
            ("", "0,5,100,,90", false),
            ("", "0,100,90,", true),
            ("", "0,100,90, ,", true),
            (",note", "0,5,100,90,", false),
            (",note", "0,100,90,a,b", false),
            (",note", "0,100,90,a", true),
            (",note", "0,100,90", true),
        ] {
            let split = |line: &str| line.split(',').collect::<ByteRecord>();
            let header = split(&(COLUMNS.join(",") + further_columns));
            let read = Columns::of(Some(&header)).unwrap().row(Some(&split(row)));
            match read {
                Ok(row) => assert!(is_read && row.applied == 90, "{row:?}"),
                Err(error) => assert!(!is_read && matches!(error, TraceError::Wide { .. })),
            }
        }
    }

    #[test]
    fn a_bad_row_says_what_is_bad() {
        let columns = Columns::of(Some(&record(&COLUMNS))).unwrap();
        for (fields, word) in [
            (vec!["1", "2"], "applied_pos"),
            (vec![""], "t_secs"),
            (vec!["NaN", "2", "3"], "t_secs \"NaN\""),
            (vec!["1e999", "2", "3"], "t_secs"),
            (vec!["1700000000000", "2", "3"], "times are in seconds"),
            (vec!["-2e11", "2", "3"], "times are in seconds"),
            (vec!["1", "x", "3"], "leader_pos \"x\""),
            (vec!["1", "2", "-3"], "applied_pos \"-3\""),
        ] {
            let error = columns.row(Some(&record(&fields))).unwrap_err().to_string();
            assert!(error.contains(word), "{fields:?}: {error}");
        }
        let long = "9".repeat(10_000);
        let error = columns.row(Some(&record(&["1", &long, "3"]))).unwrap_err();
        assert!(error.to_string().len() < 200);
        assert_eq!(columns.row(None), Err(TraceError::TooLong));
        assert_eq!(Columns::of(None), Err(TraceError::TooLong));
    }
}

//! The result of an operator's command.

use serde_json::value::RawValue;
use serde_json::{from_str, to_string_pretty};

use crate::report::Object;

/// The fields keep their text, because parsing a document would round its numbers and sort its
/// keys.
#[derive(Debug)]
pub(super) enum CommandResult<'a> {
    Row(Object<'a>),
    Rows(Vec<Object<'a>>),
    Other(&'a RawValue),
}

impl<'a> CommandResult<'a> {
    /// Returns `None` if `json` is invalid.
    pub(super) fn parse(json: &'a str) -> Option<Self> {
        (from_str(json).map(Self::Row))
            .or_else(|_| from_str(json).map(Self::Rows))
            .or_else(|_| from_str(json).map(Self::Other))
            .ok()
    }

    pub(super) fn to_json(&self) -> String {
        let json = match self {
            Self::Row(row) => to_string_pretty(row),
            Self::Rows(rows) => to_string_pretty(rows),
            Self::Other(value) => to_string_pretty(value),
        };
        // Objects with text keys are always serializable.
        json.unwrap_or_default()
    }
}

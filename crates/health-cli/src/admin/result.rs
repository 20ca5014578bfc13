//! The result of an operator's command.

use std::fmt::Write as _;

use health_core::integration::util::breaks_line;
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{from_str, to_string_pretty};

use crate::report::Object;

/// The fields keep their text, because parsing a document would round its numbers and sort its
/// keys.
#[derive(Debug, Serialize)]
#[serde(untagged)]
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
        // Objects with text keys are always serializable.
        let json = to_string_pretty(self).unwrap_or_default();
        // A carriage return alone would let a document overwrite its own line.
        let lines: Vec<_> = json
            .split("\r\n")
            .map(|line| line.replace('\r', "\n"))
            .collect();
        escape(&lines.join("\r\n"))
    }
}

/// Escapes the characters of `json` that could garble a terminal, and keeps its meaning. Line
/// breaks and tabs occur only between its tokens, and the others only in its strings.
pub(super) fn escape(json: &str) -> String {
    let mut escaped = String::new();
    for c in json.chars() {
        if breaks_line(c) && !matches!(c, '\n' | '\r' | '\t') {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

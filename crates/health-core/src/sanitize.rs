//! Removes credentials from an outcome and limits its size, before it is stored, logged or served.

pub(crate) mod redact;
pub(crate) mod truncate;

use std::borrow::Cow;
use std::iter::successors;
use std::mem::take;

use serde_json::{Map, Value};

use crate::isolation::catch;
use crate::model::outcome::Outcome;
use crate::model::status::{Cause, Status};
use crate::sanitize::redact::{MASK, Redaction};
use crate::sanitize::truncate::truncate;

/// The longest message, in bytes.
pub const MAX_MESSAGE: usize = 512;
/// The most that a check's details take as JSON, in bytes.
pub const MAX_DETAILS: usize = 4096;
/// The deepest nesting of details.
pub const MAX_DEPTH: usize = 8;
/// Longer texts are cut to this many bytes before they are redacted.
const MAX_SCANNED: usize = 64 * 1024;

/// An outcome without credentials and of bounded size. The engine accepts no other.
#[derive(Clone, Debug)]
pub(crate) struct Sanitized {
    pub(crate) outcome: Outcome,
    /// How many details, or parts of them, did not fit.
    pub(crate) details_dropped: u32,
    /// The error of the outcome with its sources, as text for the log.
    pub(crate) error: Option<String>,
}

impl Sanitized {
    pub(crate) fn new(mut outcome: Outcome, redaction: &Redaction) -> Self {
        // Lists every field, so that a new field cannot skip redaction unnoticed.
        let Outcome {
            status: _,
            cause: _,
            message,
            details,
            error,
            silence: _,
        } = &mut outcome;

        *message = sanitize_line(take(message), redaction, MAX_MESSAGE);
        let details_dropped = sanitize_details(details, redaction);
        let error = error.take().map(|error| {
            // `Display` and `Drop` of the error are user code.
            let chain = catch(move || error_chain(error.as_ref()))
                .unwrap_or_else(|text| format!("the error itself panicked: {text}"));
            redaction.line(&chain)
        });

        Self {
            outcome,
            details_dropped,
            error,
        }
    }

    /// An outcome whose message comes from this crate, and so has no credentials.
    pub(crate) fn trusted(
        status: Status,
        cause: Cause,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self {
            outcome: Outcome {
                cause,
                ..Outcome::new(status, message)
            },
            details_dropped: 0,
            error: None,
        }
    }
}

impl Redaction {
    /// `text` without credentials, on one line, and cut to 2 KiB.
    pub fn line(&self, text: &str) -> String {
        sanitize_line(text.into(), self, 4 * MAX_MESSAGE).into_owned()
    }
}

/// Masks the secrets in `value`, and limits its depth.
pub(crate) fn sanitize_json(value: Value, redaction: &Redaction) -> Value {
    let mut cleaner = Cleaner {
        redaction,
        dropped: 0,
    };
    cleaner.value(value, 0)
}

/// The texts of an error and of its first eight sources. A source is omitted if the text already
/// ends with it.
pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    for source in successors(error.source(), |error| error.source()).take(8) {
        let source = source.to_string();
        if !text.ends_with(&source) {
            text = format!("{text}: {source}");
        }
    }
    text
}

/// Implements `Debug` for an error as its message with its sources. That is what people read when
/// `main` returns it.
#[doc(hidden)]
#[macro_export]
macro_rules! __debug_as_sentence {
    ($error:ty) => {
        impl ::std::fmt::Debug for $error {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.write_str(&$crate::integration::util::error_chain(self))
            }
        }
    };
}

pub use __debug_as_sentence as debug_as_sentence;

/// Redacts `text`, puts it on one line, and cuts it to `bound` bytes.
pub(crate) fn sanitize_line<'a>(
    text: Cow<'a, str>,
    redaction: &Redaction,
    bound: usize,
) -> Cow<'a, str> {
    if text.is_empty() {
        return text;
    }

    let redacted = redaction.text(scanned_prefix(&text));
    let clean = redacted.len() <= bound && !redacted.contains(breaks_line);
    match redacted {
        Cow::Borrowed(same) if clean && same.len() == text.len() => text,
        redacted => {
            let mut out: String = redacted
                .chars()
                .map(|c| if breaks_line(c) { ' ' } else { c })
                .collect();
            if out.len() > bound {
                out.truncate(truncate(&out, bound.saturating_sub('…'.len_utf8())).len());
                out.push('…');
            }
            Cow::Owned(out)
        }
    }
}

/// Whether `c` could break or garble a line in a log or a terminal: control characters, line
/// separators, and the marks that reorder text.
pub fn breaks_line(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{2028}' | '\u{2029}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Masks secrets, and keeps as many details as fit. Returns how many parts were left out.
fn sanitize_details(details: &mut Map<String, Value>, redaction: &Redaction) -> u32 {
    let mut cleaner = Cleaner {
        redaction,
        dropped: 0,
    };
    let mut room = MAX_DETAILS.saturating_sub("{}".len());

    for (key, value) in take(details) {
        let entry = cleaner.entry(&key, value, 1);
        // `["key",value]` is a byte longer than `"key":value,`.
        let size = serde_json::to_string(&entry).map_or(usize::MAX, |json| json.len());
        if size <= room {
            room -= size;
            details.insert(entry.0, entry.1);
        } else {
            cleaner.drop_part();
        }
    }
    cleaner.dropped
}

/// Masks secrets in details, and limits their depth and the length of texts.
struct Cleaner<'a> {
    redaction: &'a Redaction,
    /// How many parts were left out.
    dropped: u32,
}

impl Cleaner<'_> {
    fn entry(&mut self, key: &str, value: Value, depth: usize) -> (String, Value) {
        let value = match value {
            Value::Null | Value::Bool(_) => value,
            Value::Number(_) if !self.redaction.is_secret_number(key) => value,
            value if self.redaction.is_secret(key) => {
                drop_iteratively(value);
                Value::from(MASK)
            }
            value => self.value(value, depth),
        };
        (self.text(key), value)
    }

    fn value(&mut self, value: Value, depth: usize) -> Value {
        match value {
            Value::String(text) => Value::String(self.text(&text)),
            Value::Array(_) | Value::Object(_) if depth >= MAX_DEPTH => {
                self.drop_part();
                drop_iteratively(value);
                Value::from("…")
            }
            Value::Array(items) => items
                .into_iter()
                .map(|item| self.value(item, depth + 1))
                .collect(),
            Value::Object(map) => map
                .into_iter()
                .map(|(key, value)| self.entry(&key, value, depth + 1))
                .collect(),
            plain => plain,
        }
    }

    fn text(&mut self, text: &str) -> String {
        if text.len() > MAX_SCANNED {
            self.drop_part();
        }
        self.redaction.text(scanned_prefix(text)).into_owned()
    }

    fn drop_part(&mut self) {
        self.dropped = self.dropped.saturating_add(1);
    }
}

/// As much of a text as is searched for secrets.
fn scanned_prefix(text: &str) -> &str {
    truncate(text, MAX_SCANNED)
}

/// Drops a value of any depth without recursing.
fn drop_iteratively(value: Value) {
    let mut rest = vec![value];
    while let Some(value) = rest.pop() {
        match value {
            Value::Array(items) => rest.extend(items),
            Value::Object(map) => rest.extend(map.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn sanitize(outcome: Outcome) -> Sanitized {
        Sanitized::new(outcome, &Redaction::default())
    }

    #[test]
    fn messages_are_one_bounded_line() {
        for (message, expected) in [
            ("plain".to_owned(), "plain".to_owned()),
            (
                "a\nb\r\n\tc\u{1b}[31m\0".to_owned(),
                "a b   c [31m ".to_owned(),
            ),
            ("\n".repeat(512), " ".repeat(512)),
            ("x".repeat(600), format!("{}…", "x".repeat(509))),
            ("é".repeat(600), format!("{}…", "é".repeat(254))),
            (
                "password=hunter2\u{2028}".to_owned(),
                "password=*** ".to_owned(),
            ),
        ] {
            assert_eq!(
                sanitize(Outcome::unhealthy(message)).outcome.message,
                expected
            );
        }

        let cut = format!("{}postgres://u:{}@h", "x".repeat(480), "s3cret".repeat(20));
        assert!(
            !sanitize(Outcome::unhealthy(cut))
                .outcome
                .message
                .contains("s3cret"),
            "redacted before it is cut"
        );

        let constant = sanitize(Outcome::unhealthy("plain")).outcome.message;
        assert_matches!(constant, Cow::Borrowed(_), "it is not copied");
        assert_eq!(Redaction::default().line(&"x".repeat(9_000)).len(), 2_048);
        let huge = "n".repeat(10_000_000);
        assert_eq!(
            sanitize(Outcome::unhealthy(huge)).outcome.message.len(),
            MAX_MESSAGE
        );
    }

    #[test]
    fn details_are_bounded_and_counted() {
        let flood = (0..1000).fold(Outcome::healthy(), |o, i| {
            o.detail(format!("key{i}"), "x".repeat(100))
        });
        let sanitized = sanitize(flood);

        let json = serde_json::to_string(&sanitized.outcome.details).unwrap();
        assert!(
            json.len() <= MAX_DETAILS && json.len() > MAX_DETAILS - 200,
            "{}",
            json.len()
        );
        assert_eq!(
            sanitized.details_dropped as usize + sanitized.outcome.details.len(),
            1000
        );
    }

    #[test]
    fn secrets_are_masked_at_any_depth() {
        let details = serde_json::json!({
            "url": "http://u:hunter2@h/",
            "db": {"passwd": "hunter2", "tls": true, "list": [{"auth": {"x": "hunter2"}}, "token=hunter2"]},
            "secret": 42, "token": null, "password_set": true, "password=hunter2": 1,
        });

        let sanitized = sanitize(Outcome::healthy().with_details(details));
        let text = serde_json::to_string(&sanitized.outcome.details).unwrap();
        assert!(!text.contains("hunter2") && !text.contains("42"), "{text}");
        assert!(
            text.contains("\"token\":null") && text.contains("\"password_set\":true"),
            "{text}"
        );
    }

    #[test]
    fn a_number_is_shown_if_its_key_only_mentions_a_secret() {
        let redaction = Redaction::default().secret_key("ssn");
        for (key, value, is_shown) in [
            ("tokens_available", Value::from(42), true),
            ("passwordAgeDays", Value::from(1.5), true),
            ("max_tokens", Value::from(42), true),
            ("tokens_available", Value::from("42"), false),
            ("tokens", Value::from(vec![42]), false),
            ("access_token", Value::from(42), false),
            ("pin", Value::from(42), false),
            ("token_pin", Value::from(42), false),
            ("secret_key", Value::from(42), false),
            ("DB_PASS", Value::from(42), false),
            ("ssn_of_user", Value::from(42), false),
            ("ssn_tokens", Value::from(42), false),
        ] {
            let outcome = Outcome::healthy().detail(key, value.clone());
            let details = Sanitized::new(outcome, &redaction).outcome.details;
            let expected = if is_shown { value } else { MASK.into() };
            assert_eq!(details[key], expected, "{key}");
        }
    }

    #[test]
    fn deep_nesting_is_cut() {
        let array: fn(Value) -> Value = |inner| Value::Array(vec![inner]);
        let object: fn(Value) -> Value = |inner| [("k", inner)].into_iter().collect();
        for (wrap, open, close) in [(array, "[", "]"), (object, r#"{"k":"#, "}")] {
            let deep = (0..100_000).fold(Value::from("hunter2"), |inner, _| wrap(inner));
            let sanitized = sanitize(
                Outcome::healthy()
                    .detail("deep", deep)
                    .detail("password", Value::from(vec![1])),
            );

            let open = open.repeat(7);
            let close = close.repeat(7);
            assert_eq!(
                serde_json::to_string(&sanitized.outcome.details).unwrap(),
                format!(r#"{{"deep":{open}"…"{close},"password":"***"}}"#)
            );
            assert_eq!(sanitized.details_dropped, 1);
        }
    }

    #[test]
    fn a_text_beyond_64_kib_counts_as_cut() {
        for (bytes, dropped) in [(65_536, 0), (65_537, 1)] {
            let text = format!("pin={}", "1".repeat(bytes - 4));
            let sanitized = sanitize(Outcome::healthy().detail("text", text));
            assert_eq!(sanitized.outcome.details["text"], "pin=***");
            assert_eq!(sanitized.details_dropped, dropped, "{bytes}");
        }
    }

    #[test]
    fn an_error_names_its_source_once() {
        #[derive(Debug, thiserror::Error)]
        #[error("{0}")]
        struct Outer(&'static str, #[source] std::io::Error);

        for text in ["no connection", "no connection: refused"] {
            let error = Outer(text, std::io::Error::other("refused"));
            assert_eq!(error_chain(&error), "no connection: refused");
        }
    }

    #[test]
    fn the_private_error_is_redacted_too() {
        let error = std::io::Error::other("connect postgres://u:hunter2@db:\nrefused");
        let sanitized = sanitize(Outcome::failed(error));
        assert_eq!(
            sanitized.error.as_deref(),
            Some("connect postgres://***@db: refused")
        );
    }
}

//! Replaces credentials of known shapes by `***`: the user info of URLs, the values of secret keys
//! in `KEY=value` and in JSON, the `key` parameter of a URL, headers with credentials, and private
//! keys in PEM. The time is linear in the length of the input.
//!
//! Other text is left alone, because guessing at secrets would destroy messages that an operator
//! needs. In `auth: connection refused`, the word after the colon is not a password. A bare
//! password in a sentence is therefore not recognized. To limit that risk, the error that a check
//! returns goes only to the log, and the endpoints do not serve it.

use std::borrow::Cow;
use std::ops::Range;

use crate::sanitize::truncate::truncate;

/// Replaces a secret.
pub const MASK: &str = "***";

/// Parts of a key, folded to lower case without separators, that make it secret.
const SECRET_PARTS: [&str; 21] = [
    "password",
    "passwd",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "apikey",
    "accesskey",
    "accountkey",
    "clientkey",
    "passcode",
    "privatekey",
    "signingkey",
    "encryptionkey",
    "credential",
    "authorization",
    "bearer",
    "cookie",
    "sessionid",
    "signature",
    "masterauth",
];
/// Keys that are secret only as a whole.
const SECRET_WORDS: [&str; 5] = ["auth", "sig", "jwt", "session", "pin"];
/// Endings of environment variables that make them secret.
const VARIABLE_ENDINGS: [&str; 4] = ["_KEY", "_AUTH", "_PIN", "_JWT"];
/// The schemes of authorization headers, after which the credential follows.
const SCHEMES: [&str; 7] = [
    "basic",
    "bearer",
    "digest",
    "negotiate",
    "ntlm",
    "token",
    "apikey",
];
/// How many bytes of a password with spaces are searched for its end.
const MAX_PASSWORD: usize = 128;
/// The end of the line that begins a private key in PEM.
const KEY_LABEL: &str = "PRIVATE KEY-----";
/// `PRIVATE KEY` as rustls quotes it in an error about PEM, which clients pass on.
const KEY_LABEL_BYTES: &str = "80, 82, 73, 86, 65, 84, 69, 32, 75, 69, 89";

/// Removes credentials from text, as far as they can be recognized.
///
/// # Examples
///
/// ```
/// use health_core::integration::util::Redaction;
/// let redaction = Redaction::default().secret_key("ssn");
/// assert_eq!(redaction.text("postgres://app:hunter2@db/x"), "postgres://***@db/x");
/// assert_eq!(redaction.text("api_key=abc ssn=123 port=5432"), "api_key=*** ssn=*** port=5432");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Redaction {
    extra: Vec<String>,
}

impl Redaction {
    /// Treats keys that contain `key` (case and separators aside) as secret, besides the built-in
    /// ones.
    pub fn secret_key(mut self, key: &str) -> Self {
        let folded = fold(key);
        if !folded.is_empty() {
            self.extra.push(folded);
        }
        self
    }

    /// Whether a value under `key` is to be masked.
    pub(crate) fn is_secret(&self, key: &str) -> bool {
        has_secret_part(&fold(key)) || self.is_secret_number(key)
    }

    /// Whether a number under `key` is to be masked. A key such as `tokens_available` only mentions
    /// a secret, so its number is a measurement.
    pub(crate) fn is_secret_number(&self, key: &str) -> bool {
        let folded = fold(key);
        SECRET_WORDS.contains(&folded.as_str())
            || ends_with_any(&folded, &SECRET_PARTS)
            || has_secret_part(&folded) && (ends_with_any(&folded, &SECRET_WORDS) || folded.ends_with("key"))
            || self.extra.iter().any(|part| folded.contains(part))
            || ends_with_any(key, &VARIABLE_ENDINGS)
            // As in `DB_PASS` and `requirepass`.
            || ends_with_any(&folded, &["pass", "pw"]) && !ends_with_any(&folded, &["bypass", "compass"])
    }

    /// `text` without credentials; borrowed when there were none.
    pub fn text<'a>(&self, text: &'a str) -> Cow<'a, str> {
        match before_private_key(text) {
            Some(before) => format!("{}{MASK}", self.mask_values(before)).into(),
            None => self.mask_values(text),
        }
    }

    fn mask_values<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut out = Masked {
            text,
            copied: 0,
            out: String::new(),
            plain_until: 0,
        };

        let mut at = 0;
        while let Some(found) = rest_of(text, at).find([':', '=']) {
            let separator = at + found;
            at = if rest_of(text, separator).starts_with("://") {
                mask_url(&mut out, separator)
            } else if let Some(secret) = self.secret_after(text, separator) {
                out.mask_value(secret)
            } else {
                separator + 1
            };
        }
        out.finish()
    }

    /// The value after the `=` or `:` at `separator`, if it is a secret.
    fn secret_after(&self, text: &str, separator: usize) -> Option<Range<usize>> {
        let (before, after) = text.split_at_checked(separator)?;
        let name = before.trim_end_matches([' ', '\t', '"', '\'', '\\', ']']);
        let key = name.rsplit(|c| !is_key_char(c)).next()?;
        if !self.is_secret(key) && !ends_with_key_parameter(before) {
            return None;
        }

        let value = after
            .strip_prefix("=>")
            .unwrap_or(rest_of(after, 1))
            .trim_start();
        // The `Debug` output of an option.
        let value = value.trim_prefix("Some(");
        let start = text.len() - value.len();
        if let Some(quoted) = quoted_span(value) {
            return Some(start + quoted.start..start + quoted.end);
        }

        let is_assignment = after.starts_with('=');
        let is_json = before.trim_end().ends_with('"')
            && value.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '[' | '{'));
        let is_authorization = fold(key).ends_with("authorization");
        let is_file = name.strip_suffix(key)?.ends_with('/');
        let is_secret_header = self.is_secret_header(key) && !is_file;
        let is_header = key.ends_with("Authorization")
            || has_scheme(value) && (is_assignment || is_authorization || is_secret_header)
            || is_authorization && has_token(value);

        let length = if is_header {
            until(value, |c| matches!(c, '\n' | '\r')).len()
        } else if is_assignment || is_json || is_secret_header {
            unquoted_length(value)
        } else {
            // A colon after a word is punctuation, as in `auth: connection refused`.
            return None;
        };
        Some(start..start + length)
    }

    /// Whether `key` is the name of a header such as `x-api-key`, which is no word of prose.
    fn is_secret_header(&self, key: &str) -> bool {
        let key = key.to_ascii_lowercase();
        key.ends_with("api-key") || key.starts_with("x-") && self.is_secret_number(&key)
    }
}

/// The text before the first private key, if there is one. A damaged key has no certain end.
fn before_private_key(text: &str) -> Option<&str> {
    let as_text = text.split_once(KEY_LABEL).map(|(before, _)| before);
    let as_bytes = as_text.unwrap_or(text).split_once(KEY_LABEL_BYTES);
    let Some((before, _)) = as_bytes else {
        return as_text;
    };
    Some(before.rsplit_once('[').map_or(before, |(before, _)| before))
}

/// Whether `text` ends with the `key` parameter of a URL's query. Elsewhere that word is prose, as
/// in `duplicate key=5`.
fn ends_with_key_parameter(text: &str) -> bool {
    let start = text.len().saturating_sub("?key".len());
    let end = rest_of(text, start);
    end.eq_ignore_ascii_case("?key") || end.eq_ignore_ascii_case("&key")
}

fn ends_with_any(text: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| text.ends_with(ending))
}

fn has_secret_part(folded: &str) -> bool {
    SECRET_PARTS.iter().any(|part| folded.contains(part))
}

/// Whether `value` begins with the scheme of an authorization header.
fn has_scheme(value: &str) -> bool {
    let scheme = truncate(value, 16).split_once(' ');
    scheme.is_some_and(|(word, _)| SCHEMES.contains(&word.to_lowercase().as_str()))
}

/// Whether one of the first two words of `value` is too long for prose, or mixes letters and
/// digits.
fn has_token(value: &str) -> bool {
    let mut words = truncate(value, 64).split_whitespace().take(2);
    words.any(|word| word.len() >= 20 || has_letters_and_digits(word))
}

fn has_letters_and_digits(word: &str) -> bool {
    word.contains(char::is_numeric) && word.contains(char::is_alphabetic)
}

fn is_key_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.')
}

/// The text between the quotes with which `value` begins. If the quote is not closed, that is the
/// rest of the text.
fn quoted_span(value: &str) -> Option<Range<usize>> {
    let opened = value.trim_start_matches('\\');
    let quote = opened.chars().next().filter(|c| matches!(c, '"' | '\''))?;

    // In JSON within JSON, the closing quote is escaped as the opening one is.
    let is_nested = opened.len() < value.len();
    let mut is_escaped = false;
    let mut inner = until(rest_of(opened, 1), |c| {
        let closes = c == quote && (!is_escaped || is_nested);
        is_escaped = c == '\\' && !is_escaped;
        closes
    });
    if is_nested {
        inner = inner.trim_end_matches('\\');
    }

    let start = value.len() - opened.len() + 1;
    Some(start..start + inner.len())
}

/// The length of the value without quotes with which `value` begins.
fn unquoted_length(value: &str) -> usize {
    // A key in PEM has spaces and lines.
    if value.starts_with("-----BEGIN") {
        return value.len();
    }

    let is_nested = value.starts_with(['[', '{']);
    let mut depth = 0_usize;
    let end = value.char_indices().find(|&(at, c)| {
        let ends = depth == 0 && ends_value(c, rest_of(value, at + 1));
        match c {
            '[' | '{' if is_nested => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        ends
    });
    end.map_or(value.len(), |(at, _)| at)
}

/// Whether `c` ends a value without quotes. A password may contain punctuation, so punctuation ends
/// it only if another key follows, or no word.
fn ends_value(c: char, after: &str) -> bool {
    if !"&\"',;)}]".contains(c) {
        return c.is_whitespace();
    }
    let word = until(truncate(after, 64), |c| !is_key_char(c));
    word.is_empty() || rest_of(after, word.len()).starts_with(['=', ':'])
}

fn until(text: &str, stop: impl FnMut(char) -> bool) -> &str {
    text.split(stop).next().unwrap_or_default()
}

fn rest_of(text: &str, at: usize) -> &str {
    text.get(at..).unwrap_or_default()
}

/// The length of the URL with which `text` begins. A password may contain quotes, so only
/// whitespace or a quote before a comma ends the URL.
fn url_length(text: &str) -> usize {
    for (at, c) in text.char_indices() {
        let is_closing_quote = matches!(c, '"' | '\'') && rest_of(text, at + 1).starts_with(',');
        if c.is_whitespace() || is_closing_quote {
            return at;
        }
    }
    text.len()
}

/// Masks the user info of the URL whose scheme ends at `colon`.
fn mask_url(out: &mut Masked<'_>, colon: usize) -> usize {
    let start = colon + "://".len();
    if start < out.plain_until {
        return start;
    }

    let rest = rest_of(out.text, start);
    let url = rest.get(..url_length(rest)).unwrap_or_default();
    let authority = until(url, |c| matches!(c, '/' | '?' | '#'));
    // A password or a port.
    let after_colon = authority
        .split_once(':')
        .map(|(_, after)| after)
        .filter(|after| !after.is_empty() || authority != url)
        .filter(|_| !authority.starts_with('['));

    let Some(last_at) = url.rfind('@') else {
        out.plain_until = start + url.len();
        // A password with a space.
        let line = until(truncate(rest, MAX_PASSWORD), |c| c == '\n');
        return match (after_colon, line.find('@')) {
            (Some(after), Some(at)) if !starts_with_port(after) => out.mask(start, start + at),
            _ => start,
        };
    };

    let before = out.text.get(..colon).unwrap_or_default();
    let scheme = before.rsplit(|c: char| !c.is_alphanumeric()).next();
    let is_web = scheme.is_some_and(|scheme| ["http", "https", "ws", "wss"].contains(&scheme));
    // A password may contain a raw `/`, `?` or `#`. The path of a web address may contain an `@`.
    let user_info = match after_colon {
        Some(after) if !is_web || !(after.contains('@') || after.parse::<u16>().is_ok()) => {
            Some(last_at)
        }
        _ => authority.rfind('@'),
    };
    user_info.map_or(start, |at| out.mask(start, start + at))
}

/// Whether `text` begins with a port number, and not with a longer word.
fn starts_with_port(text: &str) -> bool {
    let word = until(text, |c| c.is_whitespace() || ":/,;)]}>\"'`\\".contains(c));
    word.trim_end_matches('.').parse::<u16>().is_ok()
}

fn fold(key: &str) -> String {
    key.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
        .collect()
}

/// A text in which secrets are replaced.
struct Masked<'a> {
    text: &'a str,
    copied: usize,
    /// The text up to `copied`, with its secrets replaced. Empty until the first secret.
    out: String,
    /// No URL before this position has user info. This keeps the search linear.
    plain_until: usize,
}

impl<'a> Masked<'a> {
    /// Masks `start..end`, and returns where to continue.
    fn mask(&mut self, start: usize, end: usize) -> usize {
        let masked = self.text.get(start..end).unwrap_or_default();
        if start >= self.copied && !masked.is_empty() && masked != MASK {
            self.out += self.text.get(self.copied..start).unwrap_or_default();
            self.out += MASK;
            self.copied = end;
        }
        end.max(start)
    }

    /// Masks the value of a key. In `token= password= x` the value is itself a key, so the search
    /// continues there.
    fn mask_value(&mut self, Range { start, end }: Range<usize>) -> usize {
        let value = self.text.get(start..end).unwrap_or_default().trim_end();
        let next = self.mask(start, end);
        if value.ends_with([':', '=']) {
            start + value.len() - 1
        } else {
            next
        }
    }

    fn finish(self) -> Cow<'a, str> {
        if self.out.is_empty() {
            Cow::Borrowed(self.text)
        } else {
            Cow::Owned(self.out + rest_of(self.text, self.copied))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn text_tables() {
        let redaction = Redaction::default();
        for (text, expected) in [
            ("all well", "all well"),
            ("authorization: eyJhbGciOiJIUzI1NiJ9", "authorization: ***"),
            ("AUTHORIZATION: Custom hunter2", "AUTHORIZATION: ***"),
            ("secret => hunter2", "secret => ***"),
            ("\"password\" => \"hunter2\"", "\"password\" => \"***\""),
            (
                "authorization: basic aHVudGVy\nnext",
                "authorization: ***\nnext",
            ),
            ("Proxy-Authorization: hunter2", "Proxy-Authorization: ***"),
            ("TOKEN=Bearer hunter2", "TOKEN=***"),
            ("{\"pin\":1234,\"a\":1}", "{\"pin\":***,\"a\":1}"),
            ("{\"tokens\": [\"a\", \"b\"]} x", "{\"tokens\": ***} x"),
            (
                "postgres://app:hunter2@db:5432/x refused",
                "postgres://***@db:5432/x refused",
            ),
            ("redis://:hunter2@cache", "redis://***@cache"),
            ("https://token@host/path?x=1", "https://***@host/path?x=1"),
            ("amqp://u:p@ss@host", "amqp://***@host"),
            ("mysql://u:p/w?d@host/db", "mysql://***@host/db"),
            ("mysql://u:123/w@host/db", "mysql://***@host/db"),
            ("amqp://u:?x@host", "amqp://***@host"),
            (
                "http://host:80/mail?to=a@b.c",
                "http://host:80/mail?to=a@b.c",
            ),
            (
                "a http://u:p@h and b http://v:q@i",
                "a http://***@h and b http://***@i",
            ),
            (
                "host=db password=hunter2 port=1",
                "host=db password=*** port=1",
            ),
            ("password = 'hunter 2' x", "password = '***' x"),
            (
                "{\"password\":\"hunter2\",\"a\":1}",
                "{\"password\":\"***\",\"a\":1}",
            ),
            (
                "{\\\"secret\\\": \\\"hunter2\\\"}",
                "{\\\"secret\\\": \\\"***\\\"}",
            ),
            ("db.password=hunter2&x=1", "db.password=***&x=1"),
            ("?access_token=abc&y=2", "?access_token=***&y=2"),
            ("Authorization: Bearer abcdefgh.ijk", "Authorization: ***"),
            ("Authorization: ApiKey hunter2", "Authorization: ***"),
            (
                "password: Some(\"hunter2\"), port: 1",
                "password: Some(\"***\"), port: 1",
            ),
            (
                "{\"password\":{\"value\":\"hunter2\"}}",
                "{\"password\":***}",
            ),
            ("password\t= hunter2", "password\t= ***"),
            (
                "private_key=-----BEGIN X\nhunter2\n-----",
                "private_key=***",
            ),
            ("password=hun,ter2", "password=***"),
            ("a=1,password=hunter2,b=2", "a=1,password=***,b=2"),
            ("(password=hunter2)", "(password=***)"),
            ("AccountKey=hunter2;x=1", "AccountKey=***;x=1"),
            ("token= api_key: \"hunter2\"", "token= *** \"***\""),
            ("DB_PASSWORD=\"a\\\"b\" c", "DB_PASSWORD=\"***\" c"),
            ("password:", "password:"),
            ("password=", "password="),
            ("passwort: ünï=1", "passwort: ünï=1"),
            ("PASSWORD=ünïcödé!", "PASSWORD=***"),
            ("primary_key=7 keys=3", "primary_key=7 keys=3"),
            (
                "latency: 3 ms, compass=north",
                "latency: 3 ms, compass=north",
            ),
            ("postgres://app:hun'ter2@db/x", "postgres://***@db/x"),
            ("'postgres://app:1\"<2>`@db/x'", "'postgres://***@db/x'"),
            ("postgres://app:hun ter2@db/x", "postgres://***@db/x"),
            ("postgres://app:h@n/ter2@db/x", "postgres://***@db/x"),
            ("redis://db:6379 mail a@b", "redis://db:6379 mail a@b"),
            ("redis://[::1]:1 mail a@b", "redis://[::1]:1 mail a@b"),
            ("[\"redis://db:1\",\"a@b\"]", "[\"redis://db:1\",\"a@b\"]"),
            ("redis://db:6379, mail a@b", "redis://db:6379, mail a@b"),
            ("['redis://db',a@b]", "['redis://db',a@b]"),
            (
                "see http://docs.example and pg://u:hunter2@db",
                "see http://docs.example and pg://***@db",
            ),
            ("password=hun[ter2 port=1", "password=*** port=1"),
            ("DB_PASS=hunter2 dbPass=x", "DB_PASS=*** dbPass=***"),
            ("STRIPE_KEY=hunter2", "STRIPE_KEY=***"),
            ("password=hun'te&r2 x", "password=*** x"),
            ("auth:8080: refused", "auth:8080: refused"),
            ("http://token-api:80/x", "http://token-api:80/x"),
        ] {
            assert_eq!(redaction.text(text), expected, "{text}");
        }
    }

    #[test]
    fn keys_in_queries_and_headers_are_masked() {
        for (text, expected) in [
            ("(https://api/v1?key=hunter2)", "(https://api/v1?key=***)"),
            ("/v1?a=1&Key=hunter2&b=2 x", "/v1?a=1&Key=***&b=2 x"),
            ("sent x-api-key: hunter2 twice", "sent x-api-key: *** twice"),
            (
                "X-Goog-Api-Key:hunter2\r\nhost: a",
                "X-Goog-Api-Key:***\r\nhost: a",
            ),
            ("x-auth-token: Bearer hunter2", "x-auth-token: ***"),
            ("DD-API-KEY: hunter2", "DD-API-KEY: ***"),
            ("Authorization: Custom sesame", "Authorization: ***"),
        ] {
            assert_eq!(Redaction::default().text(text), expected);
        }
    }

    #[test]
    fn prose_is_left_alone() {
        for text in [
            "auth: connection refused",
            "check \"auth\": connection refused",
            "check `token-service`: no result in time",
            "token: expired at 12:00; session: not found",
            "authorization: denied by policy",
            "invalid password: too short",
            "duplicate key=5",
            "https://host/items?sort_key=name&keys=3",
            "invalid api_key: too short",
            "x-ratelimit-remaining-tokens: 5",
            "x-request-id: 7",
            "cannot read /run/secrets/stripe-api-key: No such file",
            "auth: [Errno 111] refused",
            "password authentication failed for user \"app\"",
            "bearer authentication is required",
            "invalid signature: 3 of 5 keys tried",
        ] {
            assert_eq!(Redaction::default().text(text), text);
        }
    }

    proptest! {
        #[test]
        fn redaction_is_idempotent(text in "\\PC{0,80}") {
            let redaction = Redaction::default();
            let once = redaction.text(&text).into_owned();
            prop_assert_eq!(redaction.text(&once), once.as_str());
        }

        #[test]
        fn planted_credentials_never_survive(
            before in "[a-z ]{0,20}", secret in "[A-Za-z0-9!$%^*+/?#.~<-]{9,30}", after in "[a-z ]{0,20}",
        ) {
            let redaction = Redaction::default();
            for text in [
                format!("{before} postgres://app:{secret}@db/x {after}"),
                format!("{before} password={secret} {after}"),
                format!("{before} \"api_key\": \"{secret}\" {after}"),
                format!("{before} Authorization: Bearer {secret} {after}"),
            ] {
                let redacted = redaction.text(&text);
                prop_assert!(!redacted.contains(&secret), "{} -> {}", text, redacted);
            }
        }
    }

    #[test]
    fn a_private_key_is_masked_as_text_and_as_bytes() {
        let key = r"-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE";
        for (text, expected) in [
            (format!("no file {key}"), "no file -----BEGIN EC ***"),
            (
                format!("pw=a start: {:?}", key.as_bytes()),
                "pw=*** start: ***",
            ),
            (
                "no PRIVATE KEY in [80, 82]".into(),
                "no PRIVATE KEY in [80, 82]",
            ),
        ] {
            assert_eq!(Redaction::default().text(&text), expected);
        }
    }
}

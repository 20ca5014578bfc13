//! Replaces credentials in text by `***`: those in URLs, the values of secret keys, and bearer tokens.
//! One pass, linear in the input.

mod secret_span;

use std::borrow::Cow;

use secret_span::{bare_length, quoted, rest_of, until, value_span, wrapped_length};

use crate::sanitize::truncate::truncate;

/// Replaces a secret.
pub const MASK: &str = "***";

/// Parts of a key, folded to lower case without separators, that make it secret.
const SECRET_PARTS: [&str; 20] = [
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
];
/// Keys that are secret only as a whole.
const SECRET_WORDS: [&str; 4] = ["auth", "sig", "jwt", "session"];
/// Endings of folded keys that name a password, as in `DB_PASS` and `requirepass`.
const PASSWORD_ENDINGS: [&str; 7] = [
    "pass",
    "password",
    "passwd",
    "passcode",
    "pwd",
    "pw",
    "masterauth",
];
/// Endings of environment variables that make them secret.
const VARIABLE_ENDINGS: [&str; 4] = ["_KEY", "_AUTH", "_PIN", "_JWT"];
/// How many bytes of a password with spaces are searched for its end.
const MAX_PASSWORD: usize = 128;

/// Removes credentials from text, as far as they can be recognized.
///
/// # Examples
///
/// ```
/// use health_core::integration::Redaction;
/// let redaction = Redaction::default().secret_key("ssn");
/// assert_eq!(redaction.text("postgres://app:hunter2@db/x"), "postgres://***@db/x");
/// assert_eq!(redaction.text("api_key=abc ssn=123 port=5432"), "api_key=*** ssn=*** port=5432");
/// ```
#[derive(Clone, Debug, Default)]
pub struct Redaction {
    extra: Vec<String>,
}

impl Redaction {
    /// Treats keys that contain `key` (case and separators aside) as secret, besides the built-in ones.
    pub fn secret_key(mut self, key: &str) -> Self {
        let folded = fold(key);
        if !folded.is_empty() {
            self.extra.push(folded);
        }
        self
    }

    /// Whether a value under `key` is to be masked.
    pub(crate) fn is_secret(&self, key: &str) -> bool {
        let folded = fold(key);
        SECRET_WORDS.contains(&folded.as_str())
            || SECRET_PARTS.iter().any(|part| folded.contains(part))
            || VARIABLE_ENDINGS.iter().any(|end| key.ends_with(end))
            || self.is_password(&folded)
    }

    /// Whether even a short number under the `folded` key is a secret.
    fn is_password(&self, folded: &str) -> bool {
        let ends_with = |endings: &[&str]| endings.iter().any(|end| folded.ends_with(end));
        folded == "pin"
            || ends_with(&PASSWORD_ENDINGS) && !ends_with(&["bypass", "compass"])
            || self.extra.iter().any(|part| folded.contains(part.as_str()))
    }

    /// `text` without credentials; borrowed when there were none.
    pub fn text<'a>(&self, text: &'a str) -> Cow<'a, str> {
        let mut out = Masked {
            text,
            copied: 0,
            out: None,
            plain_until: 0,
        };
        let mut at = 0;
        while let Some(found) = text.get(at..).and_then(|rest| rest.find([':', '=', ' '])) {
            let separator = at + found;
            at = match text.as_bytes().get(separator) {
                Some(b':') if rest_of(text, separator).starts_with("://") => {
                    mask_url(&mut out, separator)
                }
                Some(b' ') => mask_bearer(&mut out, separator),
                _ => self.mask_pair(&mut out, separator),
            };
        }
        out.finish()
    }

    /// `key=value`, `key: value`, `"key": "value"`: masks the value if the key looks secret.
    fn mask_pair(&self, out: &mut Masked<'_>, separator: usize) -> usize {
        let next = separator + 1;
        let before = out.text.get(..separator).unwrap_or_default();
        let before = before.trim_end_matches(|c: char| {
            c.is_whitespace() || matches!(c, '"' | '\'' | '\\' | '`' | ']')
        });
        let key_start = before
            .char_indices()
            .rev()
            .take(80)
            .take_while(|(_, c)| c.is_alphanumeric() || matches!(c, '_' | '-' | '.'))
            .last()
            .map_or(before.len(), |(i, _)| i);
        let key = before.get(key_start..).unwrap_or_default();
        if key.is_empty() || !self.is_secret(key) {
            return next;
        }
        let rest = rest_of(out.text, next);
        // `auth:8080` is an address.
        let follows_key = rest_of(out.text, before.len()).starts_with(':');
        if follows_key && starts_with_port(rest) && !self.is_password(&fold(key)) {
            return next;
        }
        let value =
            rest.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, '=' | '>' | ':'));
        let start = next + (rest.len() - value.len());
        let (start, length) = match wrapped_length(value) {
            // Text directly after the closing bracket belongs to the value.
            Some(length) => (start, length + value_span(rest_of(value, length), 0).1),
            None if quoted(value) => value_span(value, start),
            None => (start, bare_length(&fold(key), value)),
        };
        out.mask_value(start, start + length)
    }
}

/// Masks the user info of the URL whose scheme ends at `colon`.
fn mask_url(out: &mut Masked<'_>, colon: usize) -> usize {
    let start = colon + "://".len();
    if start < out.plain_until {
        return start;
    }
    let rest = rest_of(out.text, start);
    // A password may contain quotes, so only a quote before a comma ends the URL.
    let ends = |(at, c): &(usize, char)| {
        c.is_whitespace() || matches!(c, '"' | '\'') && rest_of(rest, at + 1).starts_with(',')
    };
    let length = rest
        .char_indices()
        .find(ends)
        .map_or(rest.len(), |(at, _)| at);
    let url = rest.get(..length).unwrap_or_default();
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
    let is_web = scheme.is_some_and(|it| ["http", "https", "ws", "wss"].contains(&it));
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

/// Masks the token after the word `Bearer`.
fn mask_bearer(out: &mut Masked<'_>, space: usize) -> usize {
    let next = space + 1;
    let before = out
        .text
        .as_bytes()
        .get(space.saturating_sub(6)..space)
        .unwrap_or_default();
    if !before.eq_ignore_ascii_case(b"bearer") {
        return next;
    }
    let (start, length) = value_span(rest_of(out.text, next), next);
    if length >= 8 {
        out.mask_value(start, start + length)
    } else {
        next
    }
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
    out: Option<String>,
    /// No URL before this position has user info. This keeps the search linear.
    plain_until: usize,
}

impl<'a> Masked<'a> {
    /// Masks `start..end`, and returns where to continue.
    fn mask(&mut self, start: usize, end: usize) -> usize {
        let masked = self.text.get(start..end).unwrap_or_default();
        if start >= self.copied && !masked.is_empty() && masked != MASK {
            let out = self.out.get_or_insert_with(String::new);
            out.push_str(self.text.get(self.copied..start).unwrap_or_default());
            out.push_str(MASK);
            self.copied = end;
        }
        end.max(start)
    }

    /// Masks the value of a key. In `token: password: x` the value is itself a key, so the search
    /// continues there.
    fn mask_value(&mut self, start: usize, end: usize) -> usize {
        let value = self.text.get(start..end).unwrap_or_default().trim_end();
        let next = self.mask(start, end);
        if value.ends_with([':', '=']) {
            start + value.len() - 1
        } else {
            next
        }
    }

    fn finish(self) -> Cow<'a, str> {
        match self.out {
            None => Cow::Borrowed(self.text),
            Some(mut out) => {
                out.push_str(rest_of(self.text, self.copied));
                Cow::Owned(out)
            }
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
            ("API-Key: abc; next", "API-Key: ***; next"),
            ("db.password=hunter2&x=1", "db.password=***&x=1"),
            ("?access_token=abc&y=2", "?access_token=***&y=2"),
            ("Authorization: Bearer abcdefgh.ijk", "Authorization: ***"),
            ("Authorization: ApiKey hunter2", "Authorization: ***"),
            ("Cookie: a=b; sid=hunter2", "Cookie: ***"),
            ("token: Bearer hunter2 x", "token: *** x"),
            (
                "password: Some(\"hunter2\"), port: 1",
                "password: ***, port: 1",
            ),
            ("token: Some(Token(\"hunter2\"))", "token: ***"),
            ("password: b\"hunter2\" x", "password: *** x"),
            ("passwords: [\"hunter2\", \"b\"] x", "passwords: *** x"),
            (
                "{\"password\":{\"value\":\"hunter2\"}}",
                "{\"password\":***}",
            ),
            ("password:\thunter2", "password:\t***"),
            ("password\t= hunter2", "password\t= ***"),
            ("password:\n  hunter2", "password:\n  ***"),
            (
                "private_key: -----BEGIN X\nhunter2\n-----",
                "private_key: ***",
            ),
            ("password=hun,ter2", "password=***"),
            ("a=1,password=hunter2,b=2", "a=1,password=***,b=2"),
            ("(password=hunter2)", "(password=***)"),
            ("AccountKey=hunter2;x=1", "AccountKey=***;x=1"),
            ("token= api_key: \"hunter2\"", "token= *** \"***\""),
            ("sent bearer abcdefghij to db", "sent bearer *** to db"),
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
            ("secret => hunter2", "secret => ***"),
            ("postgres://app:hun'ter2@db/x", "postgres://***@db/x"),
            ("'postgres://app:1\"<2>`@db/x'", "'postgres://***@db/x'"),
            ("postgres://app:hun ter2@db/x", "postgres://***@db/x"),
            ("postgres://app:h@n/ter2@db/x", "postgres://***@db/x"),
            ("redis://db:6379 mail a@b", "redis://db:6379 mail a@b"),
            ("redis://[::1]:1 mail a@b", "redis://[::1]:1 mail a@b"),
            ("[\"redis://db:1\",\"a@b\"]", "[\"redis://db:1\",\"a@b\"]"),
            ("DB_PASS=hunter2 dbPass=x", "DB_PASS=*** dbPass=***"),
            ("STRIPE_KEY=hunter2", "STRIPE_KEY=***"),
            ("password=hun'te&r2 x", "password=*** x"),
            ("auth:8080: refused", "auth:8080: refused"),
            ("http://token-api:80/x", "http://token-api:80/x"),
            ("auth:8080x token:12-ab", "auth:*** token:***"),
            ("pin:1234 password:1234", "pin:*** password:***"),
        ] {
            assert_eq!(redaction.text(text), expected, "{text}");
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
}

//! The format that the `Accept` headers of a request prefer (RFC 9110, section 12.5.1).

use std::cmp::Reverse;

use http::header::{ACCEPT, HeaderMap, HeaderValue};

use crate::formats::Format;

/// The maximum length of all `Accept` headers, in bytes. Longer headers are ignored.
const MAX_ACCEPT: usize = 1024;

/// The preferred format; the default one if no format is acceptable.
///
/// The highest quality wins. The most specific range that matches a format sets its quality. Among
/// equals, the range that the client names first wins. Malformed ranges are ignored.
pub(crate) fn preferred(headers: &HeaderMap, default: Format) -> Format {
    // What most probers send.
    if headers.get(ACCEPT).is_none_or(|accept| accept == "*/*") {
        return default;
    }

    let values = headers.get_all(ACCEPT);
    if values.iter().map(HeaderValue::len).sum::<usize>() > MAX_ACCEPT {
        return default;
    }
    let ranges: Vec<MediaRange<'_>> = values
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','))
        .filter_map(MediaRange::parse)
        .collect();

    // A client of any JSON format may ask for `application/json`.
    let default_type = match default.content_type() {
        json if json.contains("json") => Format::Native.content_type(),
        other => other,
    };
    let formats = Format::ALL.iter().copied();
    let formats = formats.map(|format| (format, format.content_type()));

    let mut best_format = default;
    let mut best_preference = None;
    for (format, content_type) in [(default, default_type)].into_iter().chain(formats) {
        let preference = Preference::of(content_type, &ranges);
        if preference > best_preference {
            best_format = format;
            best_preference = preference;
        }
    }
    best_format
}

/// How much the client wants a content type. The higher quality is greater, and then the earlier
/// position.
#[derive(PartialEq, PartialOrd)]
struct Preference {
    quality: f64,
    position: Reverse<usize>,
}

impl Preference {
    /// The preference from the most specific range that matches; `None` if the content type is not
    /// acceptable.
    fn of(content_type: &str, ranges: &[MediaRange<'_>]) -> Option<Self> {
        let (position, range) = ranges
            .iter()
            .enumerate()
            .filter(|(_, range)| range.specificity(content_type).is_some())
            .max_by_key(|(position, range)| {
                (range.specificity(content_type), Reverse(*position))
            })?;
        (range.quality > 0.0).then_some(Self {
            quality: range.quality,
            position: Reverse(position),
        })
    }
}

/// One range of an `Accept`, such as `text/*;q=0.5`.
struct MediaRange<'a> {
    kind: &'a str,
    subtype: &'a str,
    quality: f64,
}

impl<'a> MediaRange<'a> {
    fn parse(range: &'a str) -> Option<Self> {
        let mut parts = range.split(';');
        let (kind, subtype) = parts.next()?.trim().split_once('/')?;

        let mut quality = 1.0;
        for parameter in parts {
            let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            if key.trim().eq_ignore_ascii_case("q") {
                quality = parse_quality(value.trim().trim_matches('"'))?;
            }
        }

        Some(Self {
            kind,
            subtype,
            quality,
        })
    }

    /// 2 for the type itself, 1 for `text/*`, 0 for `*/*`; `None` if the range does not match.
    fn specificity(&self, content_type: &str) -> Option<u8> {
        let essence = content_type.split(';').next().unwrap_or_default();
        let (kind, subtype) = essence.split_once('/')?;
        match (self.kind, self.subtype) {
            ("*", "*") => Some(0),
            (own, "*") if own.eq_ignore_ascii_case(kind) => Some(1),
            (own, sub) => {
                (own.eq_ignore_ascii_case(kind) && sub.eq_ignore_ascii_case(subtype)).then_some(2)
            }
        }
    }
}

/// A number from 0 to 1, without sign or exponent.
fn parse_quality(text: &str) -> Option<f64> {
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    let quality: f64 = text.parse().ok()?;
    (is_plain && quality <= 1.0).then_some(quality)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn negotiate(values: &[&[u8]]) -> Format {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(ACCEPT, HeaderValue::from_bytes(value).unwrap());
        }
        preferred(&headers, Format::Native)
    }

    #[test]
    fn the_preferred_format_is_selected() {
        use Format::{Actuator, Ietf, Kubernetes, Native};
        for (accept, expected) in [
            // What probers and people send.
            ("*/*", Native),
            ("", Native),
            ("application/json", Native),
            ("application/health+json", Ietf),
            ("application/vnd.spring-boot.actuator.v3+json", Actuator),
            ("text/plain", Kubernetes),
            ("text/plain, */*", Kubernetes),
            ("text/plain; charset=utf-8", Kubernetes),
            (
                "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8",
                Native,
            ),
            (
                "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2",
                Native,
            ),
            ("application/vnd.spring-boot.actuator.v2+json", Native),
            // Case, white space, quotes.
            ("Application/HEALTH+JSON", Ietf),
            ("  text/plain ;Q=1 ", Kubernetes),
            ("text/plain;q=\"0.5\", application/json;q=0.4", Kubernetes),
            // Qualities.
            (
                "application/health+json;q=0.5, text/plain;q=0.9",
                Kubernetes,
            ),
            ("application/health+json;q=0.9, text/plain;q=0.5", Ietf),
            ("application/json;q=0.001, */*;q=0", Native),
            (
                "application/health+json;q=0.001, application/json;q=0",
                Ietf,
            ),
            ("text/plain;q=0", Native),
            ("text/plain;q=0, application/json;q=0", Native),
            ("*/*;q=0", Native),
            ("application/json;q=0, */*", Ietf),
            ("application/json;q=0, text/plain;q=0.1", Kubernetes),
            (
                "text/plain;q=0.5000001, application/health+json;q=0.5",
                Kubernetes,
            ),
            // Ties go to the first.
            ("application/health+json, text/plain", Ietf),
            ("text/plain, application/health+json", Kubernetes),
            ("text/plain, application/json", Kubernetes),
            ("application/json, text/plain", Native),
            ("*/*, text/plain", Native),
            // The most specific range sets the quality of a type, wherever it stands.
            (
                "text/*;q=1, text/plain;q=0.1, application/health+json;q=0.3",
                Ietf,
            ),
            (
                "text/plain;q=0.1, text/*;q=1, application/health+json;q=0.3",
                Ietf,
            ),
            (
                "*/*;q=1, application/json;q=0.2, application/*;q=0.1",
                Kubernetes,
            ),
            ("text/*", Kubernetes),
            ("application/*", Native),
            ("application/*, application/json;q=0", Ietf),
            ("text/*;q=0.3, */*;q=0.1", Kubernetes),
            // Malformed ranges are ignored.
            ("text/plain;q=high, application/health+json;q=0.1", Ietf),
            ("text/plain;q=2", Native),
            ("text/plain;q=-1", Native),
            ("text/plain;q=-0", Native),
            ("text/plain;q=+1", Native),
            ("text/plain;q=1.0001", Native),
            ("text/plain;q=inf", Native),
            ("text/plain;q=0x1", Native),
            ("text/plain;q=.", Native),
            ("text/plain;q=0.1.2", Native),
            ("text/plain;q=1.", Kubernetes),
            ("text/plain;q=00001.000", Kubernetes),
            // More than three digits are accepted. Any quality above 0 counts.
            ("text/plain;q=0.12345", Kubernetes),
            (
                "text/plain;q=0.12345, application/health+json;q=0.123",
                Kubernetes,
            ),
            ("text/plain;q=0.00001", Kubernetes),
            ("text/plain;q=0.00000", Native),
            // The last of two qualities counts.
            ("text/plain;q=0;q=1", Kubernetes),
            ("text/plain;q=1;q=0", Native),
            ("text/plain;q=1e-1", Native),
            ("text/plain;q=NaN", Native),
            ("text/plain;q=", Native),
            ("text/plain;q", Native),
            ("text", Native),
            ("text/", Native),
            ("/plain", Native),
            ("/", Native),
            (",,,", Native),
            (";q=1", Native),
            ("*/plain", Native),
            ("text/plain/x", Native),
            ("text /plain", Native),
            ("\"text/plain\"", Native),
            ("application/health+json+json", Native),
            ("application/json+health", Native),
            (
                "application/health+json garbage, text/plain;q=0.5",
                Kubernetes,
            ),
        ] {
            assert_eq!(negotiate(&[accept.as_bytes()]), expected, "{accept}");
        }

        assert_eq!(negotiate(&[]), Native);
        assert_eq!(negotiate(&[b"text/html", b"text/plain"]), Kubernetes);
        assert_eq!(negotiate(&[b"", b"", b"text/plain"]), Kubernetes);
        assert_eq!(negotiate(&[b"text/plain", b"text/plain;q=0"]), Kubernetes);
        assert_eq!(negotiate(&[b"text/plain;q=0", b"text/plain"]), Native);
        assert_eq!(negotiate(&[b"\xff", b"text/plain"]), Kubernetes);
        assert_eq!(negotiate(&[b"text/pl\xe4in"]), Native);
    }

    #[test]
    fn without_a_match_the_default_format_is_selected() {
        use Format::{Actuator, Components, Ietf, Kubernetes, Native};
        for (default, accept, expected) in [
            (Actuator, "", Actuator),
            (Actuator, "*/*", Actuator),
            (Actuator, "text/html, */*;q=0.8", Actuator),
            (Actuator, "application/json", Actuator),
            (Actuator, "application/json, text/plain, */*", Actuator),
            (Actuator, "application/health+json", Ietf),
            (Actuator, "text/plain", Kubernetes),
            (Components, "application/json;q=0.5", Components),
            (Kubernetes, "", Kubernetes),
            (Kubernetes, "*/*;q=0.5", Kubernetes),
            (Kubernetes, "application/json", Native),
            (Kubernetes, "application/health+json", Ietf),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())]);
            assert_eq!(
                preferred(&headers, default),
                expected,
                "{default:?} {accept}"
            );
        }
    }

    #[test]
    fn a_header_that_is_too_long_is_ignored() {
        let long = |length: usize| format!("text/plain{}", " ".repeat(length - 10));
        assert_eq!(
            negotiate(&[long(MAX_ACCEPT).as_bytes()]),
            Format::Kubernetes
        );
        assert_eq!(
            negotiate(&[long(MAX_ACCEPT + 1).as_bytes()]),
            Format::Native
        );

        let half = long(MAX_ACCEPT / 2 + 1);
        assert_eq!(
            negotiate(&[half.as_bytes(), half.as_bytes()]),
            Format::Native
        );
    }
}

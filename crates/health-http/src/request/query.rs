//! The parameters of a query: `format`, `verbose` and `exclude`. Others are ignored.

use std::collections::BTreeSet;

use http::StatusCode;
use percent_encoding::percent_decode;

use crate::formats::Format;

/// The longest query that is read, in bytes.
const MAX_QUERY: usize = 4096;
/// The maximum number of `exclude` parameters.
const MAX_EXCLUDED: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct QueryParameters {
    /// The format of the first `format`; the native one if its value is unknown.
    pub(crate) format: Option<Format>,
    pub(crate) verbose: bool,
    pub(crate) excluded: BTreeSet<String>,
}

/// Why a query is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QueryError {
    #[error("the query is longer than {MAX_QUERY} bytes")]
    TooLong,
    #[error("the query excludes more than {MAX_EXCLUDED} checks")]
    TooManyExcluded,
}

impl QueryError {
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Self::TooLong => StatusCode::URI_TOO_LONG,
            Self::TooManyExcluded => StatusCode::BAD_REQUEST,
        }
    }
}

impl QueryParameters {
    pub(crate) fn parse(query: &str) -> Result<Self, QueryError> {
        let mut parsed = Self::default();
        if query.is_empty() {
            return Ok(parsed);
        }
        if query.len() > MAX_QUERY {
            return Err(QueryError::TooLong);
        }
        let mut exclusions = 0;
        for parameter in query.split('&') {
            let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            match &*unescape(key) {
                "format" if parsed.format.is_none() => {
                    let format = Format::named(&unescape(value));
                    parsed.format = Some(format.unwrap_or(Format::Native));
                }
                "verbose" => parsed.verbose = true,
                "exclude" => {
                    exclusions += 1;
                    if exclusions > MAX_EXCLUDED {
                        return Err(QueryError::TooManyExcluded);
                    }
                    parsed.excluded.insert(unescape(value));
                }
                _ => {}
            }
        }
        Ok(parsed)
    }
}

fn unescape(text: &str) -> String {
    let spaced = text.replace('+', " ");
    percent_decode(spaced.as_bytes())
        .decode_utf8_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_parsed() {
        use Format::{Ietf, Kubernetes, Native};
        let none: [&str; 0] = [];
        for (query, format, verbose, excluded) in [
            ("", None, false, &none[..]),
            ("format=ietf", Some(Ietf), false, &none),
            ("format=kubernetes&verbose", Some(Kubernetes), true, &none),
            ("verbose=false", None, true, &none),
            ("Verbose", None, false, &none),
            ("verbos%65", None, true, &none),
            ("format=xml", Some(Native), false, &none),
            ("format", Some(Native), false, &none),
            ("format=IETF", Some(Native), false, &none),
            ("format=ietf&format=actuator", Some(Ietf), false, &none),
            ("format=&format=ietf", Some(Native), false, &none),
            ("format=%69%65%74%66", Some(Ietf), false, &none),
            ("%66ormat=ietf", Some(Ietf), false, &none),
            ("format=+ietf", Some(Native), false, &none),
            ("format=ietf%", Some(Native), false, &none),
            ("format[]=ietf", None, false, &none),
            ("exclude=b&exclude=a&exclude=b", None, false, &["a", "b"]),
            ("exclude=a,b", None, false, &["a,b"]),
            ("exclude=a%2Cb+c", None, false, &["a,b c"]),
            ("exclude", None, false, &[""]),
            ("exclude=%ff", None, false, &["\u{fffd}"]),
            ("exclude=a=b", None, false, &["a=b"]),
            ("&&=&=x&x", None, false, &none),
        ] {
            let expected = QueryParameters {
                format,
                verbose,
                excluded: excluded.iter().map(|&name| name.to_owned()).collect(),
            };
            assert_eq!(QueryParameters::parse(query), Ok(expected), "{query}");
        }
    }

    #[test]
    fn the_size_of_a_query_is_limited() {
        let long = |length| format!("x={}", "y".repeat(length - 2));
        assert!(QueryParameters::parse(&long(MAX_QUERY)).is_ok());
        assert_eq!(
            QueryParameters::parse(&long(MAX_QUERY + 1)),
            Err(QueryError::TooLong)
        );
        let many = |count| "exclude=a&".repeat(count);
        assert!(QueryParameters::parse(&many(MAX_EXCLUDED)).is_ok());
        assert_eq!(
            QueryParameters::parse(&many(MAX_EXCLUDED + 1)),
            Err(QueryError::TooManyExcluded)
        );
    }
}

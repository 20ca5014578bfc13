//! Judges a response by its status, headers and body.

use std::collections::BTreeSet;

use health_core::{Outcome, Status};
use memchr::memmem;
use reqwest::header::{HeaderMap, HeaderName};

use super::client::BufferedResponse;
use super::reported_status;

/// What the user expects of a response.
#[derive(Clone, Default)]
pub(super) struct Expectation {
    /// `None` stands for 200 to 299.
    pub(super) statuses: Option<BTreeSet<u16>>,
    pub(super) headers: Vec<(HeaderName, String)>,
    pub(super) body: Vec<Vec<u8>>,
}

impl Expectation {
    /// `message` says what was requested and received, as in `GET http://host returned 200`.
    /// `is_diverted` is whether the service's client was redirected to another server.
    pub(super) fn outcome(
        &self,
        message: &str,
        response: &BufferedResponse,
        is_diverted: bool,
        is_verified: bool,
    ) -> Outcome {
        let outcome = match self.mismatch(response, is_diverted) {
            Some(mismatch) => Outcome::unhealthy(format!("{message}, {mismatch}")),
            None if is_verified => Outcome::new(Status::Healthy, message.to_owned()),
            None => Outcome::degraded(format!("{message}, but its certificate is not verified")),
        };
        outcome
            .detail("status_code", response.status.as_u16())
            .detail("body_bytes", response.body.len())
            .detail_if_known("body_truncated", response.is_truncated.then_some(true))
    }

    fn is_explicit(&self) -> bool {
        self.statuses.is_some() || !self.headers.is_empty() || !self.body.is_empty()
    }

    fn mismatch(&self, response: &BufferedResponse, is_diverted: bool) -> Option<String> {
        match &self.statuses {
            Some(statuses) if !statuses.contains(&response.status.as_u16()) => {
                return Some(format!("expected {}", ranges(statuses)));
            }
            None if !response.status.is_success() => return Some("expected 200 to 299".into()),
            _ => {}
        }
        if !self.is_explicit() {
            return hidden_failure(response, is_diverted);
        }

        let missing = self
            .headers
            .iter()
            .find(|(name, part)| !has_header(&response.headers, name, part));
        if let Some((name, _)) = missing {
            return Some(format!("without the expected header `{name}`"));
        }

        let body = &response.body;
        let length = response.body.len();
        if response.is_damaged && !self.body.is_empty() {
            Some("but its gzip body is damaged".into())
        } else if self.body.iter().all(|text| contains(body, text)) {
            None
        } else if response.is_truncated {
            Some(format!(
                "without the expected text in the first {length} bytes of its body, \
                 the rest is not read; `max_body_bytes` sets that limit"
            ))
        } else {
            Some("without the expected text in its body".into())
        }
    }
}

/// Why a response with a successful status code is a failure, if it is one.
fn hidden_failure(response: &BufferedResponse, is_diverted: bool) -> Option<String> {
    if is_diverted {
        return Some("which is another origin".into());
    }
    let status = reported_status::failure(&response.body)?;
    Some(format!("but reports the status `{status}`"))
}

/// Formats statuses as in `200 to 299, 401`.
fn ranges(statuses: &BTreeSet<u16>) -> String {
    let statuses: Vec<u16> = statuses.iter().copied().collect();
    let runs = statuses.chunk_by(|status, next| status + 1 == *next);
    let ranges = runs.filter_map(|run| match run {
        [start, .., end] => Some(format!("{start} to {end}")),
        _ => run.first().map(u16::to_string),
    });
    ranges.collect::<Vec<_>>().join(", ")
}

fn has_header(headers: &HeaderMap, name: &HeaderName, part: &str) -> bool {
    let mut values = headers.get_all(name).iter();
    values.any(|value| contains(value.as_bytes(), part.as_bytes()))
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    memmem::find(bytes, part).is_some()
}

#[cfg(test)]
mod tests {
    use reqwest::header::{CONTENT_TYPE, ETAG};

    use super::*;

    fn response(status: u16, body: &str) -> BufferedResponse {
        let json = "application/json; charset=utf-8".parse().unwrap();
        BufferedResponse {
            status: status.try_into().unwrap(),
            headers: HeaderMap::from_iter([(CONTENT_TYPE, json)]),
            body: body.into(),
            ..BufferedResponse::default()
        }
    }

    #[test]
    fn messages() {
        let any = Expectation::default();
        let ok = Expectation {
            body: vec![b"ok".to_vec(), b"o".to_vec()],
            ..any.clone()
        };
        let header = |name, part: &str| Expectation {
            headers: vec![(name, part.to_owned())],
            ..any.clone()
        };
        let json = header(CONTENT_TYPE, "application/json");
        let absent = header(ETAG, "");
        let cut = |body| BufferedResponse {
            is_truncated: true,
            ..response(200, body)
        };

        for (expectation, response, mismatch) in [
            (&any, response(200, ""), ""),
            (&any, response(500, ""), ", expected 200 to 299"),
            (&any, response(302, ""), ", expected 200 to 299"),
            (&ok, response(200, "all ok"), ""),
            (
                &ok,
                response(200, "failing"),
                ", without the expected text in its body",
            ),
            (&ok, cut("all ok"), ""),
            (
                &ok,
                cut("abc"),
                ", without the expected text in the first 3 bytes of its body, \
                 the rest is not read; `max_body_bytes` sets that limit",
            ),
            (&any, cut("abc"), ""),
            (&json, response(200, ""), ""),
            (
                &absent,
                response(200, ""),
                ", without the expected header `etag`",
            ),
        ] {
            let outcome = expectation.outcome("GET", &response, false, true);
            assert_eq!(outcome.message(), format!("GET{mismatch}"));
            let status = match mismatch {
                "" => Status::Healthy,
                _ => Status::Unhealthy,
            };
            assert_eq!(outcome.status(), status, "{mismatch}");
            assert_eq!(outcome.details()["status_code"], response.status.as_u16());
            assert_eq!(outcome.details()["body_bytes"], response.body.len());
            let truncated = outcome.details().contains_key("body_truncated");
            assert_eq!(truncated, response.is_truncated);
        }
    }

    #[test]
    fn statuses_are_shown_as_ranges() {
        for (statuses, shown) in [
            (&[200][..], "200"),
            (&[401, 200, 200], "200, 401"),
            (&[200, 201, 204, 599], "200 to 201, 204, 599"),
        ] {
            assert_eq!(ranges(&statuses.iter().copied().collect()), shown);
        }
    }
}

//! Judges a response by its status, headers and body.

use std::collections::BTreeSet;

use health_core::{Outcome, Status};
use http::{HeaderMap, HeaderName};
use memchr::memmem;

use super::exchange::{BodyPrefix, FetchedResponse};
use super::request::header_name;
use super::tls::Verification;
use super::tls_failure::ClientCertificate;
use crate::invalid::InvalidCheck;

/// The expected status, headers and body of a response.
#[derive(Clone)]
pub(super) struct Expectation {
    pub(super) statuses: BTreeSet<u16>,
    headers: Vec<(HeaderName, String)>,
    pub(super) body: Vec<Vec<u8>>,
}

impl Default for Expectation {
    fn default() -> Self {
        Self {
            statuses: (200..=299).collect(),
            headers: Vec::new(),
            body: Vec::new(),
        }
    }
}

impl Expectation {
    pub(super) fn expect_header(&mut self, name: &str, part: &str) -> Result<(), InvalidCheck> {
        self.headers.push((header_name(name)?, part.to_owned()));
        Ok(())
    }

    /// `subject` names the request in the message, such as `GET http://host/`.
    pub(super) fn outcome(&self, subject: &str, response: &FetchedResponse) -> Outcome {
        let code = response.status.as_u16();
        let message = match &response.redirected {
            Some(url) => format!("{subject} answers {code} at {url}"),
            None => format!("{subject} answers {code}"),
        };
        let outcome = match self.mismatch(response) {
            Some(mismatch) => Outcome::unhealthy(format!("{message}, {mismatch}")),
            None if response.tls == Verification::NotVerified => Outcome::degraded(format!(
                "{message}, but its certificate is not verified; give its root by `Tls::with_roots_pem`"
            )),
            None => Outcome::new(Status::Healthy, message),
        };
        let mut outcome = outcome
            .detail("status_code", code)
            .detail_if_known("remote_address", response.remote.map(|a| a.to_string()))
            .detail("tls", response.tls.as_str())
            .detail("body_bytes", response.body.bytes.len());
        if !response.body.complete {
            outcome = outcome.detail("body_truncated", true);
        }
        if response.redirects > 0 {
            outcome = outcome.detail("redirects", response.redirects);
        }
        outcome
    }

    fn mismatch(&self, response: &FetchedResponse) -> Option<String> {
        let status = response.status;
        if !self.statuses.contains(&status.as_u16()) {
            let expected = ranges(&self.statuses);
            // nginx refuses a client without a certificate with one of these.
            let refused = matches!(status.as_u16(), 400 | 401 | 403);
            return Some(
                if refused && response.client_certificate == ClientCertificate::Missing {
                    format!(
                        "expected {expected}; the server asks for a certificate of the client, give one by `Tls::client_certificate_pem`"
                    )
                } else if status.is_redirection() && response.redirects == 0 {
                    format!(
                        "expected {expected}; give the URL it leads to, or follow it by `redirects`"
                    )
                } else {
                    format!("expected {expected}; check the server's log")
                },
            );
        }
        let missing = self
            .headers
            .iter()
            .find(|(name, part)| !has_header(&response.headers, name, part));
        if let Some((name, _)) = missing {
            return Some(format!(
                "without the expected header `{name}`; check the server"
            ));
        }
        self.body
            .iter()
            .find_map(|text| body_mismatch(&response.body, text))
    }
}

/// Formats statuses as in `200 to 299, 401`.
fn ranges(statuses: &BTreeSet<u16>) -> String {
    let mut ranges: Vec<(u16, u16)> = Vec::new();
    for &status in statuses {
        match ranges.last_mut() {
            Some((_, end)) if *end + 1 == status => *end = status,
            _ => ranges.push((status, status)),
        }
    }
    let ranges = ranges.iter().map(|(start, end)| match end - start {
        0 => start.to_string(),
        _ => format!("{start} to {end}"),
    });
    ranges.collect::<Vec<_>>().join(", ")
}

fn has_header(headers: &HeaderMap, name: &HeaderName, part: &str) -> bool {
    let mut values = headers.get_all(name).iter();
    values.any(|value| memmem::find(value.as_bytes(), part.as_bytes()).is_some())
}

fn body_mismatch(body: &BodyPrefix, expected: &[u8]) -> Option<String> {
    let length = body.bytes.len();
    match memmem::find(&body.bytes, expected) {
        Some(_) => None,
        None if body.complete => {
            Some("without the expected text in its body; check the server".into())
        }
        None => Some(format!(
            "without the expected text in the first {length} bytes of its body, the rest is not read; raise `max_body_bytes`"
        )),
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;

    use super::super::url::Url;
    use super::*;

    fn response(status: u16, body: &str) -> FetchedResponse {
        let mut headers = HeaderMap::new();
        headers.insert(
            "content-type",
            "application/json; charset=utf-8".parse().unwrap(),
        );
        FetchedResponse {
            status: StatusCode::from_u16(status).unwrap(),
            headers,
            body: BodyPrefix {
                bytes: body.into(),
                complete: true,
            },
            remote: "10.0.0.1:80".parse().ok(),
            tls: Verification::None,
            client_certificate: ClientCertificate::NotRequested,
            redirects: 0,
            redirected: None,
        }
    }

    fn with(change: impl FnOnce(&mut FetchedResponse)) -> FetchedResponse {
        let mut response = response(200, "all ok");
        change(&mut response);
        response
    }

    #[test]
    fn messages() {
        use Status::{Degraded, Healthy, Unhealthy};
        let any = Expectation::default();
        let ok = Expectation {
            body: vec![b"ok".to_vec(), b"o".to_vec()],
            ..any.clone()
        };
        let mut json = any.clone();
        json.expect_header("Content-Type", "application/json")
            .unwrap();
        let mut absent = any.clone();
        absent.expect_header("x-version", "").unwrap();
        let cut = |body: &str| {
            let mut response = response(200, body);
            response.body.complete = false;
            response
        };
        for (expectation, response, status, message) in [
            (&any, response(200, ""), Healthy, "GET u answers 200"),
            (
                &any,
                response(500, ""),
                Unhealthy,
                "GET u answers 500, expected 200 to 299; check the server's log",
            ),
            (
                &any,
                response(302, ""),
                Unhealthy,
                "GET u answers 302, expected 200 to 299; give the URL it leads to, or follow it by `redirects`",
            ),
            (&ok, response(200, "all ok"), Healthy, "GET u answers 200"),
            (
                &ok,
                response(200, "failing"),
                Unhealthy,
                "GET u answers 200, without the expected text in its body; check the server",
            ),
            (&ok, cut("all ok"), Healthy, "GET u answers 200"),
            (
                &ok,
                cut("abc"),
                Unhealthy,
                "GET u answers 200, without the expected text in the first 3 bytes of its body, the rest is not read; raise `max_body_bytes`",
            ),
            (&any, cut("abc"), Healthy, "GET u answers 200"),
            (&json, response(200, ""), Healthy, "GET u answers 200"),
            (
                &absent,
                response(200, ""),
                Unhealthy,
                "GET u answers 200, without the expected header `x-version`; check the server",
            ),
            (
                &any,
                with(|response| {
                    response.status = StatusCode::BAD_REQUEST;
                    response.client_certificate = ClientCertificate::Missing;
                }),
                Unhealthy,
                "GET u answers 400, expected 200 to 299; the server asks for a certificate of the client, give one by `Tls::client_certificate_pem`",
            ),
            (
                &any,
                with(|response| response.tls = Verification::NotVerified),
                Degraded,
                "GET u answers 200, but its certificate is not verified; give its root by `Tls::with_roots_pem`",
            ),
            (
                &any,
                with(|response| {
                    response.redirects = 1;
                    response.redirected = Some(Url::parse("http://b/?q=hunter2").unwrap().0);
                }),
                Healthy,
                "GET u answers 200 at http://b/",
            ),
        ] {
            let outcome = expectation.outcome("GET u", &response);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.details()["status_code"], response.status.as_u16());
            assert_eq!(outcome.details()["body_bytes"], response.body.bytes.len());
            let truncated = outcome.details().contains_key("body_truncated");
            assert_eq!(truncated, !response.body.complete);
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

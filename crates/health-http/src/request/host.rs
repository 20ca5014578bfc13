//! The `Host` header of a request (RFC 9112, section 3.2), which hyper does not check.

use http::Version;
use http::header::{HOST, HeaderMap};

/// Why a request gets 400.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HostError {
    #[error("an HTTP/1.1 request must have a Host header")]
    Missing,
    #[error("the request has more than one Host header")]
    Repeated,
    #[error("invalid Host header; expected HOST or HOST:PORT")]
    Malformed,
}

/// HTTP/1.0 does not need the header, and HAProxy's plain checks do not send it. HTTP/2 has
/// `:authority` instead. The value may be empty.
pub(crate) fn check_host(version: Version, headers: &HeaderMap) -> Result<(), HostError> {
    let mut hosts = headers.get_all(HOST).iter();
    match (hosts.next(), hosts.next()) {
        (None, _) if version != Version::HTTP_11 => Ok(()),
        (None, _) => Err(HostError::Missing),
        (Some(_), Some(_)) => Err(HostError::Repeated),
        (Some(host), None) if host.as_bytes().iter().copied().all(is_host_byte) => Ok(()),
        (Some(_), None) => Err(HostError::Malformed),
    }
}

/// Whether `byte` is allowed in a host or port.
fn is_host_byte(byte: u8) -> bool {
    matches!(byte, b'!' | b'$'..=b'+' | b'-' | b'.' | b'0'..=b'9' | b':' | b';' | b'=')
        || matches!(byte, b'A'..=b'Z' | b'[' | b']' | b'_' | b'a'..=b'z' | b'~')
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::header::HeaderValue;

    #[test]
    fn a_request_needs_one_valid_host() {
        let cases: &[(Version, &[&str], Result<(), HostError>)] = &[
            (Version::HTTP_11, &["localhost"], Ok(())),
            (Version::HTTP_11, &["127.0.0.1:8080"], Ok(())),
            (Version::HTTP_11, &["[::1]:8080"], Ok(())),
            (Version::HTTP_11, &[""], Ok(())),
            (Version::HTTP_11, &[], Err(HostError::Missing)),
            (Version::HTTP_11, &["a", "a"], Err(HostError::Repeated)),
            (Version::HTTP_11, &["a, b"], Err(HostError::Malformed)),
            (Version::HTTP_11, &["a/b"], Err(HostError::Malformed)),
            (Version::HTTP_11, &["user@a"], Err(HostError::Malformed)),
            (Version::HTTP_2, &[], Ok(())),
            (Version::HTTP_3, &[], Ok(())),
            (Version::HTTP_10, &[], Ok(())),
            (Version::HTTP_10, &["a"], Ok(())),
            (Version::HTTP_10, &["a", "b"], Err(HostError::Repeated)),
        ];
        for (version, hosts, expected) in cases {
            let mut headers = HeaderMap::new();
            for host in *hosts {
                headers.append(HOST, HeaderValue::from_static(host));
            }
            assert_eq!(
                check_host(*version, &headers),
                *expected,
                "{version:?} {hosts:?}"
            );
        }
    }
}

//! Recognizes the requests and responses that hand a connection to another protocol.

use http::header::{CONNECTION, HeaderMap};

/// Whether a request asks for an upgrade. HTTP/2 opens a WebSocket with `CONNECT`.
#[cfg(feature = "axum")]
pub(crate) fn asks_for_upgrade(method: &http::Method, headers: &HeaderMap) -> bool {
    method == http::Method::CONNECT || headers.contains_key(http::header::UPGRADE)
}

/// Whether a response grants an upgrade. The arguments are plain, because actix-web has other types
/// for them.
pub(crate) fn grants_upgrade(method: &str, status: u16) -> bool {
    matches!((method, status), (_, 101) | ("CONNECT", 200..=299))
}

/// Whether a response offers an upgrade, for which it needs its `Connection` header.
pub(crate) fn offers_upgrade(headers: &HeaderMap) -> bool {
    let values = headers.get_all(CONNECTION).iter();
    let mut options = values.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    options.any(|option| option.trim_ascii().eq_ignore_ascii_case(b"upgrade"))
}

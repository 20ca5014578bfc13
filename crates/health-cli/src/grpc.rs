//! A client of the protocol `grpc.health.v1`.

use http::{Request, StatusCode, Uri};
use http_body_util::Full;
use hyper::body::Bytes;
use percent_encoding::percent_decode;
use prost::Message;

use crate::http_client::{BoxError, BufferedResponse, Client};
use crate::probe_result::ProbeResult;

/// Each gRPC message starts with a compression flag and its length.
const PREFIX_BYTES: usize = 5;
const SERVING: i32 = 1;

pub(crate) async fn check(
    client: &Client,
    url: &Uri,
    service: &str,
) -> Result<ProbeResult, BoxError> {
    // The request and the response have one field each. prost encodes a plain `String` or `i32` as such a message.
    let message = service.to_owned().encode_to_vec();
    let mut body = vec![0];
    body.extend(u32::try_from(message.len())?.to_be_bytes());
    body.extend(message);
    let authority = url.authority().map_or("", |it| it.as_str());
    let scheme = url.scheme_str().unwrap_or_default();
    let request = Request::post(format!(
        "{scheme}://{authority}/grpc.health.v1.Health/Check"
    ))
    .header("content-type", "application/grpc")
    .header("te", "trailers")
    .body(Full::new(Bytes::from(body)))?;
    match client.send_http2(request).await {
        Ok(response) => Ok(judge(&response)),
        // hyper reports a server with TLS or HTTP/1 as `frame with invalid size`, which alone does not help.
        Err(error) if error.is::<hyper::Error>() => {
            let advice = if scheme == "https" {
                ""
            } else {
                "; if the server uses TLS, write grpcs:HOST:PORT"
            };
            let cause = error
                .source()
                .map_or_else(|| error.to_string(), ToString::to_string);
            Err(format!("no gRPC response ({cause}){advice}").into())
        }
        Err(error) => Err(error),
    }
}

fn judge(response: &BufferedResponse) -> ProbeResult {
    if response.status != StatusCode::OK {
        return ProbeResult::failing(format!("{}, not gRPC", response.status));
    }
    let field = |name| response.headers.get(name);
    let status = field("grpc-status").and_then(|it| it.to_str().ok()?.parse().ok());
    match status {
        Some(0) => {}
        Some(4) => return ProbeResult::failing("the server did not answer in time"),
        Some(5) => return ProbeResult::failing("the server does not know this service"),
        Some(12) => return ProbeResult::failing("the server does not implement grpc.health.v1"),
        Some(code) => {
            let message = field("grpc-message").map_or(&b""[..], |it| it.as_bytes());
            let message = percent_decode(message).decode_utf8_lossy();
            let reason = format!("gRPC status {code}: {message}");
            return ProbeResult::failing(reason.trim_end_matches(": "));
        }
        None => return ProbeResult::failing("no gRPC status"),
    }
    let message = response.body.get(PREFIX_BYTES..).unwrap_or_default();
    match i32::decode(message) {
        Ok(SERVING) => ProbeResult::passing("SERVING"),
        Ok(2) => ProbeResult::failing("NOT_SERVING"),
        Ok(3) => ProbeResult::failing("SERVICE_UNKNOWN"),
        Ok(_) => ProbeResult::failing("UNKNOWN"),
        Err(error) => ProbeResult::failing(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use http::{HeaderMap, HeaderValue};

    use super::*;

    #[test]
    fn the_reason_has_the_message_of_the_server() {
        for (message, reason) in [
            (Some("db%20is down"), "gRPC status 14: db is down"),
            (None, "gRPC status 14"),
        ] {
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from_static("14"));
            if let Some(message) = message {
                trailers.insert("grpc-message", HeaderValue::from_static(message));
            }
            let result = judge(&BufferedResponse {
                status: StatusCode::OK,
                headers: trailers,
                body: Vec::new(),
            });
            assert_eq!(result, ProbeResult::failing(reason));
        }
    }
}

//! Harmless violations of the HTTP standard are tolerated.

use std::io::{Read as _, Write as _};
use std::sync::Arc;

use health_checks::http::HttpCheck;
use health_checks::tls::{Tls, rustls};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use socket2::SockRef;

use super::{assert_healthy, raw, run_once};
use crate::authority::Authority;

const OK: &str = "HTTP/1.1 200 OK\r\n";

/// Status line and headers before a body of two bytes.
const HEADS: [&str; 19] = [
    "HTTP/1.1 200 OK\r\nServer : old\r\n",
    "HTTP/1.1 200 OK\r\nServer\t: old\r\n",
    "HTTP/1.1 200 OK\r\nx: a\r\n  b\r\n\tc\r\n",
    "HTTP/1.1 200\r\n",
    "HTTP/1.1 200 \r\n",
    "HTTP/1.0 200 OK\r\n",
    "HTTP/1.1 200 OK\ncontent-type: text/plain\n",
    "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n",
    "HTTP/1.1 200 OK\r\ncontent-length: 2, 2\r\n",
    "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n",
    "HTTP/1.1 103 Early Hints\r\nlink: </x>\r\n\r\nHTTP/1.1 200 OK\r\n",
    "HTTP/1.1 200 OK\r\nx y: z\r\n",
    "HTTP/1.1 200 OK\r\n: z\r\n",
    "HTTP/1.1 200 OK\r\nx: a\u{1}b\r\n",
    "HTTP/1.1 200 OK\r\nx: ü\r\n",
    "HTTP/1.1 200 OK\r\nü: x\r\n",
    "HTTP/1.1 200 ü\r\n",
    "HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n",
    "HTTP/1.1 200 OK\r\nConnection: Keep-Alive, close\r\n",
];

async fn accepts(port: u16) -> bool {
    let check = HttpCheck::new(&format!("http://127.0.0.1:{port}/"));
    let state = run_once(check.body_contains("ok")).await;
    state.is_healthy()
}

/// The first of `answers` for which the check is not healthy.
async fn first_refused(answers: Vec<Vec<u8>>) -> Option<String> {
    for answer in answers {
        let text = String::from_utf8_lossy(&answer).chars().take(120).collect();
        let port = raw::serve_http(move |mut stream, _| {
            let _ = stream.write_all(&answer);
        });
        if !accepts(port).await {
            return Some(text);
        }
    }
    None
}

#[tokio::test]
async fn nonstandard_responses_are_accepted() {
    let lengths = ["content-length: 2\r\n", ""];
    let mut answers: Vec<_> = HEADS
        .iter()
        .flat_map(|head| lengths.map(|length| format!("{head}{length}\r\nok").into_bytes()))
        .collect();
    answers.extend([
        b"HTTP/1.1 200 \xe4\r\nx: \xff\r\n\r\nok".to_vec(),
        format!("{OK}content-length: 2\r\n\r\nok and more").into_bytes(),
        format!("{OK}{}\r\nok", "x: y\r\n".repeat(500)).into_bytes(),
        format!("{OK}x: {}\r\n\r\nok", "y".repeat(90_000)).into_bytes(),
    ]);
    for encoding in ["chunked", "Chunked", "chunked\r\ncontent-length: 9"] {
        let chunks = "02 ;x=y\r\nok\r\n0\r\nx: y\r\n\r\n";
        answers.push(format!("{OK}Transfer-Encoding: {encoding}\r\n\r\n{chunks}").into_bytes());
    }
    assert_eq!(first_refused(answers).await, None);
}

#[tokio::test]
async fn a_reset_after_the_response_is_ignored() {
    let port = raw::serve_http(|mut stream, _| {
        let _ = write!(stream, "{OK}content-length: 2\r\n\r\nok");
        let _ = SockRef::from(&stream).set_linger(Some(std::time::Duration::ZERO));
    });
    for _ in 0..20 {
        assert!(accepts(port).await);
    }
}

#[tokio::test]
async fn a_connection_that_ends_without_close_notify_ends_the_response() {
    let authority = Authority::new();
    let identity = authority.issue("localhost", 60);
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    let config = Arc::new(config);
    let port = raw::serve(move |stream| {
        let session = rustls::ServerConnection::new(config.clone()).unwrap();
        let mut stream = rustls::StreamOwned::new(session, stream);
        let _ = stream.read(&mut [0; 4096]);
        let _ = write!(stream, "{OK}\r\nok");
    });
    let check = HttpCheck::new(&format!("https://localhost:{port}/"));
    let check = check.tls(Tls::with_roots_pem(&authority.root).unwrap());
    assert_healthy(&run_once(check.body_contains("ok")).await);
}

//! Certificates of servers that begin in plain text.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::sync::{Arc, mpsc};

use health_checks::http::CertificateCheck;
use health_checks::tls::Tls;
use health_testkit::server::PASSWORD;
use health_testkit::{postgres, raw};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use super::{all_output, assert_healthy, assert_times_out, assert_unhealthy, detail, run_once};
use crate::authority::{Authority, Identity};
use crate::harness::WAIT_LIMIT;

fn check(scheme: &str, port: u16, authority: &Authority) -> CertificateCheck {
    let url = format!("{scheme}://app:{PASSWORD}@localhost:{port}/service?password={PASSWORD}");
    CertificateCheck::new(&url).tls(Tls::with_roots_pem(&authority.root).unwrap())
}

#[tokio::test]
async fn the_certificate_of_postgres_is_verified() {
    let authority = Authority::new();
    let server = postgres::start_with_tls(authority.issue("localhost", 80)).await;
    let trusting = || check("postgres", server.port, &authority);

    let state = run_once(trusting()).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "days_left"), 80.0);
    assert!(!all_output(trusting()).await.contains(PASSWORD));

    let state = run_once(trusting().server_name("other")).await;
    assert_unhealthy(&state, "not valid for name");
    let state = run_once(check("postgres", server.port, &Authority::named("Other"))).await;
    assert_unhealthy(&state, "UnknownIssuer");
}

#[tokio::test]
async fn postgres_without_tls_is_unhealthy() {
    let server = postgres::start().await;
    let check = || check("postgresql", server.port, &Authority::new());
    assert_unhealthy(&run_once(check()).await, "the server declined TLS");
    assert!(!all_output(check()).await.contains(PASSWORD));
}

fn read_line(stream: impl Read) -> String {
    let mut line = String::new();
    let _ = BufReader::with_capacity(1, stream).read_line(&mut line);
    line
}

/// Serves SMTP with this reply to `STARTTLS`. Returns the port, and the commands of each session.
fn serve_smtp(identity: &Identity, reply: &'static str) -> (u16, mpsc::Receiver<String>) {
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(health_checks::tls::provider().unwrap())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key);
    let config = Arc::new(config.unwrap());

    let (sender, sessions) = mpsc::channel();
    let port = raw::serve(move |mut stream| {
        let mut commands = String::new();
        for reply in ["220-mail\r\n220 ESMTP\r\n", "250-mail\r\n250 STARTTLS\r\n"] {
            let _ = stream.write_all(reply.as_bytes());
            commands += &read_line(&stream);
        }

        let _ = stream.write_all(reply.as_bytes());
        commands += &if reply.starts_with("220") {
            let session = ServerConnection::new(config.clone()).unwrap();
            let mut stream = StreamOwned::new(session, stream);
            let command = read_line(&mut stream);
            // Like aiosmtpd, this server ignores a command that arrives with `close_notify`.
            let state = stream.conn.process_new_packets();
            let is_open = state.is_ok_and(|state| !state.peer_has_closed());
            let _ = stream.write_all(b"221 Bye\r\n");
            if is_open { command } else { String::new() }
        } else {
            read_line(stream)
        };
        let _ = sender.send(commands);
    });
    (port, sessions)
}

#[tokio::test]
async fn the_certificate_of_a_mail_server_is_read_after_starttls() {
    const SESSION: &str = "EHLO [127.0.0.1]\r\nSTARTTLS\r\nQUIT\r\n";
    let authority = Authority::new();
    let valid = authority.issue("localhost", 80);

    let (port, sessions) = serve_smtp(&valid, "220 Go ahead\r\n");
    let state = run_once(check("smtp", port, &authority)).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "days_left"), 80.0);
    assert_eq!(sessions.recv_timeout(WAIT_LIMIT).unwrap(), SESSION);

    let (port, sessions) = serve_smtp(&valid, "454 TLS not available\r\n");
    let state = run_once(check("smtp", port, &authority)).await;
    assert_unhealthy(&state, "the server declined TLS: 454 TLS not available");
    assert_eq!(sessions.recv_timeout(WAIT_LIMIT).unwrap(), SESSION);

    let (port, _) = serve_smtp(&authority.issue("localhost", -2), "220\r\n");
    assert_unhealthy(&run_once(check("smtp", port, &authority)).await, "expired ");
}

#[tokio::test]
async fn another_response_is_named() {
    let authority = Authority::new();
    for (scheme, response, words) in [
        ("smtp", "554 busy\r\n".to_owned(), "the session: 554 busy"),
        ("smtp", "220 a\r\n500 no\r\n".to_owned(), "EHLO: 500 no"),
        ("smtp", "SSH-2.0\r\n".to_owned(), "not that of SMTP"),
        ("smtp", "220-a\r\n".repeat(9_999), "not that of SMTP"),
        ("smtp", String::new(), "closed the connection"),
        ("postgres", "220 a\r\n".to_owned(), "not that of PostgreSQL"),
        ("postgres", "Ecannot fork".to_owned(), "with an error"),
        ("postgres", String::new(), "closed the connection"),
    ] {
        let port = raw::serve(move |mut stream| {
            let _ = stream.write_all(response.as_bytes());
            let _ = stream.shutdown(std::net::Shutdown::Write);
            raw::hang(&stream);
        });
        assert_unhealthy(&run_once(check(scheme, port, &authority)).await, words);
    }
}

#[tokio::test]
async fn a_silent_server_times_out() {
    let port = raw::serve(|stream| raw::hang(&stream));
    assert_times_out(check("smtp", port, &Authority::new()), "").await;
}

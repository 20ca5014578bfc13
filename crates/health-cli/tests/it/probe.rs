//! `health probe`.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::sync::Arc;

use health_core::{CheckExt, Health, ReporterSpec, check_fn};
use health_http::HealthServer;
use health_testkit::authority::self_signed;
use health_testkit::raw;
use health_testkit::server::free_port;
use health_testkit::skip::has_ipv6;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::health;

const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nup";

/// Runs `health probe`, and returns its exit code and its line of output.
pub(crate) fn probe(arguments: &[&str]) -> (i32, String) {
    // A loaded machine may take longer than the default.
    let long_timeout = ["probe", "--timeout", "1m"];
    let output = health(&[&long_timeout, arguments].concat());
    let line = String::from_utf8(output.stdout.clone()).unwrap();
    assert_eq!(line.lines().count(), 1, "{output:?}");
    (output.status.code().unwrap(), line.trim_end().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_reason_names_the_checks_of_a_node_that_fail() {
    let health = Health::new();
    for (name, passes) in [("disk", true), ("database", false)] {
        let check = check_fn(name, move |_| async move { passes });
        health.register(check.critical()).unwrap();
    }
    health.start().unwrap();
    for name in ["disk", "database"] {
        health.run_now(name).await.unwrap();
    }
    let folder = tempfile::tempdir().unwrap();
    let socket = format!("unix:{}/health.sock", folder.path().display());
    let tcp = HealthServer::builder(&health).bind("127.0.0.1:0").unwrap();
    let tcp = tcp.serve().unwrap();
    let unix = HealthServer::builder(&health).bind(&socket).unwrap();
    let _unix = unix.serve().unwrap();

    let url = format!("http://{}", tcp.local_addr());
    for target in [&url, &format!("{url}/ready"), &socket] {
        let (code, line) = probe(&[target]);
        assert_eq!(code, 1, "{line}");
        assert!(line.contains("503 Service Unavailable"), "{line}");
        assert!(
            line.contains("database") && !line.contains("disk"),
            "{line}"
        );
    }
    let (code, line) = probe(&[&format!("{socket}:/live")]);
    assert_eq!(code, 0, "{line}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grpc_service_is_probed_by_name() {
    let health = Health::new();
    let db = health
        .register_reporter(ReporterSpec::new("db").critical())
        .unwrap();
    db.set_unhealthy("down");
    health.start().unwrap();
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = incoming.local_addr().unwrap().port();
    let server = Server::builder().add_service(health_grpc::HealthService::new(&health));
    tokio::spawn(server.serve_with_incoming(incoming));
    let target = format!("grpc:localhost:{port}");
    for (service, code, reason) in [
        ("", 1, "NOT_SERVING"),
        ("/liveness", 0, "SERVING"),
        ("/other", 1, "the server does not know this service"),
    ] {
        let target = format!("{target}{service}");
        assert_eq!(probe(&[&target]), (code, format!("{target}: {reason}")));
    }
}

#[test]
fn a_server_without_grpc_has_its_own_reason() {
    let port = raw::serve_text(OK);
    let (code, line) = probe(&[&format!("grpc:localhost:{port}")]);
    assert_eq!(code, 1);
    assert!(line.contains("no gRPC response: "), "{line}");
}

#[test]
fn redirects_are_followed_as_by_kubernetes() {
    let port = raw::serve_http(|mut stream, head| {
        let path = head.split(' ').nth(1).unwrap();
        let location = match path {
            "/old/health" => "../new?full",
            "/away" => "http://other.invalid/login",
            "/loop" => "/loop",
            _ => {
                let body = format!("{path} is here");
                let length = body.len();
                let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n");
                let _ = write!(stream, "{head}{body}");
                return;
            }
        };
        let _ = write!(
            stream,
            "HTTP/1.1 302 Found\r\nlocation: {location}\r\ncontent-length: 0\r\n\r\n"
        );
    });
    for (path, code, reason) in [
        ("/old/health", 0, "200 OK: /new?full is here"),
        ("/away", 0, "302 Found"),
        ("/loop", 1, "redirected more than 10 times"),
    ] {
        let url = format!("http://localhost:{port}{path}");
        assert_eq!(probe(&[&url]), (code, format!("{url}: {reason}")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn any_certificate_is_accepted() {
    let identity = self_signed("other.example");
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap()],
            PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap(),
        )
        .unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let acceptor = TlsAcceptor::from(Arc::new(config));
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = acceptor.accept(stream).await.unwrap();
            let _ = stream.read(&mut [0; 4096]).await;
            stream.write_all(OK.as_bytes()).await.unwrap();
            let _ = stream.shutdown().await;
        }
    });
    for host in ["localhost", "127.0.0.1"] {
        let url = format!("https://{host}:{port}/");
        assert_eq!(probe(&[&url]), (0, format!("{url}: 200 OK: up")));
    }
}

#[test]
fn localhost_is_found_by_either_address_family() {
    let mut addresses = vec!["127.0.0.1:0"];
    if has_ipv6() {
        addresses.push("[::1]:0");
    }
    for address in addresses {
        let listener = TcpListener::bind(address).unwrap();
        let port = listener.local_addr().unwrap().port();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 4096]);
            stream.write_all(OK.as_bytes()).unwrap();
        });
        let url = format!("http://localhost:{port}/");
        assert_eq!(probe(&[&url]), (0, format!("{url}: 200 OK: up")));
        server.join().unwrap();
    }
}

#[test]
fn nonstandard_headers_are_tolerated() {
    let many = "x: y\r\n".repeat(500);
    for headers in [&many, "Server : x\r\n", "x: y\r\n  folded\r\n"] {
        let port =
            raw::serve_text(OK.replace("content-length", &format!("{headers}content-length")));
        let url = format!("http://localhost:{port}/");
        assert_eq!(probe(&[&url]), (0, format!("{url}: 200 OK: up")));
    }
}

#[test]
fn a_service_that_comes_up_is_waited_for() {
    let port = free_port();
    let url = format!("http://127.0.0.1:{port}/");
    let (code, line) = probe(&[&url, "--wait", "200ms"]);
    assert_eq!(code, 1);
    assert!(
        line.contains("Connection refused"),
        "the last reason: {line}"
    );

    std::thread::scope(|scope| {
        let waiting = scope.spawn(|| probe(&[&url, "--wait", "1m"]));
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        for status in ["503 Service Unavailable", "200 OK"] {
            let (mut stream, _) = listener.accept().unwrap();
            let _ = stream.read(&mut [0; 4096]);
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").unwrap();
        }
        assert_eq!(waiting.join().unwrap(), (0, format!("{url}: 200 OK")));
    });
}

#[test]
fn neither_a_proxy_nor_root_certificates_are_used_for_http() {
    let url = format!("http://127.0.0.1:{}/", raw::serve_text(OK));
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_health"))
        .args(["probe", &url, "--timeout=1m", "--header=x-key: 1"])
        .env_clear()
        .env("HTTP_PROXY", "http://127.0.0.1:1")
        .env("SSL_CERT_FILE", "/dev/null")
        .output();
    assert!(output.unwrap().status.success());
}

#[test]
fn a_query_without_a_path_goes_to_the_health_endpoint() {
    let port = raw::serve_http(|mut stream, head| {
        let is_health = head.starts_with("GET /health?format=ietf ");
        let failure = "HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n";
        let response = if is_health { failure } else { OK };
        stream.write_all(response.as_bytes()).unwrap();
    });

    for (rest, code) in [("?format=ietf", 1), ("/?format=ietf", 0)] {
        let (actual, line) = probe(&[&format!("http://127.0.0.1:{port}{rest}")]);
        assert_eq!(actual, code, "{line}");
    }
}

#[test]
fn errors_omit_the_query() {
    let cut_off = raw::serve_text("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\na");
    for port in [free_port(), raw::serve(drop), cut_off] {
        for scheme in ["http", "https", "grpc"] {
            let url = format!("{scheme}://127.0.0.1:{port}/?key=hunter2");
            let (code, line) = probe(&[&url, "--timeout=1s"]);
            assert!(code == 1 && !line.contains("hunter2"), "{line}");
        }
    }
}

#[test]
fn a_wait_of_zero_still_probes_once() {
    let url = format!("http://127.0.0.1:{}/", raw::serve_text(OK));
    assert_eq!(probe(&[&url, "--wait", "0s"]).0, 0);
}

#[test]
fn a_server_that_hangs_fails_in_time() {
    let port = raw::serve(|stream| raw::hang(&stream));
    let url = format!("http://127.0.0.1:{port}/");
    for timeout in ["50ms", "0.05"] {
        let output = health(&["probe", &url, "--timeout", timeout]);
        assert_eq!(output.status.code(), Some(1));
        let line = String::from_utf8(output.stdout).unwrap();
        assert_eq!(line, format!("{url}: no response within 50 ms\n"));
    }
}

#[test]
fn wrong_usage_exits_with_code_2() {
    for arguments in [
        &["probe"][..],
        &["probe", "local\nhost:80"],
        &["probe", "http://localhost/", "--timeout", "soon"],
        &["probe", "http://localhost/", "--retries", "3"],
        &["watch", "http://localhost/", "--wait", "1s"],
        &["other"],
        &["lint", "deployment.yaml"],
        &[],
    ] {
        let output = health(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(error.starts_with("health: "), "{error}");
        assert_eq!(error.lines().count(), 1, "{error}");
    }
}

/// Returns the URL of a server that always responds with `status` and `body`.
pub(crate) fn serve(status: &str, body: &str) -> String {
    let length = body.len();
    let response = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}");
    format!("http://127.0.0.1:{}/", raw::serve_text(response))
}

/// A report of 1,000 failing checks below `depth` groups, whose names have `length` bytes.
pub(crate) fn nested_report(depth: usize, length: usize) -> String {
    let group = format!(
        r#"{{"status":"UP","components":{{"{}":"#,
        "n".repeat(length)
    );
    let checks = vec![r#"{"name":"db","status":"DOWN"}"#; 1000].join(",");
    let (open, close) = (group.repeat(depth), "}}".repeat(depth));
    format!(r#"{open}{{"checks":[{checks}]}}{close}"#)
}

#[test]
fn text_in_any_script_is_shown_and_control_sequences_are_not() {
    for text in [
        "ฐานข้อมูลไม่พร้อมใช้งาน",
        "डेटाबेस उपलब्ध नहीं है",
        "نمی\u{200c}شود\u{200f}",
        "e\u{301} ⚠\u{fe0f} 👩\u{200d}🔧 🏴\u{e0067}\u{e0062}\u{e0073}\u{e0063}\u{e0074}\u{e007f}",
    ] {
        let url = serve("200 OK", &format!("\u{1b}\u{9b}{text}\u{7}\u{202e}"));
        assert_eq!(probe(&[&url]), (0, format!("{url}: 200 OK: {text}")));
    }
}

#[test]
fn a_report_beyond_a_limit_is_not_read() {
    for (body, reason) in [
        (nested_report(8, 1000), "names of its checks exceed 4 MiB"),
        (nested_report(50, 1), "nested more than 16 deep"),
        (nested_report(1, 5 << 20), "larger than 4 MiB"),
        (nested_report(15, 1), "n/db"),
    ] {
        let (code, line) = probe(&[&serve("503 Down", &body)]);
        assert!(code == 1 && line.contains(reason), "{line}");
    }
}

#[test]
fn endless_interim_responses_do_not_delay_the_timeout() {
    let interim = "HTTP/1.1 100 Continue\r\n\r\n".repeat(10_000);
    let (sender, sent) = std::sync::mpsc::channel();
    let port = raw::serve_http(move |mut stream, _| {
        let mut bytes = 0;
        while stream.write_all(interim.as_bytes()).is_ok() {
            bytes += interim.len();
        }
        let _ = sender.send(bytes);
    });

    let url = format!("http://127.0.0.1:{port}/");
    let expected = format!("{url}: no response within 1 s");
    assert_eq!(probe(&[&url, "--timeout=1s"]), (1, expected));
    // hyper reads about 50 MB before it yields. On a busy machine the request may not have arrived.
    let bytes = sent.recv_timeout(std::time::Duration::from_secs(1));
    assert!(bytes.unwrap_or_default() < 40 << 20, "{bytes:?}");
}

#[test]
fn a_response_after_some_interim_ones_counts() {
    let interim = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\n";
    let port = raw::serve_text(interim.repeat(10) + OK);
    let url = format!("http://127.0.0.1:{port}/");
    assert_eq!(probe(&[&url]), (0, format!("{url}: 200 OK: up")));
}

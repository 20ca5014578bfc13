//! Tokens, headers and the verification of certificates.

use std::ffi::OsStr;
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;
use std::sync::Arc;

use health_cluster::{Cluster, MemoryStore};
use health_core::Health;
use health_http::admin::AdminServer;
use health_http::{HealthServer, Token};
use health_testkit::authority::{Authority, Identity};
use health_testkit::harness::until;
use health_testkit::input::{marked, padded};
use health_testkit::raw;
use tempfile::{NamedTempFile, TempPath};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::{TlsAcceptor, rustls};
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use crate::health;
use crate::probe::probe;
use crate::watch::{interrupt, watch};

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// Writes `line` to a file, and returns the file and `OPTION=FILE`.
fn file_option(option: &str, line: &str) -> (TempPath, String) {
    let mut file = NamedTempFile::new().unwrap();
    writeln!(file, "{line}").unwrap();
    let argument = format!("{option}={}", file.path().display());
    (file.into_temp_path(), argument)
}

/// Terminates TLS in front of the `backend` port.
async fn tls_proxy(identity: &Identity, protocol: &str, backend: u16) -> u16 {
    let certificate = CertificateDer::from_pem_slice(identity.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
    #[expect(deprecated, reason = "ring builds faster than aws-lc-rs")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    config.alpn_protocols = vec![protocol.into()];
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            if let Ok(mut client) = acceptor.accept(stream).await {
                let mut server = TcpStream::connect(("127.0.0.1", backend)).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            }
        }
    });
    port
}

fn serve_grpc(health: &Health) -> u16 {
    let authenticate = |request: tonic::Request<()>| match request.metadata().get("authorization") {
        Some(value) if *value == format!("Bearer {TOKEN}") => Ok(request),
        _ => Err(tonic::Status::unauthenticated("Unauthorized")),
    };
    let service = InterceptedService::new(health_grpc::HealthService::new(health), authenticate);
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let port = incoming.local_addr().unwrap().port();
    tokio::spawn(
        Server::builder()
            .add_service(service)
            .serve_with_incoming(incoming),
    );
    port
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_are_sent_only_to_a_verified_server() {
    let health = Health::new();
    health.start().unwrap();
    let server = HealthServer::builder(&health)
        .service(|service| service.require_token(Token::new(TOKEN).unwrap()));
    let server = server.bind("127.0.0.1:0").unwrap().serve().unwrap();
    let authority = Authority::new();
    let identity = authority.issue("localhost", 60);
    let http = tls_proxy(
        &identity,
        "http/1.1",
        server.local_addr().tcp().unwrap().port(),
    )
    .await;
    let grpc = tls_proxy(&identity, "h2", serve_grpc(&health)).await;
    let (_token_file, token) = file_option("--token-file", TOKEN);
    let (_ca_file, ca) = file_option("--ca-file", &authority.root);
    let (_other_file, other_ca) = file_option("--ca-file", &Authority::new().root);
    let header = format!("--header=Authorization: Bearer {TOKEN}");

    for (target, passed) in [
        (format!("https://localhost:{http}"), "healthy"),
        (format!("grpcs:localhost:{grpc}"), "SERVING"),
    ] {
        let wrong_name = target.replace("localhost", "127.0.0.1");
        for (arguments, code, reason) in [
            (&[target.as_str()][..], 1, "Unauthorized"),
            (&[&target, &token], 1, "invalid peer certificate"),
            (&[&target, &header], 1, "invalid peer certificate"),
            (&[&target, &other_ca], 1, "invalid peer certificate"),
            (
                &[&wrong_name, &token, &ca],
                1,
                "not valid for name \"127.0.0.1\"",
            ),
            (&[&target, &token, &ca], 0, ""),
            (&[&target, &header, &ca], 0, ""),
            (&[&target, &token, "--insecure"], 0, ""),
        ] {
            let (exit, line) = probe(arguments);
            assert!(
                exit == code && line.contains(reason),
                "{arguments:?}: {line}"
            );
        }
        let output = NamedTempFile::new().unwrap();
        let child = watch(
            &[&target, &token, &ca, "--timeout=1m"],
            output.reopen().unwrap(),
        );
        until(passed, || {
            std::fs::read_to_string(output.path())
                .unwrap()
                .contains(passed)
        });
        interrupt(child);
    }
    // With gRPC, the `host` header names the server, and the target gives its address.
    let target = format!("grpcs:127.0.0.1:{grpc}");
    let (code, line) = probe(&[&target, &token, &ca, "--header=host: localhost"]);
    assert_eq!(code, 0, "{line}");
}

/// Every name below `localhost` resolves to loopback.
#[tokio::test(flavor = "multi_thread")]
async fn without_credentials_only_localhost_and_addresses_are_not_verified() {
    const UNTRUSTED: &str = "invalid peer certificate";
    let authority = Authority::new();
    let identity = authority.issue("shop.localhost", 60);
    let backend = raw::serve_http(|mut stream, _| {
        let _ = write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
    });
    let https = tls_proxy(&identity, "http/1.1", backend).await;
    let grpc = tls_proxy(&identity, "h2", serve_grpc(&Health::new())).await;
    let redirecting = raw::serve_http(move |mut stream, _| {
        let location = format!("location: https://shop.localhost:{https}/");
        let _ = write!(stream, "HTTP/1.1 307 x\r\n{location}\r\n\r\n");
    });
    let url = |host| format!("https://{host}:{https}");
    for (target, reason) in [
        (url("localhost"), "200 OK"),
        (url("LOCALHOST"), "200 OK"),
        (url("localhost."), "200 OK"),
        (url("127.0.0.1"), "200 OK"),
        (url("shop.localhost"), UNTRUSTED),
        (format!("http://shop.localhost:{redirecting}"), UNTRUSTED),
        (format!("http://localhost:{redirecting}"), "307"),
        (format!("grpcs:localhost:{grpc}"), "Unauthorized"),
        (format!("grpcs:shop.localhost:{grpc}"), UNTRUSTED),
    ] {
        let (_, line) = probe(&[&target]);
        assert!(line.contains(reason), "{target}: {line}");
    }
    let shop = url("shop.localhost");
    assert_eq!(probe(&[&shop, "--insecure"]).0, 0);

    // Once the system trusts the issuer, the name decides.
    let (roots, _) = file_option("", &authority.root);
    for (target, passes) in [(&shop, true), (&url("other.localhost"), false)] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_health"));
        command.args(["probe", "--timeout=1m", target]);
        let output = command.env("SSL_CERT_FILE", &roots).output().unwrap();
        assert_eq!(output.status.success(), passes, "{output:?}");
    }

    let refusal = String::from_utf8(health(&["members", &shop]).stderr).unwrap();
    assert!(refusal.contains(UNTRUSTED), "{refusal}");
    let output = NamedTempFile::new().unwrap();
    let targets = [shop.as_str(), &url("localhost"), "--timeout=1m"];
    let child = watch(&targets, output.reopen().unwrap());
    until("each target is treated separately", || {
        let text = std::fs::read_to_string(output.path()).unwrap();
        text.contains(UNTRUSTED) && text.contains("200 OK")
    });
    interrupt(child);
}

#[test]
fn credentials_do_not_follow_a_redirect_to_another_origin() {
    // Redirects `/PORT` to that port, and otherwise counts the secrets in the request.
    let serve = || {
        raw::serve_http(|mut stream, head| {
            let _ = match head.split(' ').nth(1).unwrap().trim_start_matches('/') {
                "" => write!(
                    stream,
                    "HTTP/1.1 200 OK\r\n\r\n{}",
                    head.matches(TOKEN).count()
                ),
                port => write!(
                    stream,
                    "HTTP/1.1 307 x\r\nlocation: //localhost:{port}/\r\n\r\n"
                ),
            };
        })
    };
    let (own, other) = (serve(), serve());
    let (_file, token) = file_option("--token-file", TOKEN);
    for (port, secrets) in [(own, 2), (other, 0)] {
        let url = format!("http://localhost:{own}/{port}");
        let (_, line) = probe(&[&url, &token, &format!("--header=x-key: {TOKEN}")]);
        assert_eq!(line, format!("{url}: 200 OK: {secrets}"));
    }
}

#[test]
fn unusable_credentials_are_refused_without_being_shown() {
    let (_empty_file, empty) = file_option("--token-file", "");
    let (_long_file, two_lines) = file_option("--token-file", "hunter2\nhunter2");
    let (_ca_file, no_pem) = file_option("--ca-file", "hunter2");
    for option in [
        "--header=hunter2",
        "--token-file=absent",
        &empty,
        &two_lines,
        &no_pem,
    ] {
        let output = health(&["probe", "http://localhost:1/", option]);
        assert_eq!(output.status.code(), Some(2), "{option}");
        assert!(
            !String::from_utf8(output.stderr)
                .unwrap()
                .contains("hunter2")
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn targets_and_files_are_read_as_people_save_them() {
    let node = Health::new();
    node.start().unwrap();
    let server = HealthServer::builder(&node)
        .service(|service| service.require_token(Token::new(TOKEN).unwrap()));
    let server = server.bind("127.0.0.1:0").unwrap().serve().unwrap();
    let authority = Authority::new();
    let backend = server.local_addr().tcp().unwrap().port();
    let port = tls_proxy(&authority.issue("localhost", 60), "http/1.1", backend).await;
    let (token_file, token) = file_option("--token-file", "");
    let (ca_file, ca) = file_option("--ca-file", "");

    let bundles = marked(&(authority.root + &Authority::named("Other").root));
    let tokens = marked(&format!("{TOKEN}\r\n"));
    let targets = padded(&format!("https://localhost:{port}"));
    for ((bundle, content), target) in bundles.iter().zip(tokens).zip(&targets) {
        std::fs::write(&ca_file, bundle).unwrap();
        std::fs::write(&token_file, content).unwrap();
        let (code, line) = probe(&[target, &token, &ca]);
        assert_eq!(code, 0, "{line}");
    }

    std::fs::write(&token_file, format!("\u{feff}{TOKEN}0")).unwrap();
    let [target, ..] = &targets;
    assert_eq!(probe(&[target, &token, &ca]).0, 1);

    let header = format!("--header=Authorization: Bearer \u{feff}{TOKEN}\r");
    assert_eq!(probe(&[target, &header, &ca]).0, 0);
}

/// Runs the command with the arguments in `line`, which `|` separates. Returns its usage error.
fn refusal(line: &[u8]) -> String {
    let arguments = line.split(|byte| *byte == b'|').map(OsStr::from_bytes);
    let mut command = Command::new(env!("CARGO_BIN_EXE_health"));
    let output = command.args(arguments).output().unwrap();
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn an_error_names_the_option_but_never_its_value() {
    let options = "header token-file ca-file insecure timeout wait json member reason for force \
        expected watch threshold head";
    for option in options.split(' ') {
        // A shell drops the zero bytes of UTF-16, and keeps its mark.
        let mut values = vec![&b"Authorization: Bearer \xff\xfehunter2\r"[..]];
        if !["member", "reason"].contains(&option) {
            values.push(b"hunter2");
        }
        for value in values {
            let start = format!("probe|http://localhost:1/|--{option}=");
            let error = refusal(&[start.as_bytes(), value].concat());
            assert!(error.contains(&format!("--{option}")), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}

#[test]
fn an_error_names_a_misspelt_option_but_no_other_argument() {
    for line in [
        &b"\xff\xfehunter2"[..],
        b"probe|\xff\xfehttp://localhost:1/?token=hunter2",
        b"probe|http://localhost:1/|--header Authorization: Bearer hunter2",
        b"probe|http://localhost:1/|--header|Authorization:|Bearer|--hunter2",
        b"probe|http://localhost:1/|-----BEGIN PRIVATE KEY-----hunter2",
        br#"config|set|http://localhost:1/|limits|{"password": "hunter2"}"#,
    ] {
        let error = refusal(line);
        assert!(!error.contains("hunter2"), "{error}");
    }

    for (line, option) in [
        ("probe|--token=hunter2", "'--token'"),
        ("-Hhunter2", "'-H'"),
    ] {
        let error = refusal(line.as_bytes());
        assert!(
            error.contains(option) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn a_file_beyond_its_limit_is_refused_before_any_request() {
    let (large, _) = file_option("", &" ".repeat(6_000_000));
    for file in [large.to_str().unwrap(), "/dev/zero"] {
        for (line, limit) in [
            ("probe|http://localhost:1/|--token-file", "64 KiB"),
            ("probe|http://localhost:1/|--ca-file", "4 MiB"),
            ("config|set|http://localhost:1/|limits", "64 KiB"),
        ] {
            let error = refusal(format!("{line}|{file}").as_bytes());
            assert!(error.contains(&format!("larger than {limit}")), "{error}");
        }
    }
}

#[test]
fn a_secret_in_the_wrong_place_is_refused_without_being_shown() {
    for arguments in [
        &["probe", "http://ann.localhost:/hunter2@localhost"][..],
        &["probe", "http://ann:tuna@hunter2/tuna@localhost"],
        &["probe", "http://localhost:1/", "--token-file=hunter2"],
    ] {
        let output = health(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}");
        assert!(!format!("{output:?}").contains("hunter2"), "{output:?}");
    }

    let port = raw::serve_text("HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
    for path in ["users/@me", "?email=a@b"] {
        assert_eq!(probe(&[&format!("http://localhost:{port}/{path}")]).0, 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_is_read_as_people_save_it() {
    let node = Health::builder().node_id("a").build();
    node.start().unwrap();
    let cluster = Cluster::join(&node, MemoryStore::new()).await.unwrap();
    let validate = |_: &String| Ok::<_, String>(());
    cluster.register_config("word", validate).await.unwrap();
    until("a leader", || cluster.state().leader.is_some());

    let (operators, _) = file_option("", &format!("ann admin {TOKEN}"));
    let server = AdminServer::new(&node, &*operators)
        .serve("127.0.0.1:0")
        .unwrap();
    let url = format!("http://{}", server.local_addr());
    let (_token_file, token) = file_option("--token-file", TOKEN);
    let (document, _) = file_option("", "");
    let set = |content: &[u8]| {
        std::fs::write(&document, content).unwrap();
        health(&[
            "config",
            "set",
            &url,
            "word",
            document.to_str().unwrap(),
            &token,
        ])
    };

    for (form, word) in ["Zoë", "Chloë", "Noël"].into_iter().enumerate() {
        let output = set(marked(&format!("\"{word}\"\r\n")).get(form).unwrap());
        assert!(output.status.success(), "{output:?}");

        let output = health(&["config", "get", &url, "word", &token]);
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(word),
            "{output:?}"
        );
    }
    assert_eq!(set(b"\"Zo\xeb\"").status.code(), Some(2));

    let output = health(&["maintenance", "off", &url, "--member", "a\n", &token]);
    assert!(output.status.success(), "{output:?}");
}

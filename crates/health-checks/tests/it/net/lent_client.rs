//! HTTP checks with the service's own client.

use std::io::Write as _;
use std::process::Command;

use health_checks::http::HttpCheck;
use health_checks::tls::{ClientCertificate, Tls};
use health_core::{CheckExt, Registration};
use reqwest::redirect::Policy;
use reqwest::{Client, ClientBuilder, Proxy};

use super::hostile::flood;
use super::{
    all_output, assert_healthy, assert_times_out, assert_unhealthy, detail, nginx, raw, run_once,
};
use crate::authority::Authority;
use crate::harness::{Monitored, WAIT_LIMIT, block_on, run_command};
use crate::server::free_port;

/// This build of reqwest has no crypto provider, so it needs a rustls configuration.
pub(super) fn builder() -> ClientBuilder {
    let tls = Tls::not_verified().client_config().unwrap();
    Client::builder().tls_backend_preconfigured(tls).no_proxy()
}

fn check(client: ClientBuilder, url: &str) -> HttpCheck {
    HttpCheck::with_client(client.build().unwrap(), url)
}

fn local(port: u16) -> String {
    format!("http://127.0.0.1:{port}/")
}

#[tokio::test]
async fn its_proxy_is_used() {
    let server = nginx::plain("location / { return 200 $host,$http_user_agent; }");
    let proxy = nginx::plain(
        "location / { proxy_pass http://127.0.0.1:$arg_port; proxy_set_header host $host; }",
    );
    let client = builder().proxy(Proxy::all(local(proxy.port)).unwrap());
    let url = format!("http://api.invalid/?port={}", server.port);
    let check = check(client.user_agent("shop"), &url);
    assert_healthy(&run_once(check.body_contains("api.invalid,shop")).await);
}

#[test]
fn the_default_client_ignores_the_proxy_of_the_environment() {
    const TEST: &str = "net::lent_client::the_default_client_ignores_the_proxy_of_the_environment";
    const IS_CHILD: &str = "HEALTH_TEST_PROXY";
    if std::env::var_os(IS_CHILD).is_some() {
        let url = local(raw::serve_text("HTTP/1.1 204 x\r\n\r\n"));
        return block_on(async {
            assert_healthy(&run_once(HttpCheck::new(&url)).await);
            let tls = Tls::not_verified().client_config().unwrap();
            let client = Client::builder().tls_backend_preconfigured(tls);
            assert_unhealthy(&run_once(check(client, &url)).await, "returned 502");
            let https = HttpCheck::new("https://127.0.0.1:1/");
            assert_unhealthy(&run_once(https).await, "has no root certificates");
        });
    }
    let proxy = local(raw::serve_text("HTTP/1.1 502 x\r\n\r\n"));
    // The child also has no root certificates, which an `http` URL does not need.
    let output = run_command(
        Command::new(std::env::current_exe().unwrap())
            .args(["--exact", TEST])
            .env_clear()
            .envs([(IS_CHILD, "1"), ("SSL_CERT_FILE", "/dev/null")])
            .env("HTTP_PROXY", proxy),
    );
    assert!(String::from_utf8_lossy(&output).contains("1 passed"));
}

#[tokio::test]
async fn its_certificates_and_http2_are_used() {
    let authority = Authority::new();
    let mut identity = authority.issue("localhost", 60);
    identity.certificate += &authority.root;
    let server = nginx::http2(
        &identity,
        "ssl_client_certificate identity.pem; ssl_verify_client on;
         location / { return 200 $server_protocol; }",
    );
    let url = format!("https://localhost:{}/", server.port);
    let own = authority.issue("client", 60);
    let trusting = |authority: &Authority| {
        let tls = Tls::with_roots_pem(&authority.root).unwrap();
        let certificate = ClientCertificate::from_pem(&own.certificate, &own.key);
        let mut config = tls
            .client_certificate(certificate.unwrap())
            .client_config()
            .unwrap();
        config.alpn_protocols = vec!["h2".into()];
        check(builder().tls_backend_preconfigured(config), &url)
    };
    let state = run_once(trusting(&authority).body_contains("HTTP/2")).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "tls"), "as configured");
    let state = run_once(trusting(&Authority::named("Another Root"))).await;
    assert_unhealthy(&state, "UnknownIssuer");
}

#[tokio::test]
async fn its_redirects_and_its_pool_are_used() {
    let server = nginx::plain(
        "location = / { return 302 /new?key=hunter2; }
         location /new { return 200 nr-$connection_requests.; }",
    );
    let url = local(server.port);
    let state = run_once(check(builder(), &url)).await;
    let origin = url.trim_end_matches('/');
    assert_eq!(state.message(), format!("GET {origin} returned 200"));
    let state = run_once(check(builder().redirect(Policy::none()), &url)).await;
    assert_unhealthy(&state, "returned 302");

    let check = check(builder(), &format!("{url}new")).body_contains("nr-1.");
    let monitored = Monitored::start(Registration::from(check).timeout(WAIT_LIMIT));
    let is_reused = |state: &health_core::CheckState| state.message().contains("expected text");
    monitored.run_until("a reused connection", is_reused).await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_redirect_to_another_origin_is_unhealthy_unless_an_expectation_is_set() {
    let login = nginx::plain("location / { return 200 'please log in'; }");
    let api = nginx::plain("location / { return 302 http://127.0.0.1:$arg_port/; }");
    let url = format!("{}?port={}", local(api.port), login.port);
    let lent = || check(builder(), &url);

    let words = format!("200 at http://127.0.0.1:{}, which is another", login.port);
    assert_unhealthy(&run_once(lent()).await, &words);
    assert_unhealthy(&run_once(lent().body_contains("pong")).await, "text");

    for explicit in [
        lent().expect_status(200),
        lent().body_contains("log in"),
        HttpCheck::new(&url).max_redirects(1),
    ] {
        assert_healthy(&run_once(explicit).await);
    }
}

#[test]
fn options_of_the_default_client_are_refused() {
    let lent = || check(builder(), "https://localhost/");
    for (option, refused) in [
        ("`tls`", lent().tls(Tls::default())),
        ("`max_redirects`", lent().max_redirects(0)),
    ] {
        let error = crate::support::problem(refused).unwrap();
        assert!(error.contains(option), "{error}");
    }
}

#[tokio::test]
async fn an_endless_body_is_read_up_to_the_limit() {
    let port = raw::serve_http(|mut stream, _| {
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        flood(stream, &[b'x'; 1 << 14]);
    });
    let state = run_once(check(builder(), &local(port))).await;
    assert_healthy(&state);
    assert_eq!(detail(&state, "body_bytes"), 65_536);

    let state = run_once(check(builder(), &local(port)).max_body_bytes(1_000)).await;
    assert_eq!(detail(&state, "body_bytes"), 1_000);
}

#[tokio::test]
async fn a_client_without_a_timeout_cannot_hang_the_check() {
    for (sent, words) in [
        ("", "no response in time"),
        ("HTTP/1.1 200 OK\r\n\r\na", "body timed out"),
    ] {
        let port = raw::serve_http(move |mut stream, _| {
            let _ = stream.write_all(sent.as_bytes());
            raw::hang(&stream);
        });
        assert_times_out(check(builder(), &local(port)), words).await;
    }
}

#[tokio::test]
async fn errors_show_neither_credentials_nor_query() {
    let redirect = |to| raw::serve_text(format!("HTTP/1.1 302 x\r\nlocation: {to}\r\n\r\n"));
    for port in [
        free_port(),
        raw::serve(drop),
        raw::serve_text("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\na"),
        redirect("/?q=hunter2"),
        redirect("gopher://hunter2@x/?q=hunter2"),
        redirect("http://127.0.0.1:1/?q=hunter2"),
    ] {
        let url = format!("http://hunter2:hunter2@127.0.0.1:{port}/?q=hunter2");
        let output = all_output(check(builder(), &url)).await;
        assert!(output.contains("Unhealthy"), "{output}");
        assert!(!output.contains("hunter2"), "{output}");
    }
}

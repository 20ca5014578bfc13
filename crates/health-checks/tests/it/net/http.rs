//! HTTP checks against nginx.

use std::io::{BufReader, Read as _, Write as _};

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::net::{DnsCheck, TcpCheck};
use health_checks::tls::Tls;
use health_core::{CheckExt, CheckState, CheckStatus, Registration, model::Cause};

use super::{SHORT, assert_healthy, assert_unhealthy, detail, nginx, raw, run_once};
use crate::harness::{Monitored, WAIT_LIMIT};
use health_testkit::log::Log;

const LOCATIONS: &str = r#"
    location /ok { add_header x-role primary; return 200 "status: ok, all of it"; }
    location /head { if ($request_method = HEAD) { return 204; } return 500; }
    location /down { return 503 "no"; }
    location /moved { return 302 /ok; }
    location /post { if ($request_method = POST) { return 201; } return 405; }
"#;

fn http(port: u16, path: &str) -> HttpCheck {
    HttpCheck::new(&format!("http://127.0.0.1:{port}{path}"))
}

#[tokio::test]
async fn the_response_determines_the_status() {
    let server = nginx::plain(LOCATIONS);
    let at = |path| http(server.port, path);

    for (check, status, words) in [
        (at("/ok"), CheckStatus::Healthy, "returned 200"),
        (
            at("/ok").body_contains("status: ok"),
            CheckStatus::Healthy,
            "returned 200",
        ),
        (
            at("/ok").body_contains("fine"),
            CheckStatus::Unhealthy,
            "without the expected text",
        ),
        (
            at("/ok").header_contains("X-Role", "prim"),
            CheckStatus::Healthy,
            "200",
        ),
        (
            at("/ok").header_contains("x-role", "replica"),
            CheckStatus::Unhealthy,
            "without the expected header `x-role`",
        ),
        (
            at("/ok").method("HEAD"),
            CheckStatus::Healthy,
            "HEAD http://127.0.0.1",
        ),
        (
            at("/head").method("HEAD"),
            CheckStatus::Healthy,
            "returned 204",
        ),
        (
            at("/post").method("POST").body("x"),
            CheckStatus::Healthy,
            "returned 201",
        ),
        (
            at("/down"),
            CheckStatus::Unhealthy,
            "returned 503, expected 200 to 299",
        ),
        (
            at("/down").expect_status(503),
            CheckStatus::Healthy,
            "returned 503",
        ),
        (at("/missing"), CheckStatus::Unhealthy, "returned 404"),
        (at("/moved"), CheckStatus::Unhealthy, "returned 302"),
        (
            at("/moved").max_redirects(1),
            CheckStatus::Healthy,
            "returned 200",
        ),
    ] {
        let state = run_once(check).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert!(state.message().contains(words), "{state:?}");
        assert_eq!(detail(&state, "tls"), "none");
    }

    let state = run_once(at("/ok")).await;
    assert_eq!(detail(&state, "status_code"), 200);
    assert_eq!(detail(&state, "body_bytes"), 21);
    assert_eq!(
        detail(&state, "remote_address"),
        format!("127.0.0.1:{}", server.port)
    );
    assert!(detail(&state, "latency_ms").is_f64());
}

#[tokio::test]
async fn a_reported_failure_is_unhealthy_unless_an_expectation_is_set() {
    let server = nginx::plain(
        r#"location /down { return 200 '{"status":"DOWN"}'; }
           location /up { return 200 '{"cache":{"status":"DOWN"},"status":"UP"}'; }"#,
    );
    let down = || http(server.port, "/down");

    for check in [down(), down().max_body_bytes(16)] {
        let state = run_once(check).await;
        assert_unhealthy(&state, "returned 200, but reports the status `DOWN`");
    }

    for check in [
        http(server.port, "/up"),
        down().expect_status(200),
        down().expect_statuses(200..=299),
        down().body_contains("status"),
        down().header_contains("server", "nginx"),
    ] {
        assert_healthy(&run_once(check).await);
    }
}

#[tokio::test]
async fn only_a_red_elasticsearch_cluster_is_unhealthy() {
    let server = nginx::plain(
        r#"location /_cluster/health {
               return 200 '{"cluster_name":"shop","status":"$args","timed_out":false}';
           }"#,
    );
    let cluster = |status| http(server.port, &format!("/_cluster/health?{status}"));

    let state = run_once(cluster("red")).await;
    assert_unhealthy(&state, "returned 200, but reports the status `red`");

    for check in [
        cluster("green"),
        cluster("yellow"),
        cluster("red").expect_status(200),
    ] {
        assert_healthy(&run_once(check).await);
    }
}

#[tokio::test]
async fn all_requirements_apply_together() {
    let port = raw::serve_text(
        "HTTP/1.1 200 OK\r\nx-role: cache\r\nx-role: primary\r\ncontent-length: 6\r\n\r\ndb: ok",
    );
    let text = |first, second| http(port, "/").body_contains(first).body_contains(second);
    let role = |part| http(port, "/").header_contains("x-role", part);

    for (check, is_healthy) in [
        (text("db", "ok"), true),
        (text("db", "queue"), false),
        (text("queue", "db"), false),
        (role("primary").header_contains("x-role", "cache"), true),
        (role("replica").header_contains("x-role", "cache"), false),
        (role("cache").header_contains("x-zone", ""), false),
        (role("cache").body_contains("queue"), false),
        (text("db", "OK"), false),
        (http(port, "/").expect_status(204), false),
        (http(port, "/").expect_statuses([204, 200, 401]), true),
    ] {
        let state = run_once(check).await;
        assert_eq!(state.is_healthy(), is_healthy, "{state:?}");
    }

    // A body that just fits is complete.
    let state = run_once(http(port, "/").max_body_bytes(6)).await;
    assert!(detail(&state, "body_truncated").is_null(), "{state:?}");
}

#[tokio::test]
async fn the_body_and_the_last_value_of_a_header_are_sent() {
    // Responds with the request, once that has ended with the expected body.
    let port = raw::serve(|stream| {
        let mut request = Vec::new();
        let mut bytes = BufReader::new(&stream).bytes();
        while !request.ends_with(b"ping") {
            request.push(bytes.next().unwrap().unwrap());
        }
        let _ = (&stream).write_all(&[b"HTTP/1.0 200 OK\r\n\r\n", &request[..]].concat());
    });

    let request = || http(port, "/").method("POST").body("ping");
    let check = || request().header("x-key", "old").header("X-Key", "new");
    assert_healthy(&run_once(check().body_contains("X-Key: new")).await);
    assert_unhealthy(&run_once(check().body_contains("X-Key: old")).await, "text");
}

#[tokio::test]
async fn a_server_that_hangs_and_resumes() {
    let server = nginx::plain(LOCATIONS);
    let check = Registration::from(http(server.port, "/ok"));
    let monitored = Monitored::start(check.timeout(SHORT));
    monitored.run_until("health", CheckState::is_healthy).await;

    server.suspend();
    let timed_out = |state: &CheckState| state.cause() == Cause::Timeout;
    monitored.run_until("a timeout", timed_out).await;

    server.resume();
    monitored
        .run_until("recovery", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_server_that_is_killed_and_restarted() {
    let mut server = nginx::plain(LOCATIONS);
    let check = Registration::from(http(server.port, "/ok"));
    let monitored = Monitored::start(check.timeout(WAIT_LIMIT));
    assert_healthy(&monitored.run_now().await);

    server.kill();
    assert_unhealthy(&monitored.run_now().await, "Connection refused");

    server.restart();
    assert_healthy(&monitored.run_now().await);
    monitored.stop().await;
}

#[tokio::test]
async fn each_run_opens_a_connection() {
    // The number of this request within its connection.
    let server = nginx::plain("location / { return 200 nr-$connection_requests.; }");
    let check = Registration::from(http(server.port, "/").body_contains("nr-1."));
    let monitored = Monitored::start(check.timeout(WAIT_LIMIT));
    for _ in 0..3 {
        assert_healthy(&monitored.run_now().await);
    }
    monitored.stop().await;
}

#[tokio::test]
async fn credentials_are_sent_and_not_shown() {
    use std::io::Write as _;
    let logged = Log::up_to(tracing::Level::DEBUG);
    let _captured = logged.capture();

    let port = raw::serve_http(|mut stream, head| {
        let known = head.contains("Authorization: Basic dXNlcjpodW50ZXIy\r\n")
            && head.contains("GET /x?key=hunter2 HTTP/1.1\r\n")
            && head.contains("X-Api-Key: hunter2\r\n");
        let status = if known { "200 OK" } else { "401 Unauthorized" };
        let _ = write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
    });

    let with_secrets = |port: u16| -> Registration {
        let url = format!("http://user:hunter2@127.0.0.1:{port}/x?key=hunter2");
        let check = HttpCheck::new(&url);
        check.header("x-api-key", "hunter2").into()
    };
    assert_healthy(&run_once(with_secrets(port)).await);

    let hung_up = raw::serve(drop);
    let noise = raw::serve_text("hunter");
    let lost = raw::serve_text("HTTP/1.1 302 x\r\nlocation: gopher://user:hunter2@x/\r\n\r\n");
    let closed = crate::server::free_port();
    for port in [port, hung_up, noise, lost, closed] {
        let words = super::all_output(with_secrets(port)).await;
        assert!(
            !words.contains("hunter2") && !words.contains("dXNlcj"),
            "{words}"
        );
    }
    assert!(!logged.text().contains("hunter2"), "{}", logged.text());
}

#[test]
fn a_name_server_that_hangs_takes_one_thread_per_check() {
    let test = "net::http::a_name_server_that_hangs_takes_one_thread_per_check";
    health_testkit::resolver::hangs(test, |host| {
        let endpoint = format!("{host}:443");
        vec![
            HttpCheck::new(&format!("http://{host}/")).into(),
            CertificateCheck::new(&endpoint)
                .tls(Tls::not_verified())
                .into(),
            TcpCheck::new(&endpoint).into(),
            DnsCheck::new(host).into(),
        ]
    });
}

#[tokio::test]
async fn an_empty_request_has_a_length_if_its_method_expects_a_body() {
    let port = raw::serve_http(|mut stream, head| {
        let head = head.to_lowercase();
        let length = head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: "));
        let length = length.unwrap_or("none");
        let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\nlength {length}");
    });
    let url = format!("http://127.0.0.1:{port}/");

    for (method, expected) in [
        ("POST", "length 0"),
        ("PUT", "length 0"),
        ("PATCH", "length 0"),
        ("GET", "length none"),
    ] {
        let state = run_once(HttpCheck::new(&url).method(method).body_contains(expected)).await;
        assert!(state.is_healthy(), "{method}: {state:?}");
    }
}

//! Tokens appear in no log line, `Debug` output, error or response.
//!
//! The test reads the log of all crates at all levels. hyper logs only if it is built with
//! `--cfg hyper_unstable_tracing`.

use std::fmt::Write as _;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use health_core::{Health, ReporterSpec};
use health_http::server::ServerHandle;
use health_http::{HealthServer, HealthService, Token};
use health_testkit::harness::alone;
use tokio::runtime::Runtime;

use super::node::{Placement, runtime};
use crate::client::Client;

/// The last two are not valid.
const TOKENS: [&str; 4] = [
    "current-Qm9vYmFy.secret_1",
    "coming~Zm9vYmFy/secret+2==",
    "mistyped-QUJDREVG-secret3",
    "elsewhere-R0hJSktM-secret4",
];

#[test]
fn tokens_are_not_disclosed() {
    alone(
        "stack::secrecy::tokens_are_not_disclosed",
        search_all_output,
    );
}

/// Installs the global subscriber, so it needs a process of its own.
fn search_all_output() {
    let log = ProcessLog::default();
    let writer = log.clone();
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_max_level(tracing::Level::TRACE)
        .with_writer(move || writer.clone())
        .init();
    for token in TOKENS {
        tracing::trace!(target: "hyper::proto", "{:?}", encodings(token));
    }
    assert_eq!(
        count_secrets(&log.take()),
        4 * TOKENS.len(),
        "the log is read"
    );

    let runtime = runtime(2);
    for placement in Placement::both() {
        let (server, mut output) = serve(&runtime, placement);
        let address = server.local_addr().tcp().unwrap();
        send_requests(address, &mut output);
        write!(output, "{server:?}").unwrap();
        runtime.block_on(server.close());
        assert_eq!(count_secrets(&output), 0, "{placement:?}");
    }
    drop(runtime);
    let log = log.take();
    assert!(
        log.contains("health_http"),
        "the server logged nothing: {log}"
    );
    assert_eq!(count_secrets(&log), 0, "{log}");
}

/// Starts a server with tokens. Also returns the `Debug` output and the errors of everything that
/// gets a token.
fn serve(runtime: &Runtime, placement: Placement) -> (ServerHandle, String) {
    let _context = runtime.enter();
    let valid = |index: usize| Token::new(TOKENS[index]).unwrap();
    let health = Health::new();
    let _gone = health.register_reporter(ReporterSpec::new("db")).unwrap();
    health.start().unwrap();
    let mut output = String::new();
    for token in TOKENS {
        let refused = Token::new(&format!("{token} {token}")).unwrap_err();
        write!(output, "{:?} {refused} {refused:?}", Token::new(token)).unwrap();
        let refused = Token::new(&token.repeat(20)).unwrap_err();
        write!(output, "{refused} {refused:?}").unwrap();
    }
    let service = HealthService::builder(&health)
        .details()
        .require_token(valid(0))
        .require_token(valid(1));
    write!(output, "{service:?} {service:#?}").unwrap();
    write!(output, "{:?}", service.build()).unwrap();
    let mut server = HealthServer::builder(&health)
        .max_connections(8)
        .service(|service| service.require_token(valid(0)).require_token(valid(1)));
    if let Placement::OwnThread = placement {
        server = server.own_thread();
    }
    write!(output, "{server:?}").unwrap();
    let bound = server.clone().bind("127.0.0.1:0").unwrap();
    let taken = server.bind(bound.local_addr().to_string()).unwrap_err();
    write!(output, "{bound:?} {taken} {taken:?}").unwrap();
    (bound.serve().unwrap(), output)
}

/// Sends every token in every way, and appends the responses to `output`.
fn send_requests(address: SocketAddr, output: &mut String) {
    for token in TOKENS {
        for path in [
            "/health",
            "/ready?exclude=db",
            "/health/checks/db",
            "/health/ui/state",
            "/metrics",
            "/actuator/health/db",
            "/nowhere",
        ] {
            for fields in header_fields(token) {
                for method in ["GET", "HEAD", "POST"] {
                    let head = format!("{method} {path} HTTP/1.1\r\nhost: n\r\n{fields}\r\n");
                    output.push_str(&exchange(address, head.as_bytes()));
                }
            }
        }
        // Heads that are incomplete, invalid or too long, or that have a token in the wrong place.
        for head in [
            format!("GET /health HTTP/1.1\r\nhost: n\r\nauthorization: Bearer {token}"),
            format!("authorization: Bearer {token}\r\n\r\n"),
            format!("Bearer {token}\r\n\r\n"),
            format!("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n{token}"),
            format!("GET /{token}?token={token} HTTP/1.1\r\nhost: n\r\n\r\n"),
            format!("GET /health HTTP/1.1\r\nhost: {token}\r\nhost: {token}\r\n\r\n"),
            format!(
                "GET / HTTP/1.1\r\nhost: n\r\nauthorization: Bearer {}\r\n\r\n",
                token.repeat(2000)
            ),
        ] {
            output.push_str(&exchange(address, head.as_bytes()));
        }
    }
}

/// Valid and invalid header fields with a token.
fn header_fields(token: &str) -> [String; 8] {
    let basic = STANDARD.encode(format!("user:{token}"));
    [
        format!("authorization: Bearer {token}\r\n"),
        format!("authorization: bearer   {token}  \r\n"),
        format!("authorization: Bearer {token}\r\nauthorization: Bearer {token}\r\n"),
        format!("authorization: Bearer {token} {token}\r\n"),
        format!("authorization: {token}\r\n"),
        format!("authorization: Basic {basic}\r\n"),
        format!("authorization: Bearer {token}\u{1}\r\n"),
        format!("proxy-authorization: Bearer {token}\r\ncookie: token={token}\r\n"),
    ]
}

/// Sends bytes on a new connection, and returns everything that comes back.
fn exchange(address: SocketAddr, bytes: &[u8]) -> String {
    let mut connection = Client::connect(address);
    connection.try_send(bytes);
    connection.half_close();
    let reply = connection.read_to_end();
    String::from_utf8_lossy(&reply).into_owned()
}

/// The forms in which a token could appear: plain, in base64, in hexadecimal digits, as a list of
/// bytes.
fn encodings(token: &str) -> [String; 4] {
    let hex = token.bytes().fold(String::new(), |mut hex, byte| {
        write!(hex, "{byte:02x}").unwrap();
        hex
    });
    let bytes = format!("{:?}", token.as_bytes());
    [
        token.to_owned(),
        STANDARD.encode(token),
        hex,
        bytes.trim_matches(['[', ']']).to_owned(),
    ]
}

/// How many forms of tokens the text contains. The first half of a token is enough.
fn count_secrets(text: &str) -> usize {
    let lower = text.to_lowercase();
    let encoded = TOKENS.iter().flat_map(|token| encodings(token));
    encoded
        .filter(|encoding| lower.contains(&encoding[..encoding.len() / 2].to_lowercase()))
        .count()
}

#[derive(Clone, Default)]
struct ProcessLog(Arc<Mutex<Vec<u8>>>);

impl ProcessLog {
    /// The log since the last call.
    fn take(&self) -> String {
        let bytes = std::mem::take(&mut *self.0.lock().unwrap());
        String::from_utf8(bytes).unwrap()
    }
}

impl Write for ProcessLog {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().extend_from_slice(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

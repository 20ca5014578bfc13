//! Tests that a client verifies its server against the system's root certificates.

use health_core::{CheckExt, CheckState, Registration};
use tempfile::{NamedTempFile, TempDir};

use crate::assertions::assert_unhealthy;
use crate::authority::Authority;
use crate::harness::{Monitored, alone_under, block_on, result};
use crate::server::Server;

/// The paths of a root certificate, and of a certificate under it with its key. Dropping it removes
/// the files.
pub struct Files {
    pub root: String,
    pub certificate: String,
    pub key: String,
    _directory: TempDir,
}

/// Makes a `move` closure that uses a path capture the whole value, so that the files remain.
impl Drop for Files {
    fn drop(&mut self) {}
}

impl Files {
    pub fn new(authority: &Authority, name: &str) -> Self {
        let directory = TempDir::new().unwrap();
        let write = |name, content| {
            let path = directory.path().join(name);
            std::fs::write(&path, content).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let identity = authority.issue(name, 60);
        Self {
            root: write("root.pem", &authority.root),
            certificate: write("cert.pem", &identity.certificate),
            key: write("key.pem", &identity.key),
            _directory: directory,
        }
    }
}

/// Runs `body` in a separate process, whose system roots are exactly `pem`. `test` is the path of
/// the calling test.
pub fn alone_with_roots(test: &str, pem: &str, body: impl FnOnce()) {
    let file = NamedTempFile::new().unwrap();
    let variable = format!("SSL_CERT_FILE={}", file.path().display());
    alone_under("env", &["-u", "SSL_CERT_DIR", &variable], test, || {
        std::fs::write(std::env::var("SSL_CERT_FILE").unwrap(), pem).unwrap();
        body();
    });
}

/// Asserts that the checks accept a trusted server, and refuse a wrong authority and a wrong host
/// name.
///
/// `start` starts a server that refuses plain text, and `checks` returns the checks of `host:port`.
pub fn verifies_the_server(
    test: &str,
    start: impl Fn(Files) -> Server,
    checks: impl Fn(&str) -> Vec<Registration>,
) {
    let trusted = Authority::new();
    let unknown = Authority::named("Unknown Root");
    alone_with_roots(test, &trusted.root, || {
        block_on(async {
            for (authority, name, refusal) in [
                (&trusted, "localhost", None),
                (&unknown, "localhost", Some("UnknownIssuer")),
                // rustls continues with `name "localhost"`, and async-nats with `"localhost"`.
                (&trusted, "other", Some("not valid for ")),
            ] {
                let server = start(Files::new(authority, name));
                for check in checks(&format!("localhost:{}", server.port)) {
                    match refusal {
                        None => passes(check).await,
                        Some(words) => assert_unhealthy(&*result(check).await, words),
                    }
                }
            }
        });
    });
}

/// Runs a check until it passes.
pub async fn passes(check: impl Into<Registration>) {
    let monitored = Monitored::start(check.into().thresholds(1, 1));
    monitored.run_until("a pass", CheckState::is_healthy).await;
    monitored.stop().await;
}

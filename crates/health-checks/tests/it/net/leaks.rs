//! Many runs against a real server leak nothing.

use health_checks::http::{CertificateCheck, HttpCheck};
use health_checks::net::{DnsCheck, TcpCheck};
use health_checks::tls::Tls;
use health_core::Registration;

use super::nginx;
use crate::authority::Authority;
use crate::harness::{alone, leaks_nothing};

const OK: &str = "location / { return 200 ok; }";

fn run(check: impl Into<Registration>) {
    crate::support::block_on(leaks_nothing(check));
}

#[test]
fn tcp() {
    alone("net::leaks::tcp", || {
        let server = nginx::plain(OK);
        run(TcpCheck::new(&format!("localhost:{}", server.port)));
    });
}

#[test]
fn http() {
    alone("net::leaks::http", || {
        let server = nginx::plain(OK);
        run(HttpCheck::new(&format!(
            "http://127.0.0.1:{}/",
            server.port
        )));
    });
}

#[test]
fn https() {
    alone("net::leaks::https", || {
        let authority = Authority::new();
        let server = nginx::secure(&authority.issue("localhost", 60), OK);
        let check = HttpCheck::new(&format!("https://localhost:{}/", server.port));
        run(check.tls(Tls::with_roots_pem(&authority.root).unwrap()));
    });
}

#[test]
fn certificate() {
    alone("net::leaks::certificate", || {
        let authority = Authority::new();
        let server = nginx::secure(&authority.issue("localhost", 60), OK);
        let check = CertificateCheck::new(&format!("localhost:{}", server.port));
        run(check.tls(Tls::with_roots_pem(&authority.root).unwrap()));
    });
}

#[test]
fn dns() {
    alone("net::leaks::dns", || {
        run(DnsCheck::new("localhost"));
    });
}

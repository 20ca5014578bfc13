//! Names with several addresses, resolved by a real name server. Some addresses do not answer.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, ToSocketAddrs};
use std::process::{Child, Command};

use health_checks::http::HttpCheck;
use health_checks::net::TcpCheck;
use health_core::{CheckExt, Registration};

use super::tcp::FullListener;
use super::{assert_healthy, assert_unhealthy, detail, run_once};
use crate::harness::{alone_with_network, result, until};
use crate::support::secs;

/// Names and their addresses. The resolver sorts them by their longest common prefix with the
/// source address 127.0.0.1 (RFC 6724, section 5, rule 9).
const ZONE: [&str; 5] = [
    "refused.x.test,127.0.0.2",
    "refused.x.test,127.9.9.9",
    "dropped.x.test,127.0.0.3",
    "dropped.x.test,127.9.9.9",
    "dead.x.test,127.0.0.2",
];

/// The name server of the zone, the only one that this process uses.
struct Zone(Child);

impl Zone {
    fn serve() -> Self {
        let child = Command::new("/usr/sbin/dnsmasq")
            .args(["--keep-in-foreground", "--log-facility=/dev/null"])
            .args(["--conf-file=/dev/null", "--pid-file="])
            // In a user namespace there is no other user.
            .args(["--user=root", "--group="])
            .args(["--no-resolv", "--no-hosts", "--local=/x.test/"])
            .args(["--listen-address=127.0.0.1", "--bind-interfaces"])
            .args(["--port=53", "--no-round-robin"])
            .args(ZONE.map(|name| format!("--host-record={name}")))
            .spawn();
        let zone = Self(child.unwrap_or_else(|error| {
            panic!(
                "cannot run dnsmasq ({error}); run `apt-get install --no-install-recommends \
                 dnsmasq-base`"
            )
        }));

        let directory = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("resolv.conf", "nameserver 127.0.0.1\n"),
            ("nsswitch.conf", "hosts: files dns\n"),
        ] {
            let own = directory.path().join(file);
            std::fs::write(&own, text).unwrap();
            let place = std::path::Path::new("/etc").join(file);
            if place.exists() {
                let bound = Command::new("mount")
                    .arg("--bind")
                    .args([&own, &place])
                    .status()
                    .unwrap();
                assert!(bound.success());
            }
        }

        until("the zone to be served", || {
            ("dead.x.test", 1).to_socket_addrs().is_ok()
        });
        zone
    }
}

impl Drop for Zone {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

const ALIVE: Ipv4Addr = Ipv4Addr::new(127, 9, 9, 9);

/// The first address of a name.
fn first(name: &str) -> SocketAddr {
    let mut addresses = (name, 1).to_socket_addrs().unwrap();
    addresses.next().unwrap()
}

/// Answers each request with `ok`. Returns the port.
fn server() -> u16 {
    use std::io::{Read, Write};
    let listener = TcpListener::bind((ALIVE, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();

    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut stream = stream;
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok");
        }
    });
    port
}

fn tcp(name: &str, port: u16) -> Registration {
    let check = TcpCheck::new(&format!("{name}:{port}"));
    check.into()
}

fn http(name: &str, port: u16) -> HttpCheck {
    HttpCheck::new(&format!("http://{name}:{port}/"))
}

#[test]
fn a_dead_first_address_does_not_hide_the_next() {
    alone_with_network(
        "net::zone::a_dead_first_address_does_not_hide_the_next",
        dead_first,
    );
}

#[tokio::main(flavor = "current_thread")]
async fn dead_first() {
    let _zone = Zone::serve();
    let port = server();
    let mut full = FullListener::at(Ipv4Addr::new(127, 0, 0, 3), port);
    full.fill();

    let alive = format!("{ALIVE}:{port}");
    for name in ["refused.x.test", "dropped.x.test"] {
        assert_ne!(first(name).ip(), ALIVE, "the dead address is first");
        // The addresses share the timeout, so it must not be too short.
        let run = |check: Registration| result(check.timeout(secs(4)));
        let (by_tcp, by_http) = tokio::join!(run(tcp(name, port)), run(http(name, port).into()));
        for state in [by_tcp, by_http] {
            assert_healthy(&state);
            assert_eq!(detail(&state, "remote_address"), alive, "{name}");
        }
    }

    let state = run_once(tcp("dead.x.test", port)).await;
    assert_unhealthy(&state, "127.0.0.2");
    let state = run_once(http("dead.x.test", port)).await;
    assert_unhealthy(&state, "Connection refused");
}

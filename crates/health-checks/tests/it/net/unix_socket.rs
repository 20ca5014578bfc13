//! Unix sockets that accept, and that do not.

use std::os::unix::net::{UnixDatagram, UnixListener};
use std::path::Path;

use health_checks::net::UnixSocketCheck;
use health_core::{CheckExt, Registration};
use socket2::{Domain, SockAddr, Socket, Type};
use tempfile::TempDir;

use super::{assert_healthy, assert_unhealthy, run_once};
use crate::harness::{Monitored, WAIT_LIMIT};

fn socket(path: &Path) -> Registration {
    UnixSocketCheck::new(path).unwrap().into()
}

#[tokio::test]
async fn only_a_socket_that_accepts_is_healthy() {
    let directory = TempDir::new().unwrap();
    let path = |name| directory.path().join(name);
    let _served = UnixListener::bind(path("served")).unwrap();
    drop(UnixListener::bind(path("stale")).unwrap());
    std::fs::write(path("file"), "").unwrap();
    let _datagrams = UnixDatagram::bind(path("datagrams")).unwrap();

    assert_healthy(&run_once(socket(&path("served"))).await);
    for (name, words) in [
        ("missing", "missing does not exist; start its server"),
        ("stale", "refuses connections"),
        ("file", "refuses connections"),
        ("file/x", "does not exist"),
        (
            "datagrams",
            "cannot be connected to; check that it is a stream socket",
        ),
    ] {
        assert_unhealthy(&run_once(socket(&path(name))).await, words);
    }
}

#[tokio::test]
async fn a_server_that_does_not_accept_is_unhealthy_until_it_does() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("x");
    let address = SockAddr::unix(&path).unwrap();
    let listening = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
    listening.bind(&address).unwrap();
    listening.listen(0).unwrap();
    let waiting = Socket::new(Domain::UNIX, Type::STREAM, None).unwrap();
    waiting.connect(&address).unwrap();

    let monitored = Monitored::start(socket(&path).timeout(WAIT_LIMIT));
    assert_unhealthy(&monitored.run_now().await, "full queue of connections");
    let (_accepted, _) = listening.accept().unwrap();
    assert_healthy(&monitored.run_now().await);
    monitored.stop().await;
}

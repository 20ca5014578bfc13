//! TCP ports that accept, refuse, and drop.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use health_checks::net::TcpCheck;
use health_core::{CheckExt, CheckState, Registration};
use socket2::{Domain, Socket, Type};

use super::{SHORT, assert_healthy, assert_unhealthy, detail, run_once};
use crate::harness::{Monitored, WAIT_LIMIT};

fn tcp(port: u16) -> Registration {
    TcpCheck::new(&format!("127.0.0.1:{port}")).into()
}

fn listener() -> (TcpListener, u16) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    (listener, port)
}

/// A listener with a full queue. It drops packets as a firewall does.
pub(crate) struct FullListener {
    listener: TcpListener,
    port: u16,
    waiting: Vec<Socket>,
}

impl FullListener {
    pub(crate) fn new() -> Self {
        Self::at(Ipv4Addr::LOCALHOST, 0)
    }

    pub(crate) fn at(ip: Ipv4Addr, port: u16) -> Self {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from((ip, port)).into()).unwrap();
        socket.listen(1).unwrap();
        let listener = TcpListener::from(socket);
        let port = listener.local_addr().unwrap().port();
        Self {
            listener,
            port,
            waiting: Vec::new(),
        }
    }

    pub(crate) fn fill(&mut self) {
        for _ in 0..4 {
            let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
            socket.set_nonblocking(true).unwrap();
            let address = self.listener.local_addr().unwrap();
            let _ = socket.connect(&address.into());
            self.waiting.push(socket);
        }
    }

    /// Accepts all connections from now on.
    pub(crate) fn drain(self) {
        std::thread::spawn(move || self.listener.incoming().for_each(drop));
    }
}

#[tokio::test]
async fn a_port_that_accepts_is_healthy() {
    let (_listener, port) = listener();
    let state = run_once(tcp(port)).await;
    assert_healthy(&state);
    assert_eq!(
        state.message(),
        format!("127.0.0.1:{port} accepts connections")
    );
    assert_eq!(
        detail(&state, "remote_address"),
        format!("127.0.0.1:{port}")
    );
    assert!(detail(&state, "latency_ms").is_f64());
}

/// Otherwise the server would log each check as a failed login.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_server_does_not_notice_port_checks() {
    const PROBES: usize = 50;
    let (listener, port) = listener();
    for _ in 0..PROBES {
        assert_healthy(&run_once(tcp(port)).await);
    }
    listener.set_nonblocking(true).unwrap();
    let accepted = std::iter::from_fn(|| listener.accept().ok()).count();
    // Usually none. A few are accepted if the machine is busy for 200 ms.
    assert!(accepted < PROBES / 10, "{accepted}");
}

#[tokio::test]
async fn a_name_is_resolved() {
    let (_listener, port) = listener();
    assert_healthy(&run_once(TcpCheck::new(&format!("localhost:{port}"))).await);
    let state = run_once(TcpCheck::new("no-such-host.invalid:80")).await;
    assert_unhealthy(&state, "lookup");
}

#[tokio::test]
async fn a_port_that_drops_packets_times_out_and_recovers() {
    let mut full = FullListener::new();
    let monitored = Monitored::start(tcp(full.port).timeout(SHORT));
    full.fill();
    let state = monitored
        .run_until("a timeout", |state| state.message().contains("timed out"))
        .await;
    assert_eq!(state.cause(), health_core::model::Cause::Timeout);
    full.drain();
    monitored
        .run_until("recovery", CheckState::is_healthy)
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_server_that_is_killed_and_restarted() {
    let mut server = super::nginx::plain("");
    let monitored = Monitored::start(tcp(server.port).timeout(WAIT_LIMIT));
    assert_healthy(&monitored.run_now().await);
    server.kill();
    let state = monitored.run_now().await;
    assert_unhealthy(&state, "Connection refused");
    assert_eq!(state.message().matches("127.0.0.1").count(), 1, "{state:?}");
    server.restart();
    assert_healthy(&monitored.run_now().await);
    monitored.stop().await;
}

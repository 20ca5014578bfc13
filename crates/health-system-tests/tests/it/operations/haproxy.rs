//! HAProxy in front of two nodes, and in front of a service that does not respond.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use health_testkit::harness::WAIT_LIMIT;
use health_testkit::proxy::Proxy as Link;

use super::file::File;
use super::mute::Mute;
use super::pair::{Pair, answering, host, only, port};
use super::program::{Program, free_address, get, run};
use crate::process::{Directory, Node};

/// A running HAProxy.
pub(super) struct Proxy {
    program: Program,
    pub(super) front: String,
    socket: PathBuf,
}

impl Proxy {
    /// Starts HAProxy with the documented file and these servers.
    pub(super) fn start(directory: &Directory, servers: [&str; 2]) -> Self {
        Self::start_with(File::read("haproxy.cfg"), directory, servers)
    }

    /// The same with a changed file.
    pub(super) fn start_with(file: File, directory: &Directory, servers: [&str; 2]) -> Self {
        let (front, socket) = (free_address(), directory.path("admin.sock"));
        let file = file
            .with("127.0.0.1:8000", &front)
            .with("127.0.0.1:8080", servers[0])
            .with("127.0.0.1:8081", servers[1])
            .with("/run/haproxy/admin.sock", &socket.display().to_string())
            .with("inter 500ms", "inter 100ms");
        let path = file.put(directory);
        let (good, output) = run("haproxy", &["-c", "-f", &path], "");
        assert!(good, "{output}");
        assert!(!output.contains("WARNING"), "{output}");
        // Only root can change the user.
        let path = file
            .with("    user haproxy\n    group haproxy\n", "")
            .put(directory);
        let program = Program::start(directory, "haproxy", &["-db", "-f", &path]);
        Self {
            program,
            front,
            socket,
        }
    }

    /// Waits until a server has this status, and its last probe this code.
    fn wait(&mut self, name: &str, status: &str, code: &str) {
        self.wait_in("nodes", name, status, code);
    }

    fn wait_in(&mut self, backend: &str, name: &str, status: &str, code: &str) {
        let name = &format!("{backend},{name}");
        let socket = &self.socket;
        let what = format!("{name} is {status}");
        self.program.wait(&what, || {
            server(socket, name) == Some((status.to_owned(), code.to_owned()))
        });
    }
}

/// The status of a server in HAProxy, and the code of its last probe.
fn server(socket: &Path, name: &str) -> Option<(String, String)> {
    let mut stream = UnixStream::connect(socket).ok()?;
    stream.write_all(b"show stat\n").ok()?;
    let mut table = String::new();
    stream.read_to_string(&mut table).ok()?;
    let column = |name: &str| {
        table
            .lines()
            .next()?
            .split(',')
            .position(|title| title == name)
    };
    let (status, code) = (column("status")?, column("check_code")?);
    let line = table
        .lines()
        .find(|line| line.starts_with(&format!("{name},")))?;
    let cells: Vec<_> = line.split(',').collect();
    Some((cells[status].to_owned(), cells[code].to_owned()))
}

#[test]
fn haproxy_removes_an_unready_node_until_it_recovers() {
    let pair = Pair::start("haproxy");
    let mut haproxy = Proxy::start(&pair.directory, [&pair.a, &pair.b].map(host));
    haproxy.wait("node-1", "UP", "200");
    haproxy.wait("node-2", "UP", "200");
    assert_eq!(answering(&haproxy.front), only(&["a", "b"]));

    pair.directory.remove("db-a");
    haproxy.wait("node-1", "DOWN", "503");
    assert_eq!(answering(&haproxy.front), only(&["b"]));

    // A degraded node still gets requests.
    pair.directory.remove("cache-b");
    pair.b
        .wait_until("/health", |_, body| body.contains(r#""status":"degraded""#));
    assert_eq!(answering(&haproxy.front), only(&["b"]));

    pair.directory.write("db-a");
    haproxy.wait("node-1", "UP", "200");
    assert_eq!(answering(&haproxy.front), only(&["a", "b"]));
}

#[test]
fn without_a_ready_node_only_unhealthy_ones_get_requests() {
    let directory = Directory::new("haproxy-last-resort");
    let start = |id: &str| {
        directory.write(&format!("db-{id}"));
        let check = directory.check(&format!("db-{id}"), ":critical");
        let maintenance = directory.path(&format!("maintenance-{id}"));
        let maintenance = maintenance.to_str().unwrap();
        let flags = format!(
            "--listen 127.0.0.1:0 --node-id {id} --interval 50ms --without-own-checks \
             --drain-delay 1h --deadline 2h"
        );
        let mut flags: Vec<_> = flags.split(' ').collect();
        flags.extend(["--file-check", &check, "--maintenance-file", maintenance]);
        let node = Node::start_as(&flags);
        node.wait_until("/ready", |code, _| code == 200);
        node
    };
    let (a, b) = (start("a"), start("b"));
    let mut haproxy = Proxy::start(&directory, [&a, &b].map(host));
    // Every node serves `/live`, so only HAProxy can fail it.
    let url = format!("http://{}/live", haproxy.front);

    directory.remove("db-a");
    directory.remove("db-b");
    for node in ["node-1", "node-2"] {
        haproxy.wait(node, "DOWN", "503");
        haproxy.wait_in("last-resort", node, "UP", "503");
    }
    assert_eq!(get(&url).0, 200);

    // HAProxy records no code for a response with the wrong body.
    directory.write("maintenance-a");
    haproxy.wait_in("last-resort", "node-1", "DOWN", "");
    assert_eq!(get(&url).0, 200);

    b.signal("TERM");
    haproxy.wait_in("last-resort", "node-2", "DOWN", "");
    assert_eq!(get(&url).0, 503);
}

#[test]
fn nodes_that_are_all_too_busy_for_the_check_still_get_requests() {
    let node = Node::start(&["--without-own-checks"]);
    let (link, slow_port) = Link::start(port(&node).parse().unwrap(), Duration::ZERO);
    link.delay_responses(Duration::from_millis(500));
    let busy = format!("127.0.0.1:{slow_port}");
    let directory = Directory::new("haproxy-busy");
    let file = File::read("haproxy.cfg").with("timeout check 2s", "timeout check 100ms");
    let mut haproxy = Proxy::start_with(file, &directory, [&busy, &busy]);

    for node in ["node-1", "node-2"] {
        haproxy.wait(node, "DOWN", "");
        haproxy.wait_in("last-resort", node, "UP", "200");
    }
    assert_eq!(get(&format!("http://{}/live", haproxy.front)).0, 200);
}

#[test]
fn the_default_method_of_haproxy_sees_a_node_up_and_then_draining() {
    let flags = [
        "--listen",
        "127.0.0.1:0",
        "--drain-delay",
        "1h",
        "--deadline",
        "2h",
    ];
    let node = Node::start_as(&[&flags[..], &["--without-own-checks"]].concat());
    let file = File::read("haproxy.cfg")
        .with("option httpchk", "option httpchk /readyz")
        .with("http-check send", "# http-check send");
    let directory = Directory::new("haproxy-options");
    let mut haproxy = Proxy::start_with(file, &directory, [host(&node); 2]);
    haproxy.wait("node-1", "UP", "200");
    node.signal("TERM");
    haproxy.wait("node-1", "DOWN", "503");
}

#[test]
fn haproxy_does_not_repeat_requests_that_are_not_idempotent() {
    let pair = Pair::start("haproxy-mute");
    let service = Mute::start();
    // The service has its own port.
    let servers = [&pair.a, &pair.b].map(|node| format!("{} port {}", service.address, port(node)));
    let mut haproxy = Proxy::start(&pair.directory, [&servers[0], &servers[1]]);
    haproxy.wait("node-1", "UP", "200");
    haproxy.wait("node-2", "UP", "200");
    let url = format!("http://{}/orders", haproxy.front);
    assert_eq!(get(&url).0, 502);
    let tries = service.take();
    assert!(tries > 1, "{tries}");

    let code = [
        "-sS",
        "-o",
        "/dev/null",
        "-w",
        "%{http_code}",
        "-X",
        "POST",
        &url,
    ];
    assert_eq!(run("curl", &code, ""), (true, "502".to_owned()));
    assert_eq!(service.take(), 1);

    // The probes go to the node.
    pair.directory.remove("db-a");
    haproxy.wait("node-1", "DOWN", "503");
}

#[test]
fn an_idle_connection_outlasts_the_limit_for_an_incomplete_request() {
    const REQUEST: &[u8] = b"HEAD /live HTTP/1.1\r\nHost: node\r\n\r\n";
    let node = Node::start(&["--without-own-checks"]);
    let directory = Directory::new("haproxy-idle");
    let file = File::read("haproxy.cfg").with("http-request 10s", "http-request 1s");
    let mut haproxy = Proxy::start_with(file, &directory, [host(&node); 2]);
    haproxy.wait("node-1", "UP", "200");
    let send = |bytes: &[u8]| {
        let mut stream = TcpStream::connect(&haproxy.front).unwrap();
        stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
        stream.write_all(bytes).unwrap();
        stream
    };
    let read_head = |stream: &TcpStream| -> Vec<_> {
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        lines.take_while(|line| !line.is_empty()).collect()
    };

    let mut idle = send(REQUEST);
    assert_eq!(read_head(&idle)[0], "HTTP/1.1 200 OK");
    for _ in 0..2 {
        let incomplete = send(b"GET /");
        assert!(read_head(&incomplete)[0].starts_with("HTTP/1.1 408"));
    }

    idle.write_all(REQUEST).unwrap();
    assert_eq!(read_head(&idle).first().unwrap(), "HTTP/1.1 200 OK");
}

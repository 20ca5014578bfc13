//! Deploys a chat service, which is built from the samples of the guides, behind each proxy.
#![allow(clippy::disallowed_methods, reason = "each client has a thread")]

use std::any::Any;
use std::io::Read as _;
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use axum::extract::ws::close_code::RESTART;
use axum::extract::{ConnectInfo, WebSocketUpgrade};
use axum::{Router, routing};
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::proxy::Proxy as Link;
use tokio_tungstenite::tungstenite::{self, Error, Message};

use super::file::File;
use super::program::{free_address, get};
use super::{haproxy, nginx};
use crate::examples::Example;
use crate::process::{Directory, binary, ended, signal, until};

const HANDLERS: [&str; 2] = ["/ws", "/ws/two-tasks"];
const CLIENTS: usize = 8;
const DELAY: Duration = Duration::from_millis(40);
const PAUSE_BETWEEN_MESSAGES: Duration = Duration::from_millis(10);

type Socket = tungstenite::WebSocket<TcpStream>;
/// Starts a proxy in front of two nodes. Returns what keeps it running, and its address.
type StartProxy = fn(File, &Directory, [&str; 2]) -> (Box<dyn Any>, String);

fn start_haproxy(file: File, directory: &Directory, nodes: [&str; 2]) -> (Box<dyn Any>, String) {
    let proxy = haproxy::Proxy::start_with(file, directory, nodes);
    let front = proxy.front.clone();
    (Box::new(proxy), front)
}

fn start_nginx(file: File, directory: &Directory, nodes: [&str; 2]) -> (Box<dyn Any>, String) {
    let (proxy, front) = nginx::start_with(file, directory, nodes);
    (Box::new(proxy), front)
}

#[test]
fn a_chat_loses_no_message_in_a_deployment_behind_haproxy() {
    deploy("haproxy.cfg", start_haproxy);
}

#[test]
fn a_chat_loses_no_message_in_a_deployment_behind_nginx() {
    deploy("nginx.conf", start_nginx);
}

/// Restarts both replicas in turn, while clients keep sending.
fn deploy(file: &'static str, start_proxy: StartProxy) {
    let directory = Directory::new(&format!("chat-{file}"));
    let addresses = [free_address(), free_address()];
    let nodes = addresses.each_ref().map(String::as_str);
    let replicas = nodes.map(start_replica);
    let (_proxy, front) = start_proxy(File::read(file), &directory, nodes);
    for replica in &replicas {
        wait_for_traffic(&front, replica);
    }

    let (link, port) = Link::start(
        front.rsplit_once(':').unwrap().1.parse().unwrap(),
        Duration::ZERO,
    );
    link.delay_responses(DELAY);
    let clients = Clients {
        address: format!("127.0.0.1:{port}"),
        connected: AtomicUsize::new(0),
        is_over: AtomicBool::new(false),
    };
    let mut streams = [open_events(&front), open_events(&front)];
    let _pushing = nodes.map(|node| connect(node, "/ws/pushing"));

    let mut stored = Vec::new();
    let mut successors = Vec::new();
    let histories: Vec<_> = thread::scope(|scope| {
        let _end = EndOnDrop(&clients.is_over);
        let clients = &clients;
        let run = |number| scope.spawn(move || clients.run(number));
        let threads: Vec<_> = (0..CLIENTS).map(run).collect();
        for (replica, address) in replicas.into_iter().zip(nodes) {
            until("all clients", || clients.connected.load(SeqCst) == CLIENTS);
            stored.extend(stop(replica));
            let successor = start_replica(address);
            wait_for_traffic(&front, &successor);
            successors.push(successor);
        }

        clients.is_over.store(true, SeqCst);
        let histories = threads.into_iter().map(|thread| thread.join().unwrap());
        histories.collect()
    });
    stored.extend(successors.into_iter().flat_map(stop));

    for history in &histories {
        // How often a client is told to reconnect depends on timing. It may move to the replica
        // that is restarted second, or reach the stopping one again on a connection that the proxy
        // keeps.
        let mut codes = history.close_codes.clone();
        codes.dedup();
        assert_eq!(codes, [Some(RESTART)]);
    }
    let mut sent: Vec<_> = histories
        .into_iter()
        .flat_map(|history| history.sent)
        .collect();
    sent.sort_unstable();
    stored.sort_unstable();
    assert!(
        sent == stored,
        "sent {}, stored {}",
        sent.len(),
        stored.len()
    );
    for curl in &mut streams {
        assert!(ended(curl).success(), "an event stream was cut off");
    }
}

fn start_replica(address: &str) -> Example {
    let replica = Example::start(Command::new(binary("chat")).env("ADDRESS", address));
    until("the port", || TcpStream::connect(address).is_ok());
    replica
}

fn wait_for_traffic(front: &str, replica: &Example) {
    let url = format!("http://{front}/process");
    let process = replica.child.id().to_string();
    until("traffic for a replica", || get(&url).1 == process);
}

/// Stops a replica, which must exit with 0. Returns the messages that it has stored.
fn stop(replica: Example) -> Vec<String> {
    signal(&replica.child, "TERM");
    stored_by(replica)
}

fn stored_by(mut replica: Example) -> Vec<String> {
    let status = ended(&mut replica.child);
    let output = replica.output();
    let (stored, log): (Vec<_>, Vec<_>) =
        output.lines().partition(|line| line.starts_with("stored "));
    assert_eq!(status.code(), Some(0), "{}", log.join("\n"));
    stored
        .iter()
        .map(|line| line["stored ".len()..].to_owned())
        .collect()
}

fn open_events(front: &str) -> Child {
    let mut curl = Command::new("curl");
    curl.args(["-sfN", &format!("http://{front}/events")]);
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    curl.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    curl
}

fn connect(address: &str, path: &str) -> Socket {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_nodelay(true).unwrap();
    stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
    let (socket, _) = tungstenite::client(format!("ws://{address}{path}"), stream).unwrap();
    socket
}

/// Ends the clients even if the test fails.
struct EndOnDrop<'a>(&'a AtomicBool);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

struct Clients {
    address: String,
    connected: AtomicUsize,
    is_over: AtomicBool,
}

#[derive(Default)]
struct History {
    sent: Vec<String>,
    /// How the server has ended each connection; `None` without a close frame.
    close_codes: Vec<Option<u16>>,
}

impl Clients {
    /// Keeps sending. It never sends a message again, and reconnects when its socket ends.
    fn run(&self, number: usize) -> History {
        let mut history = History::default();
        while !self.is_over.load(SeqCst) {
            // The proxies alternate between the replicas, so each gets both kinds of socket.
            let mut socket = connect(&self.address, HANDLERS[number / 2 % 2]);
            self.connected.fetch_add(1, SeqCst);
            self.send(number, &mut socket, &mut history);
            self.connected.fetch_sub(1, SeqCst);

            // This sends the client's close frame, and waits for the end of the connection.
            socket.get_ref().set_nonblocking(false).unwrap();
            let _ = socket.close(None);
            while socket.read().is_ok() {}
        }
        history
    }

    fn send(&self, number: usize, socket: &mut Socket, history: &mut History) {
        socket.get_ref().set_nonblocking(true).unwrap();
        while !self.is_over.load(SeqCst) {
            match socket.read() {
                Ok(Message::Close(frame)) => {
                    return history
                        .close_codes
                        .push(frame.map(|frame| frame.code.into()));
                }
                Ok(_) => {}
                Err(Error::Io(error)) if error.kind() == std::io::ErrorKind::WouldBlock => {
                    let text = format!("{number}-{}", history.sent.len());
                    let _ = socket.send(Message::text(&text));
                    history.sent.push(text);
                    thread::sleep(PAUSE_BETWEEN_MESSAGES);
                }
                Err(_) => return history.close_codes.push(None),
            }
        }
    }
}

#[test]
fn a_socket_finishes_slow_messages_and_does_not_wait_for_a_silent_client() {
    let address = free_address();
    let replica = start_replica(&address);
    let mut sockets = HANDLERS.map(|path| connect(&address, path));
    let _silent = HANDLERS.map(|path| connect(&address, path));

    // The stop begins during the first message, and the second outlasts the wait for the client.
    for socket in &mut sockets {
        for _ in 0..2 {
            socket.send(Message::text("slow")).unwrap();
        }
    }
    signal(&replica.child, "TERM");

    // These do not fit into one read, so the socket must wait for the client again.
    let large = "x".repeat(100_000);
    thread::scope(|scope| {
        for socket in &mut sockets {
            scope.spawn(|| {
                for _ in 0..8 {
                    socket.send(Message::text(&large)).unwrap();
                }
            });
        }
    });

    let stored = stored_by(replica);
    let count = |text: &str| stored.iter().filter(|stored| *stored == text).count();
    assert_eq!((count("slow"), count(&large)), (4, 16));
}

#[test]
fn a_quiet_socket_outlasts_the_timeout_of_a_request_behind_both_proxies() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let listener = runtime
        .block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))
        .unwrap();
    let node = listener.local_addr().unwrap().to_string();
    let echo = async |upgrade: WebSocketUpgrade| {
        upgrade.on_upgrade(async |mut socket| {
            while let Some(Ok(message)) = socket.recv().await {
                let _ = socket.send(message).await;
            }
        })
    };
    let peer = async |ConnectInfo(peer): ConnectInfo<std::net::SocketAddr>| peer.to_string();
    let app = Router::new()
        .route("/ws", routing::get(echo))
        .route("/hang", routing::get(std::future::pending::<()>))
        .fallback(peer)
        .into_make_service_with_connect_info::<std::net::SocketAddr>();
    runtime.spawn(axum::serve(listener, app).into_future());

    let haproxy = File::read("haproxy.cfg")
        .with("timeout client 30s", "timeout client 1s")
        .with("timeout server 30s", "timeout server 1s");
    let nginx = File::read("nginx.conf")
        .with("proxy_read_timeout 30s", "proxy_read_timeout 1s")
        .with("max_fails=2", "max_fails=0");
    for (name, file, start_proxy, timeout_status) in [
        ("haproxy", haproxy, start_haproxy as StartProxy, 504),
        ("nginx", nginx, start_nginx, 503),
    ] {
        let directory = Directory::new(&format!("quiet-{name}"));
        let (_proxy, front) = start_proxy(file, &directory, [&node, &node]);
        let url = format!("http://{front}/");
        until("the proxy", || get(&url).0 == 200);

        let mut socket = connect(&front, "/ws");
        for _ in 0..2 {
            assert_eq!(get(&format!("{url}hang")).0, timeout_status, "{name}");
        }
        socket.send(Message::text("hello")).unwrap();
        assert_eq!(socket.read().unwrap(), Message::text("hello"), "{name}");

        // Plain requests still share their connections to the node.
        let (_, peers) = super::program::run("curl", &["-sw", "\n", &url, &url], "");
        let (first, second) = peers.split_once('\n').unwrap();
        assert!(name == "haproxy" || first == second.trim(), "{peers}");
    }
}

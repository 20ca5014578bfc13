//! Runs the README's program or its twin, sends it requests, and probes it as a load balancer does.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use health_testkit::cgroup::Cgroup;
use health_testkit::harness::{WAIT_LIMIT, until_closed};
use health_testkit::postgres;
use health_testkit::server::{Server, free_port};

use crate::examples::Example;
use crate::process::{binary, signal, until};

/// The last word of a complete response.
const DONE: &str = "done";
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// The response to each probe; `None` for one without a response.
type Probes = Vec<Option<ProbeResponse>>;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ProbeResponse {
    Ready,
    /// The probe fails, and no shutdown has begun.
    Unready,
    Stopping,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Setup {
    Toolkit,
    ByHand,
}

pub(super) struct Launcher {
    pub(super) setup: Setup,
    /// The database of the scenarios that leave it alone.
    pub(super) database_port: u16,
}

impl Launcher {
    /// Starts the service, and waits until it is ready.
    pub(super) fn start(&self) -> Service {
        self.spawn(None, None).ready()
    }

    /// The same, with an optional part of the program.
    pub(super) fn start_with(&self, part: &str) -> Service {
        self.spawn(Some(part), None).ready()
    }

    /// The same, with a separate database.
    pub(super) fn start_on(&self, database: Server) -> Service {
        self.spawn(None, Some(database)).ready()
    }

    /// Starts the service, and waits only for its port.
    pub(super) fn spawn(&self, part: Option<&str>, database: Option<Server>) -> Service {
        let address = format!("127.0.0.1:{}", free_port());
        let database_port = database.as_ref().map_or(self.database_port, |own| own.port);
        let example = Example::start(
            // The tests may have been started by `nohup`, which ignores SIGHUP.
            Command::new("env")
                .arg("--default-signal=HUP")
                .arg(binary("readme"))
                .env("ADDRESS", &address)
                .env("DATABASE_URL", postgres::address("app", database_port))
                // As in a container with at most one core.
                .env("TOKIO_WORKER_THREADS", "1")
                // While all rows start at once, a panic's backtrace can block that thread for
                // seconds.
                .env("RUST_BACKTRACE", "0")
                .envs(part.map(|part| ("PART", part)))
                .envs((self.setup == Setup::ByHand).then_some(("BY_HAND", "1"))),
        );
        until("the port", || TcpStream::connect(&address).is_ok());
        Service {
            example,
            address,
            setup: self.setup,
            prober: None,
            database,
            cgroup: None,
            clients: Vec::new(),
        }
    }
}

pub(super) struct Service {
    example: Example,
    address: String,
    setup: Setup,
    /// Dropping the sender stops the probes.
    prober: Option<(Sender<()>, JoinHandle<Probes>)>,
    pub(super) database: Option<Server>,
    cgroup: Option<Cgroup>,
    /// These clients stay connected until the end.
    pub(super) clients: Vec<TcpStream>,
}

impl Service {
    pub(super) fn ready(self) -> Self {
        until("readiness", || self.is_ready());
        self.with_probes()
    }

    fn is_ready(&self) -> bool {
        probe(&self.address) == Some(ProbeResponse::Ready)
    }

    /// Waits until our service fails its readiness because it is stopping, or until the twin has
    /// closed its port. Plain axum can drop one connection and still answer the next.
    pub(super) fn wait_until_stopping(&self) {
        match self.setup {
            Setup::Toolkit => until("the shutdown", || {
                probe(&self.address) == Some(ProbeResponse::Stopping)
            }),
            Setup::ByHand => until_closed(self.address.parse().unwrap()),
        }
    }

    /// Probes our service from now on.
    pub(super) fn with_probes(mut self) -> Self {
        if self.setup == Setup::ByHand {
            return self;
        }
        let mut probes = vec![probe(&self.address)];
        let (stop, stopped) = mpsc::channel();
        let address = self.address.clone();
        let thread = thread::Builder::new().spawn(move || {
            while stopped.recv_timeout(PROBE_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                probes.push(probe(&address));
            }
            probes.dedup();
            probes
        });
        self.prober = Some((stop, thread.unwrap()));
        self
    }

    /// Moves the process into a new cgroup with `limit`. Returns `None` if that is not permitted.
    pub(super) fn limit(mut self, cgroup: fn(u32) -> Cgroup, limit: u64) -> Option<Self> {
        let id = self.example.child.id();
        let cgroup = Some(cgroup(id)).filter(|cgroup| cgroup.create(limit))?;
        std::fs::write(cgroup.processes(), id.to_string()).unwrap();
        self.cgroup = Some(cgroup);
        Some(self)
    }

    pub(super) fn signal(&self, name: &str) {
        signal(&self.example.child, name);
    }

    pub(super) fn output(&self) -> String {
        self.example.output()
    }

    /// Waits until our service has logged `words`.
    pub(super) fn assert_toolkit_logs(&self, words: &str) {
        if self.setup == Setup::Toolkit {
            self.example.wait_for(words);
        }
    }

    /// Waits until `/health` of our service has this status.
    pub(super) fn assert_toolkit_is(&self, status: &str) {
        if self.setup == Setup::Toolkit {
            let body = format!(r#"{{"status":"{status}"}}"#);
            until(&body, || receive(self.open("GET /health")).contains(&body));
        }
    }

    /// Sends a request such as `GET /`, and waits until the response begins.
    pub(super) fn open(&self, request: &str) -> TcpStream {
        let stream = send(&self.address, request).unwrap();
        stream.peek(&mut [0]).unwrap();
        stream
    }

    /// Sends `text` from a client that stays connected.
    pub(super) fn stall(&mut self, text: &str) {
        let mut stream = connect(&self.address).unwrap();
        stream.write_all(text.as_bytes()).unwrap();
        self.clients.push(stream);
    }

    /// Sends a request, and returns whether the response is complete.
    pub(super) fn request(&self, request: &str) -> bool {
        send(&self.address, request).is_some_and(is_complete)
    }

    /// Lets several clients each send `rounds` requests on one connection. Returns the number of
    /// complete responses.
    pub(super) fn load(&self, request: &str, clients: usize, rounds: usize) -> usize {
        let address = &self.address;
        let client = || {
            let mut stream = BufReader::new(connect(address).unwrap());
            let bodies = (0..rounds).map_while(|_| exchange(&mut stream, request));
            bodies.filter(|body| body == DONE.as_bytes()).count()
        };
        thread::scope(|scope| {
            let all: Vec<_> = (0..clients).map(|_| scope.spawn(client)).collect();
            all.into_iter().map(|client| client.join().unwrap()).sum()
        })
    }

    /// Returns the exit code, or `None` if the process still runs after a minute.
    pub(super) fn wait_for_exit(&mut self) -> Option<i32> {
        for _ in 0..WAIT_LIMIT.as_secs() {
            if let Some(status) = self.example.child.try_wait().unwrap() {
                return Some(status.code().unwrap_or_else(|| panic!("{status}")));
            }
            thread::sleep(Duration::from_secs(1));
        }
        None
    }

    /// Kills the process. Returns the first result of the probes, and each change.
    pub(super) fn end(self) -> Probes {
        let probes = self.prober.map(|(stop, prober)| {
            drop(stop);
            prober.join().unwrap()
        });
        drop(self.example);
        if let Some(cgroup) = self.cgroup {
            cgroup.remove();
        }
        if let Some(database) = self.database {
            postgres::end(database);
        }
        probes.unwrap_or_default()
    }
}

/// Returns `None` if the port is closed.
fn connect(address: &str) -> Option<TcpStream> {
    let stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(WAIT_LIMIT)).unwrap();
    Some(stream)
}

/// Sends a request on a connection that stays open, and returns the body of the response.
fn exchange(stream: &mut BufReader<TcpStream>, request: &str) -> Option<Vec<u8>> {
    let request = format!("{request} HTTP/1.1\r\nhost: shop\r\n\r\n");
    stream.get_mut().write_all(request.as_bytes()).ok()?;
    let lines = stream.lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head
        .iter()
        .find_map(|line| line.strip_prefix("content-length: "))?;
    let mut body = vec![0; length.parse().unwrap()];
    stream.read_exact(&mut body).ok()?;
    Some(body)
}

/// Sends a request on a new connection, which the server closes after the response.
fn send(address: &str, request: &str) -> Option<TcpStream> {
    let mut stream = connect(address)?;
    let request = format!("{request} HTTP/1.1\r\nhost: shop\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    Some(stream)
}

/// What arrives until the connection ends or fails.
fn receive(mut stream: TcpStream) -> String {
    let mut response = Vec::new();
    let _ = stream.read_to_end(&mut response);
    String::from_utf8(response).unwrap()
}

/// Reads a response, and returns whether it is complete.
pub(super) fn is_complete(stream: TcpStream) -> bool {
    receive(stream).contains(DONE)
}

/// Probes readiness. Returns `None` without a response.
fn probe(address: &str) -> Option<ProbeResponse> {
    let response = receive(send(address, "GET /readyz")?);
    if response.is_empty() {
        None
    } else if response.starts_with("HTTP/1.1 200") {
        Some(ProbeResponse::Ready)
    } else if response.contains(r#""status":"stopping""#) {
        Some(ProbeResponse::Stopping)
    } else {
        Some(ProbeResponse::Unready)
    }
}

//! Runs an example as a child process, which is killed when it is dropped. Every wait is for a
//! condition, with a timeout.
#![allow(
    clippy::disallowed_methods,
    reason = "a test that waits needs a timeout"
)]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};

pub(crate) use health_testkit::harness::until;
use health_testkit::server::Server;
pub(crate) use health_testkit::server::signal;
pub(crate) use health_testkit::target::example as binary;

/// Long enough for the slowest machine; only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The time between two evaluations of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs a node that is expected to end by itself.
pub(crate) fn output(arguments: &[&str]) -> Output {
    let child = Command::new(binary("node"))
        .args(arguments)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    child.wait_with_output().unwrap()
}

/// A running node, or another example that prints its address in its first line.
pub(crate) struct Node {
    child: Child,
    stdout: BufReader<ChildStdout>,
    /// The address that it printed.
    pub(crate) address: String,
}

impl Node {
    /// Starts a node on a free port without a drain delay, and waits for its first line.
    pub(crate) fn start(arguments: &[&str]) -> Self {
        let mut all = vec!["--listen", "127.0.0.1:0", "--drain-delay", "0"];
        all.extend(arguments);
        Self::start_as(&all)
    }

    /// The same without default arguments.
    pub(crate) fn start_as(arguments: &[&str]) -> Self {
        Self::start_example("node", arguments)
    }

    /// Starts an example, and waits for its first line.
    pub(crate) fn start_example(name: &str, arguments: &[&str]) -> Self {
        Self::start_by(Command::new(binary(name)).args(arguments))
    }

    /// Starts a command that runs an example, and waits for its first line.
    pub(crate) fn start_by(command: &mut Command) -> Self {
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        let address = line.trim_end().strip_prefix("listening on ");
        let address = address.unwrap_or_else(|| panic!("no address in {line:?}"));
        Self {
            child,
            stdout,
            address: address.to_owned(),
        }
    }

    /// The status code and the body of one GET.
    pub(crate) fn get(&self, path: &str) -> (u16, String) {
        let address = self.address.strip_prefix("http://").unwrap();
        exchange(TcpStream::connect(address).unwrap(), path)
    }

    /// Waits until `path` responds with `code`, and returns the body.
    pub(crate) fn wait_for(&self, path: &str, code: u16) -> String {
        self.wait_until(path, |got, _| got == code)
    }

    /// Waits until the response of `path` is as expected, and returns the body.
    pub(crate) fn wait_until(&self, path: &str, expected: impl Fn(u16, &str) -> bool) -> String {
        let mut last = (0, String::new());
        until(path, || {
            last = self.get(path);
            expected(last.0, &last.1)
        });
        last.1
    }

    /// Reads its output up to the first line that contains `words`, and returns that part.
    pub(crate) fn wait_for_output(&mut self, words: &str) -> String {
        let mut output = String::new();
        while !output.contains(words) {
            let length = self.stdout.read_line(&mut output).unwrap();
            assert!(length > 0, "no `{words}` in this output:\n{output}");
        }
        output
    }

    pub(crate) fn signal(&self, name: &str) {
        signal(&self.child, name);
    }

    /// Waits for its end. Returns the exit status, and the rest of its output.
    pub(crate) fn end(mut self) -> (ExitStatus, String) {
        let status = ended(&mut self.child);
        let mut rest = String::new();
        self.stdout.read_to_string(&mut rest).unwrap();
        (status, rest)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Waits until a process has ended. Kills it after the timeout, so that its output ends.
pub(crate) fn ended(child: &mut Child) -> ExitStatus {
    let begin = Instant::now();
    loop {
        if let Some(status) = child.try_wait().unwrap() {
            return status;
        }
        if begin.elapsed() > TIMEOUT {
            child.kill().unwrap();
            panic!("timed out waiting for its end");
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// The status code and the body of one GET.
pub(crate) fn get(server: &Server, path: &str) -> (u16, String) {
    exchange(
        TcpStream::connect(("127.0.0.1", server.port)).unwrap(),
        path,
    )
}

/// Sends one GET, and reads to the end of the connection.
pub(crate) fn exchange(stream: impl Read + Write, path: &str) -> (u16, String) {
    exchange_with(stream, path, "")
}

/// The same with further headers, each of which ends in `\r\n`.
pub(crate) fn exchange_with(
    mut stream: impl Read + Write,
    path: &str,
    headers: &str,
) -> (u16, String) {
    let request =
        format!("GET {path} HTTP/1.1\r\nhost: node\r\n{headers}connection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let code = head.split(' ').nth(1).unwrap().parse().unwrap();
    (code, body.to_owned())
}

/// Reads from a connection until `words` have arrived.
pub(crate) fn read_until(stream: &mut TcpStream, words: &[u8]) {
    let mut received = Vec::<u8>::new();
    while !received.windows(words.len()).any(|window| window == words) {
        received.drain(..received.len().saturating_sub(words.len()));
        let mut chunk = [0; 4_096];
        let length = stream.read(&mut chunk).unwrap();
        assert!(length > 0, "the connection has ended");
        received.extend(&chunk[..length]);
    }
}

/// A temporary directory.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new(name: &str) -> Self {
        let name = format!("health-node-{}-{name}", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.0.join(file)
    }

    pub(crate) fn write(&self, file: &str) {
        std::fs::write(self.path(file), "").unwrap();
    }

    pub(crate) fn remove(&self, file: &str) {
        std::fs::remove_file(self.path(file)).unwrap();
    }

    /// The value of `--file-check` for a file in the directory.
    pub(crate) fn check(&self, name: &str, options: &str) -> String {
        format!("{name}={}{options}", self.path(name).display())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

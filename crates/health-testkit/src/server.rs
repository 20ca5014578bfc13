//! Starts a real server as a child process on a free port; kills, suspends and restarts it.

use std::fs::File;
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Mutex;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::TempDir;
use tokio::net::TcpSocket;

pub use crate::assertions::PASSWORD;
use crate::harness::{START_LIMIT, until, until_within};

/// Makes the command of a server from its directory and its port.
type MakeCommand = dyn Fn(&Path, u16) -> Command + Send;
/// Whether the server on a port answers.
type IsReady = fn(u16) -> bool;

/// A running server. Dropping it kills the server and removes its files.
pub struct Server {
    command: Box<MakeCommand>,
    is_ready: IsReady,
    child: Child,
    directory: TempDir,
    pub port: u16,
}

impl Server {
    /// Starts a server with the command that `command` returns for a new directory and a free port,
    /// and waits until it accepts connections.
    pub fn start(command: impl Fn(&Path, u16) -> Command + Send + 'static) -> Self {
        Self::start_until(
            |port| TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok(),
            command,
        )
    }

    /// Like [`start`](Self::start), but waits until `is_ready` returns `true`.
    pub fn start_until(
        is_ready: IsReady,
        command: impl Fn(&Path, u16) -> Command + Send + 'static,
    ) -> Self {
        let directory = TempDir::new().unwrap();
        // The server may run as another user.
        let open = std::os::unix::fs::PermissionsExt::from_mode(0o755);
        std::fs::set_permissions(directory.path(), open).unwrap();
        // Another process may take the port before the server does. Then the server ends at once,
        // and is started again on another port.
        for _ in 0..10 {
            let port = free_port();
            let mut child = spawn(&command, directory.path(), port);
            if wait_until_ready(&mut child, port, is_ready) {
                return Self {
                    command: Box::new(command),
                    is_ready,
                    child,
                    directory,
                    port,
                };
            }
        }
        let log = std::fs::read_to_string(log_path(directory.path())).unwrap_or_default();
        panic!("the server does not start: {log}");
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The output of the server so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(log_path(self.directory())).unwrap()
    }

    /// Kills the server and its children by SIGKILL, and waits until they have ended.
    pub fn kill(&mut self) {
        // Otherwise one child could still respond to a query, and report that another has exited.
        self.suspend();
        let children = self.children();
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        signal_all(&children, Signal::KILL);
        until("the end of the server's children", || {
            children.iter().all(|pid| all_threads_in_state(*pid, "ZX"))
        });
    }

    /// Stops the server by a signal on which it cleans up, so that it can be restarted.
    pub fn stop(&mut self, signal: Signal) {
        self.signal(signal);
        self.child.wait().unwrap();
    }

    /// Starts the server again, with the same port and directory.
    pub fn restart(&mut self) {
        until_within(START_LIMIT, "the server's return", || {
            self.child = spawn(&self.command, self.directory.path(), self.port);
            wait_until_ready(&mut self.child, self.port, self.is_ready)
        });
    }

    /// Suspends the server and its children by SIGSTOP, and waits until all their threads have
    /// stopped. The server keeps its connections and answers nothing.
    pub fn suspend(&self) {
        self.signal(Signal::STOP);
        // A thread that has not stopped yet may answer, or start another child.
        until("the server's stop", || {
            self.signal_children(Signal::STOP);
            let mut processes = self.children();
            processes.push(Pid::from_child(&self.child));
            processes
                .iter()
                .all(|pid| all_threads_in_state(*pid, "TtZX"))
        });
    }

    /// Resumes the server and its children by SIGCONT.
    pub fn resume(&self) {
        self.signal_children(Signal::CONT);
        self.signal(Signal::CONT);
    }

    /// Ends the server by a signal on which it cleans up, unlike SIGKILL.
    pub fn end(mut self, signal: Signal) -> ExitStatus {
        self.signal(signal);
        self.child.wait().unwrap()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal).unwrap();
    }

    fn signal_children(&self, signal: Signal) {
        signal_all(&self.children(), signal);
    }

    fn children(&self) -> Vec<Pid> {
        let id = self.child.id();
        let children = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children"));
        let children = children.unwrap_or_default();
        let ids = children.split_ascii_whitespace();
        ids.map(|id| Pid::from_raw(id.parse().unwrap()).unwrap())
            .collect()
    }
}

/// Sends a signal by its name, with the shell's `kill` builtin. After `STOP` it waits until the
/// process has stopped, because its threads can run on for a while on a busy machine.
pub fn signal(child: &Child, name: &str) {
    let kill = format!("kill -{name} {}", child.id());
    let status = Command::new("sh").args(["-c", &kill]).status().unwrap();
    assert!(status.success(), "{kill}");
    if name == "STOP" {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(Pid::from_child(child)), options).unwrap();
    }
}

fn signal_all(processes: &[Pid], signal: Signal) {
    for pid in processes {
        // The process may have ended.
        let _ = kill_process(*pid, signal);
    }
}

/// Whether all threads of a process are in one of these states, or the process has ended.
fn all_threads_in_state(pid: Pid, states: &str) -> bool {
    let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero())) else {
        return true;
    };
    threads.flatten().all(|thread| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        // The state follows the name, which may contain anything and ends with the last
        // parenthesis.
        let state = stat
            .rsplit(") ")
            .next()
            .and_then(|rest| rest.chars().next());
        state.is_none_or(|state| states.contains(state))
    })
}

impl Drop for Server {
    fn drop(&mut self) {
        // A suspended child would not notice that the server has ended.
        self.signal_children(Signal::CONT);
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn spawn(command: &impl Fn(&Path, u16) -> Command, directory: &Path, port: u16) -> Child {
    let log = File::options()
        .create(true)
        .append(true)
        .open(log_path(directory))
        .unwrap();
    let mut command = command(directory, port);
    let program = command.get_program().to_owned();
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().unwrap())
        .stderr(log)
        .spawn()
        .unwrap_or_else(|error| {
            panic!(
                "{}: {error}; install the servers with `cargo xtask ci test` as root",
                program.display()
            )
        })
}

fn log_path(directory: &Path) -> PathBuf {
    directory.join("server.log")
}

/// Waits until the server answers; `false` if it ends before.
fn wait_until_ready(child: &mut Child, port: u16, is_ready: IsReady) -> bool {
    let mut answered = false;
    until_within(START_LIMIT, "the server", || {
        answered = is_ready(port);
        answered || child.try_wait().unwrap().is_some()
    });
    answered
}

/// A free port of loopback. Until this process ends no other call returns it, in this process or
/// another one.
///
/// It is below the ports that the kernel assigns (from 32768 up), so that no connection and no
/// listener on port 0 takes it before the server does.
pub fn free_port() -> u16 {
    /// A UDP socket with this address reserves the port. It remains free at 127.0.0.1.
    const RESERVED: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
    static RESERVATIONS: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    loop {
        // Browsers refuse to connect to some ports, of which 10080 is the highest.
        let port = fastrand::u16(10_081..30_000);
        if let Ok(reservation) = UdpSocket::bind((RESERVED, port))
            && can_bind(port)
        {
            RESERVATIONS.lock().unwrap().push(reservation);
            return port;
        }
    }
}

/// Whether a server could bind `port`. The socket must not listen: a child that another thread
/// starts meanwhile would inherit it for a moment, and accept a connection that is meant for the
/// server.
fn can_bind(port: u16) -> bool {
    let socket = TcpSocket::new_v4().unwrap();
    // With this option on both sockets, such a child does not keep the server from binding either.
    socket.set_reuseaddr(true).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}

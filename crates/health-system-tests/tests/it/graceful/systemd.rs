//! The messages to systemd over its datagram socket.

use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use super::service::Graceful;
use crate::process::{Directory, until};

/// Receives messages up to a line that begins with `word`.
pub(crate) fn receive_until(socket: &UnixDatagram, word: &str) -> String {
    let mut messages = String::new();
    while !messages.lines().any(|line| line.starts_with(word)) {
        match message(socket) {
            Ok(message) => messages.push_str(&message),
            Err(error) => panic!("no {word} ({error}) in {messages}"),
        }
        messages.push('\n');
    }
    messages
}

/// The next message. A receive with a timeout may be interrupted by signals of other tests.
fn message(socket: &UnixDatagram) -> io::Result<String> {
    let mut message = [0; 4096];
    loop {
        match socket.recv(&mut message) {
            Ok(length) => return Ok(String::from_utf8(message[..length].to_vec()).unwrap()),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Starts a service that notifies `path` every 10 ms.
fn start_notifying(path: &std::path::Path, arguments: &[&str]) -> Graceful {
    let service = Graceful::start_with(arguments, |command| {
        command
            .env("NOTIFY_SOCKET", path)
            .env("WATCHDOG_USEC", "30000")
            .env_remove("WATCHDOG_PID");
    });
    service.wait_until_ready();
    service
}

pub(crate) fn listen(directory: &Directory) -> (UnixDatagram, std::path::PathBuf) {
    let path = directory.path("notify.sock");
    let socket = UnixDatagram::bind(&path).unwrap();
    let patience = Some(Duration::from_mins(1));
    socket.set_read_timeout(patience).unwrap();
    (socket, path)
}

#[test]
fn a_full_socket_does_not_delay_the_shutdown() {
    let directory = Directory::new("deaf-systemd");
    let (_unread, path) = listen(&directory);
    let service = start_notifying(&path, &["--drain-delay", "0"]);
    let another = UnixDatagram::unbound().unwrap();
    another.set_nonblocking(true).unwrap();
    until("a full socket", || another.send_to(b"X=1", &path).is_err());
    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

/// By systemd.service(5) one message is enough if the service ends by then, which its deadline
/// ensures.
#[test]
fn the_timeout_of_systemd_is_extended_once() {
    let directory = Directory::new("extend-timeout");
    let (socket, path) = listen(&directory);
    let hang = ["--hang", "queue", "--queue-deadline", "5s"];
    let times = ["--drain-delay", "0", "--deadline", "40s"];
    let service = start_notifying(&path, &[hang, times].concat());
    service.signal("TERM");
    let begin = receive_until(&socket, "STOPPING=1");
    // The deadline and a margin of 5 s.
    assert!(
        begin.contains("\nEXTEND_TIMEOUT_USEC=45000000\n"),
        "{begin}"
    );
    // The queue is aborted after 5 s.
    let end = service.end();
    assert_eq!(end.code, Some(71), "{end:?}");
    socket.set_nonblocking(true).unwrap();
    while let Ok(message) = message(&socket) {
        assert!(!message.contains("EXTEND_TIMEOUT_USEC"), "{message}");
    }
}

#[test]
fn the_watchdog_is_notified_only_while_liveness_passes() {
    let directory = Directory::new("liveness");
    let (socket, path) = listen(&directory);
    let service = start_notifying(&path, &["--fail-live-after", "1s", "--drain-delay", "0"]);
    receive_until(&socket, "WATCHDOG=1");
    receive_until(&socket, "STATUS=degraded");
    // For many intervals.
    for _ in 0..200 {
        service.probe("/live");
    }
    assert_eq!(service.probe("/live"), 503);
    service.signal("TERM");
    let messages = receive_until(&socket, "STOPPING=1");
    // A stopping node counts as alive, even before it has sent `STOPPING=1`.
    let (messages, _) = messages.split_once("STATUS=stopping").unwrap();
    // Status and liveness are read one after the other, so they may disagree once.
    assert!(messages.matches("WATCHDOG=1").count() <= 1, "{messages}");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

#[test]
fn a_blocked_runtime_sends_stopping_but_no_watchdog() {
    let directory = Directory::new("blocked-systemd");
    let (socket, path) = listen(&directory);
    let arguments = ["--block-runtime", "--drain-delay", "0", "--deadline", "3s"];
    let mut service = start_notifying(&path, &arguments);
    receive_until(&socket, "WATCHDOG=1");
    // The socket must not fill meanwhile, because a blocked runtime cannot repeat a message.
    std::thread::scope(|scope| {
        scope.spawn(|| service.signal("TERM"));
        receive_until(&socket, "STOPPING=1");
    });
    socket
        .set_read_timeout(Some(Duration::from_millis(10)))
        .unwrap();
    let mut message = [0; 4096];
    let mut beats = 0;
    while !service.has_ended() {
        if let Ok(length) = socket.recv(&mut message) {
            let messages = String::from_utf8_lossy(&message[..length]).into_owned();
            beats += messages.matches("WATCHDOG=1").count();
        }
    }
    // Only the intervals before the last thread was blocked.
    assert!(beats < 30, "{beats}");
    let end = service.end();
    assert_eq!(end.code, Some(124), "{end:?}");
}

#[test]
fn systemd_is_notified_from_start_to_end() {
    let directory = Directory::new("systemd");
    let path = directory.path("notify.sock");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket
        .set_read_timeout(Some(Duration::from_mins(1)))
        .unwrap();
    let service = Graceful::start_with(&["--drain-delay", "1s"], |command| {
        command
            .env("NOTIFY_SOCKET", &path)
            .env("WATCHDOG_USEC", "300000")
            .env_remove("WATCHDOG_PID");
    });
    let messages = receive_until(&socket, "READY=1");
    assert!(!messages.contains("STOPPING"), "{messages}");
    let messages = receive_until(&socket, "WATCHDOG=1");
    assert!(!messages.contains("READY"), "sent once: {messages}");
    service.signal("TERM");
    let messages = receive_until(&socket, "STOPPING=1");
    assert!(!messages.contains("READY"), "{messages}");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

/// As in containers.
#[test]
fn abstract_socket_names_work() {
    let name = format!("health-graceful-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let socket = UnixDatagram::bind_addr(&address).unwrap();
    let patience = Some(Duration::from_mins(1));
    socket.set_read_timeout(patience).unwrap();
    let service = Graceful::start_with(&["--drain-delay", "0"], |command| {
        command.env("NOTIFY_SOCKET", format!("@{name}"));
    });
    receive_until(&socket, "READY=1");
    service.signal("TERM");
    receive_until(&socket, "STOPPING=1");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

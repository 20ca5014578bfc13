//! `health watch`, with its output in a pipe and in a terminal.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::{CheckExt, Health, check_fn};
use health_http::HealthServer;
use health_shutdown::Shutdown;
use health_testkit::harness::until;
use health_testkit::raw;
use health_testkit::server::free_port;
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

use crate::probe::{nested_report, serve};

pub(crate) fn watch(urls: &[&str], stdout: impl Into<Stdio>) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_health"));
    command.arg("watch").args(urls);
    command.stdout(stdout).spawn().unwrap()
}

/// Sends SIGINT, as Ctrl-C does, and expects a clean exit.
pub(crate) fn interrupt(mut child: Child) {
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_printed_from_startup_to_shutdown() {
    let passes = Arc::new(AtomicBool::new(true));
    let health = Health::new();
    let result = Arc::clone(&passes);
    let check = check_fn("database", move |_| {
        let passes = result.load(Ordering::Relaxed);
        async move { passes }
    });
    health
        .register(check.interval(Duration::from_millis(100)))
        .unwrap();
    health.start().unwrap();
    let shutdown = Shutdown::builder(&health);
    let shutdown = shutdown
        .drain_delay(Duration::from_mins(5))
        .deadline(Duration::from_mins(10));
    let shutdown = shutdown.install().unwrap();

    let address = format!("127.0.0.1:{}", free_port());
    let output = tempfile::NamedTempFile::new().unwrap();
    let child = watch(&[&format!("http://{address}")], output.reopen().unwrap());
    let wait_for = |text: &str| {
        let expected = format!(" {address}{text}");
        until(text, || {
            let lines = std::fs::read_to_string(output.path()).unwrap();
            lines.contains(&expected)
        });
    };
    wait_for(": unreachable: ");
    let server = HealthServer::builder(&health)
        .bind(address.as_str())
        .unwrap();
    let _server = server.serve().unwrap();
    wait_for(": healthy: ");
    passes.store(false, Ordering::Relaxed);
    wait_for(" database: unhealthy: ");
    passes.store(true, Ordering::Relaxed);
    wait_for(" database: healthy\n");
    health.begin_maintenance("reindexing");
    wait_for(" maintenance mode: active: in maintenance: reindexing");
    health.end_maintenance();
    wait_for(" maintenance mode: ended");
    shutdown.request("a test");
    wait_for(": stopping: ");
    let running = tokio::spawn(async move { shutdown.run().await });
    wait_for(" shutdown: drain delay: requested: a test");
    running.abort();
    interrupt(child);
}

#[test]
fn a_node_that_hangs_does_not_delay_the_others() {
    // Each response changes the status, so each is a line.
    let serve = |fails: fn(TcpStream)| {
        let requests = AtomicUsize::new(0);
        let port = raw::serve_http(move |mut stream, _| {
            if requests.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
                fails(stream);
            } else {
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
            }
        });
        format!("http://127.0.0.1:{port}/")
    };
    let hanging = serve(|stream| raw::hang(&stream));
    let other = serve(|mut stream| {
        let _ = stream.write_all(b"HTTP/1.1 503 Down\r\ncontent-length: 0\r\n\r\n");
    });
    let output = tempfile::NamedTempFile::new().unwrap();
    let child = watch(&[&hanging, &other], output.reopen().unwrap());
    let other = other.trim_start_matches("http://");
    until("two lines of the other node in a row", || {
        let text = std::fs::read_to_string(output.path()).unwrap();
        let lines: Vec<bool> = text.lines().map(|line| line.contains(other)).collect();
        lines.windows(2).any(|pair| pair == [true, true])
    });
    interrupt(child);
}

#[test]
fn ctrl_c_restores_the_terminal() {
    let controller = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
    grantpt(&controller).unwrap();
    unlockpt(&controller).unwrap();
    let name = ptsname(&controller, Vec::new()).unwrap();
    let terminal = OpenOptions::new()
        .read(true)
        .write(true)
        .open(name.to_str().unwrap());
    let child = watch(&["http://127.0.0.1:1"], terminal.unwrap());
    let mut screen = File::from(controller);
    let shown = Arc::new(Mutex::new(String::new()));
    let reader = Arc::clone(&shown);
    // Ends when the last program has closed the terminal.
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(length) = screen.read(&mut buffer) {
            let text = String::from_utf8_lossy(&buffer[..length]);
            reader.lock().unwrap().push_str(&text);
        }
    });
    let wait_for = |text: &str| until(text, || shown.lock().unwrap().contains(text));
    wait_for("unreachable");
    interrupt(child);
    // Shows the cursor, and leaves the alternate screen.
    wait_for("\x1b[?25h\x1b[?1049l");
}

#[test]
fn the_status_is_the_worse_of_code_and_body() {
    let padded = |bytes| format!(r#"{{"status":"down","x":"{}"}}"#, "x".repeat(bytes));
    let cases = [
        ("503 Down", r#"{"status":"ok"}"#, "fail: 503"),
        ("500 Down", r#"{"status":"degraded"}"#, "fail: 500"),
        ("404 Down", r#"{"status":"green"}"#, "fail: 404"),
        ("503 Down", r#"{"status":"stopping"}"#, "stopping"),
        ("503 Down", &padded(4 << 20), "fail: 503"),
        ("200 OK", r#"{"status":"ok"}"#, "ok"),
        ("200 OK", "\u{feff}{\"status\":\"DOWN\"}", "DOWN"),
        ("200 OK", r#"{"version":1}"#, "ok: 200"),
        ("200 OK", &padded(3 << 20), "down"),
        ("200 OK", &padded(4 << 20), "unknown: 200"),
        ("200 OK", r#"{"status":"down","check"#, "unknown: 200"),
        ("200 OK", &nested_report(8, 1000), "unknown: 200"),
    ];
    let urls = cases.map(|(status, body, _)| serve(status, body));
    let mut arguments = vec!["--timeout=1m"];
    arguments.extend(urls.iter().map(String::as_str));

    let output = tempfile::NamedTempFile::new().unwrap();
    let child = watch(&arguments, output.reopen().unwrap());
    let status = |url: &String| {
        let text = std::fs::read_to_string(output.path()).unwrap();
        let label = format!(" {}: ", url.trim_start_matches("http://"));
        let (status, _) = text.split_once(&label)?.1.split_once('\n')?;
        Some(status.to_owned())
    };
    until("each node", || urls.iter().all(|url| status(url).is_some()));
    interrupt(child);

    for (url, (_, _, expected)) in urls.iter().zip(cases) {
        let status = status(url).unwrap();
        assert!(
            status.starts_with(expected),
            "{status}; expected {expected}"
        );
    }
}

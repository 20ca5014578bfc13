//! Shutdowns with repeated and early signals, and with parts that hang, panic, block or fail.

use super::service::{Graceful, PROGRAM};
use crate::node::fill;
use crate::process::{ended, until};

/// Without a drain delay.
const NO_DELAY: [&str; 2] = ["--drain-delay", "0"];

#[test]
fn sigterm_ends_it_with_0_and_one_log_line() {
    let mut service = Graceful::start(&NO_DELAY);
    service.until_logged("became ready");

    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
    for part in ["deregister", "http", "workers", "queue", "pool"] {
        assert_eq!(end.step(part), "\"done\"", "{end:?}");
    }
    let lines = end.log.lines().skip_while(|line| !line.contains("SIGTERM"));
    assert_eq!(lines.count(), 1, "{end:?}");
}

#[test]
fn readiness_fails_at_once_while_requests_are_served() {
    let service = Graceful::start(&["--drain-delay", "30s", "--deadline", "60s"]);
    service.wait_until_ready();
    service.signal("TERM");
    until("readiness to fail", || service.probe("/ready") == 503);
    assert_eq!(service.probe("/live"), 200);
    let stream = std::net::TcpStream::connect(&service.address).unwrap();
    assert_eq!(crate::process::exchange(stream, "/").0, 200);
}

#[test]
fn a_later_sigint_or_sigquit_ends_it_at_once() {
    for (second, code) in [("INT", 130), ("QUIT", 131)] {
        let mut service = Graceful::start(&["--drain-delay", "30s", "--deadline", "60s"]);
        service.wait_until_ready();
        service.signal("TERM");
        until("readiness to fail", || service.probe("/ready") == 503);
        service.force(second);
        let end = service.end();
        assert_eq!(end.code, Some(code), "{second}");
        assert!(end.log.contains(&format!("code {code}")), "{end:?}");
    }
}

#[test]
fn a_signal_during_a_slow_start_ends_it_through_the_same_phases() {
    let service = Graceful::start(&["--slow-start", "1h", "--drain-delay", "0"]);
    assert_eq!(service.probe("/ready"), 503);
    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
    assert_eq!(end.step("health-endpoint"), "\"done\"");
}

#[test]
fn a_suspension_during_the_drain_delay_is_harmless() {
    let service = Graceful::start(&["--drain-delay", "1s"]);
    service.wait_until_ready();
    service.signal("TERM");
    until("readiness to fail", || service.probe("/ready") == 503);
    service.signal("STOP");
    service.signal("CONT");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

#[test]
fn a_blocked_runtime_ends_at_the_deadline_even_with_blocked_output() {
    let arguments = ["--block-runtime", "--deadline", "1s", "--drain-delay", "0"];
    let service = Graceful::start(&arguments);
    service.wait_until_ready();

    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(124), "{end:?}");
    assert!(end.log.contains("the watchdog ends the process"), "{end:?}");

    let (unread, pipe) = std::io::pipe().unwrap();
    let (unread_log, log) = std::io::pipe().unwrap();
    fill(&pipe);
    fill(&log);
    let directory = crate::process::Directory::new("blocked");
    let socket = directory.path("health.sock");
    let mut child = std::process::Command::new(PROGRAM)
        .args(["--listen", "127.0.0.1:0"])
        .args(["--health", &format!("unix:{}", socket.display())])
        .args(arguments)
        .stdout(pipe)
        .stderr(log)
        .spawn()
        .unwrap();

    // The output is blocked from the start.
    until("readiness", || {
        std::os::unix::net::UnixStream::connect(&socket).is_ok_and(|stream| {
            stream
                .set_read_timeout(Some(health_testkit::harness::WAIT_LIMIT))
                .unwrap();
            crate::process::exchange(stream, "/ready").0 == 200
        })
    });
    crate::process::signal(&child, "TERM");
    assert_eq!(ended(&mut child).code(), Some(124));
    drop((unread, unread_log));
}

#[test]
fn blocked_output_does_not_delay_the_shutdown() {
    for (arguments, code) in [
        (&["--drain-delay", "0", "--deadline", "3s"][..], 0),
        (
            &["--drain-delay", "0", "--deadline", "3s", "--hang", "queue"],
            124,
        ),
        (
            &["--drain-delay", "0", "--deadline", "3s", "--block-runtime"],
            124,
        ),
    ] {
        let mut service = Graceful::start(arguments);
        service.wait_until_ready();
        service.fill_its_pipes(&[1, 2]);
        service.signal("TERM");
        assert_eq!(service.end_unread(), Some(code), "{arguments:?}");
    }

    // Readiness fails, and requests are still served.
    let mut service = Graceful::start(&["--drain-delay", "1h", "--deadline", "2h"]);
    service.wait_until_ready();
    service.fill_its_pipes(&[1, 2]);

    service.signal("TERM");
    until("readiness to fail", || service.probe("/ready") == 503);
    assert_eq!(service.probe("/live"), 200);
    let stream = std::net::TcpStream::connect(&service.address).unwrap();
    assert_eq!(crate::process::exchange(stream, "/").0, 200);

    service.force("INT");
    assert_eq!(service.end_unread(), Some(130));
}

/// The previous panic hook writes to stderr, which blocks the thread that panics.
#[test]
fn the_report_is_written_even_with_a_blocked_log() {
    let times = ["--drain-delay", "0", "--deadline", "1s"];
    for flags in [
        ["--hang", "queue"],
        ["--panic", "hook"],
        ["--panic", "workers"],
        ["--panic", "queue"],
        ["--panic", "pool"],
    ] {
        let mut service = Graceful::start(&[&flags[..], &times].concat());
        service.wait_until_ready();
        service.fill_its_pipes(&[2]);

        service.signal("TERM");
        let (code, report) = service.end_without_log();
        assert_eq!(code, Some(124), "{report}");
        let part = if flags[1] == "hook" {
            "deregister"
        } else {
            flags[1]
        };
        assert!(
            report.contains(&format!("still running: {part}")),
            "{report}"
        );
    }

    let arguments = [&times[..], &["--panic-on-hangup"]].concat();
    let mut service = Graceful::start(&arguments);
    service.wait_until_ready();
    service.fill_its_pipes(&[2]);

    service.signal("HUP");
    let (code, report) = service.end_without_log();
    assert_eq!(code, Some(71), "{report}");
    assert!(report.contains("injected by --panic-on-hangup"), "{report}");
}

#[test]
fn a_step_that_hangs_or_panics_does_not_stop_the_others() {
    for (flags, part, result, code) in [
        (["--hang", "workers"], "deaf-worker", "\"aborted\"", 71),
        (["--panic", "hook"], "deregister", "\"panicked\"", 71),
        (["--panic", "queue"], "queue", "\"panicked\"", 71),
    ] {
        let service = Graceful::start(&[&flags[..], &NO_DELAY].concat());
        service.wait_until_ready();

        service.signal("TERM");
        let end = service.end();
        assert_eq!(end.code, Some(code), "{end:?}");
        assert_eq!(end.step(part), result, "{end:?}");
        for part in ["pool", "health-endpoint"] {
            assert_eq!(end.step(part), "\"done\"", "{end:?}");
        }
    }
}

#[test]
fn the_overall_deadline_ends_with_124() {
    let arguments = ["--hang", "queue", "--deadline", "1s", "--drain-delay", "0"];
    let service = Graceful::start(&arguments);
    service.wait_until_ready();
    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(124), "{end:?}");
    assert!(end.log.contains("still running: queue"), "{end:?}");
}

#[test]
fn a_panic_in_a_task_begins_a_shutdown() {
    let service = Graceful::start(&[&["--panic-on-hangup"][..], &NO_DELAY].concat());
    service.wait_until_ready();

    service.signal("HUP");
    let end = service.end();
    assert_eq!(end.code, Some(71), "{end:?}");
    assert!(end.report.contains(r#""kind":"panic""#), "{end:?}");
    assert!(
        end.log.contains("injected by --panic-on-hangup"),
        "the previous hook ran"
    );
}

/// A check that fails from the start, with the shortest confirmation.
const CRITICAL: [&str; 8] = [
    "--fail-critical-after",
    "0",
    "--critical-after",
    "1",
    "--critical-sustained",
    "0",
    "--critical-grace",
    "0",
];

#[test]
fn a_critical_failure_ends_it_with_70() {
    let arguments = [&CRITICAL[..], &["--critical-mode", "enforce"], &NO_DELAY].concat();
    let end = Graceful::start(&arguments).end();
    assert_eq!(end.code, Some(70), "{end:?}");
    assert!(end.report.contains("critical check `ledger`"), "{end:?}");
}

#[test]
fn a_dry_run_only_logs() {
    let arguments = [&CRITICAL[..], &["--critical-mode", "dry-run"], &NO_DELAY].concat();
    let mut service = Graceful::start(&arguments);
    service.until_logged("not shutting down in a dry run");
    assert_eq!(service.probe("/health"), 503);
    assert_eq!(service.probe("/live"), 200);

    service.signal("TERM");
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
}

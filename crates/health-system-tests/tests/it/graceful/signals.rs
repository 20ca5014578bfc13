//! Signals, alone and repeated, and a suspension during the shutdown.
#![allow(
    clippy::disallowed_methods,
    reason = "a suspension lasts for a fixed time"
)]

use std::time::Duration;

use super::service::Graceful;
use crate::process::until;

const NO_DELAY: [&str; 2] = ["--drain-delay", "0"];

fn running(arguments: &[&str]) -> Graceful {
    let service = Graceful::start(arguments);
    service.wait_until_ready();
    service
}

#[test]
fn each_of_three_signals_begins_a_shutdown() {
    for signal in ["TERM", "INT", "QUIT"] {
        let service = running(&NO_DELAY);
        service.signal(signal);
        let end = service.end();
        assert_eq!(end.code, Some(0), "{end:?}");
        assert_eq!(end.reason(), format!("SIG{signal}"), "{end:?}");
    }
}

#[test]
fn after_sigint_there_is_no_drain_delay() {
    let service = running(&["--drain-delay", "1h", "--deadline", "2h"]);
    service.signal("INT");
    assert_eq!(service.end().code, Some(0));
}

#[test]
fn a_slow_shutdown_after_ctrl_c_says_what_it_waits_for() {
    let mut service = running(&["--hang", "http", "--deadline", "1h"]);
    service.signal("INT");
    service.until_logged("waiting for `http`; a second Ctrl-C exits");
    service.force("INT");
    let end = service.end();
    assert_eq!(end.code, Some(130), "{end:?}");
    assert_eq!(end.log.matches("Ctrl-C").count(), 1, "{end:?}");
}

#[test]
fn the_service_handles_sighup_whether_it_installs_its_handler_before_or_after_ours() {
    for flag in ["--early-reload", "--late-reload"] {
        let mut service = running(&[&NO_DELAY[..], &[flag]].concat());
        for _ in 0..3 {
            service.signal("HUP");
            service.until_logged("reloaded on SIGHUP");
            assert_eq!(service.probe("/ready"), 200);
        }
        service.signal("TERM");
        assert_stops_for_sigterm(service);
    }
}

#[test]
fn sighup_without_a_handler_kills_the_process() {
    let service = running(&NO_DELAY);
    service.signal("HUP");
    let end = service.end();
    assert_eq!(end.code, None, "{end:?}");
}

#[test]
fn an_ignored_sighup_stays_ignored() {
    let service = Graceful::start_under_nohup(&NO_DELAY);
    service.wait_until_ready();
    // It is sent first, so if it were received, it would kill the process.
    service.signals(&["HUP", "TERM"]);
    assert_stops_for_sigterm(service);
}

fn assert_stops_for_sigterm(service: Graceful) {
    let end = service.end();
    assert_eq!(end.code, Some(0), "{end:?}");
    assert_eq!(end.reason(), "SIGTERM", "{end:?}");
}

#[test]
fn signals_in_quick_succession_count_as_one() {
    for signals in [
        ["TERM", "TERM", "TERM"],
        ["QUIT", "TERM", "INT"],
        ["INT", "TERM", "QUIT"],
    ] {
        let service = running(&["--drain-delay", "1s"]);
        service.signals(&signals);
        let end = service.end();
        assert_eq!(end.code, Some(0), "{end:?}");
        assert_eq!(end.step("queue"), "\"done\"", "{end:?}");
        let has_delay = end.elapsed() >= 1_000 || end.reason() == "SIGINT";
        assert!(has_delay, "no drain delay: {end:?}");
        assert_eq!(
            end.log.matches("shutting down: received").count(),
            1,
            "{end:?}"
        );
    }
}

#[test]
fn a_late_sigterm_does_not_force_the_end() {
    let mut service = running(&["--drain-delay", "1h", "--deadline", "2h"]);
    service.signal("TERM");
    until("readiness to fail", || service.probe("/ready") == 503);
    std::thread::sleep(Duration::from_secs(1));
    service.signals(&["TERM", "TERM"]);
    // SIGINT does. The exit code is that of the signal.
    service.force("INT");
    let end = service.end();
    assert_eq!(end.code, Some(130), "{end:?}");
}

#[test]
fn signals_that_the_parent_process_blocked_or_ignored_are_received() {
    for signal in ["TERM", "INT", "QUIT"] {
        let service = Graceful::start_with_blocked_signals(&NO_DELAY);
        service.wait_until_ready();
        service.signal(signal);
        let end = service.end();
        assert_eq!(end.code, Some(0), "{end:?}");
        assert_eq!(end.reason(), format!("SIG{signal}"), "{end:?}");
    }
}

#[test]
fn ctrl_c_during_a_slow_start_forces_the_end() {
    let mut service = Graceful::start(&[
        "--slow-start",
        "1h",
        "--drain-delay",
        "1h",
        "--deadline",
        "2h",
    ]);
    service.signal("TERM");
    service.until_logged("shutting down: received");
    service.force("INT");
    let end = service.end();
    assert_eq!(end.code, Some(130), "{end:?}");
}

/// Suspends the service for `pause` during the drain delay.
fn paused(arguments: &[&str], pause: Duration) -> super::service::End {
    let service = running(arguments);
    service.signal("TERM");
    until("readiness to fail", || service.probe("/ready") == 503);
    service.signal("STOP");
    std::thread::sleep(pause);
    service.signal("CONT");
    service.end()
}

#[test]
fn a_suspension_counts_towards_the_drain_delay_and_the_deadline() {
    let pause = Duration::from_secs(3);
    let end = paused(&["--drain-delay", "2s", "--deadline", "60s"], pause);
    assert_eq!(end.code, Some(0), "{end:?}");
    assert!(end.elapsed() >= 3_000, "{end:?}");

    let end = paused(&["--drain-delay", "1s", "--deadline", "2s"], pause);
    assert_eq!(end.code, Some(124), "{end:?}");
}

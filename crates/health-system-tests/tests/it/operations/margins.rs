//! Every prober notices a shutdown within the drain delay, and no supervisor kills the process
//! early.

use std::time::Duration;

use clap::Parser;
use health_core::integration::shutdown::LIVENESS_STALL;
use health_examples::duration;
use health_examples::shutdown_flags::ShutdownFlags;
use health_shutdown::{DEFAULT_DEADLINE, default_drain_delay};

use super::file::File;

/// How long a response may take on a busy machine.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// The default drain delay, where no platform has set its variables.
pub(super) fn drain_delay() -> Duration {
    default_drain_delay(DEFAULT_DEADLINE, |_| false)
}

fn time(text: &str) -> Duration {
    duration(text.trim()).unwrap()
}

#[test]
fn the_example_has_the_defaults_of_the_library() {
    let flags = ShutdownFlags::parse_from(["node"]);
    assert_eq!(flags.deadline, DEFAULT_DEADLINE);
    assert_eq!(flags.drain_delay, None);
}

#[test]
fn haproxy_notices_inside_the_drain_delay() {
    let haproxy = File::read("haproxy.cfg");
    let lines = haproxy.text().lines();
    let backends: Vec<_> = lines
        .filter_map(|line| line.split_once("check inter ")?.1.split_once(" fall "))
        .collect();
    assert_eq!(backends.len(), 2);

    for (interval, rest) in backends {
        let failures: u32 = rest.split_once(' ').unwrap().0.parse().unwrap();
        let notices = time(interval) * failures;
        assert!(notices <= drain_delay(), "{notices:?}");
    }
}

#[test]
fn the_timeout_of_haproxy_is_longer_than_a_response() {
    let haproxy = File::read("haproxy.cfg");
    let mut lines = haproxy.text().lines();
    let timeout = lines.find_map(|line| line.trim().strip_prefix("timeout check "));
    assert!(time(timeout.unwrap()) > WAIT, "{timeout:?}");
}

#[test]
fn systemd_waits_for_the_deadline() {
    let unit = File::read("health.service");
    let seconds = |field: &str| {
        let mut lines = unit.text().lines();
        let value = lines.find_map(|line| line.strip_prefix(field)).unwrap();
        Duration::from_secs(value.parse().unwrap())
    };
    assert_eq!(
        seconds("TimeoutStopSec="),
        DEFAULT_DEADLINE + Duration::from_secs(5)
    );
    // The node notifies systemd at least once per second, until a stall fails its liveness.
    assert!(seconds("WatchdogSec=") > LIVENESS_STALL);
    assert!(unit.text().contains("\nType=notify\n"));
    assert!(unit.text().contains("\nRestart=always\n"));
}

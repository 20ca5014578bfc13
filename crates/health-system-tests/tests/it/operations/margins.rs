//! Every prober notices a shutdown within the drain delay, and no supervisor kills the process early.

use std::time::Duration;

use clap::Parser;
use health_examples::duration;
use health_examples::shutdown_flags::ShutdownFlags;
use serde_json::Value;

use super::file::File;

/// The default time after which a stall fails liveness.
pub(super) const STALL: Duration = Duration::from_secs(10);

/// How long a response may take on a busy machine.
pub(super) const WAIT: Duration = Duration::from_secs(1);

/// The default drain delay.
pub(super) const DRAIN_DELAY: Duration = Duration::from_secs(5);

/// The default flags of the shutdown.
pub(super) fn shutdown_defaults() -> ShutdownFlags {
    ShutdownFlags::parse_from(["node"])
}

fn time(text: &str) -> Duration {
    duration(text.trim()).unwrap()
}

#[test]
fn load_balancers_notice_inside_the_drain_delay() {
    let haproxy = File::read("haproxy.cfg");
    let haproxy = time(haproxy.between("check inter ", " "))
        * haproxy.between(" fall ", " ").parse::<u32>().unwrap();

    let varnish = File::read("varnish.vcl");
    let number = |field| varnish.between(field, ";").parse::<u32>().unwrap();
    // Fewer probes of the window may pass than the threshold.
    let failures = number(".window = ") - number(".threshold = ") + 1;
    let varnish = time(varnish.between(".interval = ", ";")) * failures;

    let envoy: Value = serde_saphyr::from_str(File::read("envoy.yaml").text()).unwrap();
    let check = &envoy["static_resources"]["clusters"][0]["health_checks"][0];
    let failures = u32::try_from(check["unhealthy_threshold"].as_u64().unwrap()).unwrap();
    let envoy = time(check["no_traffic_interval"].as_str().unwrap())
        .max(time(check["interval"].as_str().unwrap()))
        * failures;

    for (who, notices) in [("HAProxy", haproxy), ("Varnish", varnish), ("Envoy", envoy)] {
        assert!(notices <= DRAIN_DELAY, "{who} notices after {notices:?}");
        assert!(
            notices >= Duration::from_secs(2),
            "{who}: one slip is no outage"
        );
    }
}

#[test]
fn timeouts_of_probers_are_longer_than_responses() {
    let haproxy = File::read("haproxy.cfg");
    let mut lines = haproxy.text().lines();
    let haproxy = lines.find_map(|line| line.trim().strip_prefix("timeout check "));
    let varnish = File::read("varnish.vcl");
    let envoy: Value = serde_saphyr::from_str(File::read("envoy.yaml").text()).unwrap();
    let check = &envoy["static_resources"]["clusters"][0]["health_checks"][0];
    for (who, timeout) in [
        ("HAProxy", haproxy.unwrap()),
        ("Varnish", varnish.between(".timeout = ", ";")),
        ("Envoy", check["timeout"].as_str().unwrap()),
    ] {
        assert!(time(timeout) > WAIT, "{who}: {timeout}");
    }
}

#[test]
fn systemd_waits_for_the_deadline() {
    let unit = File::read("health.service");
    let seconds = |field: &str| {
        let mut lines = unit.text().lines();
        let value = lines.find_map(|line| line.strip_prefix(field)).unwrap();
        Duration::from_secs(value.parse().unwrap())
    };
    let flags = shutdown_defaults();
    assert_eq!(
        seconds("TimeoutStopSec="),
        flags.deadline + Duration::from_secs(5)
    );
    // The node notifies systemd at least once per second, and liveness fails after a stall of 10 s.
    assert!(seconds("WatchdogSec=") > STALL);
    assert!(unit.text().contains("\nType=notify\n"));

    // systemd stops restarting after repeated failures at the start, but not after critical failures, whose cause may
    // be elsewhere.
    let times = u32::try_from(seconds("StartLimitBurst=").as_secs()).unwrap();
    let window = seconds("StartLimitIntervalSec=");
    assert!(seconds("RestartSec=") * times < window / 2);
    assert!(flags.critical_grace * times > window);
}

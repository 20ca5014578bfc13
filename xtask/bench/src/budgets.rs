//! The figures that are measured, and their budgets.

#[derive(Clone, Copy)]
pub(crate) struct Figure {
    pub(crate) title: &'static str,
    pub(crate) unit: &'static str,
    /// The budget, or `None` if there is none.
    pub(crate) at_most: Option<f64>,
}

const fn figure(title: &'static str, at_most: f64, unit: &'static str) -> Figure {
    Figure {
        title,
        unit,
        at_most: Some(at_most),
    }
}

const fn without_budget(title: &'static str, unit: &'static str) -> Figure {
    Figure {
        title,
        unit,
        at_most: None,
    }
}

pub(crate) const PROBE_RATE: Figure = without_budget("flood of probes: requests", "/s");
pub(crate) const PROBE_RATIO: Figure = without_budget("flood of probes ÷ constant response", "×");
pub(crate) const PROBE_QUERIES: Figure = without_budget("flood of probes: queries in 10 s", "");
pub(crate) const SLOWEST_PROBE: Figure = without_budget("the check hangs: slowest probe", "ms");
pub(crate) const PREPARED_REQUEST: Figure = without_budget(REQUEST.title, "×");
pub(crate) const FAILURE_TO_503: Figure = without_budget("the check fails: time until 503", "ms");
pub(crate) const PEER_HANG_TO_503: Figure = without_budget(HANG_TO_503.title, "ms");
pub(crate) const HANG_TO_503: Figure = figure("the check hangs: time until 503", 11_000.0, "ms");

pub(crate) const LOST_TO_LONG_OUTAGE: Figure =
    without_budget("the primary is dead for 30 s: lost requests", "");
pub(crate) const LOST_AFTER_RETURN: Figure = without_budget("of those, after it is back", "");
pub(crate) const LOST_TO_SHORT_OUTAGE: Figure =
    without_budget("the primary is dead for 7 to 12 s: lost requests", "");
pub(crate) const LOST_TO_REFUSED_LINK: Figure =
    without_budget("one replica's connections are refused: lost requests", "");
pub(crate) const LOST_TO_SILENT_LINK: Figure =
    without_budget("one replica's link is silent: lost requests", "");
pub(crate) const LOST_TO_LOCK: Figure = figure(
    "a lock fills the pool: lost reads that need no pool",
    0.0,
    "",
);

pub(crate) const LOST_IN_STOPS: Figure = figure(
    "`POST`s lost in 20 stops behind nginx ÷ plain axum",
    0.2,
    "×",
);

pub(crate) const CLEAN_CLONE: Figure = figure("`cargo test` from a clean clone", 7.0, "min");
pub(crate) const CLEAN_BUILD: Figure =
    figure("probes and shutdown ÷ hand-written: build CPU", 2.0, "×");
pub(crate) const BINARY: Figure = figure("probes and shutdown: added size, stripped", 2.0, "MiB");
pub(crate) const MEMORY: Figure = figure("probes and shutdown: added memory", 2.0, "MiB");
pub(crate) const IDLE: Figure = figure("idle, 100 checks every 10 s: CPU", 0.05, "% of a core");
pub(crate) const STEADY: Figure = figure("ten times as many steady checks: CPU", 15.0, "×");
pub(crate) const READY: Figure = figure("/ready ÷ guarded hyper, instructions", 1.5, "×");
pub(crate) const REQUEST: Figure = figure(
    "a request through `serve` ÷ plain axum, instructions",
    1.2,
    "×",
);
pub(crate) const FRESH_REQUEST: Figure = figure(REQUEST.title, 1.1, "×");
pub(crate) const HTTP2_REQUEST: Figure = figure("the same in HTTP/2", 1.1, "×");
pub(crate) const GRPC_CALL: Figure = figure("a gRPC call ÷ plain tonic, instructions", 1.1, "×");
pub(crate) const EVENT: Figure =
    figure("a server-sent event ÷ plain axum, instructions", 1.15, "×");
pub(crate) const TRANSFER: Figure = figure("100 MB ÷ plain axum, instructions", 1.05, "×");
pub(crate) const FAILURE: Figure = figure("1,000 checks fail at once: CPU", 100.0, "ms");
pub(crate) const METRICS: Figure = figure("/metrics of 1,000 checks", 25.0, "ms");
pub(crate) const LAG_SAMPLE: Figure = figure("a sample of replication lag", 1.0, "µs");

pub(crate) const FLOOD_FAILURES: Figure =
    figure("flood of connections: good probes that failed", 0.0, "");
/// A quarter of the kubelet's default timeout.
pub(crate) const FLOOD_LATENCY: Figure =
    figure("flood of connections: good probes, p99", 250.0, "ms");
pub(crate) const BUSY_PROBE: Figure =
    without_budget("busy runtime: a probe on a new connection, median", "ms");
pub(crate) const SIGTERM: Figure = figure("SIGTERM to readiness 503, p99", 10.0, "ms");
/// The watchdog's margin of 500 ms, and 100 ms to write the report and exit.
pub(crate) const DEADLINE: Figure = figure(
    "blocked runtime: overshoot of the shutdown deadline, worst",
    600.0,
    "ms",
);

pub(crate) const STORE_TRAFFIC: Figure =
    figure("mean store traffic per member, 500 members ÷ 10", 2.0, "×");
pub(crate) const PEER_TRAFFIC: Figure = figure(
    "store down: peer traffic per member, 100 members ÷ 20",
    1.5,
    "×",
);
pub(crate) const LOCKED_TABLE: Figure = figure(
    "table locked for 2 min: server connections per member",
    3.0,
    "",
);
pub(crate) const SATURATED_POOL: Figure =
    figure("pool saturated for 3 min: leader changes", 0.0, "");
pub(crate) const FROZEN_FOLLOWER: Figure =
    figure("etcd follower frozen for 3 min: leader changes", 1.0, "");
pub(crate) const TAKEOVER_SHORT: Figure = figure(
    "leader killed, lease 300 ms: all know the next one, p99",
    500.0,
    "ms",
);
pub(crate) const TAKEOVER: Figure = figure(
    "leader killed, lease 3 s: all know the next one, p99",
    4_000.0,
    "ms",
);
pub(crate) const IDLE_TRANSACTIONS: Figure = figure("three idle members: transactions", 10.0, "/s");
pub(crate) const HANDOVER: Figure =
    figure("planned handover: the next member leads, p99", 500.0, "ms");
pub(crate) const STALLS: Figure = figure("five database stalls of 5 s: jobs cancelled", 0.0, "");
pub(crate) const OVERLOAD: Figure = figure(
    "leaderships lost with a CPU load of twice the machine",
    0.0,
    "",
);
pub(crate) const CONFIG_CHANGE: Figure = figure(
    "a change is active on 100 members, worst of 5",
    5.0,
    "intervals",
);
pub(crate) const CONFIG_TRAFFIC: Figure = figure(
    "quiet traffic added by 1,000 audit entries and a 64 KiB document",
    10.0,
    "%",
);
pub(crate) const MEMBER_CPU: Figure = figure("100 members: CPU of the busiest", 0.5, "% of a core");

pub(crate) const THROTTLE_PEAK: Figure = figure("throttle: peak of the true lag ÷ limit", 1.5, "×");
pub(crate) const THROTTLE_DURATION: Figure = figure(
    "throttle: time until the standby has all rows ÷ usual rule",
    1.15,
    "×",
);

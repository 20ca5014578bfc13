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

pub(crate) const CLEAN_CLONE: Figure = figure("clean clone to the first 200 of `node`", 60.0, "s");
pub(crate) const CLEAN_BUILD: Figure = figure(
    "first program ÷ hand-written endpoint, clean build",
    1.5,
    "×",
);
pub(crate) const BINARY: Figure = figure(
    "first program − hand-written endpoint, stripped",
    1.0,
    "MiB",
);
pub(crate) const MEMORY: Figure = figure("minimal server: memory at start", 3.5, "MiB");
pub(crate) const IDLE: Figure = figure("idle, 100 checks every 10 s: CPU per minute", 15.0, "ms");
pub(crate) const READY_KEEP_ALIVE: Figure = figure(
    "/ready ÷ guarded hyper, instructions, keep-alive",
    1.25,
    "×",
);
pub(crate) const READY_FRESH: Figure = figure(
    "/ready ÷ guarded hyper, instructions, fresh connection",
    1.15,
    "×",
);
pub(crate) const HEALTH: Figure = figure(
    "/health of 100 checks without a change ÷ guarded hyper, instructions",
    1.5,
    "×",
);
pub(crate) const RENDER: Figure = figure("rendering after a change, per check", 400.0, "ns");
/// The budget is relative to a minimal engine that is not in this repository.
pub(crate) const CHECK_RUN: Figure = Figure {
    title: "running a trivial check",
    unit: "ns",
    at_most: None,
};
pub(crate) const METRICS: Figure = figure("/metrics of 1,000 checks", 25.0, "ms");
pub(crate) const SHUTDOWN: Figure = figure(
    "shutdown of 10,000 steps ÷ tokio-graceful-shutdown",
    1.0,
    "×",
);

pub(crate) const FLOOD_FAILURES: Figure =
    figure("flood of connections: good probes that failed", 0.0, "");
pub(crate) const FLOOD_LATENCY: Figure =
    figure("flood of connections: good probes, p99", 50.0, "ms");
pub(crate) const SIGTERM: Figure = figure("SIGTERM to readiness 503, p99", 10.0, "ms");
pub(crate) const DEADLINE: Figure = figure(
    "blocked runtime: overshoot of the shutdown deadline, worst",
    600.0,
    "ms",
);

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
pub(crate) const HANDOVER: Figure = figure(
    "SIGTERM to the leader: the next one leads, p99",
    100.0,
    "ms",
);
pub(crate) const OVERLOAD: Figure = figure(
    "leaderships lost with a CPU load of twice the machine",
    0.0,
    "",
);
pub(crate) const SERVER_CPU: Figure = figure("100 members: CPU of the server", 3.0, "% of a core");
pub(crate) const MEMBER_CPU: Figure = figure("100 members: CPU of each member", 0.5, "% of a core");

pub(crate) const EVENTS: Figure = figure(
    "1,000 readers of events: memory for one that never reads",
    1.0,
    "MiB",
);

pub(crate) const LAG_SAMPLE: Figure = figure("a sample of replication lag", 1.0, "µs");
pub(crate) const LAG_STATUS: Figure = figure("a status", 5.0, "µs");
pub(crate) const LAG_STATISTICS: Figure = figure("statistics of 10,000 followers", 5.0, "ms");
pub(crate) const LAG_MEMORY: Figure = figure("resident memory of a follower", 4.0, "KiB");

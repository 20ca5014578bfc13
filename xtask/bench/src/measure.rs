//! The list of measurements. Each is the `run` function of the module with its name.

mod binary;
mod busy;
mod clean_clone;
mod config;
mod deadline;
mod defaults;
mod failure;
mod faults;
mod flood;
mod http2;
mod idle;
mod lag;
mod members;
mod metrics;
mod outages;
mod overload;
mod peers;
mod ready;
mod request;
mod sigterm;
mod steady;
mod stops;
mod streams;
mod throttle;
mod traffic;

use anyhow::Result;

use crate::table::Table;

/// A group, a name, and the function that adds the rows.
pub(crate) type Measurement = (&'static str, &'static str, fn(&Table) -> Result<()>);

pub(crate) const ALL: &[Measurement] = &[
    ("peers", "peers", peers::run),
    ("peers", "outages", outages::run),
    ("peers", "stops", stops::run),
    ("costs", "clean_clone", clean_clone::run),
    ("costs", "binary", binary::run),
    ("costs", "idle", idle::run),
    ("costs", "steady", steady::run),
    ("costs", "ready", ready::run),
    ("costs", "request", request::run),
    ("costs", "http2", http2::run),
    ("costs", "streams", streams::run),
    ("costs", "failure", failure::run),
    ("costs", "metrics", metrics::run),
    ("costs", "lag", lag::run),
    ("reliability", "flood", flood::run),
    ("reliability", "busy", busy::run),
    ("reliability", "sigterm", sigterm::run),
    ("reliability", "deadline", deadline::run),
    ("cluster", "defaults", defaults::run),
    ("cluster", "faults", faults::run),
    ("cluster", "overload", overload::run),
    ("cluster", "members", members::run),
    ("cluster", "config", config::run),
    ("cluster", "traffic", traffic::run),
    ("throttle", "throttle", throttle::run),
];

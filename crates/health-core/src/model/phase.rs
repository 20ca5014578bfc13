//! The phases of a shutdown.

use serde::Deserialize;

use crate::model::status::wire_names;

/// A phase of the shutdown. Each phase ends before the next one begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Phase {
    /// Readiness fails, and hooks run, for example to deregister the service.
    Announce,
    /// Everything is still served while load balancers notice that readiness fails.
    DrainDelay,
    /// Servers and consumers stop taking new work.
    StopIntake,
    /// Requests in progress are finished.
    DrainInFlight,
    /// Background tasks end.
    StopServices,
    /// Buffers are written.
    Flush,
    /// Pools, files and connections are closed. A `SqliteCheck` is disabled before this phase.
    CloseResources,
    /// Parts that must outlive all others stop, such as the health endpoint.
    Final,
}
wire_names!(Phase {
    Announce => "announce", DrainDelay => "drain_delay", StopIntake => "stop_intake",
    DrainInFlight => "drain_in_flight", StopServices => "stop_services", Flush => "flush",
    CloseResources => "close_resources", Final => "final",
});

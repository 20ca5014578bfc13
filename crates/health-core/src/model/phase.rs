//! The phases of a shutdown.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A phase of the shutdown. Each phase ends before the next one begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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
    /// Pools, files and connections are closed.
    CloseResources,
    /// Parts that must outlive all others stop, such as the health endpoint.
    Final,
}

impl Phase {
    /// All phases, in order.
    pub const ALL: &[Self] = &[
        Self::Announce,
        Self::DrainDelay,
        Self::StopIntake,
        Self::DrainInFlight,
        Self::StopServices,
        Self::Flush,
        Self::CloseResources,
        Self::Final,
    ];

    /// Returns the name in logs, reports and metrics, such as `stop_intake`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Announce => "announce",
            Self::DrainDelay => "drain_delay",
            Self::StopIntake => "stop_intake",
            Self::DrainInFlight => "drain_in_flight",
            Self::StopServices => "stop_services",
            Self::Flush => "flush",
            Self::CloseResources => "close_resources",
            Self::Final => "final",
        }
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

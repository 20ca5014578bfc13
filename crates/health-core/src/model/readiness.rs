//! The reasons for which readiness differs from the results of the checks.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::human_duration::HumanDuration;

/// A reason why the checks do not decide readiness. If several reasons apply, the first variant
/// wins.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadinessOverride {
    /// Not ready: the node is shutting down.
    Stopping,
    /// Not ready: the node is in [maintenance](crate::Health::begin_maintenance), for this reason.
    Maintenance(Arc<str>),
    /// Not ready: the application's runtime does not respond.
    #[non_exhaustive]
    Stalled {
        /// How long the runtime has not responded.
        duration: Duration,
        /// Whether the stall is long enough to fail liveness too.
        fails_liveness: bool,
    },
    /// The node is ready although a critical check fails, because of a cluster's readiness budget.
    KeptReady(KeptReady),
}

impl ReadinessOverride {
    /// Returns the name in JSON and metrics: `stopping`, `maintenance`, `stalled` or `kept_ready`.
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Stopping => "stopping",
            Self::Maintenance(_) => "maintenance",
            Self::Stalled { .. } => "stalled",
            Self::KeptReady(_) => "kept_ready",
        }
    }
}

impl fmt::Display for ReadinessOverride {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopping => f.write_str("stopping"),
            Self::Maintenance(reason) if reason.is_empty() => f.write_str("in maintenance"),
            Self::Maintenance(reason) => write!(f, "in maintenance: {reason}"),
            Self::Stalled { duration, .. } => write!(
                f,
                "the application has not responded for {}",
                HumanDuration::rounded(*duration)
            ),
            Self::KeptReady(reason) => reason.fmt(f),
        }
    }
}

/// A reason why a cluster's readiness budget keeps the node ready while a critical check fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeptReady {
    /// The results of the other members are not known yet.
    Undecided,
    /// No other member can be reached.
    Isolated,
    /// No other member could take the traffic.
    NoHealthyMember,
    /// More members fail the check or are unavailable than the budget allows.
    #[non_exhaustive]
    OverBudget {
        /// The members that fail the check or are unavailable.
        unavailable: usize,
        /// All members that count.
        members: usize,
        /// How many members may be unready.
        allowed: usize,
    },
}

impl KeptReady {
    #[doc(hidden)]
    pub fn over_budget(unavailable: usize, members: usize, allowed: usize) -> Self {
        Self::OverBudget {
            unavailable,
            members,
            allowed,
        }
    }
}

impl fmt::Display for KeptReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Undecided => {
                f.write_str("stays ready while the other members run the same check")
            }
            Self::Isolated => f.write_str("stays ready: no other member can be reached"),
            Self::NoHealthyMember => f.write_str("stays ready: no other member is healthy"),
            Self::OverBudget {
                unavailable,
                members,
                allowed,
            } => write!(
                f,
                "stays ready: {unavailable} of {members} members fail this check or are unavailable, \
                 and at most {allowed} may be unready"
            ),
        }
    }
}

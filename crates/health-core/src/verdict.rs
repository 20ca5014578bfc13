//! The answer to one probe, and the snapshot that probes read.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::model::moment::Moment;
use crate::model::status::{Lifecycle, NodeStatus, Probe, Status};

/// The answer of a probe or group: whether it passes, and why.
/// [`Health::verdict`](crate::Health::verdict) returns it.
///
/// # Examples
///
/// ```
/// use health_core::{Health, NodeStatus, Probe};
/// let health = Health::new();
/// let verdict = health.verdict(Probe::Ready);
/// assert!(!verdict.passing);
/// assert_eq!(verdict.status, NodeStatus::Starting);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verdict {
    /// Whether the probe passes: 200 or 503.
    pub passing: bool,
    /// The status that the probe shows.
    pub status: NodeStatus,
    /// A sentence that explains the status. If checks fail readiness or liveness, it names only
    /// those, each with its reason: `db: connection refused`.
    pub message: Arc<str>,
}

impl Verdict {
    /// A verdict that passes unless `status` is unhealthy.
    pub(crate) fn from_status(status: Status, message: Arc<str>) -> Self {
        Self {
            passing: status != Status::Unhealthy,
            status: status.into(),
            message,
        }
    }

    pub(crate) fn passing(status: NodeStatus, message: impl Into<Arc<str>>) -> Self {
        Self {
            passing: true,
            status,
            message: message.into(),
        }
    }

    pub(crate) fn failing(status: NodeStatus, message: impl Into<Arc<str>>) -> Self {
        Self {
            passing: false,
            status,
            message: message.into(),
        }
    }
}

/// The verdicts of all probes and groups. The engine replaces them as a whole after each change.
#[derive(Clone, Debug)]
pub(crate) struct Verdicts {
    pub(crate) lifecycle: Lifecycle,
    /// In the order of [`Probe`].
    pub(crate) probes: [Verdict; 4],
    pub(crate) groups: BTreeMap<Arc<str>, Verdict>,
    /// A reader that comes at this moment or later must have the engine judge again.
    pub(crate) valid_until: Moment,
}

impl Verdicts {
    pub(crate) fn probe(&self, probe: Probe) -> &Verdict {
        let [health, ready, live, startup] = &self.probes;
        match probe {
            Probe::Health => health,
            Probe::Ready => ready,
            Probe::Live => live,
            Probe::Startup => startup,
        }
    }
}

//! Events: results, transitions and registrations.

use std::sync::Arc;
use std::time::SystemTime;

use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{CheckStatus, Lifecycle, NodeStatus, Probe};

/// An event of a node, which a [`Subscription`](crate::Subscription) receives. Unlike the log,
/// events include every change.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Event {
    /// The number of the event. Numbers are consecutive, from 1.
    pub seq: u64,
    /// When it happened, by the wall clock.
    pub at: SystemTime,
    /// What has happened.
    pub kind: EventKind,
}

/// The kind of an [`Event`], with its data.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum EventKind {
    /// A check gave a result, or a reporter reported.
    #[non_exhaustive]
    Result {
        /// The new state.
        check: Arc<CheckState>,
    },
    /// The displayed status of a check or reporter changed.
    #[non_exhaustive]
    Transition {
        /// The new state.
        check: Arc<CheckState>,
        /// The status before.
        from: CheckStatus,
    },
    /// The answer of a probe changed.
    #[non_exhaustive]
    Probe {
        /// The probe.
        probe: Probe,
        /// Its status before.
        from: NodeStatus,
        /// Its new status.
        to: NodeStatus,
        /// Whether it passes now.
        passing: bool,
        /// A sentence that explains the new status.
        reason: Arc<str>,
    },
    /// The subscriber was too slow, and has lost events. The number of this event is that
    /// of the last one that was lost.
    #[non_exhaustive]
    Missed {
        /// How many events were lost.
        count: u64,
        /// The present state, which includes the effects of the lost events.
        report: Arc<Report>,
    },
    /// The lifecycle of the node changed.
    #[non_exhaustive]
    Lifecycle {
        /// The lifecycle before.
        from: Lifecycle,
        /// The new lifecycle.
        to: Lifecycle,
    },
    /// A check or reporter was registered, replaced, enabled or disabled.
    #[non_exhaustive]
    Registered {
        /// The new state.
        check: Arc<CheckState>,
    },
    /// A check or reporter was unregistered.
    #[non_exhaustive]
    Unregistered {
        /// Its name.
        name: Arc<str>,
    },
}

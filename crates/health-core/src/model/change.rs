//! A change that appears in the log and in the timeline.

use std::time::SystemTime;

use crate::model::status::{Cause, CheckStatus, NodeStatus, Probe};

/// One change of a check, a probe or the leader, or the summary of several if it flaps.
#[derive(Debug)]
pub struct Change {
    /// Its number in the timeline, from 1.
    pub seq: u64,
    /// When it happened. In the timeline, a summary has the time of its last change.
    pub at: SystemTime,
    /// What has changed.
    pub subject: Subject,
    /// Explains a status other than healthy.
    pub reason: Option<String>,
    /// How many changes it stands for.
    pub count: u32,
    /// The private error of a check's result, for the log.
    pub(crate) error: Option<String>,
    /// Decides which other entries can push it out of the timeline.
    pub(crate) kind: EntryKind,
}

/// What has changed, with the state that was told last and the present one. In a summary they may
/// be equal.
#[derive(Debug)]
#[allow(
    missing_docs,
    reason = "the fields have the meaning of those of a check's state"
)]
pub enum Subject {
    /// A check or reporter.
    Check {
        name: String,
        from: CheckStatus,
        to: CheckStatus,
        cause: Cause,
    },
    /// Health, readiness or liveness. The last two are healthy whenever they pass.
    Probe {
        probe: Probe,
        from: NodeStatus,
        to: NodeStatus,
    },
    /// The leader of the node's cluster, by name. `None` means that no leader is known.
    Leader {
        from: Option<String>,
        to: Option<String>,
    },
}

impl Subject {
    /// Whether both are about the same check or probe.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Check { name, .. }, Self::Check { name: other, .. }) => name == other,
            (Self::Probe { probe, .. }, Self::Probe { probe: other, .. }) => probe == other,
            _ => false,
        }
    }

    /// Takes over the status from which an `earlier` change of the same check or probe started.
    pub(crate) fn start_from(&mut self, earlier: &Self) {
        match (self, earlier) {
            (Self::Check { from, .. }, Self::Check { from: first, .. }) => *from = *first,
            (Self::Probe { from, .. }, Self::Probe { from: first, .. }) => *from = *first,
            _ => {}
        }
    }
}

/// The kinds of entries, from the least to the most important. Each can claim an equal share of the
/// timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EntryKind {
    /// A healthy check became unknown, or the reverse. A stall does that to all checks at once.
    Freshness,
    /// Any other change that leaves readiness and liveness as they are.
    Minor,
    Leader,
    /// The node's status began or ceased to fail, which it can do while the node stays ready.
    Status,
    /// A check that can fail readiness or liveness began or ceased to fail.
    Cause,
    /// Readiness or liveness began or ceased to fail.
    Outage,
}

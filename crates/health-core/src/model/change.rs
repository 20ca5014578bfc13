//! A change that the log and the timeline tell.

use std::sync::Arc;
use std::time::SystemTime;

use crate::model::status::{Cause, CheckStatus, NodeStatus, Probe};

/// One change of a check or probe, or the summary of several if it flaps.
#[derive(Debug)]
pub struct Change {
    /// Its number, from 1.
    pub seq: u64,
    /// When it was told.
    pub at: SystemTime,
    /// What has changed.
    pub subject: Subject,
    /// Explains a status other than healthy.
    pub reason: Option<String>,
    /// How many changes it stands for.
    pub count: u32,
    /// The private error of a check's result, for the log.
    pub(crate) error: Option<String>,
}

/// A check or probe, with the status that was told last and the present one. In a summary they may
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
}

/// The latest changes of a node.
#[derive(Debug)]
pub struct Timeline {
    /// At most 200 changes, the newest first.
    pub changes: Vec<Arc<Change>>,
    /// When the status of the node changed last.
    pub since: Option<SystemTime>,
}

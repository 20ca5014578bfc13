//! What the page shows of a node, taken at one moment so that its parts agree.

use std::sync::Arc;
use std::time::SystemTime;

use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::timeline::Timeline;

/// The report on a node, why its probes fail, and its latest changes.
#[derive(Debug)]
pub struct Overview {
    /// The report on the node.
    pub report: Arc<Report>,
    /// When the node entered its present status.
    pub since: SystemTime,
    /// Why readiness fails, if it does.
    pub readiness: Option<ProbeFailure>,
    /// Why liveness fails, if it does.
    pub liveness: Option<ProbeFailure>,
    /// When the maintenance ends by itself, if it does.
    pub maintenance_end: Option<SystemTime>,
    /// The latest changes.
    pub timeline: Timeline,
}

/// The reason why a probe fails.
#[derive(Debug)]
pub struct ProbeFailure {
    /// When the probe began to fail, for this or an earlier reason.
    pub since: SystemTime,
    /// The message of the probe.
    pub message: Arc<str>,
    /// The checks that fail the probe, in the order of the message. There are none if the state of
    /// the node fails it, such as a maintenance.
    pub checks: Vec<Arc<CheckState>>,
}

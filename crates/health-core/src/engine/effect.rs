//! What the driver has to do after a step of the engine.

use std::sync::Arc;

use tokio::sync::{Notify, oneshot};

use crate::model::event::Event;
use crate::model::state::CheckState;
use crate::model::status::{CheckStatus, Lifecycle, NodeStatus, Probe};

/// The driver carries out effects in order, and under the engine's lock.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Wake the task of a check, because its schedule has changed.
    Wake(Arc<Notify>),
    /// A run that callers wait for has ended.
    Finished {
        check: Arc<CheckState>,
        waiting: Vec<oneshot::Sender<Arc<CheckState>>>,
    },
    /// For subscribers.
    Emit(Event),
    /// For the log, after the lock is released.
    Log(LogLine),
}

/// What is logged of a transition.
#[derive(Clone, Debug)]
pub(crate) enum LogLine {
    Check {
        state: Arc<CheckState>,
        from: CheckStatus,
        error: Option<String>,
        suppressed: u32,
    },
    Probe {
        probe: Probe,
        from: NodeStatus,
        to: NodeStatus,
        message: Arc<str>,
        suppressed: u32,
    },
    Lifecycle {
        from: Lifecycle,
        to: Lifecycle,
    },
}

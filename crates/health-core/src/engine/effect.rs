//! What the driver has to do after a step of the engine.

use std::sync::Arc;

use tokio::sync::{Notify, oneshot};

use crate::model::change::Change;
use crate::model::event::Event;
use crate::model::state::CheckState;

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
    Log(Arc<Change>),
}

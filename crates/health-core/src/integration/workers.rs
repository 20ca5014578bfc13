//! The supervisor's side of a worker, for `health-shutdown` and `health-cluster`.

pub use crate::worker::counts::AttemptCounts;
pub use crate::worker::handle::{OnPanic, WorkerControl};
pub use crate::worker::state::{Action, FailedAttempt, Hang, HangDetector, WorkerState};

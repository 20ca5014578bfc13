//! Guards, which can veto the shutdown that a critical failure would begin.

use std::time::Duration;

use async_trait::async_trait;
use thiserror::Error;

/// Vetoes a shutdown that a critical failure would begin, but not one that a signal begins. Use a
/// guard for a disruption budget, or a switch for operators.
///
/// A guard that times out or panics also vetoes the shutdown. After a veto the node keeps running,
/// and the guard is asked again within 10 s. A veto does not affect readiness. By default the
/// failing check keeps the node unready, but a check with `probes(Probe::Health)` leaves it ready.
///
/// # Examples
///
/// ```
/// use std::sync::atomic::{AtomicBool, Ordering};
/// use health_core::async_trait;
/// use health_core::extension::{CriticalFailure, Guard, Veto};
///
/// struct Switch(AtomicBool);
///
/// #[async_trait]
/// impl Guard for Switch {
///     async fn permit(&self, _failure: &CriticalFailure) -> Result<(), Veto> {
///         if self.0.load(Ordering::Relaxed) {
///             Ok(())
///         } else {
///             Err(Veto::new("an operator keeps it up"))
///         }
///     }
/// }
/// ```
#[async_trait]
pub trait Guard: Send + Sync + 'static {
    /// Permits the shutdown, or vetoes it. The future is dropped if it takes too long.
    ///
    /// # Errors
    ///
    /// The veto, with its reason.
    async fn permit(&self, failure: &CriticalFailure) -> Result<(), Veto>;
}

/// A critical check that has failed for as long as the policy requires.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CriticalFailure {
    /// The node's name.
    pub node_id: String,
    /// The check's name.
    pub check: String,
    /// How many runs in a row it has failed.
    pub runs: u64,
    /// How long it has failed.
    pub lasted: Duration,
    /// Its public message.
    pub message: String,
}

impl CriticalFailure {
    /// Creates a failure of one run that has just begun, for the unit test of a guard.
    pub fn new(node_id: &str, check: &str, message: &str) -> Self {
        Self {
            node_id: node_id.to_owned(),
            check: check.to_owned(),
            runs: 1,
            lasted: Duration::ZERO,
            message: message.to_owned(),
        }
    }
}

/// The refusal of a [`Guard`], with the reason why the node must keep running.
#[derive(Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Veto(String);

crate::sanitize::debug_as_sentence!(Veto);

impl Veto {
    /// Creates a veto. The log shows its `reason`.
    pub fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}

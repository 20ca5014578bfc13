//! Guards, which can veto a shutdown because of a critical failure.

use std::time::Duration;

use async_trait::async_trait;
use thiserror::Error;

/// Can veto a shutdown that a critical failure would begin, but not one that a signal begins. Examples are a
/// disruption budget and a switch for operators.
///
/// A timeout, a panic and an error are vetoes too. After a veto the node stays up but is not ready, and the
/// guard is asked again later.
///
/// # Examples
///
/// ```
/// use std::sync::atomic::{AtomicBool, Ordering};
/// use async_trait::async_trait;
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
    /// Permits the shutdown, or vetoes it. Dropped at a timeout.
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
    /// A failure of one run that has just begun.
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

/// Why the node must stay up.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct Veto(String);

impl Veto {
    /// A veto, and its reason for the log.
    pub fn new(reason: impl Into<String>) -> Self {
        Self(reason.into())
    }
}

//! The error of a monitor and its followers.

/// Why a monitor is not created, a follower is not registered, polling does not start, or a sample is refused.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum LagError {
    /// An option is invalid. The text names it.
    #[error("{0}")]
    Options(String),
    /// The node has a monitor already.
    #[error("the node has a lag monitor already; clone that one to add sources and followers")]
    Duplicate,
    /// The node refused the monitor's check.
    #[error(transparent)]
    Check(#[from] health_core::Error),
    /// The name of a follower or its leader is invalid.
    #[error("{0:?} is not a valid name; use 1 to 60 of a-z A-Z 0-9 - _ . :")]
    Name(String),
    /// A follower of this name is registered.
    #[error("a follower `{0}` is registered already")]
    Taken(String),
    /// The monitor has 100,000 followers.
    #[error("the monitor has 100000 followers, which is the maximum")]
    Full,
    /// The lag is negative, infinite, NaN or too large.
    #[error("a lag of {0} s is not a finite time from zero on")]
    InvalidLag(f64),
    /// The follower is no longer registered.
    #[error("the follower is not registered any more")]
    Unregistered,
    /// The node has stopped, or was dropped.
    #[error("the node has stopped, or its last `Health` was dropped; polling needs a node")]
    Stopped,
}

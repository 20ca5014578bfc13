//! The error of a monitor and its followers.

use health_core::integration::util::debug_as_sentence;

/// The error of creating a monitor, registering a follower, starting a poller or pushing a sample.
///
/// `Debug` prints the same sentence as `Display`, so `main` can return the error.
#[derive(Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum LagError {
    /// An option of the monitor, a poller or a source is invalid. The text names the option.
    #[error("invalid lag options: {0}")]
    Options(String),
    /// The node already has a monitor.
    #[error("the node already has a lag monitor; clone that one to add sources and followers")]
    Duplicate,
    /// The node refused the monitor's check.
    #[error(transparent)]
    Check(#[from] health_core::Error),
    /// The name of a follower or of its leader is invalid.
    #[error("{0:?} is not a valid name; expected 1 to 60 characters of a-z A-Z 0-9 - _ . :")]
    Name(String),
    /// A follower with this name is already registered.
    #[error("the follower `{0}` is already registered")]
    Taken(String),
    /// The monitor already has 100,000 followers, or the source 10,000.
    #[error("too many followers: a monitor can have 100000, and a source 10000")]
    Full,
    /// The follower is no longer registered.
    #[error("the follower is no longer registered")]
    Unregistered,
    /// The node has stopped, or its last `Health` was dropped.
    #[error("cannot start polling: the node has stopped, or its last `Health` was dropped")]
    Stopped,
}

debug_as_sentence!(LagError);

//! The error type of this crate, and the text of the errors of tasks.

use std::io;
use std::time::Duration;

use health_core::integration::util::{HumanDuration, error_chain};
use health_core::model::Phase;
use health_core::worker::TaskOutput;

/// An error from installing a shutdown, or from adding a step, server or worker to it.
///
/// `Debug` prints the same sentence as `Display`, so `main` can return this error.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The drain delay takes four fifths of the deadline or more. The last fifth is reserved for
    /// later steps.
    #[error(
        "the drain delay of {} leaves nothing of the deadline of {} for requests; \
         shorten the delay or extend the deadline",
        HumanDuration(*.drain_delay),
        HumanDuration(*.deadline)
    )]
    #[non_exhaustive]
    NoTime {
        /// The drain delay.
        drain_delay: Duration,
        /// The deadline of the whole shutdown.
        deadline: Duration,
    },
    /// A step or phase has a longer deadline than the whole shutdown.
    #[error(
        "the deadline of {what} is {}, but that of the whole shutdown is {}; \
         shorten the first or extend the second",
        HumanDuration(*.deadline),
        HumanDuration(*.whole)
    )]
    #[non_exhaustive]
    TooLong {
        /// The step or phase, such as ``step `queue` ``.
        what: String,
        /// The deadline of the step or phase.
        deadline: Duration,
        /// The deadline of the whole shutdown.
        whole: Duration,
    },
    /// The deadline of this phase is zero.
    #[error(
        "the deadline of phase `{0}` is zero, which would abort its steps; extend or remove it"
    )]
    ZeroDeadline(Phase),
    /// The configuration sets options of a critical policy, but the policy has no `after`.
    #[cfg(feature = "deserialize")]
    #[error("`on_critical_failure` has no `after`; set how long a check may fail, such as \"30s\"")]
    PolicyNeedsAfter,
    /// Two steps, servers or workers have the same name.
    #[error("a shutdown step, server or worker is already named `{0}`")]
    Duplicate(String),
    /// A step was added to this phase after the phase had begun.
    #[error("cannot add a step: the shutdown has already reached the phase `{0}`")]
    TooLate(Phase),
    /// The timeout of this worker is zero.
    #[error("the timeout of worker `{0}` is zero; allow the time that a job may take")]
    ZeroTimeout(String),
    /// The node already has a shutdown.
    #[error("this node already has a `Shutdown`; clone that one instead of installing another")]
    AlreadyInstalled,
    /// The name of a task is invalid or taken, or there is no tokio runtime.
    #[error(transparent)]
    Health(#[from] health_core::Error),
    /// The signal handlers could not be installed.
    #[error("cannot install the signal handlers: {0}")]
    Signals(io::Error),
    /// The system refused a thread for a watchdog, or for the shutdown's log.
    #[error("cannot start a background thread: {0}")]
    Watchdog(io::Error),
    /// The systemd notification socket cannot be used.
    #[cfg(feature = "systemd")]
    #[error("cannot use the socket that systemd names in NOTIFY_SOCKET: {0}")]
    Systemd(io::Error),
}

health_core::integration::util::debug_as_sentence!(Error);

/// The result of a task, with its error as text. Displaying an error runs user code, so call this
/// where panics are caught.
pub(crate) fn task_result<E>(output: impl TaskOutput<E>) -> Result<(), String> {
    output.into_result().map_err(|error| error_chain(&*error))
}

//! Why a call was refused.

use std::io;
use std::time::Duration;

use health_core::model::Phase;

/// Why a shutdown was not installed, or why a step, server or worker was not added.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The drain delay takes four fifths of the deadline or more. The last fifth is reserved for later steps.
    #[error(
        "the drain delay of {drain_delay:?} leaves nothing of the deadline of {deadline:?} for requests; \
         shorten the delay or extend the deadline"
    )]
    NoTime {
        /// The drain delay.
        drain_delay: Duration,
        /// The deadline of the whole shutdown.
        deadline: Duration,
    },
    /// A step or phase has a later deadline than the whole shutdown.
    #[error(
        "the deadline of {what} is {deadline:?}, but that of the whole shutdown is {whole:?}; \
         shorten the first or extend the second"
    )]
    TooLong {
        /// The step or phase.
        what: String,
        /// Its deadline.
        deadline: Duration,
        /// The deadline of the whole shutdown.
        whole: Duration,
    },
    /// The deadline of this phase is zero.
    #[error(
        "the deadline of phase `{0}` is zero, which would abort its steps; extend or remove it"
    )]
    ZeroDeadline(Phase),
    /// The configuration has options of a critical policy, but neither it nor the code gives the policy's time.
    #[cfg(feature = "deserialize")]
    #[error("`on_critical_failure` has no `after`; set how long a check may fail, such as \"30s\"")]
    PolicyNeedsAfter,
    /// Two steps, servers or workers have the same name.
    #[error("two steps are named `{0}`; give each its own name")]
    Duplicate(String),
    /// The phase of the step has begun.
    #[error("cannot add a step to the phase `{0}`, which has begun")]
    TooLate(Phase),
    /// The timeout of this worker is zero.
    #[error("the timeout of worker `{0}` is zero; allow the time that its longest job takes")]
    ZeroTimeout(String),
    /// The node refused the shutdown manager or the name of a task, or there is no tokio runtime.
    #[error(transparent)]
    Health(#[from] health_core::Error),
    /// The signal handlers were not installed.
    #[error("cannot receive signals: {0}")]
    Signals(#[source] io::Error),
    /// A watchdog thread did not start.
    #[error("cannot start a watchdog thread: {0}")]
    Watchdog(#[source] io::Error),
    /// The socket of systemd cannot be used.
    #[cfg(feature = "systemd")]
    #[error("cannot use the socket that systemd names in NOTIFY_SOCKET: {0}")]
    Systemd(#[source] io::Error),
}

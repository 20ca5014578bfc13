//! The options of a shutdown.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use health_core::Health;
use thiserror::Error;
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;

use crate::log::BackgroundLog;
use crate::shutdown::{Inner, Shutdown};
#[cfg(all(feature = "systemd", unix))]
use crate::systemd::SystemdNotifier;
use crate::triggers::critical::CriticalCounters;
use crate::triggers::panics;
use crate::triggers::signals::{self, Signals};
use crate::watchdog::Watchdog;

/// Below the 30 s after which Kubernetes sends SIGKILL.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(25);
const DEFAULT_DRAIN_DELAY: Duration = Duration::from_secs(5);
/// Adding a longer deadline to an `Instant` might overflow.
const MAX_DEADLINE: Duration = Duration::from_hours(24 * 365);

/// The options of a shutdown. Created by [`Shutdown::of`].
///
/// A test that shuts down a service within its own process turns off the signals and the watchdog:
///
/// ```
/// # use health_core::Health;
/// # use health_shutdown::Shutdown;
/// # let health = Health::new();
/// let shutdown = Shutdown::of(&health).signals(None).watchdog(false).install()?;
/// # Ok::<(), health_shutdown::InstallError>(())
/// ```
#[derive(Debug)]
#[allow(clippy::struct_excessive_bools, reason = "each is an option")]
#[must_use = "call `install`"]
pub struct ShutdownBuilder {
    health: Health,
    deadline: Duration,
    drain_delay: Option<Duration>,
    signals: Option<Signals>,
    watchdog: bool,
    on_panic: bool,
    section: bool,
    #[cfg(feature = "systemd")]
    #[cfg_attr(not(unix), allow(dead_code, reason = "there is no systemd"))]
    systemd: bool,
}

/// Why the shutdown was not installed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InstallError {
    /// The drain delay is not shorter than the deadline.
    #[error(
        "the drain delay of {drain_delay:?} leaves nothing of the deadline of {deadline:?}; \
         shorten the delay or extend the deadline"
    )]
    NoTime {
        /// The drain delay.
        drain_delay: Duration,
        /// The deadline of the whole shutdown.
        deadline: Duration,
    },
    /// The signal handlers were not installed.
    #[error("cannot receive signals: {0}")]
    Signals(#[source] io::Error),
    /// The thread of the watchdog did not start.
    #[error("cannot start the thread of the watchdog: {0}")]
    Watchdog(#[source] io::Error),
    /// The socket of systemd cannot be used.
    #[cfg(feature = "systemd")]
    #[error("cannot use the socket that systemd names in NOTIFY_SOCKET: {0}")]
    Systemd(#[source] io::Error),
}

impl ShutdownBuilder {
    pub(crate) fn new(health: Health) -> Self {
        Self {
            health,
            deadline: DEFAULT_DEADLINE,
            drain_delay: None,
            signals: Some(Signals::default()),
            watchdog: true,
            on_panic: false,
            section: false,
            #[cfg(feature = "systemd")]
            systemd: false,
        }
    }

    /// How long the whole shutdown may take, with the drain delay; 25 s by default, 1 year at most.
    ///
    /// Keep it below the time after which the orchestrator kills the process
    /// (`terminationGracePeriodSeconds` of Kubernetes, 30 s by default).
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline.min(MAX_DEADLINE);
        self
    }

    /// How long the service still serves everything after readiness has failed; by default 5 s, or a
    /// fifth of a deadline below 25 s. There is none after Ctrl-C at a terminal.
    ///
    /// Load balancers must notice within this time that readiness fails. So it must be at least the
    /// interval of their probes times their failure threshold (`periodSeconds` × `failureThreshold` of
    /// Kubernetes).
    pub fn drain_delay(mut self, delay: Duration) -> Self {
        self.drain_delay = Some(delay);
        self
    }

    /// Configures the handling of signals. With `None` no signal handlers are installed.
    pub fn signals(mut self, signals: impl Into<Option<Signals>>) -> Self {
        self.signals = signals.into();
        self
    }

    /// Whether a thread ends the process at the deadline with exit code 124, even if every runtime is
    /// blocked; on by default.
    ///
    /// The deadline also applies to what follows after [`Shutdown::run`], such as destructors.
    pub fn watchdog(mut self, watchdog: bool) -> Self {
        self.watchdog = watchdog;
        self
    }

    /// Begins a shutdown when a task or thread of the service panics. Panics in checks, observers, guards and
    /// steps do not count.
    ///
    /// This installs a panic hook, which also calls the previous one.
    pub fn on_panic(mut self) -> Self {
        self.on_panic = true;
        self
    }

    /// Shows a shutdown in progress as a section of the node, on the page of `health-http`.
    pub fn section(mut self) -> Self {
        self.section = true;
        self
    }

    /// Notifies systemd while [`Shutdown::run`] waits: `READY=1` when the node runs, `WATCHDOG=1` while
    /// liveness holds, and `STATUS`. When a shutdown begins, `STOPPING=1` and `EXTEND_TIMEOUT_USEC` tell
    /// systemd to wait until the deadline.
    ///
    /// The unit needs `Type=notify`. Outside of systemd this does nothing.
    #[cfg(feature = "systemd")]
    pub fn systemd(mut self) -> Self {
        self.systemd = true;
        self
    }

    /// Installs the signal handlers and the watchdog.
    ///
    /// Call it before slow initialisation, so that a signal during it is not lost.
    pub fn install(self) -> Result<Shutdown, InstallError> {
        let deadline = self.deadline;
        let drain_delay = self
            .drain_delay
            .unwrap_or(DEFAULT_DRAIN_DELAY.min(deadline / 5));
        if drain_delay >= deadline {
            return Err(InstallError::NoTime {
                drain_delay,
                deadline,
            });
        }
        let watchdog = self.watchdog.then(Watchdog::start);
        #[cfg(all(feature = "systemd", unix))]
        let systemd = self.systemd.then(SystemdNotifier::from_env).transpose();
        let inner = Arc::new(Inner {
            health: self.health,
            deadline,
            drain_delay,
            has_section: self.section,
            triggered: AtomicBool::new(false),
            begun: SetOnce::new(),
            intake_closed: CancellationToken::new(),
            has_plan: AtomicBool::new(false),
            critical: CriticalCounters::default(),
            log: BackgroundLog::default(),
            watchdog: watchdog.transpose().map_err(InstallError::Watchdog)?,
            #[cfg(all(feature = "systemd", unix))]
            systemd: systemd.map_err(InstallError::Systemd)?.flatten(),
        });
        if let Some(signals) = self.signals {
            signals::listen(signals, Arc::downgrade(&inner)).map_err(InstallError::Signals)?;
        }
        if self.on_panic {
            panics::install_hook(Arc::downgrade(&inner));
        }
        Ok(Shutdown { inner })
    }
}

//! The options of a shutdown.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use health_core::Health;
use health_core::integration::watch_runtime;
use health_core::model::Phase;
use tokio::runtime::Handle;
use tokio::sync::{OnceCell, SetOnce, watch};
use tokio_util::sync::CancellationToken;

#[cfg(feature = "deserialize")]
use crate::config::{PolicyConfig, ShutdownConfig};
use crate::error::Error;
use crate::extension::{self, ShutdownExtension};
use crate::log::BackgroundLog;
use crate::output::Output;
use crate::plan::reserve;
use crate::shutdown::Shutdown;
use crate::state::{CriticalCounters, Inner};
#[cfg(all(feature = "systemd", unix))]
use crate::systemd::SystemdNotifier;
use crate::triggers::policy::CriticalPolicy;
use crate::triggers::signals::{self, Signals};
use crate::triggers::{critical, panics};
use crate::watchdog::Watchdog;

/// Below the 30 s after which Kubernetes sends SIGKILL.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(25);
const DEFAULT_DRAIN_DELAY: Duration = Duration::from_secs(5);
/// Adding a longer deadline to an `Instant` might overflow.
const MAX_DEADLINE: Duration = Duration::from_secs(24 * 365 * 3600);

/// The options of a shutdown. Created by [`Shutdown::builder`].
///
/// # Examples
///
/// ```
/// # use std::time::Duration;
/// # use health_shutdown::Shutdown;
/// # let health = health_core::Health::new();
/// let shutdown = Shutdown::builder(&health).deadline(Duration::from_secs(8)).install()?;
/// # Ok::<(), health_shutdown::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "call `install`"]
pub struct ShutdownBuilder {
    health: Health,
    deadline: Duration,
    drain_delay: Option<Duration>,
    signals: Option<Signals>,
    on_panic: bool,
    policy: Option<CriticalPolicy>,
    phase_deadlines: BTreeMap<Phase, Duration>,
    print_report: bool,
    termination_log: PathBuf,
    #[cfg(feature = "deserialize")]
    configs: Vec<ShutdownConfig>,
    #[cfg(feature = "systemd")]
    #[cfg_attr(not(unix), allow(dead_code, reason = "there is no systemd"))]
    systemd: bool,
}

impl Shutdown {
    /// Installs a shutdown with the default options.
    ///
    /// # Errors
    ///
    /// See [`ShutdownBuilder::install`].
    pub fn new(health: &Health) -> Result<Self, Error> {
        Self::builder(health).install()
    }

    /// Configures the shutdown of the node `health`.
    pub fn builder(health: &Health) -> ShutdownBuilder {
        ShutdownBuilder {
            health: health.clone(),
            deadline: DEFAULT_DEADLINE,
            drain_delay: None,
            signals: Some(Signals::default()),
            on_panic: false,
            policy: None,
            phase_deadlines: BTreeMap::new(),
            print_report: true,
            termination_log: "/dev/termination-log".into(),
            #[cfg(feature = "deserialize")]
            configs: Vec::new(),
            #[cfg(feature = "systemd")]
            systemd: false,
        }
    }
}

impl ShutdownBuilder {
    /// How long the whole shutdown may take, with the drain delay; 25 s by default, 1 year at most.
    ///
    /// Keep it below the time after which the orchestrator kills the process
    /// (`terminationGracePeriodSeconds` of Kubernetes, 30 s by default).
    pub fn deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline.min(MAX_DEADLINE);
        self
    }

    /// How long the service still serves everything after readiness has failed; by default 5 s, or a
    /// fifth of a deadline below 25 s. There is none after SIGINT, or while a
    /// [startup task](Shutdown::spawn_startup) has kept the node from ever being ready.
    ///
    /// Load balancers must notice within this time that readiness fails. So it must be at least the
    /// interval of their probes times their failure threshold (`periodSeconds` × `failureThreshold` of
    /// Kubernetes).
    pub fn drain_delay(mut self, delay: Duration) -> Self {
        self.drain_delay = Some(delay);
        self
    }

    /// Configures the handling of signals. `None` is for a program that handles signals itself, and calls
    /// [`Shutdown::request`].
    pub fn signals(mut self, signals: impl Into<Option<Signals>>) -> Self {
        self.signals = signals.into();
        self
    }

    /// Begins a shutdown when any task or thread of the process panics. Panics in checks, observers, guards and
    /// steps do not count. The exit code is 71; the panic of a worker gives 70, with or without this option.
    ///
    /// This installs a panic hook, which also calls the previous one. The hook is global, so in a test binary the
    /// panic of another test begins this shutdown too.
    pub fn on_panic(mut self) -> Self {
        self.on_panic = true;
        self
    }

    /// Begins a shutdown when a critical check keeps failing for as long as `policy` says; off by default.
    pub fn on_critical_failure(mut self, policy: CriticalPolicy) -> Self {
        self.policy = Some(policy);
        self
    }

    /// Limits the time of a phase. This is also the deadline of its steps that have none of their own.
    /// By default only the deadline of the whole shutdown limits a phase.
    pub fn phase_deadline(mut self, phase: Phase, deadline: Duration) -> Self {
        self.phase_deadlines.insert(phase, deadline);
        self
    }

    /// Whether a shutdown that is not clean prints its report to stderr; on by default. A forced exit always
    /// explains itself there.
    pub fn print_report(mut self, print: bool) -> Self {
        self.print_report = print;
        self
    }

    /// The file that receives the reason for the exit, which `kubectl describe pod` shows; `/dev/termination-log`
    /// by default. It is used only if it exists when [`install`](Self::install) is called.
    ///
    /// At most 4096 bytes are written when the shutdown begins, and replaced when it ends.
    pub fn termination_log(mut self, path: impl Into<PathBuf>) -> Self {
        self.termination_log = path.into();
        self
    }

    /// Notifies systemd from [`Health::start`] on: `READY=1` when the node runs, `WATCHDOG=1` while
    /// liveness holds, and `STATUS`. When a shutdown begins, `STOPPING=1` and `EXTEND_TIMEOUT_USEC` tell
    /// systemd to wait until the deadline.
    ///
    /// The unit needs `Type=notify`. Outside of systemd this does nothing.
    #[cfg(feature = "systemd")]
    pub fn systemd(mut self) -> Self {
        self.systemd = true;
        self
    }

    /// Installs the signal handlers and the watchdog, and attaches the metrics to the node.
    ///
    /// Call it before slow initialisation, so that a signal during it is not lost.
    ///
    /// # Errors
    ///
    /// The drain delay takes four fifths of the deadline or more, the deadline of a phase is zero or exceeds it, the
    /// node has a shutdown already, a configured policy has no `after`, or the system refuses a thread, a signal
    /// handler or the socket for systemd.
    #[cfg_attr(
        not(feature = "deserialize"),
        expect(unused_mut, reason = "no configuration")
    )]
    pub fn install(mut self) -> Result<Shutdown, Error> {
        #[cfg(feature = "deserialize")]
        for config in std::mem::take(&mut self.configs) {
            self.apply(config)?;
        }
        let deadline = self.deadline;
        let drain_delay = self
            .drain_delay
            .unwrap_or(DEFAULT_DRAIN_DELAY.min(deadline / 5));
        if drain_delay >= deadline.saturating_sub(reserve(deadline)) {
            return Err(Error::NoTime {
                drain_delay,
                deadline,
            });
        }
        if let Some((phase, limit)) = self.phase_deadlines.iter().find(|(_, it)| **it > deadline) {
            return Err(Error::TooLong {
                what: format!("phase `{phase}`"),
                deadline: *limit,
                whole: deadline,
            });
        }
        if let Some((phase, _)) = self.phase_deadlines.iter().find(|(_, it)| it.is_zero()) {
            return Err(Error::ZeroDeadline(*phase));
        }
        let path = self.termination_log;
        let output = Output {
            prints: self.print_report,
            termination_log: path.exists().then(|| Arc::new(Mutex::new(path))),
        };
        // A stall of a watched runtime fails probes, which a dry run must not do.
        if self.policy.as_ref().is_some_and(|it| !it.is_dry_run)
            && let Ok(runtime) = Handle::try_current()
        {
            // One task that blocks its thread can stop all timers of an idle runtime, and with them the policy.
            watch_runtime(&self.health, runtime).map_err(Error::Watchdog)?;
        }
        #[cfg(all(feature = "systemd", unix))]
        let systemd = self.systemd.then(SystemdNotifier::from_env).transpose();
        let inner = Arc::new(Inner {
            health: self.health,
            deadline,
            drain_delay,
            phase_deadlines: self.phase_deadlines,
            policy: self.policy.clone(),
            plan: Mutex::default(),
            triggered: AtomicBool::new(false),
            begun: SetOnce::new(),
            announced: watch::Sender::new(false),
            startup: Mutex::default(),
            intake_closed: CancellationToken::new(),
            run_called: Once::new(),
            ended: OnceCell::new(),
            runtime: Mutex::new(Handle::try_current().ok()),
            workers: Arc::default(),
            critical: CriticalCounters::default(),
            log: BackgroundLog::default(),
            output,
            watchdog: Watchdog::start().map_err(Error::Watchdog)?,
            #[cfg(all(feature = "systemd", unix))]
            systemd: systemd.map_err(Error::Systemd)?.flatten(),
        });
        let handle = || Arc::downgrade(&inner);
        inner
            .health
            .attach(extension::NAME, ShutdownExtension(handle()))?;
        if let Some(signals) = self.signals
            && let Err(error) = signals::listen(signals, &inner)
        {
            inner.health.detach(extension::NAME);
            return Err(Error::Signals(error));
        }
        if self.on_panic {
            panics::install_hook(&inner);
        }
        if let Some(policy) = self.policy {
            inner.health.spawn(critical::watch(handle(), policy));
        }
        #[cfg(all(feature = "systemd", unix))]
        inner.spawn_systemd_task();
        Ok(Shutdown { inner })
    }
}

#[cfg(feature = "deserialize")]
impl ShutdownBuilder {
    /// Overrides options with those of the service's configuration. The configuration also wins over options that
    /// are set after this call. [`install`](Self::install) validates the result.
    pub fn configure(mut self, config: &ShutdownConfig) -> Self {
        self.configs.push(config.clone());
        self
    }

    fn apply(&mut self, config: ShutdownConfig) -> Result<(), Error> {
        self.deadline = config.deadline.unwrap_or(self.deadline).min(MAX_DEADLINE);
        self.drain_delay = config.drain_delay.or(self.drain_delay);
        self.on_panic = config.on_panic.unwrap_or(self.on_panic);
        self.print_report = config.print_report.unwrap_or(self.print_report);
        if let Some(path) = config.termination_log {
            self.termination_log = path;
        }
        for (phase, deadline) in config.phase_deadlines {
            self.phase_deadlines
                .extend(deadline.0.map(|it| (phase, it)));
        }
        let config = config.on_critical_failure;
        if config.enabled == Some(false) {
            self.policy = None;
        } else if config != PolicyConfig::default() {
            let policy = self
                .policy
                .take()
                .or(config.after.map(CriticalPolicy::after));
            self.policy = Some(policy.ok_or(Error::PolicyNeedsAfter)?.configure(config));
        }
        Ok(())
    }
}

//! The handle on the shutdown of a service.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use health_core::Health;
use health_core::integration::begin_shutdown_deferring_logs;
use tokio::runtime::Handle;
use tokio::sync::SetOnce;
use tokio::time::timeout_at;
use tokio_util::sync::CancellationToken;

use crate::builder::ShutdownBuilder;
use crate::log::BackgroundLog;
use crate::plan::{Plan, PlanBuilder};
use crate::progress::{ReportWriter, ShutdownProgress};
use crate::report::{Reason, ShutdownReport};
use crate::run;
use crate::section;
#[cfg(all(feature = "systemd", unix))]
use crate::systemd::SystemdNotifier;
use crate::triggers::critical::{self, CriticalCounters, CriticalPolicy, Mode};
use crate::watchdog::Watchdog;

/// How long [`Shutdown::run`] waits for the last log lines before it returns.
const LOG_TIMEOUT: Duration = Duration::from_millis(50);

/// The shutdown of a service. Cheap to clone; all clones are the same shutdown.
///
/// Keep a handle, or a future such as [`requested`](Self::requested), for as long as the service runs. Without
/// one, a stop signal ends the process at once.
#[derive(Clone, Debug)]
#[must_use = "without a handle a stop signal ends the process at once"]
pub struct Shutdown {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) health: Health,
    pub(crate) deadline: Duration,
    pub(crate) drain_delay: Duration,
    pub(crate) has_section: bool,
    /// Whether a shutdown has been triggered. `begun` follows when readiness has failed.
    pub(crate) triggered: AtomicBool,
    pub(crate) begun: SetOnce<Arc<ShutdownProgress>>,
    /// Cancelled when servers are to stop taking requests.
    pub(crate) intake_closed: CancellationToken,
    /// Whether a plan runs, which then closes the intake.
    pub(crate) has_plan: AtomicBool,
    pub(crate) critical: CriticalCounters,
    pub(crate) log: BackgroundLog,
    pub(crate) watchdog: Option<Watchdog>,
    #[cfg(all(feature = "systemd", unix))]
    pub(crate) systemd: Option<SystemdNotifier>,
}

impl Shutdown {
    /// Configures the shutdown of the service whose health is `health`.
    pub fn of(health: &Health) -> ShutdownBuilder {
        ShutdownBuilder::new(health.clone())
    }

    /// Begins the shutdown, unless it has begun. `reason` is for the log and the report.
    ///
    /// Readiness has failed when this returns. May be called from any thread.
    pub fn request(&self, reason: impl Into<String>) {
        self.inner.begin(Reason::Requested(reason.into()));
    }

    /// Begins a shutdown when a critical check keeps failing for as long as `policy` says.
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_core::Health;
    /// use health_shutdown::{CriticalPolicy, Shutdown};
    ///
    /// let shutdown = Shutdown::of(&Health::new()).install()?;
    /// shutdown.on_critical_failure(CriticalPolicy::enforce().sustained(Duration::from_secs(60)));
    /// # Ok::<(), health_shutdown::InstallError>(())
    /// ```
    pub fn on_critical_failure(&self, policy: CriticalPolicy) {
        if policy.mode != Mode::Off {
            let watch = critical::watch(Arc::downgrade(&self.inner), policy);
            self.inner.health.spawn(watch);
        }
    }

    /// How many critical failures were confirmed, in a dry run or not.
    pub fn critical_failures(&self) -> u64 {
        self.inner.critical.confirmed.load(Ordering::Relaxed)
    }

    /// How many critical failures were only logged, in a dry run.
    pub fn dry_runs(&self) -> u64 {
        self.inner.critical.dry_runs.load(Ordering::Relaxed)
    }

    /// How often a guard vetoed a shutdown.
    pub fn vetoes(&self) -> u64 {
        self.inner.critical.vetoes.load(Ordering::Relaxed)
    }

    /// Whether a shutdown has begun. Responses should have the header `Connection: close` from then on.
    pub fn is_announced(&self) -> bool {
        self.inner.begun.initialized()
    }

    /// Completes with the reason when a shutdown begins. Cancel safe.
    ///
    /// A server must not stop yet: load balancers still send requests. It waits for
    /// [`requested`](Self::requested).
    pub fn announced(&self) -> impl Future<Output = Reason> + Send + use<> {
        let inner = Arc::clone(&self.inner);
        async move {
            let reason = inner.begun.wait().await.reason.clone();
            // Event streams end after the drain delay, even if nothing waits for `requested`.
            if let Ok(runtime) = Handle::try_current() {
                runtime.spawn(inner.requested());
            }
            reason
        }
    }

    /// Completes when servers are to stop taking requests. Cancel safe.
    ///
    /// That is after the drain delay; at once after Ctrl-C at a terminal. While [`run`](Self::run) runs a plan, it is when
    /// [`Phase::StopIntake`](crate::Phase::StopIntake) begins. Event streams such as an open page end at the
    /// same time.
    ///
    /// Pass it to the graceful shutdown of axum, hyper-util or tonic:
    ///
    /// ```no_run
    /// # async fn example(listener: tokio::net::TcpListener, app: axum::Router) -> std::io::Result<()> {
    /// # let shutdown = health_shutdown::Shutdown::of(&health_core::Health::new()).install().unwrap();
    /// axum::serve(listener, app).with_graceful_shutdown(shutdown.requested()).await?;
    /// # Ok(()) }
    /// ```
    pub fn requested(&self) -> impl Future<Output = ()> + Send + use<> {
        Arc::clone(&self.inner).requested()
    }

    /// A builder for a [`Plan`].
    pub fn plan(&self) -> PlanBuilder {
        PlanBuilder::new(&self.inner)
    }

    /// Waits until a shutdown begins, runs `plan`, and returns the report. Call it once.
    ///
    /// It returns by the deadline, even if steps hang. If the future is dropped, the running steps are
    /// aborted.
    pub async fn run(&self, plan: Plan) -> ShutdownReport {
        let run = self.inner.run(plan);
        #[cfg(all(feature = "systemd", unix))]
        if let Some(systemd) = &self.inner.systemd {
            return systemd.notify_during(&self.inner, run).await;
        }
        run.await
    }

    /// The report so far; `None` before a shutdown begins.
    pub fn report(&self) -> Option<ShutdownReport> {
        self.inner.begun.get().map(|progress| progress.report())
    }
}

impl Inner {
    /// Begins the shutdown. Only the first reason counts.
    pub(crate) fn begin(self: &Arc<Self>, reason: Reason) {
        if self.triggered.swap(true, Ordering::AcqRel) {
            self.log
                .write(move || tracing::info!(%reason, "a shutdown has begun already"));
            return;
        }
        let progress = Arc::new(ShutdownProgress::new(reason.clone()));
        // Armed first, because the deadline must hold even if the rest blocks.
        if let Some(watchdog) = &self.watchdog {
            watchdog.arm(progress.began + self.deadline, Arc::clone(&progress));
        }
        // Nothing may stop while readiness still passes.
        let transitions = begin_shutdown_deferring_logs(&self.health, self.deadline);
        let deadline = self.deadline;
        self.log.write(move || {
            transitions.write();
            tracing::info!(%reason, ?deadline, "shutdown begins");
        });
        let _ = self.begun.set(Arc::clone(&progress));
        if self.has_section
            && let Err(error) = section::start(self, progress)
        {
            self.log
                .write(move || tracing::warn!(error, "cannot show the shutdown as a section"));
        }
        #[cfg(all(feature = "systemd", unix))]
        if let Some(systemd) = &self.systemd {
            // Does not report liveness, because the runtime may be blocked.
            systemd.notify(self, false);
        }
    }

    async fn run(&self, plan: Plan) -> ShutdownReport {
        let _guard = PlanGuard::new(self);
        let progress = self.begun.wait().await;
        run::run(self, progress, plan).await;
        self.log.flush(LOG_TIMEOUT);
        if !progress.claim_report(ReportWriter::Service) {
            // The watchdog writes the report and ends the process.
            std::future::pending::<()>().await;
        }
        progress.report()
    }

    /// How long the service still serves everything.
    pub(crate) fn drain_delay(&self, progress: &ShutdownProgress) -> Duration {
        // A service at a terminal has no load balancer. Process managers may send SIGINT too.
        let is_sigint = matches!(progress.reason, Reason::Signal("SIGINT"));
        if is_sigint && io::stdin().is_terminal() {
            Duration::ZERO
        } else {
            self.drain_delay
        }
    }

    /// See [`Shutdown::requested`].
    async fn requested(self: Arc<Self>) {
        let progress = self.begun.wait().await;
        let drained = progress.began + self.drain_delay(progress);
        let closed = timeout_at(drained.into(), self.intake_closed.cancelled()).await;
        if closed.is_err() && !self.has_plan.load(Ordering::Acquire) {
            self.close_intake();
        }
        self.intake_closed.cancelled().await;
    }

    /// Tells servers to stop taking requests, and ends event streams, because servers would wait
    /// for them.
    pub(crate) fn close_intake(&self) {
        self.health.close_streams();
        self.intake_closed.cancel();
    }
}

/// While this guard exists, the plan decides when the intake closes.
struct PlanGuard<'a>(&'a Inner);

impl<'a> PlanGuard<'a> {
    fn new(shutdown: &'a Inner) -> Self {
        shutdown.has_plan.store(true, Ordering::Release);
        Self(shutdown)
    }
}

impl Drop for PlanGuard<'_> {
    fn drop(&mut self) {
        self.0.has_plan.store(false, Ordering::Release);
        // The plan may have ended, or been dropped, before it closed the intake.
        if self.0.begun.initialized() {
            self.0.close_intake();
        }
    }
}

//! Begins a shutdown when a critical check keeps failing.

use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use health_core::extension::{CriticalFailure, Guard, Veto};
use health_core::integration::catch_panic;

use super::failures::{CheckObservation, FailureTracker};
use crate::clock;
use crate::report::Reason;
use crate::shutdown::Inner;

/// How often the checks are observed.
const INTERVAL: Duration = Duration::from_secs(1);
/// A guard that does not answer in this time vetoes.
const GUARD_TIMEOUT: Duration = Duration::from_secs(5);

/// The response to a confirmed critical failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Ignores the failure.
    Off,
    /// Logs the failure and counts it in the metrics.
    DryRun,
    /// Begins a shutdown.
    Enforce,
}

/// When a critical check that keeps failing begins a shutdown.
///
/// A failure counts after 3 failed runs in a row, *and* after 30 s, *and* not in the first 60 s of the
/// service. Then the check is run once more. If it fails again, the guards are asked, and the shutdown
/// begins.
#[derive(Clone)]
#[must_use = "pass it to `Shutdown::on_critical_failure`"]
pub struct CriticalPolicy {
    pub(crate) mode: Mode,
    pub(super) after: u64,
    pub(super) sustained: Duration,
    pub(super) grace: Duration,
    pub(super) jitter: Duration,
    guards: Vec<Arc<dyn Guard>>,
}

impl CriticalPolicy {
    /// The default policy in this mode.
    pub fn new(mode: Mode) -> Self {
        Self {
            mode,
            after: 3,
            sustained: Duration::from_secs(30),
            grace: Duration::from_mins(1),
            jitter: Duration::from_secs(5),
            guards: Vec::new(),
        }
    }

    /// Logs what would happen. Start with this mode.
    pub fn dry_run() -> Self {
        Self::new(Mode::DryRun)
    }

    /// Begins a shutdown.
    pub fn enforce() -> Self {
        Self::new(Mode::Enforce)
    }

    /// How many runs in a row must fail; 3 by default. A reporter, which is not run, needs one report.
    pub fn after(mut self, runs: u32) -> Self {
        self.after = runs.into();
        self
    }

    /// How long the check must fail; 30 s by default.
    pub fn sustained(mut self, time: Duration) -> Self {
        self.sustained = time;
        self
    }

    /// How long no shutdown begins after the start of the node; 60 s by default.
    pub fn grace(mut self, time: Duration) -> Self {
        self.grace = time;
        self
    }

    /// Extends [`sustained`](Self::sustained) by a random part of this time; 5 s by default. So replicas
    /// that fail for the same reason do not stop at the same moment.
    pub fn jitter(mut self, time: Duration) -> Self {
        self.jitter = time;
        self
    }

    /// Adds a guard, which may veto the shutdown. A guard that panics or does not answer within 5 s vetoes.
    /// The guards are asked again after 5 s, then after twice as long each time, up to 5 min.
    pub fn guard(mut self, guard: impl Guard) -> Self {
        self.guards.push(Arc::new(guard));
        self
    }
}

impl fmt::Debug for CriticalPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CriticalPolicy")
            .field("mode", &self.mode)
            .field("after", &self.after)
            .field("sustained", &self.sustained)
            .field("grace", &self.grace)
            .field("jitter", &self.jitter)
            .field("guards", &self.guards.len())
            .finish()
    }
}

/// Counters for the metrics.
#[derive(Debug, Default)]
pub(crate) struct CriticalCounters {
    pub(crate) confirmed: AtomicU64,
    pub(crate) dry_runs: AtomicU64,
    pub(crate) vetoes: AtomicU64,
}

/// Observes the checks until a shutdown begins or its last handle is dropped.
pub(crate) async fn watch(handle: Weak<Inner>, policy: CriticalPolicy) {
    let (mode, guards) = (policy.mode, policy.guards.clone());
    let mut failures = FailureTracker::new(policy, random_fraction(), clock::instant());
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(shutdown) = handle.upgrade() else {
            return;
        };
        if shutdown.begun.initialized() {
            return;
        }
        let report = shutdown.health.report();
        let failing = report.checks.iter();
        let failing = failing.filter_map(|check| CheckObservation::new(check));
        failures.observe(failing, clock::instant());
        let Some((check, since)) = failures.due(clock::instant()) else {
            continue;
        };
        let Some(failure) = confirm(&shutdown, &check, since).await else {
            continue;
        };
        if failures.confirm(&check) {
            shutdown.critical.confirmed.fetch_add(1, Ordering::Relaxed);
        }
        let text = describe(&failure);
        if mode == Mode::DryRun {
            failures.ignore(&check);
            shutdown.critical.dry_runs.fetch_add(1, Ordering::Relaxed);
            shutdown
                .log
                .write(move || tracing::warn!("dry run: a shutdown would begin: {text}"));
            continue;
        }
        if let Err(veto) = consult_guards(&guards, &failure).await {
            let retry = failures.veto(&check, clock::instant());
            shutdown.critical.vetoes.fetch_add(1, Ordering::Relaxed);
            shutdown.log.write(move || {
                tracing::warn!(%veto, ?retry, "a guard vetoed the shutdown: {text}");
            });
        } else if still_fails(&shutdown, &check) {
            shutdown.begin(Reason::Critical(text));
        }
    }
}

/// The check may have recovered while the guards were asked.
fn still_fails(shutdown: &Inner, check: &str) -> bool {
    let state = shutdown.health.check(check);
    state.is_some_and(|state| CheckObservation::new(&state).is_some())
}

/// Runs the check once more; `None` if it does not fail again.
async fn confirm(shutdown: &Inner, check: &str, since: Instant) -> Option<CriticalFailure> {
    let state = shutdown.health.run_now(check).await.ok()?;
    CheckObservation::new(&state)?;
    Some(CriticalFailure {
        node_id: shutdown.health.report().node_id.to_string(),
        check: check.to_owned(),
        runs: state.consecutive_failures,
        lasted: clock::instant().saturating_duration_since(since),
        message: state.reason().into_owned(),
    })
}

fn describe(failure: &CriticalFailure) -> String {
    format!(
        "critical check `{}` has failed for {:.1} s: {}",
        failure.check,
        failure.lasted.as_secs_f64(),
        failure.message
    )
}

/// Asks the guards one after the other, until one of them vetoes.
async fn consult_guards(guards: &[Arc<dyn Guard>], failure: &CriticalFailure) -> Result<(), Veto> {
    for guard in guards {
        let answer = tokio::time::timeout(GUARD_TIMEOUT, catch_panic(|| guard.permit(failure)));
        match answer.await {
            Ok(Ok(answer)) => answer?,
            Ok(Err(panic)) => return Err(Veto::new(format!("the guard panicked: {panic}"))),
            Err(_) => return Err(Veto::new("the guard did not answer in time")),
        }
    }
    Ok(())
}

/// A random number from 0 to 1. The keys of a hasher are the only source of randomness in `std`.
#[allow(clippy::cast_precision_loss, reason = "a jitter needs no precision")]
fn random_fraction() -> f64 {
    RandomState::new().hash_one(0) as f64 / u64::MAX as f64
}

//! The policy for critical failures.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use health_core::extension::Guard;
use health_core::integration::extension_guards;
use health_core::{CheckState, Health, Impact, Report};

const MAX_DEFAULT_JITTER: Duration = Duration::from_secs(5);
const DEFAULT_VETO_TIMEOUT: Duration = Duration::from_secs(30);

/// When a critical check or reporter that stays unhealthy begins a shutdown, with exit code 70.
///
/// The policy covers every critical check and reporter, including missed heartbeats. A failure that a cluster's
/// budget keeps ready does not count. Maintenance suspends the policy, and the time of a failure starts again when the
/// maintenance ends. A failed worker still ends the process.
/// A cluster member that waits for its shared configuration is not restarted for that.
///
/// A policy cannot act while the tokio runtime is blocked, so it also has a thread watch the runtime. If the runtime of
/// a running node stalls for 3 s, readiness fails; after 10 s liveness fails too. A [dry run](Self::dry_run) does not
/// watch the runtime.
///
/// Use [`only`](Self::only) to name the faults that a restart repairs. **If the policy covers a database that all
/// replicas share, its outage restarts all of them**, unless they form a cluster of `health-cluster`, whose restart
/// guard limits how many restart at a time.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_shutdown::CriticalPolicy;
///
/// let policy = CriticalPolicy::after(Duration::from_secs(30)).only(["memory"]);
/// ```
#[derive(Clone)]
#[must_use = "pass it to `ShutdownBuilder::on_critical_failure`"]
pub struct CriticalPolicy {
    pub(super) after: Duration,
    pub(crate) is_dry_run: bool,
    pub(super) grace: Duration,
    jitter: Option<Duration>,
    pub(super) veto_timeout: Duration,
    only: Option<BTreeSet<String>>,
    except: BTreeSet<String>,
    guards: Vec<Arc<dyn Guard>>,
    extension_guards: bool,
}

impl CriticalPolicy {
    /// Shuts down when a critical check has been unhealthy for `time`, one more run confirms the failure, and no
    /// [guard](Self::guard) vetoes.
    pub fn after(time: Duration) -> Self {
        Self {
            after: time,
            is_dry_run: false,
            grace: Duration::ZERO,
            jitter: None,
            veto_timeout: DEFAULT_VETO_TIMEOUT,
            only: None,
            except: BTreeSet::new(),
            guards: Vec::new(),
            extension_guards: true,
        }
    }

    /// Only logs and counts the failures of checks, and fails no probe. A failed worker still ends the process.
    pub fn dry_run(mut self) -> Self {
        self.is_dry_run = true;
        self
    }

    /// Covers only these checks. [`Shutdown::run`](crate::Shutdown::run) warns about a name that no critical check
    /// has.
    pub fn only(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        let only = self.only.get_or_insert_default();
        only.extend(names.into_iter().map(Into::into));
        self
    }

    /// Leaves out these checks. Names are checked as for [`only`](Self::only). A failed worker ends the process
    /// regardless of both.
    pub fn except(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        self.except.extend(names.into_iter().map(Into::into));
        self
    }

    /// How long after the start of the node no check begins a shutdown; zero by default.
    pub fn grace(mut self, time: Duration) -> Self {
        self.grace = time;
        self
    }

    /// Waits longer by a random part of `time`, so that replicas do not stop at the same moment. The default is a
    /// tenth of the time given to [`after`](Self::after), at most 5 s.
    pub fn jitter(mut self, time: Duration) -> Self {
        self.jitter = Some(time);
        self
    }

    /// Adds a guard, which may veto the shutdown. A guard that panics or does not respond within 5 s vetoes.
    /// The guards are asked again after 5 s; for a check that interval doubles up to 5 min.
    pub fn guard(mut self, guard: impl Guard) -> Self {
        self.guards.push(Arc::new(guard));
        self
    }

    /// Whether the guards of the node's extensions, such as a cluster's restart guard, are asked too; on by default.
    pub fn extension_guards(mut self, ask: bool) -> Self {
        self.extension_guards = ask;
        self
    }

    /// How long guards can delay the shutdown for a failed worker or liveness check, which only a restart repairs;
    /// 30 s by default. For other checks a veto has no time limit.
    pub fn veto_timeout(mut self, timeout: Duration) -> Self {
        self.veto_timeout = timeout;
        self
    }

    pub(super) fn max_jitter(&self) -> Duration {
        self.jitter
            .unwrap_or(MAX_DEFAULT_JITTER.min(self.after / 10))
    }

    #[cfg(feature = "deserialize")]
    pub(crate) fn configure(mut self, config: crate::config::PolicyConfig) -> Self {
        self.after = config.after.unwrap_or(self.after);
        self.is_dry_run = config.dry_run.unwrap_or(self.is_dry_run);
        self.grace = config.grace.unwrap_or(self.grace);
        self.jitter = config.jitter.or(self.jitter);
        self.veto_timeout = config.veto_timeout.unwrap_or(self.veto_timeout);
        self.only = config.only.or(self.only);
        self.except(config.except)
    }

    pub(super) fn covers(&self, check: &CheckState) -> bool {
        check.spec().impact() == Impact::Critical
            && check.spec().allows_restart()
            && self
                .only
                .as_ref()
                .is_none_or(|it| it.contains(check.name()))
            && !self.except.contains(check.name())
    }

    /// The guards to ask now. A cluster's guard reserves a restart, so the guards of extensions come last.
    pub(super) fn guards(&self, health: &Health) -> Vec<Arc<dyn Guard>> {
        let mut guards = self.guards.clone();
        if self.extension_guards {
            guards.extend(extension_guards(health));
        }
        guards
    }

    /// Describes a setting that has no effect on the checks of `report`.
    pub(crate) fn problem(&self, report: &Report) -> Option<String> {
        let impact = |name| report.check(name).map(|check| check.spec().impact());
        let names = self
            .only
            .iter()
            .flatten()
            .chain(&self.except)
            .map(String::as_str);
        let unknown: Vec<_> = names
            .filter(|name| impact(name) != Some(Impact::Critical))
            .collect();
        if !unknown.is_empty() {
            let names = unknown.join("`, `");
            return Some(format!(
                "the critical policy names `{names}`, but there is no such critical check"
            ));
        }
        let covers_any = report.checks.iter().any(|check| self.covers(check));
        (!covers_any).then(|| "the critical policy covers no check; mark one as `critical`".into())
    }
}

impl fmt::Debug for CriticalPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CriticalPolicy")
            .field("after", &self.after)
            .field("is_dry_run", &self.is_dry_run)
            .field("only", &self.only)
            .field("except", &self.except)
            .finish_non_exhaustive()
    }
}

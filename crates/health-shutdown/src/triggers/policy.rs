//! The policy for critical failures.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use health_core::extension::Guard;
use health_core::integration::extensions::extension_guards;
use health_core::{CheckState, Health, Impact, Report};

const MAX_DEFAULT_JITTER: Duration = Duration::from_secs(5);
const DEFAULT_VETO_TIMEOUT: Duration = Duration::from_secs(30);

/// A policy that shuts the service down, with exit code 70, when a critical check stays unhealthy.
///
/// Pass it to [`on_critical_failure`](crate::ShutdownBuilder::on_critical_failure), so that the
/// service's supervisor restarts a process that cannot recover by itself.
///
/// The policy covers every critical check and reporter, including missed heartbeats. It ignores a
/// failing check while a cluster's readiness budget keeps the node ready. It also ignores a check
/// that is only waiting for its first data, such as the replication lag. It never covers the checks
/// of a cluster's shared configuration, which a restart cannot repair.
///
/// Workers keep taking jobs while a check fails. The policy is suspended during maintenance, and until all [startup
/// tasks](crate::Shutdown::spawn_startup) have ended. Afterwards, a check must fail for the whole
/// time again. A worker or startup task that fails during a suspension still shuts the service
/// down.
///
/// So the policy does not end a startup task that hangs. Give the task a timeout, or use a startup
/// probe, with which Kubernetes restarts a container that never starts.
///
/// A policy cannot act while the tokio runtime is blocked, so a dedicated thread watches the
/// runtime. If the runtime of a running node stalls for 3 s, readiness fails; after 10 s liveness
/// fails too. A [dry run](Self::dry_run) does not watch the runtime.
///
/// Use [`only`](Self::only) to name the faults that a restart repairs. **If the policy covers a
/// database that all replicas share, an outage of that database restarts all of them.** In a
/// cluster of `health-cluster`, the restart guard limits how many replicas restart at a time.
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
    /// Creates a policy that shuts down when a critical check has been unhealthy for `time`.
    ///
    /// One more run must confirm the failure, and no [guard](Self::guard) may veto. Choose a time
    /// in which the check would recover from a transient fault, such as 30 s.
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

    /// Logs and counts the failures of checks, instead of shutting down.
    ///
    /// Use it to see what a new policy would do in production. A dry run fails no probe, but a
    /// failed worker still shuts the service down.
    pub fn dry_run(mut self) -> Self {
        self.is_dry_run = true;
        self
    }

    /// Limits the policy to the checks with these names. By default it covers every critical check.
    ///
    /// Name the faults that a restart repairs. While a name is not that of a critical check, the
    /// node is degraded, and its `critical-policy` check says why. No probe fails, because the
    /// check may be registered later. The names are first compared when
    /// [`Shutdown::run`](crate::Shutdown::run) has been called and the startup tasks have
    /// succeeded.
    pub fn only(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        let only = self.only.get_or_insert_default();
        only.extend(names.into_iter().map(Into::into));
        self
    }

    /// Excludes the checks with these names from the policy.
    ///
    /// Use it for a dependency that all replicas share. An unknown name degrades the node, as
    /// in [`only`](Self::only). Neither method applies to workers: a failed worker always shuts the
    /// service down.
    pub fn except(mut self, names: impl IntoIterator<Item: Into<String>>) -> Self {
        self.except.extend(names.into_iter().map(Into::into));
        self
    }

    /// Sets a grace period after the node's start, during which no check can begin a shutdown. The
    /// default is zero.
    ///
    /// Use it if checks are expected to fail during a warm-up outside a
    /// [startup task](crate::Shutdown::spawn_startup).
    pub fn grace(mut self, time: Duration) -> Self {
        self.grace = time;
        self
    }

    /// Sets the longest random delay that is added to the time of [`after`](Self::after).
    ///
    /// The delay keeps replicas from stopping at the same moment. The default is a tenth of that
    /// time, at most 5 s.
    pub fn jitter(mut self, time: Duration) -> Self {
        self.jitter = Some(time);
        self
    }

    /// Adds a guard, which can veto the shutdown.
    ///
    /// Use it to postpone a restart that would do harm, for example during a backup. A guard that
    /// panics or does not respond within 5 s counts as a veto. After each veto, the guards are
    /// asked again within 10 s. The log has a line for the first veto, and for each new reason.
    pub fn guard(mut self, guard: impl Guard) -> Self {
        self.guards.push(Arc::new(guard));
        self
    }

    /// Sets whether the guards of the node's extensions are asked too. The default is `true`.
    ///
    /// Pass `false` to restart without waiting for a cluster's restart guard.
    pub fn extension_guards(mut self, ask: bool) -> Self {
        self.extension_guards = ask;
        self
    }

    /// Sets how long guards can delay the shutdown for a failed worker or liveness check. The
    /// default is 30 s.
    ///
    /// Only a restart repairs those failures, so their vetoes expire. For other checks a veto has
    /// no time limit.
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
        let name = check.name();
        let is_included = self.only.as_ref().is_none_or(|only| only.contains(name));
        let is_excluded = self.except.contains(name);
        is_critical(check) && check.spec().allows_restart() && is_included && !is_excluded
    }

    /// The guards to ask now. A cluster's guard reserves a restart, so the guards of extensions
    /// come last.
    pub(super) fn guards(&self, health: &Health) -> Vec<Arc<dyn Guard>> {
        let mut guards = self.guards.clone();
        if self.extension_guards {
            guards.extend(extension_guards(health));
        }
        guards
    }

    /// Explains the names because of which the policy may cover other checks than its author
    /// intended; `None` if there are none.
    pub(crate) fn mismatch(&self, report: &Report) -> Option<String> {
        let mut mismatches = Vec::new();
        for name in self.only.iter().flatten() {
            let mismatch = match report.check(name) {
                None => "no such check is registered",
                Some(check) if !is_critical(check) => "that check is not critical",
                Some(check) if !check.spec().allows_restart() => {
                    "that check never causes a restart"
                }
                Some(_) => continue,
            };
            mismatches.push(format!("`{name}` in `only`, but {mismatch}"));
        }
        for name in &self.except {
            if report.check(name).is_none() {
                mismatches.push(format!(
                    "`{name}` in `except`, but no such check is registered"
                ));
            }
        }

        (!mismatches.is_empty()).then(|| {
            let mismatches = mismatches.join(", and ");
            let critical_checks = list_critical_checks(report);
            format!("the critical policy names {mismatches}; {critical_checks}")
        })
    }

    /// Explains the settings that are harmless, but have no effect on the checks of `report`.
    pub(crate) fn warnings(&self, report: &Report) -> Vec<String> {
        let critical_checks = list_critical_checks(report);
        let mut warnings = Vec::new();
        for name in &self.except {
            if report.check(name).is_some_and(|check| !is_critical(check)) {
                warnings.push(format!(
                    "the critical policy names `{name}` in `except`, but that check is not critical; \
                     {critical_checks}"
                ));
            }
        }

        let covers_a_check = report.checks.iter().any(|check| self.covers(check));
        if !covers_a_check && warnings.is_empty() && self.mismatch(report).is_none() {
            warnings.push(format!(
                "the critical policy covers no check; {critical_checks}"
            ));
        }
        warnings
    }
}

fn is_critical(check: &CheckState) -> bool {
    check.spec().impact() == Impact::Critical
}

/// Names the critical checks in a clause, so that an operator can spot a typo.
fn list_critical_checks(report: &Report) -> String {
    let names: Vec<_> = report
        .checks
        .iter()
        .filter(|check| is_critical(check))
        .map(|check| format!("`{}`", check.name()))
        .collect();
    if names.is_empty() {
        "there are no critical checks".to_owned()
    } else {
        format!("the critical checks are {}", names.join(", "))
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

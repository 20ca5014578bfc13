//! Tracks the critical checks that fail, and decides when one has failed for long enough. Pure:
//! time is an argument.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use health_core::extension::Veto;
use health_core::model::Cause;
use health_core::{CheckState, CheckStatus, Probe};

use super::policy::CriticalPolicy;

/// After a veto the guards are asked again after this time.
pub(super) const RETRY: Duration = Duration::from_secs(5);

/// A failing check that can begin a shutdown.
#[derive(Clone, Debug)]
pub(crate) struct CheckObservation<'a> {
    name: &'a str,
    /// How many runs in a row have failed.
    runs: u64,
    /// Changes with each recovery.
    last_success: Option<SystemTime>,
    fails_liveness: bool,
}

impl<'a> CheckObservation<'a> {
    /// `None` unless the check fails and `policy` covers it.
    pub(crate) fn new(check: &'a CheckState, policy: &CriticalPolicy) -> Option<Self> {
        let fails = match check.status() {
            // A restart would only start the wait for data again.
            CheckStatus::Unhealthy => check.cause() != Cause::Pending,
            CheckStatus::Panicked | CheckStatus::Stopped => true,
            // A failure that has expired without a new result is not a recovery.
            CheckStatus::Unknown => !check.is_reporter() && check.consecutive_failures() > 0,
            _ => false,
        };
        // While a recovery is being confirmed, the latest result was a success.
        let fails = fails && check.confirmation().is_none();
        let counts = check.is_enabled() && check.kept_ready().is_none() && policy.covers(check);
        (fails && counts).then(|| Self {
            name: check.name(),
            runs: check.consecutive_failures(),
            // A heartbeat ends a failure without a new result.
            last_success: check
                .is_reporter()
                .then_some(check.since())
                .or(check.last_success()),
            fails_liveness: check.impact_for(Probe::Live).is_some(),
        })
    }
}

/// A check that has failed without interruption.
#[derive(Debug)]
struct FailingCheck {
    since: Instant,
    runs: u64,
    last_success: Option<SystemTime>,
    confirmed: bool,
    fails_liveness: bool,
    last_veto: Option<Veto>,
    first_veto: Option<Instant>,
    /// `None` if the failure is ignored until the check recovers.
    next_attempt: Option<Instant>,
}

impl FailingCheck {
    /// Whether the failure has lasted for `time`, and is neither ignored nor waiting for a retry
    /// after a veto.
    fn is_due(&self, time: Duration, now: Instant) -> bool {
        now - self.since >= time && self.next_attempt.is_some_and(|at| at <= now)
    }
}

/// All critical failures of the node.
#[derive(Debug)]
pub(crate) struct FailureTracker {
    policy: CriticalPolicy,
    /// The jitter of this node, which is the same for each failure.
    jitter: Duration,
    started: Instant,
    by_check: BTreeMap<String, FailingCheck>,
}

impl FailureTracker {
    /// `random`, from 0 to 1, is the share of the jitter that this node waits.
    pub(crate) fn new(policy: CriticalPolicy, random: f64, now: Instant) -> Self {
        let jitter = policy.max_jitter().as_secs_f64() * random;
        Self {
            jitter: Duration::try_from_secs_f64(jitter).unwrap_or(Duration::MAX),
            policy,
            started: now,
            by_check: BTreeMap::new(),
        }
    }

    /// Updates the failures from all checks that fail now. Checks that are missing have recovered.
    pub(crate) fn observe<'a>(
        &mut self,
        failing: impl IntoIterator<Item = CheckObservation<'a>>,
        now: Instant,
    ) {
        let mut before = std::mem::take(&mut self.by_check);
        for check in failing {
            let mut failure = before
                .remove(check.name)
                // The check may have recovered or been replaced since the last observation.
                .filter(|known| known.last_success == check.last_success && known.runs <= check.runs)
                .unwrap_or(FailingCheck {
                    since: now,
                    runs: check.runs,
                    last_success: check.last_success,
                    confirmed: false,
                    fails_liveness: check.fails_liveness,
                    last_veto: None,
                    first_veto: None,
                    next_attempt: Some(now),
                });
            failure.runs = check.runs;
            self.by_check.insert(check.name.to_owned(), failure);
        }
    }

    /// Returns a check that has failed for long enough, and since when.
    pub(crate) fn due(&self, now: Instant) -> Option<(String, Instant)> {
        if now - self.started < self.policy.grace {
            return None;
        }
        let sustained = self.policy.after.saturating_add(self.jitter);
        let (check, failure) = self
            .by_check
            .iter()
            .find(|(_, failure)| failure.is_due(sustained, now))?;
        Some((check.clone(), failure.since))
    }

    /// Records that a new run has confirmed the failure; `true` the first time.
    pub(crate) fn confirm(&mut self, check: &str) -> bool {
        let failure = self.by_check.get_mut(check);
        failure.is_some_and(|failure| !std::mem::replace(&mut failure.confirmed, true))
    }

    /// Records a veto. Returns the time until the guards are asked again; `None` if the veto has
    /// timed out.
    pub(crate) fn veto(&mut self, check: &str, now: Instant) -> Option<Duration> {
        let failure = self.by_check.get_mut(check)?;
        let mut retry = RETRY;
        if failure.fails_liveness {
            let vetoed_for = now - *failure.first_veto.get_or_insert(now);
            retry = retry.min(self.policy.veto_timeout.saturating_sub(vetoed_for));
        }
        failure.next_attempt = Some(now + retry);
        (!retry.is_zero()).then_some(retry)
    }

    /// Whether a guard has vetoed the shutdown for this failure.
    pub(crate) fn was_vetoed(&self, check: &str) -> bool {
        let failure = self.by_check.get(check);
        failure.is_some_and(|failure| failure.last_veto.is_some())
    }

    /// Records the reason of a veto; `true` if it differs from the previous one.
    pub(crate) fn replace_reason(&mut self, check: &str, veto: &Veto) -> bool {
        let failure = self.by_check.get_mut(check);
        failure
            .is_some_and(|failure| failure.last_veto.replace(veto.clone()).as_ref() != Some(veto))
    }

    /// Ignores the check until it recovers.
    pub(crate) fn ignore(&mut self, check: &str) {
        if let Some(failure) = self.by_check.get_mut(check) {
            failure.next_attempt = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn policy() -> CriticalPolicy {
        CriticalPolicy::after(secs(5)).jitter(secs(0))
    }

    /// Plays one check, a character for each second: `x` a failed run, `-` no new run, `.` a
    /// success that is observed, `r` one that is missed, followed by a failure. Returns the second
    /// at which it was due.
    fn due_at(policy: CriticalPolicy, results: &str) -> Option<usize> {
        let start = clock::instant();
        let mut failures = FailureTracker::new(policy, 0.5, start);
        let mut runs = 0;
        let mut last_success = None;
        results.chars().enumerate().position(|(second, result)| {
            let now = start + secs(second as u64);
            match result {
                'x' => runs += 1,
                '-' => {}
                _ => {
                    runs = u64::from(result == 'r');
                    last_success = Some(SystemTime::UNIX_EPOCH + secs(second as u64));
                }
            }
            let check = CheckObservation {
                name: "db",
                runs,
                fails_liveness: false,
                last_success,
            };
            failures.observe((runs > 0).then_some(check), now);
            failures.due(now).is_some()
        })
    }

    #[test]
    fn a_failure_counts_after_enough_time() {
        for (policy, results, expected) in [
            (policy(), "xxxxxxxxx", Some(5)),
            (policy(), "x--------", Some(5)),
            (CriticalPolicy::after(secs(10)), "xxxxxxxxxxxxx", Some(11)),
            (policy(), "xxxx.xxxxxxxxx", Some(10)),
            (policy(), "xxxxrxxxxxxxxx", Some(9)),
            (CriticalPolicy::after(secs(0)), "..x", Some(2)),
            (policy().grace(secs(9)), "xxxxxxxxxxxx", Some(9)),
            (policy().jitter(secs(4)), "xxxxxxxxxxxx", Some(7)),
            (policy().grace(Duration::MAX), "xxxxxxxxxxxx", None),
            (
                CriticalPolicy::after(Duration::MAX).jitter(Duration::MAX),
                "xxxxxxx",
                None,
            ),
        ] {
            assert_eq!(
                due_at(policy.clone(), results),
                expected,
                "{results} {policy:?}"
            );
        }
    }

    #[test]
    fn a_vetoed_failure_is_retried_at_a_steady_interval_and_delays_no_other() {
        let mut now = clock::instant();
        let check = |name| CheckObservation {
            name,
            runs: 9,
            fails_liveness: false,
            last_success: None,
        };
        let mut failures = FailureTracker::new(CriticalPolicy::after(secs(0)), 0.0, now);
        failures.observe([check("a"), check("b")], now);
        let due = |failures: &FailureTracker, now| failures.due(now).map(|(check, _)| check);
        assert!(failures.confirm("a") && !failures.confirm("a"));
        let mut retries = Vec::new();
        for _ in 0..8 {
            assert_eq!(due(&failures, now).as_deref(), Some("a"));
            let retry = failures.veto("a", now).unwrap();
            assert_eq!(due(&failures, now).as_deref(), Some("b"));
            retries.push(retry.as_secs());
            now += retry;
        }
        assert_eq!(retries, [5; 8]);
        failures.ignore("a");
        failures.ignore("b");
        assert_eq!(due(&failures, now + secs(1_000)), None);
    }
}

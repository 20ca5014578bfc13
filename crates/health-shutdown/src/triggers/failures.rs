//! Tracks the critical checks that fail, and decides when one has failed for long enough. Pure: time is
//! an argument.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};

use health_core::{CheckState, CheckStatus, Impact};

use super::critical::CriticalPolicy;

/// After a veto the guards are asked again after this time, which doubles with each further veto.
const FIRST_RETRY: Duration = Duration::from_secs(5);
const MAX_RETRY: Duration = Duration::from_mins(5);

/// A failing check that can begin a shutdown.
#[derive(Clone, Debug)]
pub(crate) struct CheckObservation<'a> {
    name: &'a str,
    /// How many runs in a row have failed; `None` for a reporter, which is not run.
    runs: Option<u64>,
    last_success: Option<SystemTime>,
}

impl<'a> CheckObservation<'a> {
    /// `None` if the check is not a critical failure.
    pub(crate) fn new(check: &'a CheckState) -> Option<Self> {
        let fails = matches!(
            check.status,
            CheckStatus::Unhealthy | CheckStatus::Panicked | CheckStatus::Stopped
        );
        // While a recovery is being confirmed, the latest result was a success.
        let fails = fails && check.confirmation.is_none();
        let counts = check.enabled && check.spec.impact == Impact::Critical;
        (fails && counts).then(|| Self {
            name: check.name(),
            runs: (!check.reporter).then_some(check.consecutive_failures),
            last_success: check.last_success,
        })
    }
}

/// A check that has failed without interruption.
#[derive(Debug)]
struct FailingCheck {
    since: Instant,
    runs: Option<u64>,
    last_success: Option<SystemTime>,
    confirmed: bool,
    vetoes: u32,
    /// `None` if the failure is ignored until the check recovers.
    next_attempt: Option<Instant>,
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
        let jitter = policy.jitter.as_secs_f64() * random;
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
                .filter(|it| it.last_success == check.last_success && it.runs <= check.runs)
                .unwrap_or(FailingCheck {
                    since: now,
                    runs: check.runs,
                    last_success: check.last_success,
                    confirmed: false,
                    vetoes: 0,
                    next_attempt: Some(now),
                });
            failure.runs = check.runs;
            self.by_check.insert(check.name.to_owned(), failure);
        }
    }

    /// Returns a check that has failed often enough and for long enough, and since when.
    pub(crate) fn due(&self, now: Instant) -> Option<(String, Instant)> {
        if now - self.started < self.policy.grace {
            return None;
        }
        let sustained = self.policy.sustained.saturating_add(self.jitter);
        let is_due = |failure: &FailingCheck| {
            failure.runs.is_none_or(|runs| runs >= self.policy.after)
                && now - failure.since >= sustained
                && failure.next_attempt.is_some_and(|at| at <= now)
        };
        let mut failures = self.by_check.iter();
        let (check, failure) = failures.find(|(_, failure)| is_due(failure))?;
        Some((check.clone(), failure.since))
    }

    /// Records that a new run has confirmed the failure; `true` the first time.
    pub(crate) fn confirm(&mut self, check: &str) -> bool {
        let failure = self.by_check.get_mut(check);
        failure.is_some_and(|failure| !std::mem::replace(&mut failure.confirmed, true))
    }

    /// Records a veto. Returns the time until the guards are asked again.
    pub(crate) fn veto(&mut self, check: &str, now: Instant) -> Duration {
        let Some(failure) = self.by_check.get_mut(check) else {
            return Duration::ZERO;
        };
        let retry = MAX_RETRY.min(FIRST_RETRY * 2_u32.pow(failure.vetoes.min(10)));
        failure.vetoes += 1;
        failure.next_attempt = Some(now + retry);
        retry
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

    /// After 3 runs and 5 s.
    fn policy() -> CriticalPolicy {
        let policy = CriticalPolicy::enforce().after(3).sustained(secs(5));
        policy.grace(secs(0)).jitter(secs(0))
    }

    /// Plays one check, a character for each second: `x` a failed run, `-` no new run, `.` a success that is
    /// observed, `r` one that is missed, followed by a failure. Returns the second at which it was due.
    fn due_at(policy: CriticalPolicy, results: &str) -> Option<usize> {
        let start = clock::instant();
        let mut failures = FailureTracker::new(policy, 0.5, start);
        let (mut runs, mut last_success) = (0, None);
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
                runs: Some(runs),
                last_success,
            };
            failures.observe((runs > 0).then_some(check), now);
            failures.due(now).is_some()
        })
    }

    #[test]
    fn a_failure_counts_after_enough_runs_and_enough_time() {
        for (policy, results, expected) in [
            (policy(), "xxxxxxxxx", Some(5)),
            (policy(), "x---------x-x", Some(12)),
            (policy(), "xx------------", None),
            (policy(), "xxxx.xxxxxxxxx", Some(10)),
            (policy(), "xxxxrxxxxxxxxx", Some(9)),
            (policy().after(1).sustained(secs(0)), "..x", Some(2)),
            (policy().grace(secs(9)), "xxxxxxxxxxxx", Some(9)),
            (policy().jitter(secs(4)), "xxxxxxxxxxxx", Some(7)),
            (policy().grace(Duration::MAX), "xxxxxxxxxxxx", None),
            (
                policy().sustained(Duration::MAX).jitter(Duration::MAX),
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
    fn a_reporter_needs_no_runs() {
        let start = clock::instant();
        let mut failures = FailureTracker::new(policy(), 0.0, start);
        let ingest = CheckObservation {
            name: "ingest",
            runs: None,
            last_success: None,
        };
        failures.observe([ingest], start);
        assert_eq!(failures.due(start + secs(4)), None);
        let due = failures.due(start + secs(5));
        assert_eq!(due, Some(("ingest".to_owned(), start)));
    }

    #[test]
    fn a_vetoed_failure_is_retried_with_backoff_and_delays_no_other() {
        let mut now = clock::instant();
        let check = |name| CheckObservation {
            name,
            runs: Some(9),
            last_success: None,
        };
        let mut failures = FailureTracker::new(policy().sustained(secs(0)), 0.0, now);
        failures.observe([check("a"), check("b")], now);
        let due = |failures: &FailureTracker, now| failures.due(now).map(|(check, _)| check);
        assert!(failures.confirm("a") && !failures.confirm("a"));
        let mut retries = Vec::new();
        for _ in 0..8 {
            assert_eq!(due(&failures, now).as_deref(), Some("a"));
            let retry = failures.veto("a", now);
            assert_eq!(due(&failures, now).as_deref(), Some("b"));
            retries.push(retry.as_secs());
            now += retry;
        }
        assert_eq!(retries, [5, 10, 20, 40, 80, 160, 300, 300]);
        failures.ignore("a");
        failures.ignore("b");
        assert_eq!(due(&failures, now + secs(1_000)), None);
    }
}

//! The lag of a follower as a check of `health-core`.

use std::future::ready;
use std::time::Duration;

use health_core::{Outcome, Registration, Status, check_fn};
use serde_json::Value;

use crate::follower::Follower;
use crate::level::{Condition, Conditions, Level};
use crate::sample::Lag;
use crate::status::FollowerStatus;

impl Follower {
    /// A check of this follower, with the name `lag:NAME`.
    ///
    /// | status | health |
    /// |---|---|
    /// | critical, stalled, ahead of its leader | unhealthy |
    /// | no sample yet, or no data | unhealthy |
    /// | warning, predicted breach, reset, lag not known yet | degraded |
    /// | otherwise | healthy |
    ///
    /// It runs every 5 s, and reads only what was pushed. Its message is
    /// [`FollowerStatus::explain`], and its details are the fields of the status.
    ///
    /// ```
    /// use health_core::Health;
    /// use health_lag::{FollowerSpec, LagMonitor};
    ///
    /// let monitor = LagMonitor::new();
    /// let follower = monitor.follower(FollowerSpec::new("standby-1").of("primary"))?;
    /// let health = Health::new();
    /// health.register(follower.check())?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn check(&self) -> Registration {
        let follower = self.clone();
        let description = match self.leader() {
            Some(leader) => format!("replication lag of {} behind {leader}", self.name()),
            None => format!("replication lag of {}", self.name()),
        };
        check_fn(format!("lag:{}", self.name()), move |_| {
            ready(
                follower
                    .status()
                    .map_or_else(unregistered, |status| outcome(&status)),
            )
        })
        .description(description)
        .interval(Duration::from_secs(5))
        .timeout(Duration::from_secs(1))
        .passive()
    }
}

fn unregistered() -> Outcome {
    Outcome::unhealthy("the follower is not registered any more; unregister this check too")
}

/// What the status of a follower means for the health of the node.
pub(crate) fn health_status(status: &FollowerStatus) -> Status {
    let has = |condition| status.conditions.has(condition);
    let failing = [
        Condition::Stalled,
        Condition::NoData,
        Condition::FollowerAhead,
    ];
    if status.lag.is_none() || status.level == Level::Critical || failing.into_iter().any(has) {
        return Status::Unhealthy;
    }
    let unknown = !matches!(status.lag, Some(Lag::Exact(_)));
    if status.level == Level::Warning
        || status.breach_predicted
        || unknown
        || status.conditions != Conditions::default()
    {
        return Status::Degraded;
    }
    Status::Healthy
}

fn outcome(status: &FollowerStatus) -> Outcome {
    let outcome = Outcome::new(health_status(status), status.explain());
    match serde_json::to_value(status) {
        Ok(Value::Object(details)) => outcome.with_details(details),
        _ => outcome,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitor::LagMonitor;
    use crate::sample::Sample;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Second, leader, applied.
    type Samples = Vec<(u64, u64, u64)>;

    /// The health at a second.
    fn health_after(samples: &[(u64, u64, u64)], now: u64) -> Status {
        let monitor = LagMonitor::new();
        let follower = monitor.follower_at("b", Duration::ZERO).unwrap();
        for (second, leader, applied) in samples {
            let sample = Sample::new(*leader, *applied);
            follower.push_at(secs(*second), sample).unwrap();
        }
        health_status(&follower.status_at(secs(now)).unwrap())
    }

    #[test]
    fn only_a_small_lag_that_is_known_is_healthy() {
        use Status::{Degraded, Healthy, Unhealthy};
        // The leader writes one position per second. The follower applies it `lag` seconds later.
        let late = |lag: u64| {
            let samples = (0..100_u64).map(|second| (second, second, second.saturating_sub(lag)));
            samples.collect::<Samples>()
        };
        let cases: &[(&str, Samples, u64, Status)] = &[
            ("no sample", vec![], 1, Unhealthy),
            ("caught up", vec![(0, 7, 7)], 1, Healthy),
            ("behind, lag unknown", vec![(0, 101, 0)], 1, Degraded),
            ("small lag", late(1), 99, Healthy),
            ("warning", late(7), 99, Degraded),
            ("silent", late(1), 120, Unhealthy),
            ("ahead", vec![(0, 7, 8)], 1, Unhealthy),
            ("reset", vec![(0, 7, 7), (1, 3, 3)], 1, Degraded),
            (
                "stalled",
                (0..20).map(|second| (second, 100 + second, 100)).collect(),
                19,
                Unhealthy,
            ),
        ];
        for (case, samples, now, expected) in cases {
            assert_eq!(health_after(samples, *now), *expected, "{case}");
        }
    }

    #[test]
    fn details_name_their_units() {
        let monitor = LagMonitor::new();
        let follower = monitor.follower_at("b", Duration::ZERO).unwrap();
        follower.push_at(secs(0), Sample::new(10, 0)).unwrap();
        follower.push_at(secs(2), Sample::new(20, 10)).unwrap();
        let outcome = outcome(&follower.status_at(secs(3)).unwrap());
        let details = outcome.details();
        assert_eq!(details["lag"]["seconds"], 2.0);
        assert_eq!(details["last_sample_age_seconds"], 1.0);
        assert_eq!(details["behind"], 10);
        assert!(
            outcome.message().starts_with("lag 2 s"),
            "{}",
            outcome.message()
        );
    }
}

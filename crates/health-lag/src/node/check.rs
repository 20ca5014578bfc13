//! The monitor's check: the worst of its sources and followers.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use health_core::integration::checks::{logs_own_results, waiting};
use health_core::{CheckExt, Impact, Outcome, Registration, Status, check_fn};
use serde_json::Value;
use tokio::time::timeout;

use crate::alert::level::{Condition, Level};
use crate::alert::stops::StopState;
use crate::measure::guarantee::Evidence;
use crate::measure::source::PollState;
use crate::monitor::LagMonitor;
use crate::monitor::status::FollowerStatus;
use crate::node::logging::unmonitored;

/// How long a run waits for the first poll of new sources, so that a normal start reports no
/// failure.
const FIRST_POLL_WAIT: Duration = Duration::from_secs(2);

const NO_REPLICA: &str = "its address leads to the primary, so no replica is monitored";

/// Creates the check, with the options that `configure` sets.
pub(crate) fn registration(
    name: &str,
    monitor: LagMonitor,
    configure: impl FnOnce(Registration) -> Registration,
) -> Registration {
    let needs_known_lag = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&needs_known_lag);
    let check = check_fn(name, move |_| run(monitor.clone(), Arc::clone(&shared)))
        .description("replication lag")
        .interval(Duration::from_secs(1))
        .passive();
    // The check reports only the worst follower. The monitor logs each follower and source.
    let check = configure(logs_own_results(check));
    needs_known_lag.store(check.spec().impact() == Impact::Critical, Ordering::Relaxed);
    check
}

/// `needs_known_lag` is set until a critical check has passed.
async fn run(monitor: LagMonitor, needs_known_lag: Arc<AtomicBool>) -> Outcome {
    let first_polls = async {
        for mut source in monitor.sources() {
            let _ = source.state.wait_for(|state| state.polls > 0).await;
        }
    };
    let _ = timeout(FIRST_POLL_WAIT, first_polls).await;
    let now = monitor.now();
    let has_sources = !monitor.sources().is_empty();
    let failing = failing_sources(&monitor, now);
    let followers = monitor.statuses_at(now);
    let outcome = outcome(&failing, &followers);
    if outcome.status() == Status::Unhealthy || !needs_known_lag.load(Ordering::Relaxed) {
        return outcome;
    }
    let awaited = followers.iter().filter(|status| status.blocks_first_pass);
    if let Some(follower) = awaited.max_by_key(|status| status.lag_duration()) {
        let message = format!("{follower}; waiting until the lag is known");
        return add_details(waiting(message), Some(follower), &failing, &followers);
    }
    // A service may add its first source or follower after the node has started.
    if has_sources || !followers.is_empty() {
        needs_known_lag.store(false, Ordering::Relaxed);
    }
    outcome
}

/// A source that is not healthy.
pub(crate) struct FailingSource {
    /// The name of the server that has the problem.
    pub(crate) server: String,
    pub(crate) status: Status,
    pub(crate) message: String,
}

pub(crate) fn failing_sources(monitor: &LagMonitor, now: Duration) -> Vec<FailingSource> {
    let sources = monitor.sources();
    let polled: Vec<_> = sources
        .iter()
        .map(|source| (&source.leader, Arc::clone(&source.state.borrow())))
        .collect();
    // A service may list every server as a replica, so one of them may be the primary.
    let leaders_with_replica: HashSet<_> = polled
        .iter()
        .filter(|(_, state)| state.single.is_some() && !is_primary(state))
        .map(|(leader, _)| *leader)
        .collect();

    let failing = polled.iter().filter_map(|(leader, state)| {
        let has_no_replica = is_primary(state) && !leaders_with_replica.contains(leader);
        let no_replica = has_no_replica.then(|| (Status::Degraded, NO_REPLICA.to_owned()));
        let (status, message) = source_problem(state, now).or(no_replica)?;
        Some(FailingSource {
            server: state.server(leader).to_owned(),
            status,
            message,
        })
    });
    failing.collect()
}

/// Whether a source for a single replica finds the primary at the address of that replica.
fn is_primary(state: &PollState) -> bool {
    state.single.is_some() && state.is_inactive && state.error.is_none()
}

/// What is wrong with a source. Like a follower, a source that has responded before is unhealthy
/// only once it has failed for its whole tolerance.
fn source_problem(state: &PollState, now: Duration) -> Option<(Status, String)> {
    let has_data = state
        .succeeded_at
        .is_some_and(|at| now < at + state.tolerance);
    let problem = match (&state.error, state.unmonitored) {
        _ if state.polls == 0 => Some((Status::Unhealthy, "no response yet".to_owned())),
        (Some(error), _) if has_data => Some((Status::Degraded, error.to_string())),
        (Some(error), _) => Some((Status::Unhealthy, error.to_string())),
        (None, 0) => None,
        (None, count) => Some((Status::Degraded, unmonitored(count))),
    };
    let problems = state.shortage.clone().into_iter().chain(problem);
    problems.max_by_key(|(status, _)| *status)
}

/// Sorts by health. Equally healthy followers keep their order.
pub(crate) fn worst_first(mut statuses: Vec<FollowerStatus>) -> Vec<FollowerStatus> {
    statuses.sort_by_cached_key(|status| Reverse(health_status(status)));
    statuses
}

/// What the status of a follower means for the health of the node.
pub(crate) fn health_status(status: &FollowerStatus) -> Status {
    let is_stalled = status.has(Condition::Stalled) && status.stop != StopState::Tolerated;
    let is_broken =
        is_stalled || status.has(Condition::NoData) || status.has(Condition::FollowerAhead);
    if status.lag.is_none() || status.level == Level::Critical || is_broken {
        return Status::Unhealthy;
    }
    let lacks_evidence = matches!(
        status.evidence,
        Some(Evidence::Incomplete | Evidence::Copying | Evidence::Diverged)
    );
    let is_undecided = status.evidence == Some(Evidence::Unprovable) && status.blocks_first_pass;
    let unknown = lacks_evidence || is_undecided || status.is_stale();
    if status.level == Level::Warning || unknown || !status.conditions.is_empty() {
        return Status::Degraded;
    }
    Status::Healthy
}

fn outcome(sources: &[FailingSource], followers: &[FollowerStatus]) -> Outcome {
    let source = sources.iter().max_by_key(|source| source.status);
    let follower = followers
        .iter()
        .max_by_key(|status| (health_status(status), status.lag_duration()));
    let (status, worst) = match (source, follower) {
        // A failing source is the reason why its followers are stale or have no data.
        (Some(source), _) if Some(source.status) >= follower.map(health_status) => (
            source.status,
            format!("{}: {}", source.server, source.message),
        ),
        (_, Some(follower)) => (health_status(follower), follower.to_string()),
        (_, None) => (Status::Healthy, "no followers".to_owned()),
    };
    let failing = count_failing(followers);
    let total = followers.len();
    let message = match failing {
        0 | 1 => worst,
        _ => format!("{worst}; {failing} of {total} followers are not healthy"),
    };
    add_details(Outcome::new(status, message), follower, sources, followers)
}

/// Adds the status of `follower` and the totals to the details.
fn add_details(
    outcome: Outcome,
    follower: Option<&FollowerStatus>,
    sources: &[FailingSource],
    followers: &[FollowerStatus],
) -> Outcome {
    let outcome = match follower {
        Some(follower) => outcome.with_details(follower),
        // Clients recognise a lag check by this key.
        None => outcome.detail("lag", Value::Null),
    };
    outcome
        .detail("followers", followers.len())
        .detail("failing_followers", count_failing(followers))
        .detail("failing_sources", sources.len())
}

fn count_failing(followers: &[FollowerStatus]) -> usize {
    let statuses = followers.iter().map(health_status);
    statuses.filter(|status| *status != Status::Healthy).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::sample::Sample;
    use crate::measure::source::SourceError;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Second, leader, applied.
    type Samples = Vec<(u64, u64, u64)>;

    /// The health at a second.
    fn health_after(samples: &[(u64, u64, u64)], now: u64) -> Status {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let follower = monitor.register("b", None, Duration::ZERO).unwrap();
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
                (0..32).map(|second| (second, 100 + second, 100)).collect(),
                31,
                Unhealthy,
            ),
        ];
        for (case, samples, now, expected) in cases {
            assert_eq!(health_after(samples, *now), *expected, "{case}");
        }
    }

    #[test]
    fn a_source_is_unhealthy_without_recent_data() {
        use Status::{Degraded, Unhealthy};
        for (case, polls, fails, succeeded_at, unmonitored, expected) in [
            ("not polled", 0, false, None, 0, Some(Unhealthy)),
            ("never worked", 1, true, None, 0, Some(Unhealthy)),
            ("works, long interval", 1, false, Some(0), 0, None),
            ("short failure", 2, true, Some(51), 0, Some(Degraded)),
            ("long failure", 2, true, Some(50), 0, Some(Unhealthy)),
            ("refused follower", 1, false, Some(60), 1, Some(Degraded)),
        ] {
            let state = PollState {
                polls,
                error: fails.then(|| SourceError::new("refused")),
                succeeded_at: succeeded_at.map(secs),
                tolerance: secs(10),
                unmonitored,
                ..PollState::default()
            };
            let problem = source_problem(&state, secs(60));
            assert_eq!(problem.map(|(status, _)| status), expected, "{case}");
        }
    }

    #[test]
    fn details_name_their_units() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        let follower = monitor.register("b", None, Duration::ZERO).unwrap();
        follower.push_at(secs(0), Sample::new(10, 0)).unwrap();
        follower.push_at(secs(2), Sample::new(20, 10)).unwrap();
        let outcome = outcome(&[], &monitor.statuses_at(secs(3)));
        let details = outcome.details();
        assert_eq!(details["lag"]["seconds"], 2.0);
        assert_eq!(details["last_sample_age_seconds"], 1.0);
        assert_eq!(details["behind"], 10);
        assert!(
            outcome.message().starts_with("b: lag 2 s"),
            "{}",
            outcome.message()
        );
    }

    #[test]
    fn the_message_names_the_worst_and_counts_the_failing_followers() {
        let monitor = LagMonitor::new(&health_core::Health::new()).unwrap();
        for (name, applied) in [("a", 7), ("b", 8), ("c", 8)] {
            let follower = monitor.register(name, None, Duration::ZERO).unwrap();
            follower.push_at(secs(0), Sample::new(7, applied)).unwrap();
        }
        for (status, worst) in [
            (Status::Degraded, "c: "),
            (Status::Unhealthy, "db1: refused"),
        ] {
            let source = FailingSource {
                server: "db1".into(),
                status,
                message: "refused".into(),
            };
            let outcome = outcome(&[source], &monitor.statuses_at(secs(1)));
            let message = outcome.message();
            assert!(message.starts_with(worst), "{message}");
            assert!(
                message.ends_with("; 2 of 3 followers are not healthy"),
                "{message}"
            );
        }
    }
}

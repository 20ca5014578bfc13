//! What the members publish about their jobs, and what each member concludes from that. Pure.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use health_core::integration::workers::AttemptCounts;
use serde::{Deserialize, Serialize};

use super::moves::{Condition, RECOVERY};
use super::schedule::Unfinished;
use crate::clock::rfc3339;

/// A long attempt may be followed by another one within this time.
const SLOW_MEMORY: Duration = Duration::from_secs(60);

/// The jobs of a member by name, as it publishes them.
pub(crate) type JobStates = BTreeMap<String, JobState>;

/// A job of a member. Only the leader fills in the fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobState {
    /// What is wrong in this term, such as ``panicked on `a` ``.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
    /// The rounds of a periodic job, once the leader has read its record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rounds: Option<Rounds>,
}

impl JobState {
    /// What is wrong with the job, and what happens next.
    pub(crate) fn describe_problem(&self) -> Option<String> {
        match &self.problem {
            Some(problem) => Some(problem.clone()),
            None => self.rounds.as_ref()?.problem(),
        }
    }
}

/// The rounds of a periodic job. Times are Unix milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rounds {
    /// Why the job is failing.
    pub(crate) failure: Option<String>,
    /// The first attempt of a round that has been unfinished for too long.
    pub(crate) overdue_since_ms: Option<u64>,
    /// When the latest attempt of this term ended. It only makes the leader rewrite its summary,
    /// which ignores `due_ms`.
    pub(crate) ended_ms: Option<u64>,
    pub(crate) succeeded_ms: Option<u64>,
    /// Whether this leader has seen that success, instead of reading it from the record.
    pub(crate) has_succeeded_in_term: bool,
    /// `None` while an attempt runs.
    pub(crate) due_ms: Option<u64>,
}

impl Rounds {
    /// What is wrong and what happens next, as the end of a sentence that begins with the job.
    pub(crate) fn problem(&self) -> Option<String> {
        let what = match (&self.failure, self.overdue_since_ms) {
            (Some(failure), _) => failure.clone(),
            (None, Some(since)) => format!("has been unfinished since {}", rfc3339(since)),
            (None, None) => return None,
        };
        Some(match self.due_ms {
            Some(at) => format!("{what}, and the next attempt is due at {}", rfc3339(at)),
            None => format!("{what}, and an attempt is running"),
        })
    }
}

impl fmt::Display for Rounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(problem) = self.problem() {
            return write!(f, "the last round {problem}");
        }
        match self.succeeded_ms {
            Some(at) => write!(f, "the last round succeeded at {}", rfc3339(at)),
            None => write!(f, "no earlier result is stored"),
        }?;
        match self.due_ms {
            Some(at) => write!(f, "; the next round is due at {}", rfc3339(at)),
            None => write!(f, "; a round is running"),
        }
    }
}

/// A job of this member.
#[derive(Debug, Default)]
pub(crate) struct OwnJob {
    pub(crate) timeout: Duration,
    pub(crate) state: JobState,
    /// What fails in the running call of an endless job, such as ``failed to send a mail on `a` ``.
    /// It is kept apart from the problem in `state`, so that neither erases the other.
    pub(crate) worker_problem: Option<String>,
    pub(crate) unfinished: Option<Unfinished>,
    /// Whether the job has failed in this term, so that another member might do better. An attempt
    /// that is only slow does not count, because a handover would cancel it.
    pub(crate) fails_here: bool,
    /// When an endless job last failed, so that it had to restart.
    pub(crate) restarted_at: Option<Duration>,
    /// When an attempt of an endless job was last seen to have run for longer than a lease.
    pub(crate) slow_at: Option<Duration>,
    /// The rounds of a periodic job on this member, by result.
    pub(crate) round_counts: BTreeMap<&'static str, u64>,
    /// The attempts of an endless job's worker on this member, in all calls.
    pub(crate) attempt_counts: AttemptCounts,
    /// Whether the job had to be dropped during the member's last handover.
    pub(crate) was_dropped: bool,
}

impl OwnJob {
    pub(crate) fn new(timeout: Duration, is_periodic: bool) -> Self {
        let mut round_counts = BTreeMap::new();
        if is_periodic {
            round_counts.extend([("succeeded", 0), ("failed", 0), ("interrupted", 0)]);
        }
        Self {
            timeout,
            round_counts,
            ..Self::default()
        }
    }

    /// What is wrong in this term: a restart or a handover, and a failure in the worker.
    fn problem(&self) -> Option<String> {
        match (&self.state.problem, &self.worker_problem) {
            (Some(problem), Some(worker)) => Some(format!("{problem}; it {worker}")),
            (problem, worker) => problem.clone().or(worker.clone()),
        }
    }

    /// The problem of this term, or else the failure of the last round.
    pub(crate) fn fault(&self) -> Option<String> {
        self.problem()
            .or_else(|| self.state.rounds.as_ref()?.failure.clone())
    }

    /// Whether a handover would probably wait long for this job, while no other job runs.
    pub(crate) fn would_delay_move(&self, now: Duration) -> bool {
        !self.fails_here && self.slow_at.is_some_and(|at| now < at + SLOW_MEMORY)
    }

    pub(crate) fn condition(&self, now: Duration) -> Condition {
        match self.fault() {
            // The job may take long to fail, as with a connection that times out.
            None if self.restarted_at.is_some_and(|at| now < at + RECOVERY) => Condition::Doubtful,
            None => Condition::Working,
            Some(_) if self.fails_here => Condition::Failing,
            Some(_) => Condition::Doubtful,
        }
    }

    /// The state to publish. The leader's clock alone decides whether a round is overdue, so all
    /// members agree.
    pub(crate) fn state_at(&self, now_ms: u64) -> JobState {
        let mut state = self.state.clone();
        state.problem = self.problem();
        if let Some(rounds) = &mut state.rounds {
            let overdue = self.unfinished.filter(|round| now_ms > round.deadline_ms);
            rounds.overdue_since_ms = overdue.map(|round| round.since_ms);
        }
        state
    }
}

/// A job of the cluster, as this member sees it.
#[derive(Clone, Debug, Default)]
pub(crate) struct JobStatus {
    /// The latest rounds that a leader has published, and the problem that the current leader
    /// publishes.
    pub(crate) state: JobState,
    /// A live member that has the job.
    member: Option<String>,
    /// When a leader last had the job, or else when the job became known.
    led_at: Duration,
    /// Whether the leader lacks the job. It stands while the leader changes.
    is_missing: bool,
}

impl JobStatus {
    /// What is wrong with the job, as the end of a sentence that begins with its name.
    pub(crate) fn problem(&self) -> Option<String> {
        match (self.is_missing, &self.member) {
            (true, Some(member)) => Some(format!(
                "is not running, because the leader does not have it (`{member}` has it)"
            )),
            (true, None) => Some("is not running, because no member has it".to_owned()),
            (false, Some(_)) => self.state.describe_problem(),
            (false, None) => None,
        }
    }
}

/// The jobs that a live member has, or that this member expects.
#[derive(Debug, Default)]
pub(crate) struct ClusterJobs {
    pub(crate) expected: Vec<String>,
    pub(crate) jobs: BTreeMap<String, JobStatus>,
}

impl ClusterJobs {
    /// Adds the successes that earlier leaders have published to this member's `own_jobs`. The
    /// record of a job with a short period lacks the latest ones.
    pub(crate) fn add_known_successes(&self, own_jobs: &mut JobStates) {
        for (name, job) in own_jobs {
            if let Some(rounds) = &mut job.rounds
                && !rounds.has_succeeded_in_term
                && let Some(known) = self
                    .jobs
                    .get(name)
                    .and_then(|job| job.state.rounds.as_ref())
            {
                rounds.succeeded_ms = rounds.succeeded_ms.max(known.succeeded_ms);
            }
        }
    }

    /// Merges what the live `members` and the `leader` publish. `leader` is `None` while its jobs
    /// are unknown. A job is missing if no leader has had it for `grace`.
    pub(crate) fn observe(
        &mut self,
        members: &[(&str, &JobStates)],
        leader: Option<&JobStates>,
        grace: Duration,
        now: Duration,
    ) {
        let mut needed: BTreeMap<_, _> = self.expected.iter().map(|name| (name, None)).collect();
        for (member, jobs) in members {
            needed.extend(jobs.keys().map(|name| (name, Some(*member))));
        }

        let mut before = std::mem::take(&mut self.jobs);
        for (name, member) in needed {
            let mut job = before.remove(name).unwrap_or_else(|| JobStatus {
                led_at: now,
                ..JobStatus::default()
            });
            job.member = member.map(str::to_owned);
            job.state.problem = None;

            match leader.map(|jobs| jobs.get(name)) {
                Some(Some(state)) => {
                    job.led_at = now;
                    job.is_missing = false;
                    job.state.problem.clone_from(&state.problem);
                    job.state.rounds = state.rounds.clone().or(job.state.rounds);
                }
                Some(None) => job.is_missing = now > job.led_at + grace,
                None => {}
            }

            self.jobs.insert(name.clone(), job);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ON_WORKER: &str = "is not running, because the leader does not have it (`worker` has it)";
    const RUNNING: &str = ", and an attempt is running";
    const NOWHERE: &str = "is not running, because no member has it";

    /// A leader without job `a`, or one that publishes `state` for it.
    fn jobs(state: &str) -> Option<JobStates> {
        let rounds = |failure: Option<&str>| Rounds {
            failure: failure.map(str::to_owned),
            ..Rounds::default()
        };
        let (problem, rounds) = match state {
            "unknown" => return None,
            "lacks" => return Some(JobStates::new()),
            "has" => (None, None),
            "ok" => (None, Some(rounds(None))),
            "failed" => (None, Some(rounds(Some(state)))),
            _ => (Some(state.to_owned()), None),
        };
        Some([("a".to_owned(), JobState { problem, rounds })].into())
    }

    #[test]
    fn the_problem_of_a_job_follows_from_the_live_members_and_the_leader() {
        // Each step has the time, the jobs of a live member, and those of the leader. The grace is
        // 10 s.
        for (is_expected, steps, problem) in [
            (false, "5 has lacks, 15 has lacks", None),
            (false, "5 has lacks, 16 has lacks", Some(ON_WORKER)),
            (false, "5 has lacks, 16 has has", None),
            (false, "5 has lacks, 16 has unknown", None),
            (
                false,
                "5 has lacks, 16 has lacks, 17 has unknown",
                Some(ON_WORKER),
            ),
            (
                false,
                "5 has lacks, 9 has unknown, 16 has lacks",
                Some(ON_WORKER),
            ),
            (false, "5 has has, 15 has lacks", None),
            (false, "5 has has, 16 lacks lacks", None),
            (true, "5 has has, 16 lacks lacks", Some(NOWHERE)),
            (true, "5 lacks lacks, 15 lacks lacks", None),
            (true, "5 lacks lacks, 16 lacks lacks", Some(NOWHERE)),
            // A failed round outlasts its leader, and any other problem does not.
            (
                false,
                "5 has failed, 6 has unknown, 7 has has",
                Some("failed"),
            ),
            (false, "5 has failed, 6 has ok", None),
            (false, "5 has failed, 6 lacks lacks", None),
            (true, "5 has failed, 6 lacks lacks", None),
            (false, "5 has failed, 6 has hung", Some("hung")),
            (false, "5 has hung, 6 has unknown", None),
        ] {
            let mut cluster = ClusterJobs::default();
            cluster.expected.extend(is_expected.then(|| "a".to_owned()));
            for step in steps.split(", ") {
                let words: Vec<_> = step.split(' ').collect();
                let member = jobs(words[1]).unwrap();
                let leader = jobs(words[2]);
                let now = Duration::from_secs(words[0].parse().unwrap());
                let grace = Duration::from_secs(10);
                cluster.observe(&[("worker", &member)], leader.as_ref(), grace, now);
            }

            let actual = cluster.jobs.get("a").and_then(JobStatus::problem);
            let actual = actual.as_deref().map(|text| text.trim_end_matches(RUNNING));
            assert_eq!(actual, problem, "{steps}");
        }
    }

    #[test]
    fn a_new_success_replaces_the_time_of_the_last_one_and_an_older_record_does_not() {
        let mut cluster = ClusterJobs::default();
        for (published_ms, has_succeeded_in_term, expected_ms) in [
            (50, false, 50),
            // The clock is far ahead.
            (9_000, true, 9_000),
            (9_000, false, 9_000),
            (70, true, 70),
            (60, false, 70),
        ] {
            let rounds = Some(Rounds {
                succeeded_ms: Some(published_ms),
                has_succeeded_in_term,
                ..Rounds::default()
            });
            let problem = None;
            let mut jobs = [("a".to_owned(), JobState { problem, rounds })].into();
            cluster.add_known_successes(&mut jobs);
            let time = Duration::ZERO;
            cluster.observe(&[("worker", &jobs)], Some(&jobs), time, time);

            let rounds = cluster.jobs["a"].state.rounds.as_ref().unwrap();
            assert_eq!(rounds.succeeded_ms, Some(expected_ms), "{published_ms}");
        }
    }
}

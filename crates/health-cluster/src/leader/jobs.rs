//! Decides when a failed job restarts, which member should lead, and which jobs do not run. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::stability::WINDOW_LEASES;
use crate::membership::member::Fitness;

/// After this many failures, restarts have not helped, and another member should try.
const MAX_FAILURES: u32 = 4;
/// The longest time for which a failure is reported.
const MAX_REPORTED: Duration = Duration::from_secs(3600);
/// A failure is a repeated one within this time after the last.
const REPEATED_WITHIN: Duration = Duration::from_secs(6 * 3600);
/// A job is still needed for this long after its last member has gone. That outlasts the backoff of a crash loop, and
/// ends the report of a job that a release has removed.
const REMEMBERED_FOR: Duration = Duration::from_secs(15 * 60);

/// The jobs of a member by name, as it publishes them.
pub(crate) type JobStates = BTreeMap<String, JobState>;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct JobState {
    /// What is wrong with the job on this member, such as `keeps failing`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) problem: Option<String>,
    /// Whether another member should run the job.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) unfit: bool,
}

/// A job of this member, and its recent failures.
#[derive(Debug, Default)]
pub(crate) struct Job {
    pub(crate) timeout: Duration,
    failures: u32,
    has_hung: bool,
    failed_at: Duration,
    reported_until: Duration,
}

impl Job {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            ..Self::default()
        }
    }

    /// Records a failure, and returns the backoff: half a lease at first, and at most four leases.
    pub(crate) fn fail(&mut self, has_hung: bool, lease: Duration, now: Duration) -> Duration {
        let mut gap = now.saturating_sub(self.failed_at);
        if self.failures == 0 || gap >= REPEATED_WITHIN {
            (self.failures, gap) = (0, Duration::ZERO);
        }
        self.failures = MAX_FAILURES.min(self.failures + 1);
        (self.has_hung, self.failed_at) = (has_hung, now);
        // A job that fails slowly is reported until its next failure is overdue.
        self.reported_until = now + (gap * 2).min(MAX_REPORTED).max(lease * WINDOW_LEASES);
        lease / 2 * (1 << (self.failures - 1))
    }

    pub(crate) fn state(&self, now: Duration) -> JobState {
        if now >= self.reported_until || (self.failures < 2 && !self.has_hung) {
            return JobState::default();
        }
        let problem = if self.has_hung {
            "has hung"
        } else {
            "keeps failing"
        };
        JobState {
            problem: Some(problem.to_owned()),
            unfit: self.has_hung || self.failures == MAX_FAILURES,
        }
    }
}

/// How well a member would lead; the greater the better. The order is total, so no two members prefer each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    has_jobs: bool,
    fitness: Fitness,
    working_jobs: usize,
}

impl Rank {
    pub(crate) fn new(fitness: Fitness, jobs: &JobStates) -> Self {
        Self {
            has_jobs: !jobs.is_empty(),
            fitness,
            working_jobs: jobs.values().filter(|job| !job.unfit).count(),
        }
    }
}

/// Describes a job that fails on one of the `members`.
pub(crate) fn failing(members: &[(&str, &JobStates)]) -> Option<String> {
    members.iter().find_map(|(member, jobs)| {
        jobs.iter().find_map(|(name, job)| {
            let problem = job.problem.as_ref()?;
            Some(format!("the job `{name}` {problem} on `{member}`"))
        })
    })
}

/// Finds the jobs that the leader should run, but does not have.
#[derive(Debug, Default)]
pub(crate) struct MissingJobs {
    /// The jobs that are needed even if no member has them.
    expected: Vec<String>,
    jobs: BTreeMap<String, Sighting>,
    /// The latest result. It stands while the leader changes.
    problem: Option<String>,
}

#[derive(Debug)]
struct Sighting {
    /// The member that last had the job, and when.
    member: Option<(String, Duration)>,
    /// When a leader last had the job, or else when the job became known.
    led_at: Duration,
}

impl MissingJobs {
    pub(crate) fn new(expected: Vec<String>) -> Self {
        Self {
            expected,
            ..Self::default()
        }
    }

    /// Describes a job that no leader has had for `grace`. `leader` is `None` while the leader's jobs are unknown.
    pub(crate) fn observe(
        &mut self,
        members: &[(&str, &JobStates)],
        leader: Option<&JobStates>,
        grace: Duration,
        now: Duration,
    ) -> Option<String> {
        let new = || Sighting {
            member: None,
            led_at: now,
        };
        for name in &self.expected {
            self.jobs.entry(name.clone()).or_insert_with(new);
        }
        for (member, jobs) in members {
            for name in jobs.keys() {
                let job = self.jobs.entry(name.clone()).or_insert_with(new);
                job.member = Some(((*member).to_owned(), now));
            }
        }
        self.jobs.retain(|name, job| {
            job.member.take_if(|(_, at)| now > *at + REMEMBERED_FOR);
            job.member.is_some() || self.expected.contains(name)
        });
        let Some(leader) = leader else {
            return self.problem.clone();
        };
        for (name, job) in &mut self.jobs {
            if leader.contains_key(name) {
                job.led_at = now;
            }
        }
        let overdue = self.jobs.iter().find(|(_, job)| now > job.led_at + grace);
        self.problem = overdue.map(|(name, job)| match &job.member {
            Some((member, at)) if *at == now => {
                format!(
                    "the job `{name}` of `{member}` does not run, because the leader does not have it"
                )
            }
            _ => format!("the job `{name}` does not run, because no member has it"),
        });
        self.problem.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_back_off_and_are_reported_for_a_while() {
        let secs = Duration::from_secs;
        // The lease is 2 s. Expected: the last backoff, whether it is reported, whether the member is unfit.
        for (failures, has_hung, at, expected) in [
            (&[1][..], false, 2, (1, false, false)),
            (&[1], true, 2, (1, true, true)),
            (&[1, 2], false, 41, (2, true, false)),
            (&[1, 2], false, 42, (2, false, false)),
            (&[1, 2, 4, 8], false, 9, (8, true, true)),
            (&[1, 2, 4, 8, 16], false, 56, (8, false, false)),
            (&[1, 601], false, 1_800, (2, true, false)),
            (&[1, 20_000], false, 23_599, (2, true, false)),
            (&[1, 30_000], false, 30_001, (1, false, false)),
        ] {
            let mut job = Job::default();
            let mut backoff = 0;
            for at in failures {
                backoff = job.fail(has_hung, secs(2), secs(*at)).as_secs();
            }
            let state = job.state(secs(at));
            let actual = (backoff, state.problem.is_some(), state.unfit);
            assert_eq!(actual, expected, "{failures:?} at {at}");
        }
    }

    #[test]
    fn a_job_is_missing_if_no_leader_has_had_it_for_a_while() {
        const ON_WORKER: &str =
            "the job `a` of `worker` does not run, because the leader does not have it";
        const NOWHERE: &str = "the job `a` does not run, because no member has it";
        // Each step has the time, the jobs of a member, and those of the leader, if it is known. The grace is 10 s.
        for (is_expected, steps, message) in [
            (false, &[(5, "a", Some("")), (15, "a", Some(""))][..], None),
            (
                false,
                &[(5, "a", Some("")), (16, "a", Some(""))],
                Some(ON_WORKER),
            ),
            (false, &[(5, "a", Some("")), (16, "a", Some("a"))], None),
            (false, &[(5, "a", Some("")), (16, "a", None)], None),
            (
                false,
                &[(5, "a", Some("")), (16, "a", Some("")), (17, "a", None)],
                Some(ON_WORKER),
            ),
            (
                false,
                &[(5, "a", Some("")), (9, "a", None), (16, "a", Some(""))],
                Some(ON_WORKER),
            ),
            (
                false,
                &[(5, "a", Some("a")), (905, "", Some(""))],
                Some(NOWHERE),
            ),
            (false, &[(5, "a", Some("a")), (906, "", Some(""))], None),
            (
                true,
                &[(5, "a", Some("a")), (906, "", Some(""))],
                Some(NOWHERE),
            ),
            (true, &[(5, "", Some("")), (15, "", Some(""))], None),
            (
                true,
                &[(5, "", Some("")), (16, "", Some(""))],
                Some(NOWHERE),
            ),
        ] {
            let secs = Duration::from_secs;
            let jobs = |names: &str| -> JobStates {
                let names = names.chars();
                names.map(|it| (it.into(), JobState::default())).collect()
            };
            let mut missing = MissingJobs::new(Vec::from_iter(is_expected.then(|| "a".to_owned())));
            let mut actual = None;
            for (at, of_member, of_leader) in steps {
                let (members, leader) = ([("worker", &jobs(of_member))], of_leader.map(jobs));
                actual = missing.observe(&members, leader.as_ref(), secs(10), secs(*at));
            }
            assert_eq!(actual.as_deref(), message, "{steps:?}");
        }
    }

    #[test]
    fn a_job_counts_first_then_readiness_then_the_number_of_working_jobs() {
        // A letter for each job; a capital one has failed too often.
        let ascending = [
            (Fitness::Unready, ""),
            (Fitness::Ready, ""),
            (Fitness::Unready, "ab"),
            (Fitness::Ready, "A"),
            (Fitness::Ready, "aB"),
            (Fitness::Ready, "ab"),
        ];
        let ranks = ascending.map(|(fitness, jobs)| {
            let state = |unfit| JobState {
                problem: None,
                unfit,
            };
            let jobs = jobs.chars().map(|it| (it.into(), state(it.is_uppercase())));
            Rank::new(fitness, &jobs.collect())
        });
        assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:?}");
    }
}

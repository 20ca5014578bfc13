//! Decides when a leader hands over because a job keeps failing, perhaps only on its machine. Pure.
//!
//! Such a handover is a *move*. The job may fail everywhere, so each move of a job waits four times
//! as long as the one before. The lease record stores the number of moves, so the backoff continues
//! on the next leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a job fails before its first move.
const FIRST_PATIENCE: Duration = Duration::from_mins(2);
const MAX_PATIENCE: Duration = Duration::from_hours(24);
/// The moves of a job are forgotten when it has worked this much longer than its timeout.
pub(super) const RECOVERY: Duration = Duration::from_mins(10);

/// The moves of the jobs that have not recovered since. It is a part of the lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Moves {
    /// How often each job has moved.
    counts: BTreeMap<String, u32>,
    /// The members from which a job has moved.
    tried: BTreeSet<String>,
}

impl Moves {
    pub(crate) fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Whether the member called `me` should leave a vacant lease to one of the `alternatives`.
    pub(crate) fn prefers_another(&self, me: &str, alternatives: &BTreeSet<String>) -> bool {
        self.tried.contains(me) && !alternatives.is_subset(&self.tried)
    }

    fn patience(&self, job: &str) -> Duration {
        let count = self.counts.get(job).copied().unwrap_or_default();
        MAX_PATIENCE.min(FIRST_PATIENCE * 4_u32.saturating_pow(count))
    }
}

/// How a job does on its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Working,
    /// The job has not failed on this leader although it is reported, or it has restarted.
    Doubtful,
    Failing,
}

/// Observes the jobs in one term.
#[derive(Debug)]
pub(crate) struct MoveTracker {
    pub(crate) moves: Moves,
    /// The condition of each job, and since when the job has or has not been working.
    jobs: BTreeMap<String, (Condition, Duration)>,
}

impl MoveTracker {
    pub(crate) fn new(moves: Moves) -> Self {
        Self {
            moves,
            jobs: BTreeMap::new(),
        }
    }

    /// Merges the name, the condition and the timeout of each job of the leader.
    pub(crate) fn observe<'a>(
        &mut self,
        jobs: impl IntoIterator<Item = (&'a str, Condition, Duration)>,
        now: Duration,
    ) {
        for (name, condition, timeout) in jobs {
            let is_working = condition == Condition::Working;
            let (before, since) = self.jobs.entry(name.to_owned()).or_insert((condition, now));
            if (*before == Condition::Working) != is_working {
                *since = now;
            }
            *before = condition;

            if is_working && now.saturating_sub(*since) >= timeout.saturating_add(RECOVERY) {
                self.moves.counts.remove(name);
            }
        }

        // A new leader may not have spawned all its jobs yet.
        let has_lasted = |(_, since): &(_, Duration)| now.saturating_sub(*since) >= RECOVERY;
        if self.jobs.values().any(has_lasted) {
            let counts = &mut self.moves.counts;
            counts.retain(|name, _| self.jobs.contains_key(name));
        }
        if self.moves.is_empty() {
            self.moves.tried.clear();
        }
    }

    /// A job that has failed for long enough to move.
    pub(crate) fn due(&self, now: Duration) -> Option<&str> {
        let (name, _) = self.jobs.iter().find(|(name, (condition, since))| {
            *condition == Condition::Failing && now >= *since + self.moves.patience(name)
        })?;
        Some(name)
    }

    /// Records a move away from the member called `me`. It counts for each job that is not working.
    pub(crate) fn record_move(&mut self, me: &str, alternatives: &BTreeSet<String>) {
        for (name, (condition, _)) in &self.jobs {
            if *condition != Condition::Working {
                let count = self.moves.counts.entry(name.clone()).or_default();
                *count = count.saturating_add(1);
            }
        }
        // Each deployment may bring new names.
        self.moves.tried.retain(|name| alternatives.contains(name));
        self.moves.tried.insert(me.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn names(names: &str) -> BTreeSet<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn each_move_waits_four_times_as_long_until_the_job_has_recovered() {
        // Each step has a condition and its minutes. The job's timeout is one minute.
        for (earlier_moves, steps, is_due) in [
            (0, "failing:1", false),
            (0, "failing:2", true),
            (0, "doubtful:9", false),
            (0, "doubtful:2 failing:0", true),
            (0, "failing:1 working:0 failing:1", false),
            (1, "failing:7", false),
            (1, "failing:8", true),
            (2, "failing:31", false),
            (2, "working:10 failing:2", false),
            (2, "working:11 failing:2", true),
            (u32::MAX, "failing:1440", true),
        ] {
            let mut tracker = MoveTracker::new(Moves {
                counts: [("export".to_owned(), earlier_moves)].into(),
                ..Moves::default()
            });

            let mut now = Duration::ZERO;
            for step in steps.split(' ') {
                let (condition, minutes) = step.split_once(':').unwrap();
                let condition = match condition {
                    "working" => Condition::Working,
                    "doubtful" => Condition::Doubtful,
                    _ => Condition::Failing,
                };
                tracker.observe([("export", condition, MINUTE)], now);
                now += MINUTE * minutes.parse().unwrap();
                tracker.observe([("export", condition, MINUTE)], now);
            }
            assert_eq!(
                tracker.due(now).is_some(),
                is_due,
                "{earlier_moves} {steps}"
            );
        }
    }

    #[test]
    fn a_member_from_which_a_job_has_moved_lets_an_untried_one_lead() {
        let mut tracker = MoveTracker::new(Moves::default());
        tracker.observe([("export", Condition::Failing, MINUTE)], Duration::ZERO);
        tracker.record_move("a", &names("b c"));
        tracker.record_move("b", &names("a c"));

        for (me, alternatives, expected) in
            [("a", "b c", true), ("a", "b", false), ("c", "d", false)]
        {
            let found = tracker.moves.prefers_another(me, &names(alternatives));
            assert_eq!(found, expected, "{me}: {alternatives}");
        }
    }

    #[test]
    fn the_moves_of_a_job_that_was_removed_are_forgotten() {
        let mut tracker = MoveTracker::new(Moves {
            counts: [("removed".to_owned(), 3)].into(),
            tried: names("a"),
        });
        for (now, is_forgotten) in [(Duration::ZERO, false), (RECOVERY, true)] {
            tracker.observe([("export", Condition::Working, MINUTE)], now);
            assert_eq!(tracker.moves == Moves::default(), is_forgotten);
        }
    }
}

//! Decides from the error counters of a server whether it is refusing writes. Pure.
//!
//! The rest of `INFO` does not show that. A value counts towards `maxmemory` while it arrives, so a
//! server that refuses every large value stays below its limit. And a replica is a problem only for
//! a service that writes.
//!
//! The counters belong to all clients of the server, and one oversized value raises them too. So
//! new errors alone are only a warning.

use std::time::{Duration, Instant};

/// How long an error counts. It spans the pauses between the writes of a service. It is short
/// because an unready service may write nothing, so that only the expiry makes it ready again.
const ERROR_TIME: Duration = Duration::from_secs(60);

/// What a run has found out about a server.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    /// The counters of different processes cannot be compared.
    pub(crate) run_id: Option<String>,
    pub(crate) out_of_memory_errors: u64,
    pub(crate) read_only_errors: u64,
    /// Whether the server is close to `maxmemory`, and may not evict every key.
    pub(crate) is_full: bool,
}

/// Why a server has recently refused writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// Two runs in a row have found new `OOM` errors on a full server, and it is still full.
    Full,
    /// There were other `OOM` errors, which may be those of an oversized value.
    OutOfMemory,
    ReadOnly,
}

/// Compares the counters of each run with those of the previous one.
#[derive(Debug, Default)]
pub(crate) struct RefusedWrites {
    previous: Option<Sample>,
    /// When a run last found new `OOM` errors.
    out_of_memory_at: Option<Instant>,
    /// When a run last found new `READONLY` errors.
    read_only_at: Option<Instant>,
    shortage: Shortage,
}

/// The evidence that a server lacks memory for ordinary writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Shortage {
    #[default]
    Absent,
    /// The latest run has found new `OOM` errors on a full server.
    Suspected,
    /// Two runs in a row have found them.
    Confirmed,
}

impl RefusedWrites {
    /// Records the `sample` of a run, and returns the most severe refusal that counts at `now`.
    pub(crate) fn observe(&mut self, sample: &Sample, now: Instant) -> Option<Refusal> {
        let previous = self.previous.replace(sample.clone());
        let Some(previous) = previous.filter(|previous| previous.run_id == sample.run_id) else {
            self.out_of_memory_at = None;
            self.read_only_at = None;
            self.shortage = Shortage::Absent;
            return None;
        };

        let has_new_oom_errors = sample.out_of_memory_errors > previous.out_of_memory_errors;
        if has_new_oom_errors {
            self.out_of_memory_at = Some(now);
        }
        if sample.read_only_errors > previous.read_only_errors {
            self.read_only_at = Some(now);
        }

        let is_recent = |at: Option<Instant>| at.is_some_and(|at| now < at + ERROR_TIME);
        self.shortage = match self.shortage {
            _ if !sample.is_full => Shortage::Absent,
            Shortage::Absent if has_new_oom_errors => Shortage::Suspected,
            Shortage::Suspected if has_new_oom_errors => Shortage::Confirmed,
            Shortage::Confirmed if is_recent(self.out_of_memory_at) => Shortage::Confirmed,
            _ => Shortage::Absent,
        };

        if self.shortage == Shortage::Confirmed {
            Some(Refusal::Full)
        } else if is_recent(self.out_of_memory_at) {
            Some(Refusal::OutOfMemory)
        } else {
            is_recent(self.read_only_at).then_some(Refusal::ReadOnly)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each run is `seconds:errors`, followed by what differs from a full server. A `?` marks the
    /// runs in which the errors of the `kind` count, and a `!` those in which the server is full.
    fn assert_runs(kind: Refusal, runs: &str) {
        let start = health_connection::now();
        let mut writes = RefusedWrites::default();
        for run in runs.split(' ') {
            let mut fields = run.trim_end_matches(['?', '!']).split(':');
            let seconds = fields.next().unwrap().parse().unwrap();
            let errors = fields.next().unwrap().parse().unwrap();
            let count = |counted| if counted == kind { errors } else { 0 };
            let sample = Sample {
                run_id: run.contains("other").then(String::new),
                out_of_memory_errors: count(Refusal::OutOfMemory),
                read_only_errors: count(Refusal::ReadOnly),
                is_full: !run.contains("room"),
            };

            let found = writes.observe(&sample, start + Duration::from_secs(seconds));
            let expected = match run.chars().last() {
                Some('?') => Some(kind),
                Some('!') => Some(Refusal::Full),
                _ => None,
            };
            assert_eq!(found, expected, "{run} in {runs}");
        }
    }

    #[test]
    fn new_errors_count_for_a_minute() {
        for runs in [
            "0:0 2:1? 61:1? 62:1",
            "0:0 2:1? 4:1? 30:2? 89:2? 90:2",
            // The errors are from before the first run.
            "0:7 2:7",
            // The counters were reset, or are those of another server.
            "0:9 2:0 4:1?",
            "0:0 2:1? 4:9:other 6:9:other",
        ] {
            assert_runs(Refusal::OutOfMemory, runs);
            assert_runs(Refusal::ReadOnly, runs);
        }
        assert_runs(Refusal::ReadOnly, "0:0 2:1? 4:2? 6:3?");
    }

    #[test]
    fn a_server_is_full_after_oom_errors_in_two_runs_in_a_row() {
        for runs in [
            "0:0 2:1? 4:2! 63:2! 64:2",
            // From then on the service writes rarely, or the check runs rarely.
            "0:0 2:1? 4:2! 50:2! 52:3! 111:3! 112:3 114:4?",
            "0:0 300:1? 600:2! 900:2",
            // One burst, and errors with a run between them.
            "0:0 2:50? 4:50?",
            "0:0 2:1? 4:1? 6:2? 8:2?",
            // The values are oversized, or room was made.
            "0:0 2:1:room? 4:2:room? 6:3? 8:4:room?",
            "0:0 2:1? 4:2! 6:2:room? 8:2? 10:3?",
            // Another server has taken over.
            "0:0 2:1? 4:2! 6:9:other 8:10:other?",
        ] {
            assert_runs(Refusal::OutOfMemory, runs);
        }
    }
}

//! Decides from the error counters of a server whether it is refusing the writes of its clients.
//! Pure.
//!
//! The rest of `INFO` does not show that. A value counts towards `maxmemory` while it arrives, so a
//! server that refuses every large value stays below its limit. And a replica is a problem only for
//! a service that writes.

use std::time::{Duration, Instant};

use redis::InfoDict;

/// How long an `OOM` error counts. It spans the pauses between the writes of a service. It is short
/// because an unready service may write nothing, so that only the expiry makes it ready again.
const OUT_OF_MEMORY_TIME: Duration = Duration::from_secs(60);
/// How long a `READONLY` error counts.
const READ_ONLY_TIME: Duration = Duration::from_mins(5);

/// What a run has found out about a server.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sample {
    /// The counters of different processes cannot be compared.
    pub(crate) run_id: Option<String>,
    pub(crate) out_of_memory_errors: u64,
    pub(crate) read_only_errors: u64,
    /// How often keys have changed since the server last saved them.
    pub(crate) changes: u64,
    pub(crate) is_replica: bool,
    pub(crate) max_memory: Option<u64>,
    pub(crate) room: Room,
    pub(crate) can_evict: bool,
}

/// How much room a server has for new values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Room {
    /// The server refuses only oversized values.
    #[default]
    Ample,
    /// The server is full if the service's usual values are large.
    Limited,
    /// The server is nearly full.
    Scarce,
}

impl Sample {
    /// Whether the server has accepted writes since the `previous` sample, and at least as many as
    /// it has refused for lack of memory.
    fn accepts_writes(&self, previous: &Self) -> bool {
        // Saving resets the counter.
        let accepted = self.changes.checked_sub(previous.changes);
        let accepted = accepted.unwrap_or(self.changes);
        let refused = self
            .out_of_memory_errors
            .saturating_sub(previous.out_of_memory_errors);
        accepted > 0 && accepted >= refused
    }
}

/// Why a server has recently refused writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    OutOfMemory,
    ReadOnly,
}

/// Compares the counters of each run with those of the previous one.
#[derive(Debug, Default)]
pub(crate) struct RefusedWrites {
    previous: Option<Sample>,
    out_of_memory: Option<OutOfMemory>,
    /// When the latest run found new `READONLY` errors.
    read_only_at: Option<Instant>,
}

/// The runs that have found new `OOM` errors.
#[derive(Clone, Copy, Debug)]
struct OutOfMemory {
    latest_at: Instant,
    /// The errors of a single run may be those of one oversized value.
    is_repeated: bool,
}

impl RefusedWrites {
    /// Records the `sample` of a run, and returns the refusal that counts at `now`.
    pub(crate) fn observe(&mut self, sample: &Sample, now: Instant) -> Option<Refusal> {
        let previous = self.previous.replace(sample.clone());
        let Some(previous) = previous.filter(|previous| previous.run_id == sample.run_id) else {
            self.out_of_memory = None;
            self.read_only_at = None;
            return None;
        };

        // With limited room, earlier errors stop counting once the server has room for most writes.
        let has_grown = sample.max_memory > previous.max_memory;
        if sample.room == Room::Limited && (has_grown || sample.accepts_writes(&previous)) {
            self.out_of_memory = None;
        }

        // New errors are recorded before old ones expire, so that two runs in a row count at any
        // interval.
        if sample.out_of_memory_errors > previous.out_of_memory_errors && !sample.can_evict {
            self.out_of_memory = Some(OutOfMemory {
                latest_at: now,
                is_repeated: self.out_of_memory.is_some(),
            });
        }
        if sample.read_only_errors > previous.read_only_errors {
            self.read_only_at = Some(now);
        }

        self.out_of_memory.take_if(|errors| {
            sample.room == Room::Ample || now >= errors.latest_at + OUT_OF_MEMORY_TIME
        });
        self.read_only_at
            .take_if(|at| !sample.is_replica || now >= *at + READ_ONLY_TIME);

        if self.read_only_at.is_some() {
            Some(Refusal::ReadOnly)
        } else if self.out_of_memory.is_some_and(|errors| errors.is_repeated) {
            Some(Refusal::OutOfMemory)
        } else {
            None
        }
    }
}

/// Reads a field such as `errorstat_OOM:count=7`, which is absent until the first such error.
pub(crate) fn error_count(info: &InfoDict, code: &str) -> u64 {
    let field: Option<String> = info.get(&format!("errorstat_{code}"));
    field
        .and_then(|text| text.strip_prefix("count=")?.split(',').next()?.parse().ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {

    use super::*;

    /// Each run is `seconds:errors`, followed by what differs from a full primary. A third number
    /// counts the changes of a server with limited room. A `!` marks the runs in which the
    /// `refusal` counts.
    fn assert_runs(refusal: Refusal, runs: &str) {
        let start = health_connection::now();
        let mut writes = RefusedWrites::default();
        for run in runs.split(' ') {
            let mut numbers = run.trim_end_matches('!').split(':').map(str::parse::<u64>);
            let seconds = numbers.next().unwrap().unwrap();
            let errors = numbers.next().unwrap().unwrap();
            let changes = numbers.next().and_then(Result::ok);
            let room = match changes {
                Some(_) => Room::Limited,
                None if run.contains("room") => Room::Ample,
                None => Room::Scarce,
            };
            let count = |kind| if kind == refusal { errors } else { 0 };
            let sample = Sample {
                run_id: run.contains("other").then(String::new),
                out_of_memory_errors: count(Refusal::OutOfMemory),
                read_only_errors: count(Refusal::ReadOnly),
                changes: changes.unwrap_or(0),
                is_replica: run.contains("replica"),
                max_memory: Some(if run.contains("larger") { 2 } else { 1 }),
                room,
                can_evict: run.contains("evicts"),
            };

            let found = writes.observe(&sample, start + Duration::from_secs(seconds));
            let expected = run.ends_with('!').then_some(refusal);
            assert_eq!(found, expected, "{run} in {runs}");
        }
    }

    #[test]
    fn repeated_oom_errors_of_a_full_server_count_for_a_minute() {
        for runs in [
            "0:0 2:1 4:2! 63:2! 64:2",
            // The service writes rarely, or the check runs rarely.
            "0:0 2:1 30:1 50:2! 100:2! 104:3! 163:3! 164:3 166:4",
            "0:0 300:1 600:2! 900:2",
            // One burst, errors that are far apart, and errors from before the first run.
            "0:0 2:50 4:50",
            "0:0 2:1 62:1 64:2",
            "0:7 2:8 4:8",
            // The values are oversized, or room was made.
            "0:0 2:1:room 4:2:room 6:3",
            "0:0 2:1 4:2! 6:2:room 8:2",
            // Keys that expire are evicted, but one such key does not make room.
            "0:0 2:1:evicts 4:2:evicts",
            "0:0 2:1 4:2! 6:2:evicts!",
            // The counters were reset, or are those of another server.
            "0:9 2:0 4:1 6:2!",
            "0:0 2:1 4:2! 6:9:other 8:10:other",
        ] {
            assert_runs(Refusal::OutOfMemory, runs);
        }
    }

    #[test]
    fn with_limited_room_oom_errors_count_only_if_most_writes_fail() {
        for runs in [
            "0:0:0 2:1:5 4:2:5! 63:2:5! 64:2:5",
            "0:0:0 2:9:2 4:18:4!",
            // The buffers of clients come and go.
            "0:0 2:1:0 4:2! 6:2:0! 8:3!",
            // An oversized value is retried among other writes, also while the server saves.
            "0:0:0 2:1:9 4:2:18 6:3:4 8:4:5",
            // Room was made.
            "0:0:0 2:1:0 4:2:0! 6:2:1",
            "0:0 2:1 4:2! 6:2:0:larger",
        ] {
            assert_runs(Refusal::OutOfMemory, runs);
        }
    }

    #[test]
    fn a_readonly_error_of_a_replica_counts_for_five_minutes() {
        for runs in [
            "0:0 2:0:replica 4:1:replica! 303:1:replica! 304:1:replica",
            "0:7:replica 2:7:replica",
            "0:0 2:1:replica! 4:2 6:2:replica",
            "0:0:replica 2:7:replica:other",
        ] {
            assert_runs(Refusal::ReadOnly, runs);
        }
    }
}

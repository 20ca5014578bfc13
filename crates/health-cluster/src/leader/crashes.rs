//! Decides whether jobs wait for crashed members to return, because they may cause the crashes.
//! Pure.
//!
//! A supervisor restarts a crashing process ever more slowly. If a job kills each new leader in
//! the meantime, all members are soon down. The record of a periodic job counts its crashes, but
//! endless and frequent jobs store too little for that. So the lease counts the crashes for them.
//!
//! Members are counted instead of named, because a replacement may have a new name. Only a crash
//! makes a member missing, so neither a surge nor scaling down does.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::millis;

/// The jobs wait once this many crashed members have returned. Leaders that were killed
/// permanently are no sign of a crash loop.
const MIN_RETURNS: usize = 2;
/// The limit of a wait doubles from this with each crash, and so stays ahead of a kubelet's backoff.
const FIRST_WAIT_MS: u64 = 15_000;
const MAX_DOUBLINGS: usize = 5;
/// A term in which the jobs have run this long ends the series. A kubelet resets its backoff then.
const STABLE_MS: u64 = 600_000;
/// A leader has seen all members after this time.
const SETTLED_MS: u64 = 15_000;

/// The latest series of crashed leaders. It is a part of the lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Crashes {
    count: usize,
    /// How many members run, including the leader.
    running: usize,
    /// How many of the crashed members have neither returned nor been replaced.
    missing: usize,
    /// How long the jobs have run in this term.
    ran_ms: u64,
    /// How much longer the jobs wait at most.
    wait_ms: u64,
}

/// What became of the former leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Predecessor {
    HandedOver,
    /// It has crashed or lost its lease, and a process of its name runs.
    Returned,
    /// It has crashed, or shuts down for a failure.
    Missing,
}

impl Crashes {
    /// The series at the start of a term, while `running` members run.
    pub(crate) fn take_over(mut self, predecessor: Predecessor, running: usize) -> Self {
        if predecessor == Predecessor::Missing {
            if self.count == 0 && self.ran_ms < SETTLED_MS {
                // The former leader may have crashed before it saw the members that started with
                // it.
                self.running = self.running.max(running + 1);
            }
            self.running = self.running.saturating_sub(1);
            self.missing = self.missing.saturating_add(1);
        }

        if predecessor != Predecessor::HandedOver {
            let limit_ms = FIRST_WAIT_MS << self.count.min(MAX_DOUBLINGS);
            // The next crash is expected to take as long as the last one.
            self.wait_ms = limit_ms.saturating_sub(self.ran_ms);
            self.count = self.count.saturating_add(1);
        }
        self.ran_ms = 0;
        self.observe(running)
    }

    /// The series `elapsed` later in the same term.
    pub(crate) fn renew(mut self, elapsed: Duration, running: usize) -> Self {
        if self.jobs_wait() {
            self.wait_ms = self.wait_ms.saturating_sub(millis(elapsed));
        } else {
            self.ran_ms = self.ran_ms.saturating_add(millis(elapsed)).min(STABLE_MS);
        }

        if self.ran_ms == STABLE_MS {
            self.count = 0;
            self.missing = 0;
        }
        self.observe(running)
    }

    /// Whether the jobs that may cause the crashes must not start yet.
    pub(crate) fn jobs_wait(self) -> bool {
        self.wait_ms > 0
    }

    /// Counts each additional member as returned, and ends a wait that is no longer needed.
    fn observe(mut self, running: usize) -> Self {
        let added = running.saturating_sub(self.running);
        self.missing = self.missing.saturating_sub(added);
        self.running = running;

        let is_loop = self.count.saturating_sub(self.missing) >= MIN_RETURNS;
        let two_thirds = running.saturating_add(self.missing).saturating_mul(2) / 3;
        let survives_a_crash = running > two_thirds;
        if !is_loop || survives_a_crash {
            self.wait_ms = 0;
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each event has the number of running members after its colon. A number before the colon is a
    /// renewal after that many seconds.
    fn play(events: &str) -> Crashes {
        let mut crashes = Crashes::default();
        for event in events.split_whitespace() {
            let (what, running) = event.split_once(':').unwrap();
            let running = running.parse().unwrap();
            crashes = match what {
                "crash" => crashes.take_over(Predecessor::Missing, running),
                "back" => crashes.take_over(Predecessor::Returned, running),
                "handover" => crashes.take_over(Predecessor::HandedOver, running),
                seconds => crashes.renew(Duration::from_secs(seconds.parse().unwrap()), running),
            };
        }
        crashes
    }

    #[test]
    fn jobs_wait_in_a_crash_loop_until_two_thirds_would_survive_the_next_crash() {
        const LOOP: &str = "60:3 back:3 back:3 crash:2";
        for (events, wait_seconds) in [
            ("60:3 crash:2 crash:2", 0),
            (LOOP, 60),
            (&format!("{LOOP} 10:2"), 50),
            (&format!("{LOOP} 10:3"), 0),
            (&format!("{LOOP} 60:2"), 0),
            (&format!("{LOOP} handover:2"), 60),
            (&format!("{LOOP} 10:3 crash:2"), 120),
            // The job took 100 s to crash.
            (&format!("{LOOP} 10:3 100:3 crash:2"), 20),
            // The series has ended.
            (&format!("{LOOP} 10:3 600:3 crash:2"), 0),
            (&format!("{}crash:2", "back:3 ".repeat(50)), 480),
            // The first leader saw no other member.
            ("0:1 crash:2 crash:2 crash:2", 60),
            // A surge, and scaling down.
            ("60:4 crash:3 1:4 crash:3 1:4 crash:3", 0),
            ("60:6 back:6 1:3 back:3 back:3", 0),
            // No member has returned.
            ("60:6 crash:5 crash:4 crash:3 crash:2", 0),
            ("60:6 back:6 back:6 crash:5", 0),
            ("60:6 back:6 back:6 crash:5 crash:4", 120),
            ("60:1 back:1 back:1 back:1", 0),
        ] {
            assert_eq!(play(events).wait_ms, wait_seconds * 1000, "{events}");
        }
    }
}

//! Decides when a check starts next.
//!
//! Checks with the same interval share a few slots, so that the process wakes rarely. There are at
//! least five, so that the checks do not all start at once.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, oneshot};

use crate::model::hysteresis::Hysteresis;
use crate::model::moment::{Moment, nanos};
use crate::model::spec::Spec;
use crate::model::state::CheckState;
use crate::model::status::Status;

use super::streak::{EndedRun, FailureStreak};

/// If a check blocks its thread, the engine reports the timeout this long after the deadline.
const TIMEOUT_GRACE: Duration = Duration::from_millis(100);

/// Each block of checks shares five slots for each interval. The 100 results of a slot fit into the
/// backlog of a subscriber.
const SLOTS: u64 = 5;
const BLOCK: u64 = 500;

const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The runs of one check.
#[derive(Debug)]
pub(super) struct Schedule {
    /// Selects the slot, so that not all checks start at once.
    pub(super) slot: u64,
    pub(super) starts_at: Moment,
    /// Whether a caller has requested a run that has not started yet.
    pub(super) is_requested: bool,
    pub(super) run: Option<Run>,
    /// The callers that wait for the next result.
    pub(super) waiting: Vec<oneshot::Sender<Arc<CheckState>>>,
    /// Wakes the task of the check when the schedule changes.
    pub(super) wake: Arc<Notify>,
    started_runs: u64,
    /// How many runs in a row have left the status unhealthy. A success below the threshold counts
    /// too, so that a flapping check backs off.
    unhealthy_runs: u32,
    pub(super) streak: FailureStreak,
}

/// A run in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    pub(super) began: Moment,
    pub(super) timeout: Duration,
    /// When the engine records its next timeout, unless it has returned.
    overdue_at: Moment,
    /// Whether its result will be dropped.
    pub(super) is_abandoned: bool,
}

impl Schedule {
    pub(super) fn new(slot: u64) -> Self {
        Self {
            slot,
            starts_at: Moment::NEVER,
            is_requested: false,
            run: None,
            waiting: Vec::new(),
            wake: Arc::default(),
            started_runs: 0,
            unhealthy_runs: 0,
            streak: FailureStreak::default(),
        }
    }

    pub(super) fn plan_first_run(&mut self, spec: &Spec, seed: u64, now: Moment) {
        let jitter = jitter(seed, self.started_runs, spec.jitter);
        self.starts_at = now.after(spec.initial_delay).after(jitter);
        // A run from before the check was disabled may still hang. It times out in place of the
        // first one.
        if let Some(run) = &mut self.run {
            let deadline = now.after(spec.initial_delay).after(spec.timeout);
            run.overdue_at = deadline.after(TIMEOUT_GRACE);
        }
    }

    /// Begins a run, and returns its deadline.
    pub(super) fn begin_run(&mut self, spec: &Spec, now: Moment) -> Moment {
        let timeout = self.streak.timeout(spec);
        let deadline = now.after(timeout);
        self.is_requested = false;
        self.started_runs += 1;
        self.run = Some(Run {
            began: now,
            timeout,
            overdue_at: deadline.after(TIMEOUT_GRACE),
            is_abandoned: false,
        });
        deadline
    }

    /// Plans the run after `run`, which has just ended. It comes earlier than the next slot if the
    /// result has to be confirmed, or the check is unhealthy.
    pub(super) fn plan_next_run(
        &mut self,
        spec: &Spec,
        hysteresis: Hysteresis,
        seed: u64,
        run: EndedRun,
    ) {
        let now = run.ended;
        self.unhealthy_runs = match hysteresis.status() {
            Some(Status::Unhealthy) => self.unhealthy_runs.saturating_add(1),
            _ => 0,
        };
        let delay = jitter(seed, self.started_runs, spec.jitter);
        let mut next = next_slot(self.slot, spec.interval, now).after(delay);
        let confirm = spec.effective_confirm_interval();
        let confirm = confirm.filter(|_| hysteresis.wants_confirmation());
        let retry = backoff(self.unhealthy_runs, spec.interval);
        if let Some(pause) = confirm.into_iter().chain(retry).min() {
            // Replicas that see the same outage must not repeat the check at the same time.
            let advance = jitter(seed, self.started_runs, pause / 4);
            next = next.min(now.after(pause.saturating_sub(advance)));
        }
        let confirmation = self.streak.record(spec, hysteresis, run);
        let next = confirmation.unwrap_or(next);
        self.starts_at = next.max(run.began.after(spec.min_interval));
    }

    /// When the run in progress counts as a timeout next, even if its task is blocked.
    pub(super) fn overdue_at(&self) -> Moment {
        self.run.map_or(Moment::NEVER, |run| run.overdue_at)
    }

    /// Abandons the run in progress if it is overdue, and returns it as it was before.
    ///
    /// The run is overdue again an interval from `now`. Missed intervals are skipped, so a
    /// suspension of the process adds one timeout at most.
    pub(super) fn time_out_run(&mut self, spec: &Spec, now: Moment) -> Option<Run> {
        let run = self.run.as_mut().filter(|run| run.overdue_at <= now)?;
        let before = *run;
        run.is_abandoned = true;
        run.overdue_at = now.after(spec.interval);
        Some(before)
    }

    /// Abandons the run in progress without a timeout, and plans no other.
    pub(super) fn cancel(&mut self) {
        if let Some(run) = &mut self.run {
            run.is_abandoned = true;
            run.overdue_at = Moment::NEVER;
        }
        self.starts_at = Moment::NEVER;
        self.is_requested = false;
        self.waiting.clear();
        self.unhealthy_runs = 0;
        self.streak = FailureStreak::default();
    }
}

/// The offset of the node's `index`-th check within an interval.
fn offset(index: u64, interval: u64) -> u64 {
    let width = interval / SLOTS;
    // Reversing its low byte puts a block halfway between earlier ones: 0, 1/2, 1/4, 3/4.
    let shift = (index / BLOCK).reverse_bits() >> 56;
    width * (index % SLOTS) + width / 256 * shift
}

/// The next slot of the `index`-th check after `now`. Slots that were missed during a long run
/// are skipped.
fn next_slot(index: u64, interval: Duration, now: Moment) -> Moment {
    let interval = nanos(interval).max(1);
    let offset = offset(index, interval);
    let periods = match now.0.checked_sub(offset) {
        Some(past) => past / interval + 1,
        None => 0,
    };
    Moment(periods.saturating_mul(interval).saturating_add(offset))
}

/// The pause before a check is retried, if its status has been unhealthy for `runs` runs: 1 s,
/// doubling up to a minute. `None` if the check runs as scheduled, because it is not unhealthy or
/// the pause has reached its interval.
fn backoff(runs: u32, interval: Duration) -> Option<Duration> {
    let pause = Duration::from_secs(2_u64.saturating_pow(runs.checked_sub(1)?)).min(MAX_BACKOFF);
    (pause < interval).then_some(pause)
}

/// A pseudorandom delay in `0..max`, different for each run.
fn jitter(seed: u64, run: u64, max: Duration) -> Duration {
    let mut random = fastrand::Rng::with_seed(seed.rotate_left(32) ^ run);
    Duration::from_nanos(random.u64(..nanos(max).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_start_is_the_next_slot_after_now() {
        let second = Duration::from_secs(1);
        for (index, now_ms, expected_ms) in [
            (0, 0, 1000),
            (0, 999, 1000),
            (0, 1000, 2000),
            (1, 0, 200),
            (4, 900, 1800),
            (5, 100, 1000),
        ] {
            let start = next_slot(index, second, Moment(now_ms * 1_000_000));
            assert_eq!(
                start.0,
                expected_ms * 1_000_000,
                "index {index} at {now_ms} ms"
            );
        }
        assert!(next_slot(0, Duration::MAX, Moment(5)) > Moment(5));
        assert!(next_slot(3, Duration::from_nanos(1), Moment(5)) > Moment(5));
    }

    #[test]
    fn slots_are_few_and_balanced() {
        let interval = Duration::from_secs(10);
        let spread = |n: u64| {
            let mut slots = BTreeMap::new();
            for index in 0..n {
                *slots
                    .entry(next_slot(index, interval, Moment(0)))
                    .or_insert(0) += 1;
            }
            slots
        };
        assert_eq!(spread(100).values().copied().collect::<Vec<_>>(), [20; 5]);
        assert_eq!(spread(10_000).into_values().collect::<Vec<_>>(), [100; 100]);

        // Slots that are close together would run as one.
        let starts: Vec<_> = spread(10_000).into_keys().collect();
        let mut gaps = starts.array_windows().map(|[a, b]| b.since(*a));
        assert!(gaps.all(|gap| gap >= interval / 200), "{starts:?}");
    }

    #[test]
    fn the_backoff_doubles_up_to_the_interval_or_a_minute() {
        for (runs, interval, expected) in [
            (0, 3_600, None),
            (1, 3_600, Some(1)),
            (6, 3_600, Some(32)),
            (7, 3_600, Some(60)),
            (u32::MAX, 3_600, Some(60)),
            (3, 5, Some(4)),
            (4, 5, None),
            (1, 1, None),
        ] {
            let pause = backoff(runs, Duration::from_secs(interval));
            let expected = expected.map(Duration::from_secs);
            assert_eq!(pause, expected, "{runs} runs, every {interval} s");
        }
    }

    #[test]
    fn jitter_is_bounded_and_varies() {
        let bound = Duration::from_millis(100);
        let drawn: Vec<_> = (0..100).map(|run| jitter(7, run, bound)).collect();
        assert!(drawn.iter().all(|d| *d < bound));
        assert!(
            drawn
                .iter()
                .collect::<std::collections::BTreeSet<_>>()
                .len()
                > 90
        );
        assert_eq!(jitter(7, 1, Duration::ZERO), Duration::ZERO);
    }
}

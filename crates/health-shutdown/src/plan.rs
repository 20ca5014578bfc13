//! The order of the steps, and how long each may take.
//!
//! Steps run by phase, then by priority; steps that agree in both run concurrently.
//!
//! # The time for later steps
//!
//! All steps share one deadline. A request that never ends must not take the time of the steps that flush and close,
//! so early phases end before the deadline. They leave a *reserve* unused: a fifth of the deadline. If `Shutdown::run`
//! is called late, the reserve is at most half of the time that is left then.
//!
//! | the steps of | leave unused | with a deadline of 25 s, they end by |
//! |---|---|---|
//! | `Announce`, `DrainDelay` | the reserve, and half as much again for the requests | 17.5 s |
//! | `StopIntake` | the same, but the requests get at most half of the time before the reserve | 17.5 s, or up to 20 s |
//! | `DrainInFlight` | the reserve | 20 s |
//! | `StopServices` | the reserve, but at most a third of what is left | 20 s, or 23.3 s |
//! | later phases | nothing | 25 s |
//!
//! The later times apply after a long drain delay or a long drain. The limit is computed when a step starts, so a
//! further priority of `StopServices` gets two thirds of what the one before has left.
//!
//! If no further step is waiting, steps may use the whole deadline. A phase's own deadline only shortens these times.
//!
//! # The limits of one step
//!
//! A step is cancelled at its own deadline. Without one, it gets the rest of its phase's deadline. Without either, it
//! gets 5 s, a worker's timeout if that is longer, or in `DrainInFlight` all the available time.
//!
//! A step that keeps running is aborted after a grace period of 500 ms, or a tenth of the available time if that is
//! less. The grace period must fit into the available time too, so the step is cancelled earlier if necessary. A step
//! for which no time is left is skipped.

use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use health_core::model::Phase;

use crate::error::Error;
use crate::progress::StepId;
use crate::report::StepReport;
use crate::step::Step;

/// The deadline of a step, unless the step or its phase has one.
const DEFAULT_STEP_DEADLINE: Duration = Duration::from_secs(5);
/// How long a step may keep running after its deadline before it is aborted.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

/// The steps that have not run yet.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// By phase and priority.
    steps: BTreeMap<(Phase, i32), Vec<(StepId, Step)>>,
    names: HashSet<String>,
    next_id: StepId,
    /// The last phase that began.
    phase: Option<Phase>,
    /// The reports of the steps, until a shutdown begins and takes them.
    pub(crate) reports: Vec<StepReport>,
}

impl Plan {
    /// Checks that a step of this name can be added to `phase`.
    pub(crate) fn check(&self, phase: Phase, name: &str) -> Result<(), Error> {
        if self.names.contains(name) {
            Err(Error::Duplicate(name.to_owned()))
        } else if Some(phase) <= self.phase {
            Err(Error::TooLate(phase))
        } else {
            Ok(())
        }
    }

    pub(crate) fn insert(&mut self, phase: Phase, step: Step) {
        self.names.insert(step.name.clone());
        let steps = self.steps.entry((phase, step.priority)).or_default();
        steps.push((self.next_id, step));
        self.next_id += 1;
    }

    /// Takes the steps that run next in `phase`, all in parallel.
    pub(crate) fn next_steps(&mut self, phase: Phase) -> Option<Vec<(StepId, Step)>> {
        self.phase = Some(phase);
        let next = self.steps.first_entry()?;
        let (next_phase, _priority) = *next.key();
        (next_phase <= phase).then(|| next.remove())
    }

    /// Whether all steps have been taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }
}

/// The time that the drain leaves to later steps.
pub(crate) fn reserve(deadline: Duration) -> Duration {
    deadline / 5
}

/// The [`reserve`] of a shutdown whose phases start only when `elapsed` of its deadline has passed.
pub(crate) fn reserve_after(deadline: Duration, elapsed: Duration) -> Duration {
    let left = deadline.saturating_sub(elapsed);
    reserve(deadline).min(left / 2)
}

/// The deadlines that apply to the steps of a phase that has started.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PhaseDeadlines {
    pub(crate) phase: Phase,
    /// See [`reserve`].
    pub(crate) reserve: Duration,
    /// The deadline of the whole shutdown.
    pub(crate) overall: Instant,
    /// The deadline of the phase, if it has one.
    pub(crate) own: Option<Instant>,
}

impl PhaseDeadlines {
    pub(crate) fn time_left(self, now: Instant, has_later_steps: bool) -> TimeLeft {
        TimeLeft {
            phase: self.phase,
            reserve: self.reserve,
            overall: self.overall.saturating_duration_since(now),
            in_phase: self.own.map(|own| own.saturating_duration_since(now)),
            has_later_steps,
        }
    }
}

/// The time that is available to steps that start now.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeLeft {
    pub(crate) phase: Phase,
    /// See [`reserve`].
    pub(crate) reserve: Duration,
    /// What is left of the deadline of the whole shutdown.
    pub(crate) overall: Duration,
    /// What is left of the phase's deadline, if it has one.
    pub(crate) in_phase: Option<Duration>,
    pub(crate) has_later_steps: bool,
}

/// When a step is cancelled and aborted, counted from its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StepLimits {
    pub(crate) cancel: Duration,
    pub(crate) abort: Duration,
    /// Whether the deadline of the whole shutdown sets these limits.
    pub(crate) is_overall: bool,
}

impl TimeLeft {
    /// What is left of the whole shutdown, without the time that later steps keep.
    pub(crate) fn usable(self) -> Duration {
        self.overall.saturating_sub(self.kept_for_later_steps())
    }

    /// See the table at the top of this file.
    fn kept_for_later_steps(self) -> Duration {
        if !self.has_later_steps {
            return Duration::ZERO;
        }
        match self.phase {
            // The requests in flight need time too.
            Phase::Announce | Phase::DrainDelay => self.reserve + self.reserve / 2,
            // After a long drain delay, these steps and the requests share what is left before the reserve.
            Phase::StopIntake => {
                let before_reserve = self.overall.saturating_sub(self.reserve);
                self.reserve + self.reserve.min(before_reserve) / 2
            }
            Phase::DrainInFlight => self.reserve,
            // After a long drain, the workers share the reserve with the steps that flush their work.
            Phase::StopServices => self.reserve.min(self.overall / 3),
            _ => Duration::ZERO,
        }
    }

    /// The limits of a step with the deadline `own`. A step that `drains` work may wait that long for it.
    pub(crate) fn limits(self, own: Option<Duration>, drains: Option<Duration>) -> StepLimits {
        let usable = self.usable();
        let available = self.in_phase.map_or(usable, |left| left.min(usable));
        // A short phase has a short grace period, so that most of its time is left for its steps.
        let grace_period = GRACE_PERIOD.min(available / 10);
        let default = DEFAULT_STEP_DEADLINE.max(drains.unwrap_or_default());
        let wanted = own.or(self.in_phase).unwrap_or(default);
        let cancel = wanted.min(available.saturating_sub(grace_period));
        let abort = cancel + grace_period;
        StepLimits {
            cancel,
            abort,
            is_overall: abort == usable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_start_reserves_at_most_half_of_what_is_left() {
        let secs = Duration::from_secs;
        for (elapsed, expected) in [(0, 5), (15, 5), (21, 2), (30, 0)] {
            assert_eq!(reserve_after(secs(25), secs(elapsed)), secs(expected));
        }
    }

    #[test]
    fn the_limits_of_a_step() {
        use Phase::{Announce, DrainInFlight, Flush, StopIntake, StopServices};
        let all = Some(u64::MAX);
        #[rustfmt::skip]
        let cases = [
            // Milliseconds.
            (Flush, None, None, 25_000, None, true, (5_000, 5_500, false)),
            (Flush, Some(3_000), None, 25_000, None, true, (3_000, 3_500, false)),
            (Flush, Some(25_000), None, 25_000, None, true, (24_500, 25_000, true)),
            (Flush, Some(3_000), None, 25_000, Some(2_000), true, (1_800, 2_000, false)),
            (Flush, None, None, 25_000, Some(9_000), true, (8_500, 9_000, false)),
            (Flush, None, None, 100, None, true, (90, 100, true)),
            (Flush, None, None, 0, None, true, (0, 0, true)),
            (Announce, Some(25_000), None, 25_000, None, true, (17_000, 17_500, true)),
            (StopIntake, Some(25_000), None, 20_000, None, true, (12_000, 12_500, true)),
            (StopIntake, None, None, 7_000, None, true, (900, 1_000, true)),
            (StopIntake, None, None, 5_000, None, true, (0, 0, true)),
            (DrainInFlight, None, all, 20_000, None, false, (19_500, 20_000, true)),
            (DrainInFlight, None, all, 20_000, None, true, (14_500, 15_000, true)),
            (DrainInFlight, Some(25_000), all, 20_000, None, true, (14_500, 15_000, true)),
            (DrainInFlight, None, all, 20_000, Some(25_000), true, (14_500, 15_000, true)),
            (StopServices, None, Some(8_000), 20_000, None, true, (8_000, 8_500, false)),
            (StopServices, None, Some(60_000), 20_000, None, true, (14_500, 15_000, true)),
            (StopServices, None, Some(60_000), 4_500, None, true, (2_700, 3_000, true)),
        ];
        let ms = Duration::from_millis;
        for (phase, own, drains, overall, in_phase, has_later_steps, expected) in cases {
            let left = TimeLeft {
                phase,
                reserve: reserve(ms(25_000)),
                overall: ms(overall),
                in_phase: in_phase.map(ms),
                has_later_steps,
            };
            let step = left.limits(own.map(ms), drains.map(ms));
            let limits = (
                step.cancel.as_millis(),
                step.abort.as_millis(),
                step.is_overall,
            );
            assert_eq!(limits, expected, "{own:?} {drains:?} {left:?}");
        }
    }
}

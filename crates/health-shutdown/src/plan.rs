//! The order of the steps, and how long each may take.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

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
        (next.key().0 <= phase).then(|| next.remove())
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
        let reserve = match self.phase {
            _ if !self.has_later_steps => Duration::ZERO,
            // The servers need time too.
            Phase::Announce | Phase::DrainDelay | Phase::StopIntake => self.reserve * 3 / 2,
            Phase::DrainInFlight => self.reserve,
            // After a long drain, the workers share the reserve with the steps that flush their work.
            Phase::StopServices => self.reserve.min(self.overall / 3),
            _ => Duration::ZERO,
        };
        self.overall.saturating_sub(reserve)
    }

    /// The limits of a step with the deadline `own`. A step that `drains` work may wait that long for it.
    pub(crate) fn limits(self, own: Option<Duration>, drains: Option<Duration>) -> StepLimits {
        let overall = self.usable();
        let left = self.in_phase.map_or(overall, |left| left.min(overall));
        // A short phase has a short grace period, so that most of its time is left for its steps.
        let grace_period = GRACE_PERIOD.min(left / 10);
        let default = DEFAULT_STEP_DEADLINE.max(drains.unwrap_or_default());
        let wanted = own.or(self.in_phase).unwrap_or(default);
        let cancel = wanted.min(left.saturating_sub(grace_period));
        let abort = cancel + grace_period;
        StepLimits {
            cancel,
            abort,
            is_overall: abort == overall,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_a_step() {
        use Phase::{Announce, DrainInFlight, Flush, StopServices};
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

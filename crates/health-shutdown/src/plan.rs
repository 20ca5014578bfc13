//! What a shutdown stops, in which order, and how long each part may take.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

pub use health_core::model::Phase;
use thiserror::Error;

use crate::shutdown::Inner;
use crate::step::{Step, TaskOutput};

/// The deadline of a step, unless the step or its phase has one.
const DEFAULT_STEP_DEADLINE: Duration = Duration::from_secs(5);
/// How long a step may go on after its deadline before it is aborted.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

/// When a step runs. Steps of equal order run in parallel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StepOrder {
    phase: Phase,
    kind: StepKind,
    priority: i32,
}

/// The hooks of a phase run before its other steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StepKind {
    Hook,
    Step,
}

/// The steps of a shutdown, for [`Shutdown::run`](crate::Shutdown::run).
#[derive(Debug)]
#[must_use = "a plan does nothing until it is run"]
pub struct Plan {
    steps: BTreeMap<StepOrder, Vec<Step>>,
    phase_deadlines: BTreeMap<Phase, Duration>,
}

/// Collects the steps of a shutdown. Created by [`Shutdown::plan`](crate::Shutdown::plan).
#[derive(Debug)]
#[must_use = "call `build`"]
pub struct PlanBuilder {
    shutdown: Weak<Inner>,
    /// The deadline of the whole shutdown.
    deadline: Duration,
    plan: Plan,
}

/// Why a plan was refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum PlanError {
    /// Two steps have the same name, so the report could not tell them apart.
    #[error("two steps are named `{0}`; give each its own name")]
    Duplicate(String),
    /// A step or phase has a later deadline than the whole shutdown.
    #[error(
        "the deadline of {what} is {deadline:?}, but that of the whole shutdown is {whole:?}; \
         shorten the first or extend the second"
    )]
    TooLong {
        /// The step or phase.
        what: String,
        /// Its deadline.
        deadline: Duration,
        /// The deadline of the whole shutdown.
        whole: Duration,
    },
}

impl PlanBuilder {
    pub(crate) fn new(shutdown: &Arc<Inner>) -> Self {
        Self {
            shutdown: Arc::downgrade(shutdown),
            deadline: shutdown.deadline,
            plan: Plan {
                steps: BTreeMap::new(),
                phase_deadlines: BTreeMap::new(),
            },
        }
    }

    /// Runs `hook` when `phase` begins, before the other steps of the phase.
    pub fn hook(self, phase: Phase, hook: Step) -> Self {
        self.add(phase, StepKind::Hook, hook)
    }

    /// Runs a server from now on, and waits for its end in [`Phase::DrainInFlight`]. Must be called
    /// within a tokio runtime.
    ///
    /// The server must stop taking requests when [`Shutdown::requested`](crate::Shutdown::requested)
    /// completes:
    ///
    /// ```no_run
    /// # async fn example(listener: tokio::net::TcpListener, app: axum::Router) -> Result<(), Box<dyn std::error::Error>> {
    /// # let shutdown = health_shutdown::Shutdown::of(&health_core::Health::new()).install()?;
    /// let server = axum::serve(listener, app).with_graceful_shutdown(shutdown.requested());
    /// let report = shutdown.run(shutdown.plan().server("http", server).build()?).await;
    /// # Ok(()) }
    /// ```
    ///
    /// The step fails if the server returned an error, panicked, ended before `requested` completed, or
    /// still had requests at its deadline: 5 s, or the [`phase_deadline`](Self::phase_deadline). A
    /// server that ends while no shutdown is in progress begins one.
    pub fn server<S>(self, name: impl Into<String>, server: S) -> Self
    where
        S: IntoFuture<Output: TaskOutput, IntoFuture: Send + 'static>,
    {
        let step = Step::server(self.shutdown.clone(), name.into(), server);
        self.drain_in_flight(step)
    }

    /// Adds a step to [`Phase::StopIntake`].
    pub fn stop_intake(self, step: Step) -> Self {
        self.step(Phase::StopIntake, step)
    }

    /// Adds a step to [`Phase::DrainInFlight`].
    pub fn drain_in_flight(self, step: Step) -> Self {
        self.step(Phase::DrainInFlight, step)
    }

    /// Adds a step to [`Phase::StopServices`].
    pub fn stop_service(self, step: Step) -> Self {
        self.step(Phase::StopServices, step)
    }

    /// Adds a step to [`Phase::Flush`].
    pub fn flush(self, step: Step) -> Self {
        self.step(Phase::Flush, step)
    }

    /// Adds a step to [`Phase::CloseResources`].
    pub fn close(self, step: Step) -> Self {
        self.step(Phase::CloseResources, step)
    }

    /// Adds a step to [`Phase::Final`].
    pub fn last(self, step: Step) -> Self {
        self.step(Phase::Final, step)
    }

    /// Adds a step to `phase`.
    pub fn step(self, phase: Phase, step: Step) -> Self {
        self.add(phase, StepKind::Step, step)
    }

    fn add(mut self, phase: Phase, kind: StepKind, step: Step) -> Self {
        let order = StepOrder {
            phase,
            kind,
            priority: step.priority,
        };
        self.plan.steps.entry(order).or_default().push(step);
        self
    }

    /// Limits the time of a phase. This is also the deadline of its steps that have none of their own.
    /// By default only the deadline of the whole shutdown limits a phase.
    pub fn phase_deadline(mut self, phase: Phase, deadline: Duration) -> Self {
        self.plan.phase_deadlines.insert(phase, deadline);
        self
    }

    /// Checks the names and deadlines.
    pub fn build(self) -> Result<Plan, PlanError> {
        let mut names = HashSet::new();
        for (_, step) in self.plan.steps() {
            if !names.insert(&step.name) {
                return Err(PlanError::Duplicate(step.name.clone()));
            }
        }
        let steps = self.plan.steps.values().flatten();
        let steps =
            steps.filter_map(|step| Some((format!("step `{}`", step.name), step.deadline?)));
        let phases = self.plan.phase_deadlines.iter();
        let phases = phases.map(|(phase, deadline)| (format!("phase `{phase}`"), *deadline));
        match steps.chain(phases).find(|(_, it)| *it > self.deadline) {
            Some((what, deadline)) => Err(PlanError::TooLong {
                what,
                deadline,
                whole: self.deadline,
            }),
            None => Ok(self.plan),
        }
    }
}

impl Plan {
    /// All steps with their phases, in their order.
    pub(crate) fn steps(&self) -> impl Iterator<Item = (Phase, &Step)> {
        let steps = self.steps.iter();
        steps.flat_map(|(order, steps)| steps.iter().map(|step| (order.phase, step)))
    }

    pub(crate) fn phase_deadline(&self, phase: Phase) -> Option<Duration> {
        self.phase_deadlines.get(&phase).copied()
    }

    /// Takes the steps that run next in `phase`, all in parallel.
    pub(crate) fn next_steps(&mut self, phase: Phase) -> Option<Vec<Step>> {
        let next = self.steps.first_entry()?;
        (next.key().phase == phase).then(|| next.remove())
    }

    /// Whether all steps have been taken.
    pub(crate) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }
}

/// When a step that begins at `now` is cancelled, and when it is aborted. `limit` is its own
/// deadline or that of its phase.
pub(crate) fn step_deadlines(
    limit: Option<Duration>,
    now: Instant,
    phase_end: Instant,
) -> (Instant, Instant) {
    let left = phase_end.saturating_duration_since(now);
    // A short phase has a short grace period, so that most of its time is left for its steps.
    let grace_period = GRACE_PERIOD.min(left / 10);
    let limit = limit.unwrap_or(DEFAULT_STEP_DEADLINE);
    let limit = limit.min(left.saturating_sub(grace_period));
    (now + limit, now + limit + grace_period)
}

#[cfg(test)]
mod tests {
    use health_core::Health;

    use super::*;
    use crate::shutdown::Shutdown;

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn step(name: &str) -> Step {
        Step::new(name, |_| async {})
    }

    fn builder() -> PlanBuilder {
        let shutdown = Shutdown::of(&Health::new()).signals(None).watchdog(false);
        shutdown.install().unwrap().plan()
    }

    #[test]
    fn equal_names_and_too_long_deadlines_are_refused() {
        for (plan, expected) in [
            (
                builder().hook(Phase::Announce, step("a")).last(step("a")),
                "two steps are named `a`",
            ),
            (
                builder().flush(step("queue").deadline(secs(26))),
                "the deadline of step `queue` is 26s, but that of the whole shutdown is 25s",
            ),
            (
                builder().phase_deadline(Phase::Flush, secs(26)),
                "the deadline of phase `flush` is 26s",
            ),
        ] {
            let error = plan.build().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn steps_run_by_phase_then_hooks_first_then_by_priority() {
        let mut plan = builder()
            .close(step("pool"))
            .flush(step("b").priority(1))
            .flush(step("c").priority(1))
            .flush(step("a").priority(-1))
            .hook(Phase::Flush, step("hook").priority(9))
            .build()
            .unwrap();
        let mut order = Vec::new();
        for phase in Phase::ALL {
            while let Some(steps) = plan.next_steps(phase) {
                let names: Vec<_> = steps.iter().map(|step| step.name.as_str()).collect();
                order.push(format!("{phase}: {}", names.join("+")));
            }
        }
        let expected = [
            "flush: hook",
            "flush: a",
            "flush: b+c",
            "close_resources: pool",
        ];
        assert_eq!(order, expected);
    }

    #[test]
    fn a_deadline_leaves_time_for_the_grace_period_within_the_phase() {
        let now = crate::clock::instant();
        for (limit, left, deadline, aborted) in [
            // Milliseconds.
            (None, 25_000, 5_000, 5_500),
            (Some(3_000), 25_000, 3_000, 3_500),
            (Some(60_000), 25_000, 24_500, 25_000),
            (Some(3_000), 2_000, 1_800, 2_000),
            (None, 100, 90, 100),
            (None, 0, 0, 0),
        ] {
            let ms = Duration::from_millis;
            let deadlines = step_deadlines(limit.map(ms), now, now + ms(left));
            assert_eq!(
                deadlines,
                (now + ms(deadline), now + ms(aborted)),
                "{limit:?} {left}"
            );
        }
    }
}

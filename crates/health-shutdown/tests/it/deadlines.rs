//! Steps that hang, fail or panic do not keep the others from running, and the report says so.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::Probe;
use health_shutdown::StepResult::{self, Aborted, Done, Failed, Late, Panicked, Skipped};
use health_shutdown::{Phase, ShutdownReport, Step, StepContext};
use proptest::prelude::*;
use tokio::time::Instant;

use crate::journal::{Journal, running};
use crate::secs;

fn results(report: &ShutdownReport) -> Vec<StepResult> {
    report
        .steps
        .iter()
        .map(|step| step.result.unwrap())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_step_that_hangs_is_cancelled_then_aborted() {
    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    let journal = Journal::new();
    shutdown
        .add_step(Phase::Flush, journal.hangs("queue").deadline(secs(3)))
        .unwrap();
    shutdown
        .add_step(Phase::CloseResources, journal.takes("pool", 1))
        .unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(
        journal.lines(),
        [
            "0.0 queue begins",
            "3.0 queue is cancelled",
            "3.5 pool begins",
            "4.5 pool ends"
        ]
    );
    assert_eq!(results(&report), [Aborted, Done]);
    assert_eq!(report.exit_code(), 71);
}

#[tokio::test(start_paused = true)]
async fn a_step_that_ends_when_it_is_cancelled_has_succeeded() {
    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    let queue = Step::new("queue", |cx: StepContext| async move {
        cx.progress("7 of 9 written");
        cx.token().cancelled().await;
    });
    shutdown
        .add_step(Phase::Flush, queue.deadline(secs(1)))
        .unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(results(&report), [Late]);
    assert_eq!(report.steps[0].note.as_deref(), Some("7 of 9 written"));
    assert_eq!(report.exit_code(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_shutdown_ends_at_its_deadline() {
    let (health, shutdown) = running();
    let shutdown = shutdown.deadline(secs(10)).drain_delay(secs(1));
    let shutdown = shutdown.install().unwrap();
    let journal = Journal::new();
    shutdown
        .add_step(Phase::Flush, journal.hangs("queue").deadline(secs(10)))
        .unwrap();
    shutdown
        .add_step(Phase::CloseResources, journal.takes("pool", 1))
        .unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(report.elapsed.as_secs(), 10, "{report}");
    assert_eq!(results(&report), [Aborted, Skipped]);
    assert_eq!(report.phase, Some(Phase::Flush));
    assert_eq!(report.exit_code(), 124);
    // The orchestrator may end the process now.
    assert!(!health.verdict(Probe::Live).passing);
}

#[tokio::test(start_paused = true)]
async fn later_steps_keep_a_fifth_whatever_holds_up_the_drain() {
    for phase in Phase::ALL
        .iter()
        .copied()
        .filter(|phase| *phase < Phase::Flush)
    {
        let shutdown = running()
            .1
            .phase_deadline(phase, secs(25))
            .install()
            .unwrap();
        let journal = Journal::new();
        let hangs = journal.hangs("hangs").deadline(secs(25));
        shutdown.add_step(phase, hangs).unwrap();
        shutdown
            .add_step(Phase::Flush, journal.takes("queue", 4))
            .unwrap();

        shutdown.request("a test");
        let report = shutdown.serve(|stop| stop).await;
        assert_eq!(report.still_running, ["hangs"], "{report}");
        let done = results(&report)
            .into_iter()
            .filter(|result| *result == Done);
        assert_eq!(done.count(), 2, "{report}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_phase_ends_at_its_deadline_and_the_next_one_begins() {
    let (_health, shutdown) = running();
    let shutdown = shutdown
        .drain_delay(Duration::ZERO)
        .phase_deadline(Phase::DrainInFlight, secs(2))
        .install()
        .unwrap();

    let journal = Journal::new();
    shutdown
        .add_step(Phase::DrainInFlight, journal.hangs("requests"))
        .unwrap();
    shutdown
        .add_step(
            Phase::DrainInFlight,
            journal.takes("streams", 1).priority(1),
        )
        .unwrap();
    shutdown
        .add_step(Phase::CloseResources, journal.takes("pool", 1))
        .unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    assert_eq!(report.elapsed.as_secs(), 3, "{report}");
    assert_eq!(results(&report), [Aborted, Skipped, Done]);
    assert_eq!(report.exit_code(), 71);
}

#[tokio::test(start_paused = true)]
async fn errors_and_panics_are_reported() {
    /// Panics, with the return type of a step.
    fn panics(message: &str) {
        panic!("{message}");
    }

    struct PanicsWhenDropped;
    impl Drop for PanicsWhenDropped {
        fn drop(&mut self) {
            panics("when dropped");
        }
    }

    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();

    shutdown
        .add_step(
            Phase::Announce,
            Step::new("hook", |_| async { panics("in a hook") }),
        )
        .unwrap();
    shutdown
        .add_step(
            Phase::Flush,
            Step::new("early", |_| {
                panics("before the first await");
                std::future::ready(())
            }),
        )
        .unwrap();
    shutdown
        .add_step(
            Phase::Flush,
            Step::new("late", |_| async {
                tokio::time::sleep(secs(1)).await;
                panics("after it");
            }),
        )
        .unwrap();
    shutdown
        .add_step(
            Phase::Flush,
            Step::new("fails", |_| async { Err("disk full".into()) }),
        )
        .unwrap();
    shutdown
        .add_step(
            Phase::Flush,
            Step::new("dropped", |_| async {
                let _guard = PanicsWhenDropped;
            }),
        )
        .unwrap();
    shutdown
        .add_step(Phase::CloseResources, Step::new("pool", |_| async {}))
        .unwrap();

    shutdown.request("a test");
    let report = shutdown.run().await;
    let expected = [Panicked, Panicked, Panicked, Failed, Panicked, Done];
    assert_eq!(results(&report), expected);
    let errors: Vec<_> = report
        .steps
        .iter()
        .map(|step| step.error.as_deref())
        .collect();
    assert_eq!(errors[1], Some("before the first await"));
    assert_eq!(errors[3], Some("disk full"));
    assert_eq!(report.exit_code(), 71);
}

#[tokio::test(start_paused = true)]
async fn a_run_that_is_dropped_aborts_its_steps() {
    struct Flag(Arc<AtomicBool>);
    impl Drop for Flag {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let (_health, shutdown) = running();
    let shutdown = shutdown.drain_delay(Duration::ZERO).install().unwrap();
    let dropped = Arc::<AtomicBool>::default();
    let flag = Flag(Arc::clone(&dropped));
    let queue = Step::new("queue", |_| async move {
        let _flag = flag;
        std::future::pending::<()>().await;
    });
    shutdown.add_step(Phase::Flush, queue).unwrap();

    shutdown.request("a test");
    let run = tokio::time::timeout(secs(1), shutdown.run()).await;
    assert!(run.is_err());
    tokio::time::sleep(secs(1)).await;
    assert!(dropped.load(Ordering::Relaxed));
}

/// A step of the test below.
#[derive(Clone, Debug)]
struct AnyStep {
    phase: usize,
    priority: i32,
    /// Milliseconds.
    deadline: Option<u64>,
    /// Milliseconds; `None` if it hangs.
    takes: Option<u64>,
}

fn any_step() -> impl Strategy<Value = AnyStep> {
    let deadline = prop::option::of(0..20_000_u64);
    let takes = prop::option::weighted(0.8, 0..8_000_u64);
    (0..8_usize, -2..3, deadline, takes).prop_map(|(phase, priority, deadline, takes)| AnyStep {
        phase,
        priority,
        deadline,
        takes,
    })
}

/// Notes when a step began and ended, however it ended.
struct StepTimer(Arc<Mutex<Vec<(usize, Instant, Instant)>>>, usize, Instant);

impl Drop for StepTimer {
    fn drop(&mut self) {
        self.0
            .lock()
            .unwrap()
            .push((self.1, self.2, Instant::now()));
    }
}

proptest! {
    /// Phases and priorities never overlap, and the deadline holds.
    #[test]
    fn any_plan_runs_in_order_and_ends_in_time(
        steps in prop::collection::vec(any_step(), 0..12),
        phases in prop::collection::btree_map(0..8_usize, 1..9_000_u64, 0..3),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        let timings = Arc::default();

        let report = runtime.block_on(async {
            let (_health, mut shutdown) = running();
            for (phase, deadline) in &phases {
                shutdown = shutdown.phase_deadline(Phase::ALL[*phase], Duration::from_millis(*deadline));
            }
            let shutdown = shutdown.install().unwrap();

            for (index, any) in steps.iter().enumerate() {
                let (timings, takes) = (Arc::clone(&timings), any.takes);
                let mut step = Step::new(index.to_string(), move |_| async move {
                    let _timer = StepTimer(timings, index, Instant::now());
                    match takes {
                        Some(millis) => tokio::time::sleep(Duration::from_millis(millis)).await,
                        None => std::future::pending().await,
                    }
                });
                step = step.priority(any.priority);
                if let Some(deadline) = any.deadline {
                    step = step.deadline(Duration::from_millis(deadline));
                }
                let phase = Phase::ALL[any.phase];
                shutdown.add_step(phase, step).unwrap();
            }

            shutdown.request("a test");
            let report = shutdown.run().await;
            // Aborted steps are dropped by the runtime.
            tokio::task::yield_now().await;
            report
        });

        prop_assert!(report.elapsed < Duration::from_millis(25_010), "{}", report);
        let skipped = results(&report).iter().filter(|result| **result == Skipped).count();
        let timings = timings.lock().unwrap();
        prop_assert_eq!(timings.len() + skipped, steps.len(), "{}", report);

        let order = |step: &AnyStep| (step.phase, step.priority);
        for (first, _, end) in timings.iter() {
            for (second, start, _) in timings.iter() {
                if order(&steps[*first]) < order(&steps[*second]) {
                    prop_assert!(end <= start, "{first} before {second}: {report}");
                }
            }
        }
    }
}

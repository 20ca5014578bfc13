//! A step or worker may use the time that no later step needs.

use std::future::pending;

use health_shutdown::Phase::{Announce, CloseResources, Final, Flush, StopServices};
use health_shutdown::{Phase, Shutdown, ShutdownReport, Step, StepResult};
use tokio::time::sleep;

use crate::journal::running;
use crate::secs;

const HANGS: u64 = 100_000;

/// A part of a service. All times are in seconds.
#[derive(Clone, Copy)]
enum Part {
    /// Its phase, how long it takes, and its own deadline.
    Step(Phase, u64, Option<u64>),
    /// Its timeout, and how long its queue takes after the stop.
    Worker(u64, u64),
}

fn service(deadline: u64, parts: &[Part]) -> Shutdown {
    let shutdown = running().1.deadline(secs(deadline)).install().unwrap();
    for (index, part) in parts.iter().enumerate() {
        let name = format!("part{index}");
        let added = match *part {
            Part::Step(phase, takes, own) => {
                let mut step = Step::new(name, move |_| sleep(secs(takes)));
                if let Some(own) = own {
                    step = step.deadline(secs(own));
                }
                shutdown.add_step(phase, step)
            }
            Part::Worker(timeout, takes) => {
                shutdown.spawn_worker(name, secs(timeout), move |worker| async move {
                    worker.stopped().await;
                    for _ in 0..takes {
                        worker.attempt("store", sleep(secs(1))).await.unwrap();
                    }
                })
            }
        };
        added.unwrap();
    }
    shutdown
}

async fn stop(shutdown: Shutdown) -> ShutdownReport {
    shutdown.request("a test");
    shutdown.run().await
}

#[tokio::test(start_paused = true)]
async fn slow_parts_finish_and_hanging_ones_cut_off_no_other() {
    use Part::{Step, Worker};
    #[rustfmt::skip]
    let cases: [(u64, &[Part], &str, u8); _] = [
        // The deadline, the parts, a `+` for each part that finishes, and the exit code.
        (25, &[Step(Flush, 12, None)], "+", 0),
        (25, &[Step(Flush, 12, None), Step(CloseResources, 1, None)], "++", 0),
        (55, &[Step(Flush, 40, None)], "+", 0),
        (25, &[Worker(10, 14)], "+", 0),
        (120, &[Worker(60, 90), Step(Flush, 1, None)], "++", 0),
        (25, &[Step(Flush, HANGS, None)], "-", 71),
        (25, &[Step(Flush, 4, Some(3))], "-", 71),
        (25, &[Step(Flush, 12, None), Step(CloseResources, 1, None), Step(Final, 1, None)], "-++", 71),
        (25, &[Step(StopServices, HANGS, None), Step(Flush, 4, None), Step(CloseResources, 4, None)], "-++", 71),
        (25, &[Step(StopServices, HANGS, None), Step(Flush, 11, Some(12))], "-+", 71),
        (25, &[Step(Announce, HANGS, None), Worker(60, 13)], "-+", 71),
        (55, &[Worker(10, HANGS), Step(Flush, 4, None)], "-+", 124),
    ];

    for (deadline, parts, expected, code) in cases {
        let report = stop(service(deadline, parts)).await;
        let mark = |result| {
            if result == Some(StepResult::Done) {
                '+'
            } else {
                '-'
            }
        };
        let finished: String = report.steps.iter().map(|step| mark(step.result)).collect();
        assert_eq!(
            (&*finished, report.exit_code()),
            (expected, code),
            "{report}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_deadline_does_not_delay_the_restart_after_a_failure() {
    let flush = [Part::Step(Flush, 30, None)];
    assert_eq!(stop(service(3_600, &flush)).await.exit_code(), 0);

    let shutdown = service(3_600, &flush);
    shutdown.fail("the index is corrupt");
    let report = shutdown.run().await;
    assert_eq!(
        report.steps[0].result,
        Some(StepResult::Aborted),
        "{report}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_aborted_step_names_the_setting_that_would_give_it_more_time() {
    let with_phase_deadline = running()
        .1
        .phase_deadline(Flush, secs(2))
        .install()
        .unwrap();
    let hangs = Step::new("queue", |_| pending::<()>());
    with_phase_deadline.add_step(Flush, hangs).unwrap();

    let before_a_step = service(25, &[Part::Worker(10, HANGS)]);
    let later = Step::new("later", |_| async {}).priority(1);
    before_a_step.add_step(StopServices, later).unwrap();

    for (shutdown, setting) in [
        (
            service(25, &[Part::Step(Flush, HANGS, Some(3))]),
            "`deadline` on the step",
        ),
        (
            service(25, &[Part::Step(Announce, HANGS, None)]),
            "`deadline` on the step",
        ),
        (with_phase_deadline, "the `phase_deadline`"),
        (
            service(25, &[Part::Step(Flush, HANGS, None)]),
            "the shutdown's `deadline`",
        ),
        (
            service(25, &[Part::Worker(10, HANGS)]),
            "the shutdown's `deadline`",
        ),
        (before_a_step, "its timeout"),
    ] {
        let report = stop(shutdown).await;
        let error = report.steps[0].error.as_deref().unwrap();
        assert!(error.ends_with(setting), "{report}");
    }
}

//! The section that shows a shutdown.

use std::sync::Arc;
use std::time::Duration;

use health_core::{
    Health,
    extension::{Field, SectionSpec, SectionState},
};
use health_shutdown::{Step, StepContext};
use health_testkit::harness::eventually;
use tokio::sync::oneshot;

use crate::journal::in_process;

/// Longer than any test.
const LONG: Duration = Duration::from_hours(1);

/// Waits until the section is as expected. Returns `name: state` of each row.
async fn wait_for_rows(health: &Health, expected: impl Fn(&[String]) -> bool) -> Vec<String> {
    let mut last = Vec::new();
    eventually("the rows of the section", || {
        last = health.sections().first().map(lines).unwrap_or_default();
        (!expected(&last)).then(|| last.clone())
    })
    .await;
    last
}

fn lines(state: &Arc<SectionState>) -> Vec<String> {
    let line = |row: &health_core::extension::Row| match &row.fields[0].field {
        Field::Text(text) => format!("{}: {text} {}", row.name, row.message),
        other => panic!("{other:?}"),
    };
    state.rows.iter().map(line).collect()
}

fn has(line: &'static str) -> impl Fn(&[String]) -> bool {
    move |lines| lines.iter().any(|it| it.starts_with(line))
}

#[tokio::test]
async fn the_section_appears_with_the_shutdown_and_ends_with_its_handles() {
    let health = Health::new();
    let shutdown = in_process(&health)
        .drain_delay(Duration::ZERO)
        .deadline(LONG)
        .section();
    let shutdown = shutdown.install().unwrap();
    assert!(health.sections().is_empty(), "nothing has begun");

    shutdown.request("a test");
    wait_for_rows(
        &health,
        has("shutdown: stopping after requested: a test; 0 of 0"),
    )
    .await;

    let (end, ended) = oneshot::channel::<()>();
    let queue = Step::new("queue", |cx: StepContext| async move {
        cx.progress("3 of 9 written");
        let _ = ended.await;
    });
    let plan = shutdown
        .plan()
        .flush(queue.deadline(LONG))
        .last(Step::new("endpoint", |_| async {}))
        .build()
        .unwrap();
    let running = tokio::spawn({
        let shutdown = shutdown.clone();
        async move { shutdown.run(plan).await }
    });
    let lines = wait_for_rows(&health, has("queue: stopping 3 of 9 written")).await;
    assert!(
        has("shutdown: stopping after requested: a test; 2 of 2")(&lines),
        "{lines:?}"
    );
    assert!(has("phase drain delay: done")(&lines), "{lines:?}");
    assert!(has("phase flush: running")(&lines), "{lines:?}");
    assert!(has("endpoint: waiting")(&lines), "{lines:?}");

    end.send(()).unwrap();
    running.await.unwrap();
    let lines = wait_for_rows(&health, has("shutdown: ended")).await;
    assert!(has("endpoint: done")(&lines), "{lines:?}");

    drop(shutdown);
    wait_for_rows(&health, <[String]>::is_empty).await;
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_works_even_if_its_section_cannot_be_added() {
    let health = Health::new();
    let _taken = health.section(SectionSpec::new("shutdown")).unwrap();
    let shutdown = in_process(&health).section().install().unwrap();
    shutdown.request("a test");
    let report = shutdown.run(shutdown.plan().build().unwrap()).await;
    assert_eq!(report.exit_code(), 0, "{report}");
    assert!(health.sections()[0].rows.is_empty());
}

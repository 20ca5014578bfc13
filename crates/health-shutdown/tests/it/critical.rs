//! Critical checks that keep failing: confirmed, logged in a dry run, vetoed, enforced.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use health_core::{
    Health, Registration, ReporterSpec, check_fn,
    extension::{CriticalFailure, Guard, Veto},
};
use health_shutdown::{CriticalPolicy, Mode, Reason, Shutdown};

use crate::journal::in_process;
use crate::secs;

/// A check that runs each second and succeeds while the flag is set.
fn check(works: &Arc<AtomicBool>) -> Registration {
    let works = Arc::clone(works);
    let check = move |_| {
        let works = works.load(Ordering::Relaxed);
        async move { works }
    };
    check_fn("db", check).interval(secs(1))
}

/// After 3 runs and 5 s, without grace and jitter.
pub(crate) fn policy() -> CriticalPolicy {
    let policy = CriticalPolicy::enforce().after(3).sustained(secs(5));
    policy.grace(secs(0)).jitter(secs(0))
}

/// A node with a check that fails.
fn failing(registration: impl FnOnce(Registration) -> Registration) -> (Health, Shutdown) {
    let health = Health::builder().node_id("n1").build();
    health
        .register(registration(check(&Arc::default())))
        .unwrap();
    let shutdown = in_process(&health).install().unwrap();
    (health, shutdown)
}

async fn begins_within(shutdown: &Shutdown, time: Duration) -> Option<Reason> {
    tokio::time::timeout(time, shutdown.announced()).await.ok()
}

#[tokio::test(start_paused = true)]
async fn a_critical_failure_that_lasts_begins_a_shutdown() {
    let (health, shutdown) = failing(Registration::critical);
    shutdown.on_critical_failure(policy());
    health.start().unwrap();
    assert_eq!(begins_within(&shutdown, secs(5)).await, None);
    let Some(Reason::Critical(reason)) = begins_within(&shutdown, secs(3)).await else {
        panic!("no shutdown began")
    };
    assert!(
        reason.starts_with("critical check `db` has failed for "),
        "{reason}"
    );
    let report = shutdown.run(shutdown.plan().build().unwrap()).await;
    assert_eq!(report.exit_code(), 70, "{report}");
}

#[tokio::test(start_paused = true)]
async fn a_reporter_that_has_failed_once_begins_a_shutdown() {
    let health = Health::new();
    let ingest = health.reporter(ReporterSpec::new("ingest").critical());
    let shutdown = in_process(&health).install().unwrap();
    shutdown.on_critical_failure(policy());
    health.start().unwrap();
    let ingest = ingest.unwrap();
    ingest.set_unhealthy("lost its queue");
    assert!(begins_within(&shutdown, secs(8)).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn other_failures_begin_no_shutdown() {
    type Register = fn(Registration) -> Registration;
    let shared: Register = |check| check.critical();
    let disabled: Register = |check| check.critical().disabled();
    for (what, registration, policy) in [
        (
            "non-critical",
            Registration::non_critical as Register,
            policy(),
        ),
        ("informational", Registration::informational, policy()),
        ("shared", shared, policy()),
        ("disabled", disabled, policy()),
        (
            "off",
            Registration::critical,
            CriticalPolicy::new(Mode::Off),
        ),
        (
            "in the grace",
            Registration::critical,
            policy().grace(secs(1_000)),
        ),
        (
            "not for long enough",
            Registration::critical,
            policy().sustained(Duration::MAX),
        ),
        (
            "not often enough",
            Registration::critical,
            policy().after(1_000),
        ),
    ] {
        let (health, shutdown) = failing(registration);
        shutdown.on_critical_failure(policy);
        health.start().unwrap();
        assert_eq!(begins_within(&shutdown, secs(500)).await, None, "{what}");
        assert_eq!(shutdown.critical_failures(), 0, "{what}");
        health.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_recovers_in_time_begins_no_shutdown() {
    let health = Health::new();
    let works = Arc::new(AtomicBool::new(true));
    health.register(check(&works).critical()).unwrap();
    let shutdown = in_process(&health).install().unwrap();
    shutdown.on_critical_failure(policy());
    health.start().unwrap();
    for _ in 0..50 {
        works.store(false, Ordering::Relaxed);
        tokio::time::sleep(secs(4)).await;
        works.store(true, Ordering::Relaxed);
        tokio::time::sleep(secs(2)).await;
    }
    assert!(!shutdown.is_announced());
    assert_eq!(shutdown.critical_failures(), 0);
}

/// The check has recovered since its last scheduled run.
#[tokio::test(start_paused = true)]
async fn a_failure_is_confirmed_by_a_new_run() {
    let health = Health::new();
    let works = Arc::default();
    health
        .register(check(&works).critical().interval(secs(1_000)))
        .unwrap();
    let shutdown = in_process(&health).install().unwrap();
    shutdown.on_critical_failure(policy().after(1).sustained(secs(60)));
    health.start().unwrap();
    tokio::time::sleep(secs(50)).await;
    works.store(true, Ordering::Relaxed);
    assert_eq!(begins_within(&shutdown, secs(5_000)).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_counts_a_failure_once() {
    let (health, shutdown) = failing(Registration::critical);
    shutdown.on_critical_failure(CriticalPolicy::dry_run().grace(secs(0)));
    health.start().unwrap();
    assert_eq!(begins_within(&shutdown, secs(1_000)).await, None);
    assert_eq!((shutdown.critical_failures(), shutdown.dry_runs()), (1, 1));
}

/// A guard that calls a closure with the number of the call, from 0. It hangs if the closure
/// returns `None`.
struct ScriptedGuard<F>(AtomicU32, F);

#[async_trait]
impl<F: Fn(u32) -> Option<Result<(), Veto>> + Send + Sync + 'static> Guard for ScriptedGuard<F> {
    async fn permit(&self, failure: &CriticalFailure) -> Result<(), Veto> {
        assert_eq!((&*failure.node_id, &*failure.check), ("n1", "db"));
        match self.1(self.0.fetch_add(1, Ordering::Relaxed)) {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_veto_a_panic_and_silence_keep_the_node_running() {
    type GuardScript = fn(u32) -> Option<Result<(), Veto>>;
    let scripts: [(&str, GuardScript, bool); 4] = [
        ("silent", |_| None, false),
        ("panics", |_| panic!("in a guard"), false),
        ("vetoes", |_| Some(Err(Veto::new("no"))), false),
        (
            "vetoes three times",
            |n| Some(if n < 3 { Err(Veto::new("no")) } else { Ok(()) }),
            true,
        ),
    ];
    for (what, answer, begins) in scripts {
        let (health, shutdown) = failing(Registration::critical);
        shutdown.on_critical_failure(policy().guard(ScriptedGuard(AtomicU32::new(0), answer)));
        health.start().unwrap();
        let begun = begins_within(&shutdown, secs(120)).await;
        assert_eq!(begun.is_some(), begins, "{what}");
        assert!(
            (3..20).contains(&shutdown.vetoes()),
            "{what}: retried with backoff"
        );
        assert_eq!(shutdown.critical_failures(), 1, "{what}");
        assert!(!health.verdict(health_core::Probe::Ready).passing, "{what}");
        health.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_task_ends_with_the_last_handle_and_when_a_shutdown_begins() {
    for begins in [true, false] {
        let (health, shutdown) = failing(Registration::critical);
        let held = Arc::new(());
        let weak: Weak<()> = Arc::downgrade(&held);
        let guard = ScriptedGuard(AtomicU32::new(0), move |_| {
            assert!(Arc::strong_count(&held) == 1);
            Some(Err(Veto::new("no")))
        });
        shutdown.on_critical_failure(policy().guard(guard));
        health.start().unwrap();
        tokio::time::sleep(secs(20)).await;
        assert!(weak.upgrade().is_some());
        let _kept = begins.then(|| {
            shutdown.request("a test");
            shutdown.clone()
        });
        drop(shutdown);
        tokio::time::sleep(secs(2)).await;
        assert!(weak.upgrade().is_none());
    }
}

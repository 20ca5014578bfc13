//! Shared by the tests: conditions to wait for, and checks that a test controls.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use health_core::{CheckState, Health, Outcome, Registration, check_fn};
use health_testkit::harness::WAIT_LIMIT;
use tokio::time::Instant;

pub(crate) use health_testkit::harness::{until, until_async};

pub(crate) fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// Lets all tasks run that are due now, in paused time.
pub(crate) async fn settle() {
    tokio::time::sleep(ms(2)).await;
}

/// Waits in paused time for a condition that depends on threads, which paused time does not wait
/// for.
pub(crate) async fn until_settled(what: &str, mut condition: impl FnMut() -> bool) {
    let start = std::time::Instant::now();
    settle().await;
    while !condition() {
        assert!(start.elapsed() < WAIT_LIMIT, "timed out: {what}");
        std::thread::park_timeout(ms(1));
        settle().await;
    }
}

/// A runtime whose time is paused.
pub(crate) fn paused_runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
}

pub(crate) fn check(health: &Health, name: &str) -> Arc<CheckState> {
    health.check_state(name).unwrap()
}

/// Runs a check now, and does not wait for its result.
pub(crate) fn start_run(health: &Health, name: &'static str) {
    let health = health.clone();
    drop(tokio::spawn(async move { health.run_now(name).await }));
}

/// Counts the runs of a check, and how many overlap.
#[derive(Clone, Default)]
pub(crate) struct Meter(Arc<Counts>);

#[derive(Default)]
struct Counts {
    inside: AtomicUsize,
    most: AtomicUsize,
    starts: Mutex<Vec<Instant>>,
}

/// A run in progress.
pub(crate) struct ActiveRun(Arc<Counts>);

impl Meter {
    pub(crate) fn start_run(&self) -> ActiveRun {
        self.0.starts.lock().unwrap().push(Instant::now());
        let inside = self.0.inside.fetch_add(1, Ordering::SeqCst) + 1;
        self.0.most.fetch_max(inside, Ordering::SeqCst);
        ActiveRun(Arc::clone(&self.0))
    }

    pub(crate) fn runs(&self) -> usize {
        self.0.starts.lock().unwrap().len()
    }

    pub(crate) fn inside(&self) -> usize {
        self.0.inside.load(Ordering::SeqCst)
    }

    pub(crate) fn most_at_once(&self) -> usize {
        self.0.most.load(Ordering::SeqCst)
    }

    /// The times between starts, without the first one: the schedule begins with the second run.
    pub(crate) fn gaps(&self) -> Vec<Duration> {
        let starts = self.0.starts.lock().unwrap();
        starts
            .windows(2)
            .skip(1)
            .map(|pair| pair[1] - pair[0])
            .collect()
    }

    /// Asserts that it started every `interval`, ± 5 %, and at least `times` times.
    pub(crate) fn assert_cadence(&self, name: &str, interval: Duration, times: usize) {
        let gaps = self.gaps();
        assert!(gaps.len() >= times, "{name}: {} of {times}", gaps.len());
        let (least, most) = (interval.mul_f64(0.95), interval.mul_f64(1.05));
        for gap in gaps {
            assert!(least <= gap && gap <= most, "{name}: {gap:?}");
        }
    }
}

impl Drop for ActiveRun {
    fn drop(&mut self) {
        self.0.inside.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A check that counts its runs and then runs `body`.
pub(crate) fn metered<Fut, T>(
    name: &str,
    meter: &Meter,
    body: impl Fn() -> Fut + Send + Sync + 'static,
) -> Registration
where
    Fut: Future<Output = T> + Send + 'static,
    T: Into<Outcome> + Send + 'static,
{
    let meter = meter.clone();
    check_fn(name, move |_| {
        let (inside, run) = (meter.start_run(), body());
        async move {
            let outcome = run.await;
            drop(inside);
            outcome
        }
    })
}

/// A check whose outcome the test sets.
#[derive(Clone)]
pub(crate) struct ManualCheck(Arc<Mutex<Box<dyn Fn() -> Outcome + Send>>>);

impl ManualCheck {
    pub(crate) fn new(outcome: impl Fn() -> Outcome + Send + 'static) -> Self {
        Self(Arc::new(Mutex::new(Box::new(outcome))))
    }

    pub(crate) fn set(&self, outcome: impl Fn() -> Outcome + Send + 'static) {
        *self.0.lock().unwrap() = Box::new(outcome);
    }

    pub(crate) fn next(&self) -> Outcome {
        (self.0.lock().unwrap())()
    }

    pub(crate) fn check(&self, name: &str) -> Registration {
        let manual = self.clone();
        check_fn(name, move |_| {
            let outcome = manual.next();
            async move { outcome }
        })
    }
}

/// Blocks threads until it is opened.
#[derive(Clone, Default)]
pub(crate) struct Gate(Arc<(Mutex<bool>, Condvar)>);

impl Gate {
    pub(crate) fn pass(&self) {
        let open = self.0.0.lock().unwrap();
        drop(self.0.1.wait_while(open, |open| !*open).unwrap());
    }

    pub(crate) fn open(&self) {
        *self.0.0.lock().unwrap() = true;
        self.0.1.notify_all();
    }

    /// Opens it at the end of the scope, also after a panic: a runtime does not end while one of
    /// its threads is blocked.
    pub(crate) fn open_on_drop(&self) -> OpenOnDrop {
        OpenOnDrop(self.clone())
    }
}

pub(crate) struct OpenOnDrop(Gate);

impl Drop for OpenOnDrop {
    fn drop(&mut self) {
        self.0.open();
    }
}

pub(crate) fn names(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(ToString::to_string).collect()
}

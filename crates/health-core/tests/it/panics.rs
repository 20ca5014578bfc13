//! A panic in a check is reported, and other checks go on.

use std::fmt;
use std::future::{Future, pending};
use std::panic::panic_any;
use std::pin::Pin;

use health_core::{
    Check, CheckContext, CheckExt, CheckStatus, Health, NodeStatus, Outcome, Registration,
    check_fn, model::Cause,
};
use tokio::time::sleep;

use crate::support::{Meter, check, metered, secs};

/// Panics before it returns a future.
struct Early;

impl Check for Early {
    fn check<'a, 'b, 'c>(
        &'a self,
        _cx: &'b CheckContext,
    ) -> Pin<Box<dyn Future<Output = Outcome> + Send + 'c>>
    where
        'a: 'c,
        'b: 'c,
        Self: 'c,
    {
        panic!("early")
    }
}

/// Panics when it is dropped, and so does what it panics with.
struct Explosive;

impl Drop for Explosive {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            panic_any(Explosive);
        }
    }
}

/// Panics when it is dropped.
struct Mine;

impl Drop for Mine {
    fn drop(&mut self) {
        assert!(std::thread::panicking(), "in drop");
    }
}

/// An error that panics when it is printed.
#[derive(Debug)]
struct Unprintable;

impl fmt::Display for Unprintable {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        panic!("in display")
    }
}

impl std::error::Error for Unprintable {}

/// An error that panics when it is dropped.
struct Heavy(#[allow(dead_code, reason = "only dropped")] Mine);

impl fmt::Debug for Heavy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("heavy")
    }
}

impl fmt::Display for Heavy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("heavy")
    }
}

impl std::error::Error for Heavy {}

struct BadConversion;

impl From<BadConversion> for Outcome {
    fn from(_: BadConversion) -> Self {
        panic!("in conversion")
    }
}

fn panicking() -> Vec<Registration> {
    vec![
        Registration::new("in-check", Early),
        check_fn("in-closure", |_| -> std::future::Ready<()> {
            panic!("in closure")
        }),
        check_fn("in-poll", |_| async { panic!("in poll {}", 1) as bool }),
        check_fn("in-later-poll", |_| async {
            tokio::task::yield_now().await;
            panic!("in a later poll") as bool
        }),
        check_fn("no-text", |_| async { panic_any(42) as bool }),
        check_fn("explosive", |_| async { panic_any(Explosive) as bool }),
        check_fn("in-conversion", |_| async { BadConversion }),
        check_fn("in-drop-when-hung", |_| async {
            let _mine = Mine;
            pending::<()>().await;
        }),
    ]
}

#[tokio::test(start_paused = true)]
async fn a_panic_is_reported_and_other_checks_go_on() {
    let health = Health::new();
    let checks = panicking();
    let names: Vec<_> = checks
        .iter()
        .map(|check| check.spec().name().to_owned())
        .collect();
    for check in checks {
        let check = check.interval(secs(2)).timeout(secs(1));
        health.register(check).unwrap();
    }
    let meter = Meter::default();
    health
        .register(metered("brisk", &meter, || async {}).interval(secs(1)))
        .unwrap();
    health.start().unwrap();
    sleep(secs(60)).await;
    for name in &names {
        let state = check(&health, name);
        assert_eq!(
            (state.status(), state.cause()),
            (CheckStatus::Unhealthy, Cause::Panic),
            "{name}"
        );
        assert!(state.runs() >= 28, "{name} ran {} times", state.runs());
        assert_eq!(state.reason(), "check panicked", "{name}");
    }
    meter.assert_cadence("brisk", secs(1), 57);
    assert_eq!(health.report().status, NodeStatus::Degraded);
}

#[tokio::test(start_paused = true)]
async fn an_error_that_panics_does_no_harm() {
    let health = Health::new();
    for check in [
        check_fn("display", |_| async { Outcome::failed(Unprintable) }),
        check_fn("drop", |_| async { Outcome::failed(Heavy(Mine)) }),
    ] {
        health.register(check.interval(secs(1)).critical()).unwrap();
    }
    health.start().unwrap();
    sleep(secs(30)).await;
    for name in ["display", "drop"] {
        let state = check(&health, name);
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{name}");
        assert!(state.runs() >= 28, "{name} ran {} times", state.runs());
    }
    let reporter = health
        .register_reporter(health_core::ReporterSpec::new("pushed"))
        .unwrap();
    reporter.report(Outcome::degraded("slow").with_error(Unprintable));
    reporter.report(Outcome::degraded("slow").with_error(Heavy(Mine)));
    assert_eq!(check(&health, "pushed").status(), CheckStatus::Degraded);
}

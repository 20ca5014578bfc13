//! Registers, replaces, disables and unregisters checks.

use std::assert_matches;
use std::sync::Arc;

use health_core::{
    BoxError, Check, CheckContext, CheckExt, CheckStatus, Error, EventKind, Health, Outcome, Probe,
    Registration, Report, ReporterSpec, async_trait, check_fn, integration::util::MAX_HISTORY,
    model::Cause,
};
use tokio::time::{sleep, timeout};

use crate::support::{Meter, check, metered, ms, secs, settle};
use health_testkit::log::Log;

fn names(report: &Report) -> Vec<&str> {
    report.checks.iter().map(|check| check.name()).collect()
}

#[test]
fn a_refused_registration_changes_nothing() {
    let health = Health::new();
    let db = || check_fn("db", |_| async {});
    health.register(db()).unwrap();
    let before = health.report();

    let duplicate = Error::Taken("db".into());
    assert_eq!(health.register(db()), Err(duplicate.clone()));
    assert!(duplicate.to_string().contains("`db`"));

    for refused in [
        db().named(""),
        db().named("no spaces"),
        db().named("n".repeat(65)),
        db().named("two").interval(secs(0)),
        db().named("two").timeout(secs(0)),
        db().named("two").max_age(secs(1)).interval(secs(2)),
        db().named("two").thresholds(0, 1),
        db().named("two").history(MAX_HISTORY + 1),
        db().named("two").tag("no spaces"),
        db().named("two").description("d".repeat(513)),
    ] {
        let error = health.register(refused).unwrap_err();
        assert_matches!(error, Error::InvalidName(_) | Error::InvalidOption { .. });
    }
    assert_matches!(
        health.register_reporter(ReporterSpec::new("c").heartbeat(secs(0))),
        Err(Error::InvalidOption { .. })
    );

    let unknown = Error::UnknownCheck("unknown".into());
    assert_eq!(health.unregister("unknown"), Err(unknown.clone()));
    assert_eq!(health.enable("unknown"), Err(unknown.clone()));
    assert_eq!(health.disable("unknown"), Err(unknown.clone()));
    assert_eq!(health.replace(db().named("unknown")), Err(unknown));
    assert!(Arc::ptr_eq(&before, &health.report()));
}

#[tokio::test(start_paused = true)]
async fn a_disabled_check_is_shown_but_does_not_run_or_count() {
    let health = Health::new();
    let meter = Meter::default();
    let bad = metered("bad", &meter, || async { Outcome::unhealthy("down") });
    health
        .register(bad.interval(secs(1)).critical().disabled())
        .unwrap();

    health.start().unwrap();
    sleep(secs(100)).await;
    let state = check(&health, "bad");
    assert_eq!(
        (state.status(), state.cause(), state.is_enabled()),
        (CheckStatus::Unknown, Cause::Disabled, false)
    );
    assert_eq!(meter.runs(), 0);
    assert!(health.verdict(Probe::Ready).passing);

    health.enable("bad").unwrap();
    sleep(secs(10)).await;
    assert!((10..=11).contains(&meter.runs()), "{}", meter.runs());
    assert!(!health.verdict(Probe::Ready).passing);

    health.disable("bad").unwrap();
    health.disable("bad").unwrap();
    sleep(secs(100)).await;
    assert!(meter.runs() <= 11);
    assert!(health.verdict(Probe::Ready).passing);
    assert_eq!(&*health.report().message, "no checks");
}

#[tokio::test(start_paused = true)]
async fn replacing_a_check_drops_its_run_and_its_results() {
    let health = Health::new();
    let (old, new) = (Meter::default(), Meter::default());
    let slow = metered("db", &old, || async {
        sleep(secs(5)).await;
        Outcome::unhealthy("old").detail("old", 1)
    });
    health
        .register(slow.interval(secs(10)).timeout(secs(10)))
        .unwrap();

    health.start().unwrap();
    sleep(secs(8)).await;
    assert_eq!(old.inside(), 1);

    let fresh = metered("db", &new, || async { sleep(ms(100)).await });
    health.replace(fresh.interval(secs(1))).unwrap();
    settle().await;
    assert_eq!(old.inside(), 0, "the run is dropped");
    let state = check(&health, "db");
    assert_eq!((state.cause(), state.runs()), (Cause::Pending, 0));
    assert!(state.details().is_none() && health.history("db").unwrap().entries.is_empty());

    sleep(secs(60)).await;
    assert_eq!(old.runs(), 2);
    new.assert_cadence("db", secs(1), 57);
    assert!(check(&health, "db").is_healthy());

    health.unregister("db").unwrap();
    sleep(secs(60)).await;
    assert_eq!(new.inside(), 0);
    assert!(new.runs() <= 63 && health.report().checks.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_replacement_of_a_failing_check_does_not_pass_before_its_first_result() {
    let log = Log::default();
    let _capture = log.capture();

    let health = Health::new();
    health
        .register(check_fn("db", |_| async { false }).critical())
        .unwrap();
    let part = || health.register_reporter(ReporterSpec::new("part").critical());
    part().unwrap().set_healthy();
    health.start().unwrap();
    sleep(secs(20)).await;

    let ready = || health.verdict(Probe::Ready).passing;
    let mut events = health.subscribe();
    let slow = || {
        check_fn("db", |_| sleep(secs(5)))
            .timeout(secs(10))
            .critical()
    };

    health.replace(slow()).unwrap();
    let part = part().unwrap();
    sleep(secs(4)).await;
    assert!(!ready());
    sleep(secs(2)).await;
    assert!(!ready(), "the reporter has not reported");

    part.set_healthy();
    assert!(ready());

    // The replacement of a healthy check has time for its first result.
    health.replace(slow()).unwrap();
    sleep(secs(20)).await;
    assert!(ready());

    let mut answers = Vec::new();
    while let Ok(Some(event)) = timeout(ms(1), events.next()).await {
        if let EventKind::Probe {
            probe: Probe::Ready,
            passing,
            ..
        } = event.kind
        {
            answers.push(passing);
        }
    }
    // The node is starting while it waits for the new check and reporter.
    assert_eq!(answers, [false, true]);
    let lines = log.lines_with(" ready");
    assert_eq!(lines.len(), 3, "unhealthy, starting, healthy: {lines:?}");
}

#[tokio::test(start_paused = true)]
async fn a_report_is_sorted_and_made_once_per_change() {
    let health = Health::new();
    for name in ["zeta", "alpha", "B", "mid.2", "mid.10", "mid-1", "_", "9"] {
        let check = check_fn(name, |_| async {}).interval(secs(10));
        health.register(check).unwrap();
    }
    health.start().unwrap();
    settle().await;

    let report = health.report();
    let mut sorted = names(&report);
    sorted.sort_unstable();
    assert_eq!(names(&report), sorted);
    for name in sorted {
        assert_eq!(report.check(name).unwrap().name(), name);
    }

    for _ in 0..1000 {
        assert!(Arc::ptr_eq(&report, &health.report()));
    }

    let unchanged = Arc::clone(report.check("mid.2").unwrap());
    health.run_now("zeta").await.unwrap();
    let next = health.report();
    assert!(!Arc::ptr_eq(&report, &next) && next.revision > report.revision);
    assert!(Arc::ptr_eq(&unchanged, next.check("mid.2").unwrap()));
    assert_eq!(report.check("zeta").unwrap().runs(), 1, "a snapshot stays");
}

#[tokio::test(start_paused = true)]
async fn unregistered_checks_leave_no_tasks() {
    let health = Health::new();
    health.start().unwrap();
    settle().await;
    let metrics = tokio::runtime::Handle::current().metrics();
    let alive = metrics.num_alive_tasks();

    for turn in 0..1000 {
        let name = format!("check-{}", turn % 7);
        let check = check_fn(name.clone(), |_| async {}).interval(secs(1));
        health.register(check).unwrap();
        if turn % 2 == 0 {
            settle().await;
        }
        health.unregister(&name).unwrap();
    }

    settle().await;
    assert_eq!(metrics.num_alive_tasks(), alive);
    assert!(health.report().checks.is_empty());
    assert_eq!(&*health.report().message, "no checks");
    assert!(health.verdict(Probe::Ready).passing);
}

#[tokio::test]
async fn a_check_may_unregister_another_one_when_it_is_dropped() {
    struct UnregisterOnDrop(Health);
    impl Drop for UnregisterOnDrop {
        fn drop(&mut self) {
            self.0.unregister("other").unwrap();
        }
    }

    for removal in ["unregister", "replace", "stop"] {
        let health = Health::new();
        let guard = Arc::new(UnregisterOnDrop(health.clone()));
        let owner = health_core::check_fn_with_state("owner", guard, |_| async {});
        health.register(owner).unwrap();
        health.register(check_fn("other", |_| async {})).unwrap();

        match removal {
            "unregister" => health.unregister("owner").unwrap(),
            "replace" => health.replace(check_fn("owner", |_| async {})).unwrap(),
            _ => health.stop().await,
        }
        assert!(health.check_state("other").is_none(), "{removal}");
    }
}

#[test]
fn register_reports_the_first_problem_as_a_sentence_also_with_debug() {
    let check = check_fn("db", |_| async {})
        .invalid("no host")
        .invalid("no port");
    let error = Health::new().register(check.interval(secs(0))).unwrap_err();
    assert_eq!(format!("{error:?}"), "check `db`: no host");
}

#[test]
fn register_fails_with_any_error_of_validate() {
    struct Port(&'static str);

    #[async_trait]
    impl Check for Port {
        async fn check(&self, _: &CheckContext) -> Outcome {
            Outcome::healthy()
        }

        fn validate(&self) -> Result<(), BoxError> {
            self.0.parse::<u16>()?;
            Ok(())
        }
    }

    let register = |port| Health::new().register(Registration::new("port", Port(port)));
    register("80").unwrap();
    let message = register("http").unwrap_err().to_string();
    assert_eq!(message, "check `port`: invalid digit found in string");
}

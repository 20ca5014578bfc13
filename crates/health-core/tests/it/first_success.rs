//! The node is not ready until each critical or startup check has passed once, whenever it was
//! registered.

use std::future::pending;

use health_core::{CheckExt, Health, Probe, ReporterSpec, check_fn};
use tokio::time::sleep;

use crate::support::{Meter, metered, secs, settle};

fn started() -> Health {
    let health = Health::new();
    health.start().unwrap();
    health
}

/// Whether health, readiness, liveness and startup pass.
fn passing(health: &Health) -> [bool; 4] {
    [Probe::Health, Probe::Ready, Probe::Live, Probe::Startup]
        .map(|probe| health.verdict(probe).passing)
}

fn is_ready(health: &Health) -> bool {
    health.verdict(Probe::Ready).passing
}

#[tokio::test(start_paused = true)]
async fn a_late_reporter_holds_readiness_until_it_passes() {
    let spec = || ReporterSpec::new("migration");
    for (spec, waiting) in [
        (spec().startup(), [false, false, true, false]),
        (spec().critical(), [false, false, true, true]),
    ] {
        let health = started();
        let migration = health.register_reporter(spec).unwrap();
        for _ in 0..20 {
            assert_eq!(passing(&health), waiting);
            let message = health.verdict(Probe::Ready).message;
            assert_eq!(&*message, "starting: waiting for migration");
            sleep(secs(1)).await;
        }
        migration.set_unhealthy("no such table");
        sleep(secs(600)).await;
        assert_eq!(passing(&health), waiting);
        migration.set_degraded("an index is missing");
        assert_eq!(passing(&health), [true; 4]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_startup_reporter_that_is_dropped_or_restarted_has_not_passed() {
    let health = started();
    let register = || health.register_reporter(ReporterSpec::new("warm-up").startup());
    drop(register());
    assert!(!is_ready(&health));
    register().unwrap().set_healthy();
    assert!(is_ready(&health));
    let _again = register().unwrap();
    assert!(!is_ready(&health));
    health.unregister("warm-up").unwrap();
    assert!(is_ready(&health));
}

#[tokio::test(start_paused = true)]
async fn a_check_that_is_enabled_late_holds_readiness_once() {
    let health = started();
    let slow = check_fn("db", |_| sleep(secs(2)));
    health.register(slow.critical().disabled()).unwrap();
    assert!(is_ready(&health));
    health.enable("db").unwrap();
    assert!(!is_ready(&health));
    sleep(secs(3)).await;
    assert!(is_ready(&health));
    health.disable("db").unwrap();
    health.enable("db").unwrap();
    assert!(is_ready(&health), "it has passed before");
}

#[tokio::test(start_paused = true)]
async fn a_replacement_inherits_whether_the_check_has_passed() {
    for has_passed in [true, false] {
        let health = started();
        let old = check_fn("db", move |_| async move { has_passed });
        health.register(old).unwrap();
        settle().await;
        let new = check_fn("db", |_| sleep(secs(2)));
        health.replace(new.critical().startup()).unwrap();
        sleep(secs(1)).await;
        assert_eq!(is_ready(&health), has_passed);
        sleep(secs(2)).await;
        assert!(is_ready(&health));
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_first_result_does_not_fail_liveness() {
    let health = started();
    let spec = ReporterSpec::new("loop").critical().live();
    let _silent = health.register_reporter(spec).unwrap();
    sleep(secs(600)).await;
    assert_eq!(passing(&health), [false, false, true, true]);
}

#[tokio::test(start_paused = true)]
async fn with_the_defaults_a_check_that_hangs_soon_fails_readiness() {
    // The checks of databases wait for three failures.
    for (failures, limit) in [(1, secs(11)), (3, secs(25))] {
        let (health, meter) = (started(), Meter::default());
        let runs = meter.clone();
        let check = metered("db", &meter, move || {
            let hangs = runs.runs() > 1;
            async move {
                if hangs {
                    pending::<()>().await;
                }
            }
        });
        health
            .register(check.critical().thresholds(failures, 1))
            .unwrap();
        settle().await;
        assert!(is_ready(&health));
        sleep(limit).await;
        assert!(!is_ready(&health), "{failures} failures");
    }
}

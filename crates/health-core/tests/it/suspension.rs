//! A node whose process was suspended.

use health_core::{CheckExt, Health, Probe, check_fn};
use tokio::time::advance;

use crate::support::{Meter, metered, secs, settle};

#[tokio::test(start_paused = true)]
async fn after_a_suspension_the_overdue_checks_run_at_once() {
    let (health, meter) = (Health::new(), Meter::default());
    let db = metered("db", &meter, || async {})
        .interval(secs(5))
        .timeout(secs(1));
    health.register(db.critical()).unwrap();
    let hourly = check_fn("hourly", |_| async {}).interval(secs(3600));
    health.register(hourly.critical()).unwrap();
    health.start().unwrap();
    settle().await;
    let runs = meter.runs();
    advance(secs(60)).await;
    assert!(
        !health.verdict(Probe::Ready).passing,
        "its result is too old"
    );
    assert!(health.verdict(Probe::Live).passing);
    settle().await;
    assert_eq!(meter.runs(), runs + 1, "missed runs are skipped");
    assert!(health.verdict(Probe::Ready).passing);
}

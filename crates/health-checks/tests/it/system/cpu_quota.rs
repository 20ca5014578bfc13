//! The CPU quota of a real cgroup, of version 1 or 2, depending on the machine.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use health_checks::system::CpuUsageCheck;
use health_core::{CheckState, CheckStatus};
use health_testkit::cgroup::Cgroup;

use crate::harness::{Monitored, WAIT_LIMIT, alone};
use crate::support::{detail, ms};

/// A tenth of a core, which the process can get even on a busy machine.
const QUOTA_MICROS: u64 = 10_000;
/// The default period of a quota.
const PERIOD: Duration = ms(100);

#[test]
fn a_throttled_process_is_degraded() {
    // Set in the process that `alone` starts below. The group belongs to its parent.
    let is_child = std::env::var_os("HEALTH_CHECKS_TEST_ALONE").is_some();
    let group = Cgroup::cpu_for_process(std::process::id());
    if !is_child && !group.create(QUOTA_MICROS) {
        return;
    }
    let ended = std::panic::catch_unwind(|| {
        alone("system::cpu_quota::a_throttled_process_is_degraded", inside);
    });
    if !is_child {
        group.remove();
    }
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn inside() {
    let group = Cgroup::cpu_for_process(std::os::unix::process::parent_id());
    fs::write(group.processes(), std::process::id().to_string()).unwrap();
    let cpu = Monitored::start(CpuUsageCheck::new());

    let throttled = work_until(&cpu, PERIOD, |state| !state.is_healthy()).await;
    assert_eq!(throttled.status(), CheckStatus::Degraded, "{throttled:?}");
    assert_eq!(detail(&throttled, "limit_of"), "cgroup");
    assert_eq!(detail(&throttled, "limit_cores"), 0.1);

    // A fifth of the quota.
    let light = work_until(&cpu, ms(2), CheckState::is_healthy).await;
    assert_eq!(detail(&light, "limit_cores"), 0.1);
    let used_percent = detail(&light, "used_percent").as_f64().unwrap();
    assert!(used_percent > 0.0, "{light:?}");

    // The quota changes while the process runs.
    group.limit(5 * QUOTA_MICROS).unwrap();
    let resized = work_until(&cpu, ms(2), |state| detail(state, "limit_cores") == 0.5).await;
    assert_eq!(resized.status(), CheckStatus::Healthy, "{resized:?}");
    cpu.stop().await;
}

/// Spins for `busy` in each period, and runs the check after every eleven periods, until its state
/// is as expected.
async fn work_until(
    cpu: &Monitored,
    busy: Duration,
    is_expected: impl Fn(&CheckState) -> bool,
) -> Arc<CheckState> {
    let start = Instant::now();
    loop {
        for _ in 0..11 {
            let period_start = Instant::now();
            while period_start.elapsed() < busy {
                std::hint::spin_loop();
            }
            tokio::time::sleep_until((period_start + PERIOD).into()).await;
        }
        let state = cpu.run_now().await;
        if is_expected(&state) {
            return state;
        }
        assert!(start.elapsed() < WAIT_LIMIT, "timed out: {state:?}");
    }
}

//! The CPU quota of a real cgroup, of version 1 or 2, depending on the machine.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use health_checks::system::CpuUsageCheck;
use health_core::{CheckState, CheckStatus};
use health_testkit::cgroup::Cgroup;

use super::cgroup::alone_with_group;
use crate::harness::{Monitored, WAIT_LIMIT};
use crate::support::{detail, ms};

/// A tenth of a core, which the process can get even on a busy machine.
const QUOTA_MICROS: u64 = 10_000;
/// The default period of a quota.
const PERIOD: Duration = ms(100);

#[test]
fn a_throttled_process_is_degraded() {
    let test = "system::cpu_quota::a_throttled_process_is_degraded";
    alone_with_group(test, Cgroup::cpu_for_process, QUOTA_MICROS, inside);
}

#[tokio::main(flavor = "current_thread")]
async fn inside(group: &Cgroup) {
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

#[test]
fn a_child_process_counts_and_a_neighbour_does_not() {
    let test = "system::cpu_quota::a_child_process_counts_and_a_neighbour_does_not";
    alone_with_group(
        test,
        Cgroup::cpu_for_process,
        2 * QUOTA_MICROS,
        with_a_child,
    );
}

#[tokio::main(flavor = "current_thread")]
async fn with_a_child(parent: &Cgroup) {
    let own = parent.create_child("own");
    own.join(std::process::id());
    // The loop also ends if this process panics.
    let mut worker = Command::new("sh")
        .args(["-c", "while kill -0 $PPID; do :; done"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();

    parent.create_child("neighbour").join(worker.id());
    let cpu = Monitored::start(CpuUsageCheck::new().limits(0.5, f64::INFINITY));
    let is_measured = |state: &CheckState| detail(state, "limit_cores") == 0.2;
    let idle = work_until(&cpu, Duration::ZERO, is_measured).await;
    assert_eq!(idle.status(), CheckStatus::Healthy, "{idle:?}");

    own.limit(QUOTA_MICROS).unwrap();
    own.join(worker.id());
    let is_lowered = |state: &CheckState| detail(state, "limit_cores") == 0.1;
    let is_busy = |state: &CheckState| is_lowered(state) && !state.is_healthy();
    let busy = work_until(&cpu, Duration::ZERO, is_busy).await;
    assert_eq!(busy.status(), CheckStatus::Degraded, "{busy:?}");

    worker.kill().unwrap();
    worker.wait().unwrap();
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

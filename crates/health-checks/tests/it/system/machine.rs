//! The load, the memory and the pressure of the machine.

use health_checks::system::{CpuLoadCheck, MachineMemoryCheck, PressureCheck};
use health_core::CheckStatus;

use crate::harness::{Monitored, result};
use crate::support::detail;

#[tokio::test]
async fn the_status_of_the_memory_follows_its_limits() {
    let low = 1e-9;
    for (unhealthy, status) in [(low, CheckStatus::Unhealthy), (1.0, CheckStatus::Degraded)] {
        let check = MachineMemoryCheck::new().limits(low, unhealthy);
        let state = result(check.unwrap()).await;
        assert_eq!(state.status, status, "{state:?}");
    }
}

/// Reads the number in the column `index` of a file, such as `0.25` or `avg60=0.25`.
fn kernel_value(file: &str, index: usize) -> f64 {
    let text = std::fs::read_to_string(file).unwrap();
    let column = text.split_whitespace().nth(index).unwrap();
    column.rsplit('=').next().unwrap().parse().unwrap()
}

/// The kernel may update a value between the two readings, so the checks run until they agree.
#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "reads /proc")]
async fn load_and_pressure_match_the_values_of_the_kernel() {
    let load = Monitored::start(CpuLoadCheck::new());
    for (index, key) in ["load_1m", "load_5m", "load_15m"].into_iter().enumerate() {
        load.run_until(key, |state| {
            detail(state, key) == kernel_value("/proc/loadavg", index)
        })
        .await;
    }
    load.stop().await;

    if PressureCheck::cpu().available() {
        let pressure = Monitored::start(PressureCheck::cpu());
        let key = "some_60s_percent";
        pressure
            .run_until(key, |state| {
                detail(state, key) == kernel_value("/proc/pressure/cpu", 2)
            })
            .await;
        pressure.stop().await;
    }
}

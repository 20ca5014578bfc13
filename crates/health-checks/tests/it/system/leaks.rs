//! Many runs leak nothing.

use std::time::Duration;

use health_checks::system::{
    CpuLoadCheck, DescriptorCheck, DiskCheck, FileAgeCheck, MachineMemoryCheck, MemoryCheck,
    PressureCheck,
};
use health_core::Registration;

use crate::harness::{alone, leaks_nothing};

/// All checks, with limits that this machine never exceeds.
fn all() -> Vec<Registration> {
    let mut all = vec![
        MemoryCheck::of_cgroup(1.0).unwrap().into(),
        MachineMemoryCheck::new().limits(1.0, 1.0).unwrap().into(),
        DiskCheck::new("/dev/shm").unwrap().into(),
        CpuLoadCheck::new().limits(1e5, 1e5).unwrap().into(),
        DescriptorCheck::new().into(),
        FileAgeCheck::newest_in("/etc", Duration::from_secs(100_000 * 3_600))
            .unwrap()
            .into(),
    ];
    let pressure = PressureCheck::cpu().limits(1.0, 1.0).unwrap();
    if pressure.available() {
        all.push(pressure.into());
    }
    all
}

#[tokio::main(flavor = "current_thread")]
async fn run(registration: Registration) {
    leaks_nothing(registration).await;
}

#[test]
fn checks_leak_nothing() {
    alone("system::leaks::checks_leak_nothing", || {
        for registration in all() {
            run(registration);
        }
    });
}

//! This process and this machine.

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod cpu_quota;
mod disk;
mod leaks;
mod machine;
mod process;
#[cfg(target_os = "linux")]
mod shortage;

use std::time::Duration;

use health_checks::system::{CpuLoadCheck, CpuUsageCheck, DescriptorCheck, DiskCheck, MemoryCheck};
use health_core::{CheckExt, Registration};

#[test]
fn defaults_can_be_overridden() {
    let disk: Registration = DiskCheck::new("/").named("disk-root");
    for (registration, name, interval, timeout) in [
        (MemoryCheck::new().into(), "memory", 5, 60),
        (CpuUsageCheck::new().into(), "cpu-usage", 15, 60),
        (CpuLoadCheck::new().into(), "cpu-load", 60, 60),
        (DescriptorCheck::new().into(), "descriptors", 60, 60),
        (disk, "disk-root", 60, 5),
    ] {
        let spec = registration.spec();
        assert_eq!(spec.name(), name);
        assert_eq!(spec.interval(), Duration::from_secs(interval));
        assert_eq!(spec.timeout(), Duration::from_secs(timeout));
    }
}

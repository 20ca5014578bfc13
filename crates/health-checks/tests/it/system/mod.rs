//! This process and this machine.

#[cfg(target_os = "linux")]
mod cgroup;
#[cfg(target_os = "linux")]
mod cpu_quota;
mod disk;
mod leaks;
mod machine;
mod process;

use std::time::Duration;

use health_checks::system::{DiskCheck, MemoryCheck};
use health_core::{CheckExt, Registration};

#[test]
fn defaults_can_be_overridden() {
    let memory: Registration = MemoryCheck::new().into();
    let disk = DiskCheck::new("/").named("disk-root");
    for (registration, name, interval) in [(&memory, "memory", 5), (&disk, "disk-root", 60)] {
        let spec = registration.spec();
        assert_eq!(spec.name(), name);
        assert_eq!(spec.interval(), Duration::from_secs(interval));
        assert_eq!(spec.timeout(), Duration::from_secs(5));
    }
}

//! Checks of this process and this machine.

mod cgroup;
mod cpu_load;
mod descriptors;
mod disk;
mod file_age;
mod machine_memory;
mod memory;
mod mount;
mod mountinfo;
mod own_memory;
mod pressure;
#[cfg(target_os = "linux")]
mod procfs;
mod space;
mod writable;

pub use cpu_load::CpuLoadCheck;
pub use descriptors::DescriptorCheck;
pub use disk::DiskCheck;
pub use file_age::FileAgeCheck;
pub use machine_memory::MachineMemoryCheck;
pub use memory::MemoryCheck;
pub use pressure::PressureCheck;

use std::path::Path;

use health_core::Registration;

use writable::is_mounted_read_only;

/// Returns checks that suit any service. They watch the memory and the descriptors of the process, and the
/// memory, the load, the pressures and the disk `/` of the machine. The memory limit of the process is 0.9 of
/// the limit of its cgroup, or else of the machine's memory.
///
/// The disk is left out if it is mounted read-only, as in a container with
/// `readOnlyRootFilesystem: true`. Register a [`DiskCheck`] for a volume there. Pressures that the
/// kernel does not measure are left out too.
///
/// # Examples
///
/// ```
/// use health_core::Health;
///
/// let health = Health::new();
/// for check in health_checks::system::defaults() {
///     health.register(check)?;
/// }
/// # Ok::<(), health_core::Error>(())
/// ```
pub fn defaults() -> Vec<Registration> {
    let mut checks: Vec<Registration> = vec![
        MemoryCheck::default().into(),
        DescriptorCheck::new().into(),
        MachineMemoryCheck::new().into(),
        CpuLoadCheck::new().into(),
    ];
    if !is_mounted_read_only(Path::new("/")) {
        checks.push(DiskCheck::root().into());
    }
    for pressure in [
        PressureCheck::cpu(),
        PressureCheck::memory(),
        PressureCheck::io(),
    ] {
        if pressure.available() {
            checks.push(pressure.into());
        }
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_checks_have_distinct_names() {
        let mut names: Vec<String> = defaults()
            .iter()
            .map(|registration| registration.spec().name.clone())
            .collect();
        names.sort();
        let fixed = [
            "cpu-load",
            "descriptors",
            "disk",
            "machine-memory",
            "memory",
        ];
        assert!(fixed.iter().all(|name| names.contains(&(*name).to_owned())));
        let all = names.len();
        names.dedup();
        assert_eq!(names.len(), all);
    }
}

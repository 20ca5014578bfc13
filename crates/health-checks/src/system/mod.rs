//! Checks of this process and this machine.
//!
//! The checks leave the process as it is. On Linux they never use the process list of `sysinfo`, which raises the
//! process's limit of open files and keeps files open.

mod cgroup;
mod cpu_load;
mod descriptors;
mod disk;
mod memory;
mod mount;
mod mountinfo;
mod process;
mod space;
mod writable;

use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, blocking_fn};

pub use cpu_load::CpuLoadCheck;
pub use descriptors::DescriptorCheck;
pub use disk::DiskCheck;
pub use memory::MemoryCheck;

/// Creates the registration of a check of this module, with the schedule that they all share. `run` may block.
fn system_check(name: &str, run: impl Fn() -> Outcome + Send + Sync + 'static) -> Registration {
    blocking_fn(name, move |_| run())
        .interval(Duration::from_secs(60))
        .timeout(Duration::from_secs(5))
}

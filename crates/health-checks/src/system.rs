//! Checks of this process and this machine.
//!
//! The checks do not change any setting of the process.

mod cgroup;
mod cpu_load;
mod cpu_usage;
mod descriptors;
mod disk;
mod huge_pages;
mod memory;
mod mount;
mod mountinfo;
mod process;
mod schedule;
mod space;
mod writable;
mod zfs;

pub use cpu_load::CpuLoadCheck;
pub use cpu_usage::CpuUsageCheck;
pub use descriptors::DescriptorCheck;
pub use disk::DiskCheck;
pub use memory::MemoryCheck;

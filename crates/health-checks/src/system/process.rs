//! Measures the memory and the file descriptors of this process.

use std::io;

/// Anonymous memory in bytes, resident or swapped out: heap, stacks, and changed private copies
/// of files. Mapped files are not part of it, as the kernel drops their pages when it needs room,
/// nor is memory shared with other processes.
#[cfg(target_os = "linux")]
pub(super) fn memory() -> io::Result<u64> {
    // The name of the process need not be UTF-8.
    let status = std::fs::read("/proc/self/status")?;
    anonymous(&String::from_utf8_lossy(&status)).ok_or_else(|| io::ErrorKind::InvalidData.into())
}

#[cfg(target_os = "linux")]
fn anonymous(status: &str) -> Option<u64> {
    let bytes = |key| {
        let value = status.lines().find_map(|line| line.strip_prefix(key))?;
        let kibibytes: u64 = value.strip_suffix("kB")?.trim().parse().ok()?;
        kibibytes.checked_mul(1024)
    };
    // Sandboxes such as gVisor report only the sum.
    let resident = bytes("RssAnon:").or_else(|| bytes("VmRSS:"))?;
    resident.checked_add(bytes("VmSwap:").unwrap_or(0))
}

/// The number of open descriptors.
#[cfg(target_os = "linux")]
pub(super) fn descriptors() -> io::Result<u64> {
    const OWN: &str = "/proc/self/fd";
    // The size is the number of descriptors since Linux 6.2, and 0 before.
    match std::fs::metadata(OWN)?.len() {
        // Without the descriptor that lists them.
        0 => Ok(std::fs::read_dir(OWN)?.count().saturating_sub(1) as u64),
        open => Ok(open),
    }
}

/// All resident memory in bytes. Other systems do not report the anonymous part.
#[cfg(not(target_os = "linux"))]
pub(super) fn memory() -> io::Result<u64> {
    read(|process| Some(process.memory()))
}

#[cfg(not(target_os = "linux"))]
pub(super) fn descriptors() -> io::Result<u64> {
    read(|process| Some(process.open_files()? as u64))
}

#[cfg(not(target_os = "linux"))]
fn read(value: fn(&sysinfo::Process) -> Option<u64>) -> io::Result<u64> {
    use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

    let pid = sysinfo::get_current_pid().map_err(io::Error::other)?;
    let mut system = System::new();
    let memory = ProcessRefreshKind::nothing().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, memory);
    let value = system.process(pid).and_then(value);
    value.ok_or_else(|| io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn anonymous_and_swapped_memory_count() {
        let usual = "Name:\tnode\nVmRSS:\t  900 kB\nRssAnon:\t  300 kB\nRssFile:\t  500 kB\n\
                     RssShmem:\t  100 kB\nVmSwap:\t   50 kB\n";
        for (status, kibibytes) in [
            (usual, Some(350)),
            ("VmRSS:\t 900 kB\n", Some(900)),
            ("RssAnon:\t 0 kB\nVmSwap:\t 0 kB\n", Some(0)),
            ("Name:\tnode\n", None),
            ("RssAnon:\t many kB\n", None),
            ("RssAnon:\t 99999999999999999999 kB\n", None),
            ("", None),
        ] {
            assert_eq!(
                anonymous(status),
                kibibytes.map(|kib| kib * 1024),
                "{status}"
            );
        }
    }
}

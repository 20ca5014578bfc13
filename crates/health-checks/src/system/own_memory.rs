//! Measures the anonymous memory of this process.

use std::io;

/// Anonymous memory in bytes, resident or swapped out: heap, stacks, and changed private copies
/// of files. Mapped files are not part of it, as the kernel drops their pages when it needs room,
/// nor is memory shared with other processes.
#[cfg(target_os = "linux")]
pub(crate) fn read() -> io::Result<u64> {
    super::procfs::read("/proc/self/status", anonymous)
}

#[cfg(target_os = "linux")]
fn anonymous(status: &str) -> Option<u64> {
    let bytes = |key| super::procfs::bytes(status, key);
    // Sandboxes such as gVisor report only the sum.
    let resident = bytes("RssAnon:").or_else(|| bytes("VmRSS:"))?;
    resident.checked_add(bytes("VmSwap:").unwrap_or(0))
}

/// All resident memory. Other systems do not report the anonymous part.
#[cfg(not(target_os = "linux"))]
pub(crate) fn read() -> io::Result<u64> {
    use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

    let pid = sysinfo::get_current_pid().map_err(io::Error::other)?;
    let mut system = System::new().map_err(io::Error::other)?;
    system.refresh_processes_specifics(
        ProcessesToUpdate::Some(&[pid]),
        true,
        ProcessRefreshKind::nothing().with_memory(),
    );
    match system.process(pid).map(sysinfo::Process::memory) {
        Some(bytes) if bytes > 0 => Ok(bytes),
        _ => Err(io::Error::other(
            "this process is not in the list of processes",
        )),
    }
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

//! Reads the CPU time and the memory of processes, for the `health-bench` program and those in
//! `src/bin`.
#![allow(clippy::missing_errors_doc, reason = "the crate is not published")]

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::time::{ClockId, clock_gettime};

/// Runs `work`, and returns its result and the CPU time that this process has used meanwhile.
pub fn cpu_time_of<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    let before = now();
    (work(), now().saturating_sub(before))
}

/// The CPU time in milliseconds of all threads that a process has now.
pub fn cpu_time(pid: u32) -> Result<f64> {
    let mut nanoseconds = 0.0;
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // The thread may have ended.
        if let Ok(schedstat) = fs::read_to_string(thread?.path().join("schedstat")) {
            nanoseconds += first_number(&schedstat).unwrap_or_default();
        }
    }
    Ok(nanoseconds / 1e6)
}

/// The resident memory of a process in KiB.
pub fn resident_memory(pid: u32) -> Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let mut lines = status.lines();
    let memory = lines.find_map(|line| first_number(line.strip_prefix("VmRSS:")?));
    memory.context("/proc has no VmRSS")
}

/// The processes that the main thread of a process has started.
pub fn children(pid: u32) -> Result<Vec<u32>> {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))?;
    let pids = children.split_whitespace().map(str::parse);
    Ok(pids.collect::<Result<_, _>>()?)
}

fn first_number(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_can_be_read() {
        let pid = std::process::id();
        assert!(cpu_time_of(|| children(pid)).1 > Duration::ZERO);
        assert!(cpu_time(pid).unwrap() > 0.0);
        assert!(resident_memory(pid).unwrap() > 100.0);
        assert!(children(pid).is_ok());
    }
}

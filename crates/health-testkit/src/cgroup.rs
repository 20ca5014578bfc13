//! A real cgroup with a memory limit or a CPU quota, of version 1 or 2, depending on the machine.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::harness::until;

/// A cgroup with a memory limit or a CPU quota. Each test process has at most one of each kind.
pub struct Cgroup {
    path: PathBuf,
    controller: &'static str,
    limit_file: &'static str,
}

impl Cgroup {
    /// The memory group that the process `id` creates. Its limit is in bytes.
    pub fn for_process(id: u32) -> Self {
        Self::new(id, "memory", "memory.limit_in_bytes", "memory.max")
    }

    /// The CPU group that the process `id` creates. Its limit is in microseconds of CPU time per
    /// 100 ms.
    pub fn cpu_for_process(id: u32) -> Self {
        Self::new(id, "cpu", "cpu.cfs_quota_us", "cpu.max")
    }

    fn new(
        id: u32,
        controller: &'static str,
        v1_file: &'static str,
        v2_file: &'static str,
    ) -> Self {
        let v2 = Path::new("/sys/fs/cgroup");
        let v1 = v2.join(controller);
        let (top, limit_file) = if v1.join("cgroup.procs").exists() {
            (v1.as_path(), v1_file)
        } else {
            (v2, v2_file)
        };
        Self {
            path: top.join(format!("health-test-{controller}-{id}")),
            controller,
            limit_file,
        }
    }

    /// Creates the group with a limit. If that is not permitted, says that the test is skipped.
    pub fn create(&self, limit: u64) -> bool {
        let Err(error) = fs::create_dir(&self.path).and_then(|()| self.limit(limit)) else {
            return true;
        };
        let _ = fs::remove_dir(&self.path);
        // The test harness would hide `eprintln!`.
        let _ = writeln!(
            io::stderr(),
            "skipped: no cgroup with a limit can be made at {} ({error}); run as root, \
             where the {} controller is available",
            self.path.display(),
            self.controller
        );
        false
    }

    pub fn limit(&self, limit: u64) -> io::Result<()> {
        fs::write(self.path.join(self.limit_file), limit.to_string())
    }

    /// The file to which a process writes its id to join the group.
    pub fn processes(&self) -> PathBuf {
        self.path.join("cgroup.procs")
    }

    /// Waits until the last process has left, and removes the group.
    pub fn remove(&self) {
        until("the group to be left", || {
            fs::remove_dir(&self.path).is_ok() || !self.path.exists()
        });
    }
}

//! A real cgroup with a memory limit, of version 1 or 2, depending on the machine.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::harness::until;

/// A cgroup with a memory limit. Each test process has at most one.
pub struct Cgroup {
    path: PathBuf,
    limit_file: &'static str,
}

impl Cgroup {
    /// The group that the process `id` creates.
    pub fn for_process(id: u32) -> Self {
        let one = Path::new("/sys/fs/cgroup/memory");
        let (top, limit_file) = if one.join("cgroup.procs").exists() {
            (one, "memory.limit_in_bytes")
        } else {
            (Path::new("/sys/fs/cgroup"), "memory.max")
        };
        Self {
            path: top.join(format!("health-test-{id}")),
            limit_file,
        }
    }

    /// Creates the group with a limit in bytes. If that is not permitted, says that the test is skipped.
    pub fn create(&self, limit: u64) -> bool {
        let Err(error) = fs::create_dir(&self.path).and_then(|()| self.limit(limit)) else {
            return true;
        };
        let _ = fs::remove_dir(&self.path);
        // The test harness would hide `eprintln!`.
        let _ = writeln!(
            io::stderr(),
            "skipped: no cgroup with a memory limit can be made at {} ({error}); run as root, \
             where the memory controller is available",
            self.path.display()
        );
        false
    }

    pub fn limit(&self, bytes: u64) -> io::Result<()> {
        fs::write(self.path.join(self.limit_file), bytes.to_string())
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

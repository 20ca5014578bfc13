//! The memory limit of a real cgroup, of version 1 or 2, depending on the machine.

use std::fs;
use std::io::Write;
use std::path::PathBuf;

use health_checks::system::MemoryCheck;
use health_core::CheckStatus;
use health_testkit::cgroup::Cgroup;

use crate::harness::{Monitored, alone};
use crate::support::detail;

const LIMIT: u64 = 256 << 20;
/// More than half of the limit, and too little for the kernel to kill the process.
const ALLOCATED: usize = 160 << 20;

#[test]
fn the_limit_of_a_real_cgroup_holds() {
    // Set in the process that `alone` starts below. The group belongs to its parent.
    let child = std::env::var_os("HEALTH_CHECKS_TEST_ALONE").is_some();
    let group = Cgroup::for_process(std::process::id());
    if !child && !group.create(LIMIT) {
        return;
    }
    let ended = std::panic::catch_unwind(|| {
        alone("system::cgroup::the_limit_of_a_real_cgroup_holds", inside);
    });
    if !child {
        group.remove();
    }
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}

#[tokio::main(flavor = "current_thread")]
async fn inside() {
    let group = Cgroup::for_process(std::os::unix::process::parent_id());
    let memory = Monitored::start(MemoryCheck::new().limits(0.45, 0.5));
    let outside = memory.run_now().await;
    assert_ne!(detail(&outside, "limit_bytes"), LIMIT, "{outside:?}");

    fs::write(group.processes(), std::process::id().to_string()).unwrap();
    let moved = memory.run_now().await;
    assert_eq!(moved.status(), CheckStatus::Healthy, "{moved:?}");
    assert_eq!(detail(&moved, "limit_of"), "cgroup");
    assert_eq!(detail(&moved, "limit_bytes"), LIMIT);

    // Cached files can be evicted from memory. Files in a tmpfs cannot.
    for (directory, status) in [
        (std::env::temp_dir(), CheckStatus::Healthy),
        (PathBuf::from("/dev/shm"), CheckStatus::Unhealthy),
    ] {
        let mut file = tempfile::NamedTempFile::new_in(&directory).unwrap();
        let chunk = vec![1; 1 << 20];
        for _ in 0..ALLOCATED / chunk.len() {
            file.write_all(&chunk).unwrap();
        }
        let written = memory.run_now().await;
        assert_eq!(
            written.status(),
            status,
            "{}: {written:?}",
            directory.display()
        );
    }
    assert_eq!(memory.run_now().await.status(), CheckStatus::Healthy);

    let taken = std::hint::black_box(vec![1_u8; ALLOCATED]);
    let full = memory.run_now().await;
    assert_eq!(full.status(), CheckStatus::Unhealthy, "{full:?}");
    assert!(detail(&full, "used_bytes").as_u64() > Some(LIMIT / 2));

    // A changed limit applies at once.
    group.limit(2 * LIMIT).unwrap();
    let raised = memory.run_now().await;
    assert_eq!(detail(&raised, "limit_bytes"), 2 * LIMIT);
    assert_eq!(raised.status(), CheckStatus::Healthy, "{raised:?}");
    drop(taken);
    memory.stop().await;
}

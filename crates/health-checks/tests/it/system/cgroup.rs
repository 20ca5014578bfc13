//! The memory limit of a real cgroup, of version 1 or 2, depending on the machine.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use health_checks::system::MemoryCheck;
use health_core::CheckStatus;
use health_testkit::cgroup::Cgroup;

use crate::harness::{Monitored, alone_with_disks, result, run_command};
use crate::support::detail;

const LIMIT: u64 = 256 << 20;
/// More than half of the limit, and too little for the kernel to kill the process.
const ALLOCATED: usize = 160 << 20;

/// Runs `body` in a separate process and mount namespace, and passes it a new group of `kind` with
/// `limit`. The process starts outside of the group.
pub(super) fn alone_with_group(test: &str, kind: fn(u32) -> Cgroup, limit: u64, body: fn(&Cgroup)) {
    // Set in the process that is started below. The group belongs to its parent.
    if std::env::var_os("HEALTH_CHECKS_TEST_ALONE").is_some() {
        return body(&kind(std::os::unix::process::parent_id()).named(test));
    }

    let group = kind(std::process::id()).named(test);
    if !group.create(limit) {
        return;
    }
    let ended = std::panic::catch_unwind(|| alone_with_disks(test, || {}));
    group.remove();
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}

#[test]
fn the_limit_of_a_real_cgroup_holds() {
    let test = "system::cgroup::the_limit_of_a_real_cgroup_holds";
    alone_with_group(test, Cgroup::for_process, LIMIT, inside);
}

#[tokio::main(flavor = "current_thread")]
async fn inside(group: &Cgroup) {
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

#[test]
fn the_limit_of_a_parent_counts_but_a_neighbour_restarts_nothing() {
    let test = "system::cgroup::the_limit_of_a_parent_counts_but_a_neighbour_restarts_nothing";
    alone_with_group(test, Cgroup::for_process, 100 << 20, below_a_parent);
}

/// The parent allows 100 MiB.
#[tokio::main(flavor = "current_thread")]
async fn below_a_parent(parent: &Cgroup) {
    let own = parent.create_child("own");
    let neighbour = parent.create_child("neighbour");
    own.join(std::process::id());
    let container = || MemoryCheck::of_container().limits(0.6, 0.7);

    for (own_mib, neighbour_mib, status) in [
        (75, 0, CheckStatus::Unhealthy),
        (0, 0, CheckStatus::Healthy),
        (0, 80, CheckStatus::Healthy),
        (45, 35, CheckStatus::Degraded),
    ] {
        let _files = [occupy(&own, own_mib), occupy(&neighbour, neighbour_mib)];
        let state = result(container()).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert_eq!(detail(&state, "limit_bytes"), 100 << 20);
    }

    // A container sees only its own group. Version 1 still reports the limit of the parent.
    let hierarchy = Path::new("/sys/fs/cgroup/memory");
    if own.path().starts_with(hierarchy) {
        let _file = occupy(&own, 75);
        let mut mount = Command::new("mount");
        run_command(mount.arg("--bind").arg(own.path()).arg(hierarchy));
        for check in [container(), MemoryCheck::new().limits(0.6, 0.7)] {
            let state = result(check).await;
            assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
        }
    }
}

/// Lets another process in `group` write a file to a tmpfs.
fn occupy(group: &Cgroup, mebibytes: u64) -> tempfile::NamedTempFile {
    let file = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
    let script = format!(r#"echo $$ > "$0" && head -c {mebibytes}M /dev/zero > "$1""#);
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]);
    run_command(shell.arg(group.processes()).arg(file.path()));
    file
}

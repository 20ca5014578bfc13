//! Memory, cores and descriptors of this process.

use health_checks::system::{DescriptorCheck, MemoryCheck};
use health_core::CheckStatus;

use crate::harness::{Monitored, alone, result};
use crate::support::{block_on, detail};

#[tokio::test]
async fn the_status_of_the_memory_follows_its_limit() {
    for (limit_bytes, status) in [
        (1000, CheckStatus::Unhealthy),
        (1 << 40, CheckStatus::Healthy),
    ] {
        let state = result(MemoryCheck::of_process(limit_bytes)).await;
        assert_eq!(state.status(), status, "{limit_bytes} bytes: {state:?}");
        assert!(state.message().starts_with("memory "), "{state:?}");
    }

    let state = result(MemoryCheck::of_process(1 << 40).limits(1e-9, 1.0)).await;
    assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
}

#[test]
fn allocated_memory_is_reported() {
    const TAKEN: usize = 128 << 20;
    alone("system::process::allocated_memory_is_reported", || {
        block_on(async {
            let memory = Monitored::start(MemoryCheck::of_process(100 << 20));
            assert_eq!(memory.run_now().await.status(), CheckStatus::Healthy);
            let taken = std::hint::black_box(vec![1_u8; TAKEN]);
            assert_eq!(memory.run_now().await.status(), CheckStatus::Unhealthy);
            drop(taken);
            assert_eq!(memory.run_now().await.status(), CheckStatus::Healthy);
            memory.stop().await;
        });
    });
}

#[cfg(target_os = "linux")]
#[test]
fn the_cpu_limit_is_the_cores_that_any_thread_may_use() {
    use std::process::Command;

    use health_checks::system::CpuUsageCheck;
    use rustix::process::getpid;
    use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

    use crate::harness::{alone_with_mounts, run_command};

    const TEST: &str = "system::process::the_cpu_limit_is_the_cores_that_any_thread_may_use";
    alone_with_mounts(TEST, || {
        run_command(Command::new("mount").args(["-t", "tmpfs", "none", "/sys/fs/cgroup"]));
        let cores = sched_getaffinity(None).unwrap().count();
        let (_keep_alive, end) = std::sync::mpsc::channel::<()>();
        std::thread::spawn(move || end.recv());

        // All other threads are pinned, including those that the check starts.
        let mut one = CpuSet::new();
        one.set(sched_getcpu());
        sched_setaffinity(Some(getpid()), &one).unwrap();
        sched_setaffinity(None, &one).unwrap();

        block_on(async {
            let cpu = Monitored::start(CpuUsageCheck::new());
            let state = cpu
                .run_until("a usage", |state| !detail(state, "limit_cores").is_null())
                .await;
            assert_eq!(detail(&state, "limit_cores"), f64::from(cores));
            assert_eq!(detail(&state, "limit_of"), "process");
            cpu.stop().await;
        });
    });
}

#[cfg(target_os = "linux")]
#[test]
fn open_descriptors_are_reported() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    const LIMIT: u64 = 200;
    alone("system::process::open_descriptors_are_reported", || {
        block_on(async {
            let usual = result(DescriptorCheck::new()).await;
            let soft_limit = getrlimit(Resource::Nofile).current;
            assert_eq!(detail(&usual, "limit").as_u64(), soft_limit);

            let limit = Rlimit {
                current: Some(LIMIT),
                ..getrlimit(Resource::Nofile)
            };
            setrlimit(Resource::Nofile, limit).unwrap();
            let descriptors = Monitored::start(DescriptorCheck::new());
            let before = descriptors.run_now().await;
            assert_eq!(before.status(), CheckStatus::Healthy, "{before:?}");
            assert_eq!(detail(&before, "limit"), LIMIT);
            // The list includes the descriptor that reads it.
            assert_eq!(detail(&before, "open"), crate::harness::descriptors() - 1);

            let mut opened = Vec::new();
            let mut open = || opened.push(std::fs::File::open("/dev/null").unwrap());
            (0..160).for_each(|_| open());
            let warned = descriptors.run_now().await;
            assert_eq!(warned.status(), CheckStatus::Degraded, "{warned:?}");
            let difference = detail(&warned, "open").as_u64().unwrap()
                - detail(&before, "open").as_u64().unwrap();
            assert_eq!(difference, 160);

            // Uses up all descriptors, so that the check cannot open one either.
            while let Ok(file) = std::fs::File::open("/dev/null") {
                opened.push(file);
            }
            let full = descriptors.run_now().await;
            assert_eq!(full.status(), CheckStatus::Unhealthy, "{full:?}");
            assert!(full.message().contains("descriptor"), "{full:?}");

            drop(opened);
            assert_eq!(descriptors.run_now().await.status(), CheckStatus::Healthy);
            descriptors.stop().await;
        });
    });
}

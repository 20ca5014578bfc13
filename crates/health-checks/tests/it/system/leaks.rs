//! The checks leave the process as it is.

use health_checks::system::{CpuLoadCheck, CpuUsageCheck, DescriptorCheck, DiskCheck, MemoryCheck};
use health_core::Registration;

use crate::harness::{alone, leaks_nothing};

/// All checks, with limits that this machine never exceeds.
fn all() -> Vec<Registration> {
    vec![
        MemoryCheck::new().limits(1.0, 1.0).into(),
        MemoryCheck::of_process(u64::MAX).into(),
        DiskCheck::new("/dev/shm").into(),
        CpuLoadCheck::new().limits(1e5, 1e5).into(),
        CpuUsageCheck::new().limits(1.0, f64::INFINITY).into(),
        DescriptorCheck::new().into(),
    ]
}

#[tokio::main(flavor = "current_thread")]
async fn run(registration: Registration) {
    leaks_nothing(registration).await;
}

#[test]
fn checks_leak_nothing() {
    alone("system::leaks::checks_leak_nothing", || {
        for registration in all() {
            run(registration);
        }
    });
}

#[cfg(unix)]
#[test]
fn checks_leave_the_limit_of_open_files_alone() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

    use crate::harness::{block_on, result};

    alone(
        "system::leaks::checks_leave_the_limit_of_open_files_alone",
        || {
            let limit = Rlimit {
                current: Some(200),
                ..getrlimit(Resource::Nofile)
            };
            setrlimit(Resource::Nofile, limit).unwrap();
            for registration in all() {
                assert!(block_on(result(registration)).is_healthy());
            }
            assert_eq!(getrlimit(Resource::Nofile), limit);
        },
    );
}

//! Tests checks while the name resolver hangs: they time out, start one thread each, and do not
//! keep the runtime from ending.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;

use futures_util::future::join_all;
use health_core::{CheckExt, Registration, model::Cause};

use crate::harness::{Monitored, WAIT_LIMIT, alone_with_mounts, run_command};

/// The host to connect to.
const HOST: &str = "db.hangs";
const RUNS: usize = 3;

/// Runs checks that connect to a host while the resolver hangs. `test` is the path of the calling
/// test.
pub fn hangs(test: &str, checks: impl FnOnce(&str) -> Vec<Registration>) {
    alone_with_mounts(test, || {
        // The resolver reads this file first, and waits for a writer.
        let directory = tempfile::tempdir().unwrap();
        let pipe = directory.path().join("hosts");
        run_command(Command::new("mkfifo").arg(&pipe));
        run_command(
            Command::new("mount")
                .arg("--bind")
                .arg(&pipe)
                .arg("/etc/hosts"),
        );

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let ended = catch_unwind(AssertUnwindSafe(|| runtime.block_on(run_all(checks(HOST)))));
        if let Err(panic) = ended {
            // Dropping the runtime would wait for its lookups.
            runtime.shutdown_background();
            resume_unwind(panic);
        }

        let (sender, ended) = mpsc::channel();
        std::thread::spawn(move || {
            drop(runtime);
            sender.send(())
        });
        ended.recv_timeout(WAIT_LIMIT).expect("the runtime ends");
    });
}

async fn run_all(checks: Vec<Registration>) {
    let mut monitored = Vec::new();
    for (number, check) in checks.into_iter().enumerate() {
        let check = check.named(format!("check-{number}"));
        let check = check.thresholds(1, 1).timeout(Duration::from_millis(300));
        monitored.push(Monitored::start(check));
    }
    for _ in 0..RUNS {
        for state in join_all(monitored.iter().map(Monitored::run_now)).await {
            assert_eq!(state.cause(), Cause::Timeout, "{state:?}");
        }
    }
    let threads = threads();
    let count = |name: &str| {
        threads
            .iter()
            .filter(|thread| thread.starts_with(name))
            .count()
    };
    assert_eq!(
        count("health-blocking"),
        monitored.len(),
        "each check resolves names by `health_connection::Resolver`: {threads:?}"
    );
    assert_eq!(count("tokio"), 0, "{threads:?}");
    for monitored in monitored {
        monitored.stop().await;
    }
}

/// The names of the threads of this process.
fn threads() -> Vec<String> {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap();
    tasks
        .filter_map(|task| std::fs::read_to_string(task.unwrap().path().join("comm")).ok())
        .collect()
}

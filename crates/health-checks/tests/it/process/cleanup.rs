//! Commands leave no process of their group behind, however they end.
//!
//! Each test runs in a process of its own, whose children are counted.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use health_checks::process::CommandCheck;
use health_core::{CheckExt, CheckStatus, Health, Registration, model::Cause};
use tempfile::TempDir;

use crate::harness::{
    Monitored, alone, alone_in_container, alone_without_kill, descriptors, leak_runs, pass,
    resident_bytes, result, until,
};
use crate::support::block_on;

/// Longer than the minimum interval of a command.
const STEP: Duration = Duration::from_millis(1001);

fn script(text: &str) -> Registration {
    CommandCheck::new("/bin/sh")
        .unwrap()
        .args(["-c", text])
        .unwrap()
        .into()
}

fn in_own_process(test: &str, body: impl AsyncFnOnce()) {
    let (_, path) = module_path!().split_once("::").unwrap();
    alone(&format!("{path}::{test}"), || block_on(body()));
}

/// The processes, dead or alive, whose parent (fourth field) or group (fifth) is `id`.
fn processes(field: usize, id: u32) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").unwrap() {
        let Ok(stat) = fs::read_to_string(entry.unwrap().path().join("stat")) else {
            continue;
        };
        // The fields follow the name, which may contain anything.
        let rest = stat.rsplit_once(')').unwrap().1;
        if rest.split_whitespace().nth(field - 3) == Some(&id.to_string()) {
            found.push(stat);
        }
    }
    found
}

fn children() -> Vec<String> {
    processes(4, std::process::id())
}

fn wait_for_group_exit(file: &Path) {
    let group: u32 = fs::read_to_string(file).unwrap().trim().parse().unwrap();
    // Zombies count as ended, because `init` may take seconds to reap orphans.
    until("the end of the group", || {
        processes(5, group).iter().all(|stat| stat.contains(") Z "))
    });
}

/// A script that writes its process group to `file`, and starts processes that would survive if
/// only their parent was killed.
fn process_tree(file: &Path, last: &str) -> String {
    format!(
        "echo $$ > {0}.new; sleep 600 & (sleep 600 & sleep 600 & wait) & \
         (setsid true; sleep 600 >/dev/null 2>&1 &); mv {0}.new {0}; {last}",
        file.display()
    )
}

#[test]
fn killed_runs_leak_nothing() {
    in_own_process("killed_runs_leak_nothing", async || {
        assert!(children().is_empty(), "{:?}", children());
        let endless = script("sleep 600 & sleep 600").timeout(Duration::from_millis(10));
        let monitored = Monitored::start(endless);
        let mut before = (0, 0);
        for run in 0..leak_runs() {
            let state = monitored.run_now().await;
            assert_eq!(state.cause, Cause::Timeout, "{state:?}");
            pass(STEP).await;
            if run == 100 {
                until("the end of all children", || children().is_empty());
                before = (descriptors(), resident_bytes());
            }
        }
        until("the end of all children", || children().is_empty());
        until("the end of all connections and pipes", || {
            descriptors() <= before.0
        });
        assert!(resident_bytes() <= before.1 + (1 << 20));
        monitored.stop().await;
    });
}

#[test]
fn many_runs_leak_nothing() {
    in_own_process("many_runs_leak_nothing", async || {
        let monitored = Monitored::start(CommandCheck::new("true").unwrap());
        let mut before = (0, 0);
        for run in 0..leak_runs() {
            let state = monitored.run_now().await;
            assert_eq!(state.status, CheckStatus::Healthy, "{state:?}");
            pass(STEP).await;
            if run == 100 {
                before = (descriptors(), resident_bytes());
            }
        }
        assert!(children().is_empty(), "{:?}", children());
        until("the end of all connections and pipes", || {
            descriptors() <= before.0
        });
        assert!(resident_bytes() <= before.1 + (1 << 20));
        monitored.stop().await;
    });
}

#[test]
fn the_whole_group_is_killed_at_the_deadline() {
    in_own_process("the_whole_group_is_killed_at_the_deadline", async || {
        let directory = TempDir::new().unwrap();
        let file = directory.path().join("group");
        let text = process_tree(&file, "trap '' TERM INT HUP; sleep 600");
        let monitored = Monitored::start(script(&text).timeout(Duration::from_secs(2)));
        let state = monitored.run_now().await;
        assert_eq!(state.cause, Cause::Timeout, "{state:?}");
        until("the end of all children", || children().is_empty());
        wait_for_group_exit(&file);
        monitored.stop().await;
    });
}

#[test]
fn processes_that_a_command_leaves_are_killed_and_delay_nothing() {
    in_own_process(
        "processes_that_a_command_leaves_are_killed_and_delay_nothing",
        async || {
            let directory = TempDir::new().unwrap();
            let file = directory.path().join("group");
            let monitored = Monitored::start(script(&process_tree(&file, "echo fine; exit 1")));
            let state = monitored.run_now().await;
            // The remaining processes keep the pipes open, but the check does not wait for them.
            assert_eq!((state.cause, &*state.message), (Cause::Reported, "fine"));
            assert!(children().is_empty(), "{:?}", children());
            wait_for_group_exit(&file);
            monitored.stop().await;
        },
    );
}

#[test]
fn the_first_process_of_a_container_reaps_the_group_and_no_other_child() {
    const TEST: &str =
        "process::cleanup::the_first_process_of_a_container_reaps_the_group_and_no_other_child";
    alone_in_container(TEST, || {
        assert_eq!(std::process::id(), 1);
        let mut other = Command::new("sh").args(["-c", "exit 7"]).spawn().unwrap();
        let state = block_on(result(script("sleep 600 & (sleep 600 &); echo fine")));
        assert_eq!(state.message, "fine");
        assert_eq!(other.wait().unwrap().code(), Some(7));
        assert!(children().is_empty(), "{:?}", children());
    });
}

#[test]
fn a_process_of_another_user_delays_nothing() {
    const TEST: &str = "process::cleanup::a_process_of_another_user_delays_nothing";
    alone_without_kill(TEST, || {
        block_on(async {
            // As `sudo` would leave it behind. It ends with this test.
            let text = format!(
                "setsid setpriv --reuid=1 tail --pid={} -f /dev/null >/dev/null &
                 until [ $(stat -c %u /proc/$!) = 1 ]; do :; done; echo fine",
                std::process::id()
            );
            let state = result(script(&text)).await;
            assert_eq!((state.cause, &*state.message), (Cause::Reported, "fine"));
        });
    });
}

#[test]
fn a_run_that_is_dropped_ends_its_command() {
    in_own_process("a_run_that_is_dropped_ends_its_command", async || {
        for stop in [false, true] {
            let directory = TempDir::new().unwrap();
            let file = directory.path().join("group");
            let health = Health::new();
            health
                .register(script(&process_tree(&file, "sleep 600")))
                .unwrap();
            health.start().unwrap();
            while !file.exists() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            if stop {
                health.stop().await;
            } else {
                health.unregister("command").unwrap();
                // The task of the check ends the command when it is polled next.
                while !children().is_empty() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            }
            until("the end of all children", || children().is_empty());
            wait_for_group_exit(&file);
        }
    });
}

#[test]
fn a_runtime_that_ends_leaves_no_process_behind() {
    in_own_process("a_runtime_that_ends_leaves_no_process_behind", async || {
        let directory = TempDir::new().unwrap();
        let file = directory.path().join("group");
        let text = process_tree(&file, "sleep 600");
        let there = file.clone();
        std::thread::spawn(move || {
            block_on(async {
                let health = Health::new();
                health.register(script(&text)).unwrap();
                health.start().unwrap();
                while !there.exists() {
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                // Kept until the runtime ends.
                std::mem::forget(health);
            });
        })
        .join()
        .unwrap();
        until("the end of all children", || children().is_empty());
        wait_for_group_exit(&file);
    });
}

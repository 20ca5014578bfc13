//! Threads register, read and unregister checks at the same time.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use fastrand::Rng;
use health_core::{
    CheckExt, CheckState, CheckStatus, EventKind, Group, Health, NodeStatus, Outcome, Probe,
    Registration, Report, ReporterSpec, Status, check_fn, model::Cause,
};
use tokio::task::JoinSet;

use crate::support::{check, ms, secs, until, until_async};

const WRITERS: u64 = 4;
const READERS: usize = 8;
const STEPS: u64 = 400;

fn some_check(name: &str, random: &mut Rng) -> Registration {
    let kind = random.u64(..6);
    let check = check_fn(name, move |_| async move {
        match kind {
            0 => Outcome::unhealthy("down"),
            1 => Outcome::degraded("slow"),
            2 => {
                tokio::time::sleep(ms(3)).await;
                Outcome::healthy()
            }
            3 => std::future::pending().await,
            4 => std::panic::resume_unwind(Box::new("no")),
            _ => Outcome::healthy(),
        }
    });

    let check = check
        .interval(ms(1 + random.u64(..5)))
        .timeout(ms(5))
        .tag("all");
    match random.u64(..3) {
        0 => check.critical().live(),
        1 => check.informational(),
        _ => check,
    }
}

/// Asserts that a report is consistent.
fn assert_consistent(report: &Report) {
    assert!(report.checks.is_sorted_by(|a, b| a.name() < b.name()));

    let status = match report.status {
        NodeStatus::Healthy => Status::Healthy,
        NodeStatus::Degraded => Status::Degraded,
        NodeStatus::Unhealthy => Status::Unhealthy,
        _ => return,
    };

    let worst = |with_pending: bool| {
        let counts = |check: &CheckState| {
            check.is_enabled() && (with_pending || check.cause() != Cause::Pending)
        };
        let statuses = report
            .checks
            .iter()
            .filter(|check| counts(check))
            .map(|check| {
                check.spec().impact().node_status(match check.status() {
                    CheckStatus::Healthy => Some(Status::Healthy),
                    CheckStatus::Degraded => Some(Status::Degraded),
                    _ => None,
                })
            });
        statuses.max().unwrap_or(Status::Healthy)
    };

    // A check without a result counts only after its grace period.
    assert!((worst(false)..=worst(true)).contains(&status), "{report:?}");
}

fn read(health: &Health, done: &AtomicBool, reads: &AtomicU64) {
    let mut last = 0;
    while !done.load(Ordering::Acquire) {
        let report = health.report();
        assert!(report.revision >= last, "an older report");
        last = report.revision;
        assert_consistent(&report);

        for state in &report.checks {
            let _ = (
                health.check_state(state.name()),
                health.history(state.name()),
            );
        }
        for probe in Probe::ALL {
            let _ = health.verdict(*probe);
        }
        let _ = health.group_report("all");
        reads.fetch_add(1, Ordering::Relaxed);
    }
}

/// Changes checks whose names no other writer uses, so that each result is known.
fn write(health: &Health, writer: u64) {
    let mut random = Rng::with_seed(writer);
    let mut there = [false; 5];
    for _ in 0..STEPS {
        let which = random.u64(..5);
        let name = format!("w{writer}-{which}");
        let present = &mut there[usize::try_from(which).unwrap()];
        match random.u64(..6) {
            0 | 1 => {
                let registered = health.register(some_check(&name, &mut random));
                assert_eq!(registered.is_ok(), !*present);
                *present = true;
            }
            2 => {
                let replaced = health.replace(some_check(&name, &mut random));
                assert_eq!(replaced.is_ok(), *present);
            }
            3 => {
                assert_eq!(health.unregister(&name).is_ok(), *present);
                *present = false;
            }
            4 => assert_eq!(health.disable(&name).is_ok(), *present),
            _ => assert_eq!(health.enable(&name).is_ok(), *present),
        }
    }
}

/// Receives all events, and asserts that their numbers are consecutive.
async fn follow(mut events: health_core::Subscription, slowly: bool) -> (u64, u64) {
    let (mut last, mut received, mut missed) = (None, 0, 0);
    while let Some(event) = events.next().await {
        let mut step = 1;
        if let EventKind::Missed { count, report, .. } = &event.kind {
            assert_consistent(report);
            step = *count;
            missed += count;
        } else {
            received += 1;
        }

        if let Some(last) = last.replace(event.seq) {
            assert_eq!(event.seq, last + step);
        }
        if slowly && received % 50 == 0 {
            tokio::time::sleep(ms(2)).await;
        }
    }
    (received, missed)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_and_reads() {
    let health = Health::new();
    health.register_group(Group::tagged("all", "all")).unwrap();
    health.start().unwrap();

    let mut followers = JoinSet::new();
    for slowly in [false, true] {
        followers.spawn(follow(health.subscribe(), slowly));
    }

    let (done, reads) = (AtomicBool::new(false), AtomicU64::new(0));
    let part = health.register_reporter(ReporterSpec::new("part")).unwrap();
    tokio::task::block_in_place(|| {
        std::thread::scope(|scope| {
            for _ in 0..READERS {
                scope.spawn(|| read(&health, &done, &reads));
            }
            until("the first read", || reads.load(Ordering::Relaxed) > 0);

            let writers: Vec<_> = (0..WRITERS)
                .map(|writer| {
                    let (health, part) = (&health, &part);
                    scope.spawn(move || {
                        write(health, writer);
                        part.set_degraded("busy");
                        part.set_healthy();
                    })
                })
                .collect();

            let ended: Vec<_> = writers
                .into_iter()
                .map(std::thread::ScopedJoinHandle::join)
                .collect();
            done.store(true, Ordering::Release);
            for ended in ended {
                ended.unwrap();
            }
        });
    });

    // Afterwards the node works as usual.
    for state in &health.report().checks {
        if state.name() != "part" {
            health.unregister(state.name()).unwrap();
        }
    }

    for (name, status) in [
        ("end-0", Status::Healthy),
        ("end-1", Status::Degraded),
        ("end-2", Status::Healthy),
    ] {
        let check = check_fn(name, move |_| async move { status });
        health
            .register(check.interval(secs(3600)).critical())
            .unwrap();
    }
    health.disable("end-2").unwrap();
    for name in ["end-0", "end-1"] {
        until_async(name, || check(&health, name).runs() > 0).await;
    }

    let report = health.report();
    assert_consistent(&report);
    let names: Vec<_> = report.checks.iter().map(|check| check.name()).collect();
    assert_eq!(names, ["end-0", "end-1", "end-2", "part"]);
    assert_eq!(report.status, NodeStatus::Degraded);
    assert_eq!(check(&health, "part").status(), CheckStatus::Healthy);
    assert_eq!(health.verdict(Probe::Live).status, NodeStatus::Healthy);
    assert!(report.message.contains("of 3 checks"), "{report:?}");

    until_async("so does readiness", || {
        health.verdict(Probe::Ready).status == NodeStatus::Degraded
    })
    .await;
    let empty = health.group_verdict("all").unwrap();
    assert_eq!(empty.status, NodeStatus::Unhealthy);

    health.stop().await;
    drop((part, health));
    while let Some(follower) = followers.join_next().await {
        let (received, missed) = follower.unwrap();
        assert!(received > 0, "received {received}, missed {missed}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_changes_of_one_check() {
    let health = Health::new();
    health.start().unwrap();

    tokio::task::block_in_place(|| {
        std::thread::scope(|scope| {
            for writer in 0..WRITERS {
                let health = &health;
                scope.spawn(move || {
                    let mut random = Rng::with_seed(writer);
                    for _ in 0..STEPS {
                        let name = "contested";
                        match random.u64(..6) {
                            0 | 1 => drop(health.register(some_check(name, &mut random))),
                            2 => drop(health.replace(some_check(name, &mut random))),
                            3 => drop(health.unregister(name)),
                            4 => drop(health.disable(name)),
                            _ => drop(health.enable(name)),
                        }
                        assert!(health.report().checks.len() <= 1);
                    }
                });
            }
        });
    });

    let _ = health.unregister("contested");
    assert!(health.report().checks.is_empty());

    health
        .register(check_fn("contested", |_| async {}).critical())
        .unwrap();
    assert!(health.run_now("contested").await.unwrap().is_healthy());
    assert_eq!(health.report().status, NodeStatus::Healthy);

    let metrics = tokio::runtime::Handle::current().metrics();
    until_async("only the sweeper and the check are left", || {
        metrics.num_alive_tasks() == 2
    })
    .await;
}

//! Nodes with a thousand checks.

use std::future::pending;
use std::sync::Arc;

use health_core::{
    CheckExt, Health, NodeStatus, Outcome, Probe, Registration, blocking_fn, check_fn, model::Cause,
};
use tokio::time::sleep;

use crate::support::{Gate, Meter, check, metered, secs, until};

const MANY: usize = 1_000;

#[tokio::test(start_paused = true)]
async fn a_thousand_checks() {
    let health = Health::new();
    let begin = std::time::Instant::now();
    for i in 0..MANY {
        // In an order that is not the sorted one.
        let name = format!("check-{}", (i * 7919) % MANY);
        let check = check_fn(name, |_| async {}).interval(secs(10)).history(4);
        health.register(check).unwrap();
    }
    println!("registered {MANY} in {:?}", begin.elapsed());

    health.start().unwrap();
    sleep(secs(1)).await;
    let report = health.report();
    assert_eq!(report.checks.len(), MANY);
    assert!(report.checks.is_sorted_by(|a, b| a.name() < b.name()));
    assert_eq!(report.status, NodeStatus::Healthy);
    assert_eq!(*report.message, format!("all {MANY} checks healthy"));
    assert!(Arc::ptr_eq(&report, &health.report()));

    sleep(secs(60)).await;
    let report = health.report();
    assert!(report.checks.iter().all(|check| check.runs() >= 6));

    for i in 0..MANY {
        health.unregister(&format!("check-{i}")).unwrap();
    }
    assert!(health.report().checks.is_empty());
    assert_eq!(&*health.report().message, "no checks");
    println!("all in {:?}", begin.elapsed());
}

/// A check that hangs, panics, blocks its thread, or returns many details.
fn bad_check(i: usize, gate: &Gate, held: &Meter) -> Registration {
    let (gate, held) = (gate.clone(), held.clone());
    match i % 4 {
        0 => check_fn(format!("hangs-{i}"), |_| pending::<()>()),
        1 => check_fn(format!("panics-{i}"), |_| async {
            std::panic::resume_unwind(Box::new("no")) as bool
        }),
        2 => blocking_fn(format!("blocks-{i}"), move |_| {
            let _inside = held.start_run();
            gate.pass();
        }),
        _ => check_fn(format!("floods-{i}"), |_| async {
            (0..50).fold(Outcome::degraded("much"), |outcome, n| {
                outcome.detail(format!("key-{n}"), "x".repeat(100))
            })
        }),
    }
}

#[tokio::test(start_paused = true)]
async fn bad_checks_do_not_delay_the_others() {
    let metrics = tokio::runtime::Handle::current().metrics();
    let tasks = metrics.num_alive_tasks();
    let (health, gate, held) = (Health::new(), Gate::default(), Meter::default());
    let _end = gate.open_on_drop();

    let (mut good, mut bad) = (Vec::new(), Vec::new());
    for i in 0..MANY {
        if i % 3 == 0 {
            let faulty = bad_check(i / 3, &gate, &held);
            let faulty = faulty.interval(secs(20)).timeout(secs(5)).history(2);
            bad.push(faulty.spec().name().to_owned());
            health.register(faulty).unwrap();
        } else {
            let (name, meter) = (format!("good-{i}"), Meter::default());
            let check = metered(&name, &meter, || async {});
            health
                .register(check.interval(secs(10)).history(2))
                .unwrap();
            good.push((name, meter));
        }
    }

    health.start().unwrap();
    sleep(secs(65)).await;
    for (name, meter) in &good {
        meter.assert_cadence(name, secs(10), 4);
        assert!(check(&health, name).is_healthy(), "{name}");
    }

    let mut running = 0;
    for name in &bad {
        let state = check(&health, name);
        let expected = match name.split('-').next().unwrap() {
            "panics" => Cause::Panic,
            "floods" => Cause::Reported,
            _ => Cause::Timeout,
        };
        assert_eq!(state.cause(), expected, "{name}");
        assert!(state.runs() >= 3, "{name}: {}", state.runs());
        running += usize::from(state.reason().starts_with("still running"));
    }

    let blocks = bad.iter().filter(|name| name.starts_with("blocks")).count();
    assert_eq!(running, blocks);
    until("each blocked check has a thread", || held.runs() >= blocks);
    assert_eq!(held.runs(), blocks);
    assert_eq!(health.report().status, NodeStatus::Degraded);
    assert!(health.verdict(Probe::Ready).passing);

    health.stop().await;
    assert_eq!(metrics.num_alive_tasks(), tasks);
}

//! Checks that block a thread.

use std::panic::panic_any;
use std::sync::{Arc, Mutex};

use health_core::{CheckExt, CheckStatus, Health, Probe, blocking_fn, check_fn, model::Cause};
use tokio::task::JoinSet;

use crate::support::{
    Gate, Meter, check, ms, paused_runtime, secs, settle, until, until_async, until_settled,
};

fn cause(health: &Health, name: &str) -> Cause {
    check(health, name).cause()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn eight_blocked_checks_do_not_stall_two_workers() {
    let (health, gate) = (Health::new(), Gate::default());
    let _end = gate.open_on_drop();
    let meters: Vec<Meter> = (0..8).map(|_| Meter::default()).collect();
    for (i, meter) in meters.iter().enumerate() {
        let (meter, gate) = (meter.clone(), gate.clone());
        let stuck = blocking_fn(format!("stuck-{i}"), move |_| {
            let _inside = meter.start_run();
            gate.pass();
        });
        let stuck = stuck.interval(ms(20)).timeout(ms(50)).critical();
        health.register(stuck).unwrap();
    }
    health
        .register(check_fn("brisk", |_| async {}).interval(ms(20)))
        .unwrap();
    health.start().unwrap();
    let stuck = |i: usize| check(&health, &format!("stuck-{i}"));
    until_async("all eight are timed out, again and again", || {
        (0..8).all(|i| stuck(i).cause() == Cause::Timeout && stuck(i).runs() > 3)
    })
    .await;

    // Other tasks and checks run, and probes are answered.
    let mut others = JoinSet::new();
    for _ in 0..100 {
        others.spawn(async { tokio::task::yield_now().await });
    }
    assert_eq!(others.join_all().await.len(), 100);
    let runs = health.run_now("brisk").await.unwrap().runs();
    until_async("brisk goes on", || {
        check(&health, "brisk").runs() > runs + 3
    })
    .await;
    assert!(!health.verdict(Probe::Ready).passing);
    assert!(health.verdict(Probe::Live).passing);
    for (i, meter) in meters.iter().enumerate() {
        assert_eq!((meter.runs(), meter.most_at_once()), (1, 1));
        let reason = stuck(i).reason().into_owned();
        assert!(reason.starts_with("still running since"), "{reason}");
    }

    gate.open();
    until_async("all recover", || (0..8).all(|i| stuck(i).is_healthy())).await;
    for meter in &meters {
        assert_eq!(meter.most_at_once(), 1);
    }
    assert!(health.verdict(Probe::Ready).passing);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_in_a_blocking_check_is_reported() {
    struct Explosive;
    impl Drop for Explosive {
        fn drop(&mut self) {
            if !std::thread::panicking() {
                panic_any("again");
            }
        }
    }
    let health = Health::new();
    for check in [
        blocking_fn("text", |_| -> bool { panic!("boom") }),
        blocking_fn("number", |_| -> bool { panic_any(7) }),
        blocking_fn("explosive", |_| -> bool { panic_any(Explosive) }),
    ] {
        health.register(check.interval(ms(10))).unwrap();
    }
    health.start().unwrap();
    for name in ["text", "number", "explosive"] {
        until_async(name, || check(&health, name).runs() > 3).await;
        assert_eq!(cause(&health, name), Cause::Panic, "{name}");
    }
}

/// The task of the check is blocked and cannot report the timeout, so the sweeper does.
#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_check_that_blocks_in_poll_times_out() {
    let (health, gate, meter) = (Health::new(), Gate::default(), Meter::default());
    let _end = gate.open_on_drop();
    let (held, counted) = (gate.clone(), meter.clone());
    let blocking = check_fn("blocking", move |_| {
        let (gate, meter) = (held.clone(), counted.clone());
        async move {
            let _inside = meter.start_run();
            gate.pass();
        }
    });
    let mut events = health.subscribe();
    health
        .register(blocking.interval(ms(50)).timeout(ms(50)).critical())
        .unwrap();
    health.start().unwrap();
    until_async("it is timed out", || {
        cause(&health, "blocking") == Cause::Timeout
    })
    .await;
    let state = check(&health, "blocking");
    assert_eq!(state.status(), CheckStatus::Unhealthy);
    assert!(state.reason().contains("no result within"), "{state:?}");
    assert!(!health.verdict(Probe::Ready).passing);
    assert_eq!((meter.runs(), meter.inside()), (1, 1));

    gate.open();
    until_async("it recovers", || check(&health, "blocking").is_healthy()).await;
    assert_eq!(meter.most_at_once(), 1);
    while let Some(event) = events.next().await {
        if let health_core::EventKind::Probe { passing: true, .. } = event.kind {
            break;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_deadlock_fails_liveness_until_it_ends() {
    for down in [1, 3] {
        let health = Health::new();
        let meter = Meter::default();
        let mutex = Arc::new(Mutex::new(()));
        let (shared, counted) = (Arc::clone(&mutex), meter.clone());
        let lock = check_fn("lock", move |_| {
            let _inside = counted.start_run();
            drop(shared.lock());
            async {}
        });
        let lock = lock.interval(ms(20)).timeout(ms(20)).thresholds(down, 1);
        health.register(lock.live()).unwrap();
        health.start().unwrap();
        let is_alive = || health.verdict(Probe::Live).passing;
        until("it passes", || check(&health, "lock").is_healthy());

        let guard = mutex.lock().unwrap();
        // Twenty timeouts take longer than a result is valid.
        until("it keeps timing out", || {
            check(&health, "lock").consecutive_failures() >= 20
        });
        assert!(!is_alive());
        assert_eq!(meter.inside(), 1);

        drop(guard);
        until("it recovers", is_alive);
        assert_eq!(meter.most_at_once(), 1);
    }
}

/// The sweeper is blocked too, so each probe has the engine record the timeout.
#[test]
fn a_check_that_blocks_the_only_thread_keeps_failing_liveness() {
    let (health, gate, meter) = (Health::new(), Gate::default(), Meter::default());
    let (held, counted) = (gate.clone(), meter.clone());
    let stuck = check_fn("stuck", move |_| {
        let _inside = counted.start_run();
        held.pass();
        async {}
    });
    health.register(stuck.live().thresholds(3, 1)).unwrap();
    std::thread::scope(|scope| {
        let _end = gate.open_on_drop();
        scope.spawn(|| {
            paused_runtime().block_on(async {
                health.start().unwrap();
                while meter.runs() == 0 {
                    settle().await;
                }
            });
        });
        until("it blocks", || meter.inside() == 1);
        paused_runtime().block_on(async {
            for probe in 0..10 {
                tokio::time::advance(secs(30)).await;
                assert!(!health.verdict(Probe::Live).passing, "probe {probe}");
            }
        });
    });
}

/// Paused time does not wait for the blocked thread, so deadlines are exact.
#[tokio::test(start_paused = true)]
async fn further_runs_report_how_long_a_check_has_been_blocked() {
    let (health, gate, meter) = (Health::new(), Gate::default(), Meter::default());
    let _end = gate.open_on_drop();
    let (held, counted) = (gate.clone(), meter.clone());
    let stuck = blocking_fn("stuck", move |_| {
        let _inside = counted.start_run();
        held.pass();
    });
    health
        .register(stuck.interval(secs(10)).timeout(secs(5)))
        .unwrap();
    health.start().unwrap();
    for _ in 0..10 {
        tokio::task::yield_now().await;
    }
    until("its thread runs", || meter.inside() == 1);
    tokio::time::sleep(secs(5)).await;
    settle().await;
    assert_eq!(
        check(&health, "stuck").reason(),
        "still running since it started 5 s ago"
    );
    tokio::time::sleep(secs(60)).await;
    let state = check(&health, "stuck");
    assert!(state.reason().ends_with("60 s ago"), "{}", state.reason());
    assert_eq!((state.cause(), meter.runs()), (Cause::Timeout, 1));
    // Seven runs of the schedule, and three retries.
    assert_eq!(state.runs(), 10, "each further run reports at once");
}

/// A node with a critical check `db` whose first `lost` runs hang.
fn losing_replies(lost: usize, gate: &Gate, meter: &Meter) -> Health {
    let (gate, meter) = (gate.clone(), meter.clone());
    let db = blocking_fn("db", move |_| {
        let _inside = meter.start_run();
        if meter.runs() <= lost {
            gate.pass();
        }
    });

    let health = Health::new();
    health.register(db.critical().timeout(secs(30))).unwrap();
    health.start().unwrap();
    health
}

#[tokio::test(start_paused = true)]
async fn a_new_run_starts_a_minute_after_the_timeout_of_a_lost_one() {
    let (gate, meter) = (Gate::default(), Meter::default());
    let _end = gate.open_on_drop();
    let health = losing_replies(1, &gate, &meter);
    until_settled("the first run hangs", || meter.inside() == 1).await;

    tokio::time::sleep(secs(80)).await;
    assert_eq!((meter.runs(), cause(&health, "db")), (1, Cause::Timeout));

    tokio::time::sleep(secs(20)).await;
    until_settled("it recovers", || health.verdict(Probe::Ready).passing).await;
    assert_eq!(meter.most_at_once(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_dead_dependency_stays_unhealthy_and_occupies_four_threads() {
    let (gate, meter) = (Gate::default(), Meter::default());
    let _end = gate.open_on_drop();
    let health = losing_replies(usize::MAX, &gate, &meter);

    for _ in 0..60 {
        tokio::time::sleep(secs(60)).await;
        assert!(!health.verdict(Probe::Ready).passing);
    }
    until("four runs hang", || meter.inside() >= 4);
    assert_eq!((meter.runs(), cause(&health, "db")), (4, Cause::Timeout));

    gate.open();
    until("the runs end", || meter.inside() == 0);
    tokio::time::sleep(secs(10)).await;
    until_settled("it recovers", || health.verdict(Probe::Ready).passing).await;
}

//! Runs of checks: schedule, timeout, context, and `run_now`.

use std::future::pending;
use std::sync::{Arc, Mutex};

use health_core::{
    CheckContext, CheckExt, CheckStatus, Error, Health, NodeStatus, Outcome, Probe, Status,
    check_fn, model::Cause,
};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::support::{ManualCheck, Meter, check, metered, ms, secs, settle, start_run};

#[tokio::test(start_paused = true)]
async fn a_hung_check_times_out_and_its_runs_do_not_overlap() {
    let health = Health::new();
    let meter = Meter::default();
    let hung = metered("hung", &meter, pending::<()>);
    let (hung, timeout) = (hung.interval(ms(500)), secs(3));
    health.register(hung.timeout(timeout).critical()).unwrap();
    health.start().unwrap();

    sleep(ms(2995)).await;
    assert_eq!(check(&health, "hung").cause(), Cause::Pending);
    assert_eq!((meter.runs(), meter.inside()), (1, 1));

    sleep(ms(10)).await;
    let state = check(&health, "hung");
    assert_eq!(
        (state.status(), state.cause()),
        (CheckStatus::Unhealthy, Cause::Timeout)
    );
    assert_eq!((state.runs(), state.consecutive_failures()), (1, 1));
    assert!(state.latency().unwrap() >= timeout && state.latency().unwrap() < timeout + ms(5));
    assert_eq!(meter.inside(), 0, "the hung run is dropped");
    assert!(!health.verdict(Probe::Ready).passing);

    sleep(secs(120)).await;
    assert_eq!(meter.most_at_once(), 1);
    assert!((30..=40).contains(&meter.runs()), "{}", meter.runs());
    assert_eq!(
        check(&health, "hung").cause(),
        Cause::Timeout,
        "never stale"
    );
}

#[tokio::test(start_paused = true)]
async fn jitter_and_initial_delay() {
    let health = Health::new();
    let (late, jittered) = (Meter::default(), Meter::default());
    health
        .register(
            metered("late", &late, || async {})
                .interval(secs(1))
                .initial_delay(secs(30)),
        )
        .unwrap();
    health
        .register(
            metered("jittered", &jittered, || async {})
                .interval(secs(10))
                .jitter(secs(1)),
        )
        .unwrap();
    health.start().unwrap();
    sleep(ms(29_990)).await;
    assert_eq!(late.runs(), 0);
    assert!(
        !check(&health, "late").is_enabled() || check(&health, "late").cause() == Cause::Pending
    );
    sleep(secs(971)).await;
    late.assert_cadence("late", secs(1), 960);
    let gaps = jittered.gaps();
    assert!((98..=101).contains(&gaps.len()), "{}", gaps.len());
    assert!(gaps.iter().all(|gap| *gap > secs(9) && *gap < secs(11)));
}

#[tokio::test(start_paused = true)]
async fn the_context_has_the_deadline() {
    let health = Health::new();
    let left = Arc::new(Mutex::new(Vec::new()));
    let observed = Arc::clone(&left);
    let reader = check_fn("reader", move |cx: CheckContext| {
        let left = cx.deadline() - Instant::now().into_std();
        observed.lock().unwrap().push(left);
        async {}
    });
    health
        .register(reader.interval(secs(1)).timeout(secs(7)))
        .unwrap();
    health.start().unwrap();
    sleep(ms(2500)).await;
    let left = left.lock().unwrap();
    assert_eq!(left.len(), 3);
    assert!(left.iter().all(|left| *left <= secs(7) && *left > ms(6998)));
}

#[tokio::test(start_paused = true)]
async fn callers_of_run_now_share_one_run() {
    let health = Health::new();
    let meter = Meter::default();
    let body = || async {
        sleep(ms(100)).await;
        Status::Degraded
    };
    health
        .register(metered("db", &meter, body).interval(secs(3600)))
        .unwrap();
    health.start().unwrap();
    sleep(secs(10)).await;
    assert_eq!(meter.runs(), 1);
    let mut callers = JoinSet::new();
    for _ in 0..1000 {
        let health = health.clone();
        callers.spawn(async move { health.run_now("db").await.unwrap() });
    }
    while let Some(state) = callers.join_next().await {
        assert_eq!(state.unwrap().runs(), 2);
    }
    settle().await;
    assert_eq!((meter.runs(), meter.most_at_once()), (2, 1));
}

#[tokio::test(start_paused = true)]
async fn errors_of_run_now() {
    let health = Health::new();
    health
        .register(check_fn("off", |_| async {}).disabled())
        .unwrap();
    health
        .register(check_fn("hung", |_| pending::<()>()).timeout(secs(5)))
        .unwrap();
    let named = |error: fn(String) -> Error, name: &str| Err(error(name.to_owned()));
    let request = async |name: &str| health.run_now(name).await.map(|state| state.cause());
    assert_eq!(request("hung").await, named(Error::NotRunning, "hung"));
    health.start().unwrap();
    assert_eq!(
        request("unknown").await,
        named(Error::UnknownCheck, "unknown")
    );
    assert_eq!(request("off").await, named(Error::Disabled, "off"));
    let start = Instant::now();
    assert_eq!(request("hung").await, Ok(Cause::Timeout));
    assert!(start.elapsed() <= secs(6));

    // Unregistered, disabled or stopped while a caller waits.
    for end in ["unregister", "disable", "stop"] {
        health
            .register(check_fn("gone", |_| pending::<()>()).timeout(secs(50)))
            .unwrap();
        let (caller, mut waiting) = (health.clone(), JoinSet::new());
        waiting.spawn(async move { caller.run_now("gone").await.map(|state| state.cause()) });
        settle().await;
        let start = Instant::now();
        match end {
            "unregister" => health.unregister("gone").unwrap(),
            "disable" => health.disable("gone").unwrap(),
            _ => health.stop().await,
        }
        let answer = waiting.join_next().await.unwrap().unwrap();
        assert_eq!(answer, named(Error::NoResult, "gone"), "{end}");
        assert!(start.elapsed() <= secs(51), "{end}");
        let _ = health.unregister("gone");
    }
    assert_eq!(request("hung").await, named(Error::NotRunning, "hung"));
}

/// The first run after that does not wait for the schedule.
#[tokio::test(start_paused = true)]
async fn a_check_that_is_disabled_and_enabled_during_a_run_runs_again_at_once() {
    let health = Health::new();
    let meter = Meter::default();
    let body = || async {
        sleep(secs(5)).await;
        true
    };
    let slow = metered("slow", &meter, body)
        .interval(secs(600))
        .timeout(secs(10));
    health.register(slow.critical()).unwrap();
    health.start().unwrap();
    health.run_now("slow").await.unwrap();
    start_run(&health, "slow");
    sleep(secs(1)).await;
    health.disable("slow").unwrap();
    health.enable("slow").unwrap();
    assert_eq!(check(&health, "slow").cause(), Cause::Pending);
    sleep(ms(9100)).await;
    assert_eq!(meter.most_at_once(), 1);
    let state = check(&health, "slow");
    assert_eq!(state.status(), CheckStatus::Healthy);
    assert_eq!(
        state.runs(),
        2,
        "the result of the abandoned run is dropped"
    );
    assert_eq!(health.report().status, NodeStatus::Healthy);

    // `run_now` returns the result of the next run, not of the abandoned one.
    start_run(&health, "slow");
    sleep(secs(1)).await;
    health.disable("slow").unwrap();
    health.enable("slow").unwrap();
    let state = health.run_now("slow").await.unwrap();
    assert_eq!((state.runs(), state.status()), (3, CheckStatus::Healthy));
}

#[tokio::test(start_paused = true)]
async fn run_now_returns_the_latest_result() {
    let health = Health::new();
    let manual = ManualCheck::new(|| Outcome::unhealthy("down"));
    health
        .register(manual.check("db").interval(secs(3600)).critical())
        .unwrap();
    health.start().unwrap();
    for turn in 0..200 {
        let healthy = turn % 2 == 1;
        manual.set(move || healthy.into());
        let state = health.run_now("db").await.unwrap();
        assert_eq!(state.is_healthy(), healthy, "turn {turn}");
        assert_eq!(health.verdict(Probe::Ready).passing, healthy);
        assert_eq!(health.report().check("db").unwrap().is_healthy(), healthy);
    }
}

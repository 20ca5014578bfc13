//! How soon an outage counts, and what is shown until then.

use std::future::pending;

use health_core::{CheckExt, CheckStatus, EventKind, Health, Outcome, Probe, Registration, Status};
use tokio::time::{Instant, advance, sleep};

use crate::support::{ManualCheck, Meter, check, metered, ms, secs, settle};

/// A check with the thresholds of a database: down after 3 results, up after 2.
fn database(manual: &ManualCheck) -> Registration {
    manual.check("db").thresholds(3, 2).critical()
}

/// How long it takes until readiness is `passing`.
async fn until_ready(health: &Health, passing: bool) -> std::time::Duration {
    let begin = Instant::now();
    while health.verdict(Probe::Ready).passing != passing {
        assert!(begin.elapsed() < secs(600), "readiness does not change");
        sleep(ms(100)).await;
    }
    begin.elapsed()
}

/// How long it takes until `db` has its next result.
async fn until_next_run(health: &Health) -> std::time::Duration {
    let (begin, mut events) = (Instant::now(), health.subscribe());
    while !matches!(events.next().await.unwrap().kind, EventKind::Result { .. }) {}
    begin.elapsed()
}

#[tokio::test(start_paused = true)]
async fn an_outage_and_its_end_count_within_the_interval_and_five_seconds() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    health
        .register(database(&manual).interval(secs(30)))
        .unwrap();
    health.start().unwrap();
    settle().await;

    for after in [1, 17, 29] {
        advance(secs(after)).await;
        manual.set(|| Outcome::unhealthy("connection refused"));
        assert!(until_ready(&health, false).await <= secs(35));

        advance(secs(after)).await;
        manual.set(Outcome::healthy);
        assert!(until_ready(&health, true).await <= secs(35));
    }
}

#[tokio::test(start_paused = true)]
async fn the_latest_result_shows_while_a_threshold_holds_the_status() {
    let health = Health::new();
    let manual = ManualCheck::new(|| Outcome::healthy().with_message("db answers"));
    health
        .register(database(&manual).interval(secs(3_600)))
        .unwrap();
    health.start().unwrap();
    settle().await;
    assert_eq!(check(&health, "db").problem(), None);

    let refused = || Outcome::unhealthy("connection refused");
    let slow = || Outcome::degraded("slow");
    for (outcome, status, problem) in [
        (
            ManualCheck::new(refused),
            Status::Healthy,
            Some("failing 1 of 3: connection refused"),
        ),
        (
            ManualCheck::new(slow),
            Status::Healthy,
            Some("degraded 2 of 3: slow"),
        ),
        (ManualCheck::new(|| true.into()), Status::Healthy, None),
        (
            ManualCheck::new(|| false.into()),
            Status::Healthy,
            Some("failing 1 of 3: check failed"),
        ),
        (
            ManualCheck::new(|| false.into()),
            Status::Healthy,
            Some("failing 2 of 3: check failed"),
        ),
        (
            ManualCheck::new(refused),
            Status::Unhealthy,
            Some("connection refused"),
        ),
        (
            ManualCheck::new(|| true.into()),
            Status::Unhealthy,
            Some("recovering 1 of 2"),
        ),
        (ManualCheck::new(|| true.into()), Status::Healthy, None),
    ] {
        manual.set(move || outcome.next());
        advance(secs(1)).await;
        let state = health.run_now("db").await.unwrap();
        let expected = (CheckStatus::from(Some(status)), problem);
        let shown = state.problem();
        assert_eq!((state.status(), shown.as_deref()), expected);
        assert_eq!(state.at(), health.report().check("db").unwrap().at());

        let history = health.history("db").unwrap();
        let last = history.entries.back().unwrap();
        assert_eq!(*last.message, *state.message());
        assert_eq!(Some(last.at), state.at());
    }
}

/// How often a check runs in ten minutes. Its results are those of `results`, repeated.
async fn runs(
    results: &'static [Status],
    register: impl FnOnce(Registration) -> Registration,
) -> usize {
    let health = Health::new();
    let meter = Meter::default();
    let counted = meter.clone();
    let body = move || {
        let run = counted.runs() - 1;
        async move { Outcome::from(results[run % results.len()]) }
    };
    let registration = metered("it", &meter, body)
        .interval(secs(60))
        .thresholds(3, 2);

    health.register(register(registration)).unwrap();
    health.start().unwrap();
    sleep(secs(601)).await;
    meter.runs()
}

#[tokio::test(start_paused = true)]
async fn only_a_result_that_disagrees_is_confirmed_soon() {
    use Status::{Degraded as D, Healthy as H, Unhealthy as U};
    type Register = fn(Registration) -> Registration;
    let same: Register = |check| check;
    let regular = 11..=12;

    for (what, results, register, expected) in [
        ("healthy", &[H][..], same, regular.clone()),
        (
            // These retries take at most 31 s, so none of them can coincide with one of the 19
            // regular runs.
            "unhealthy from the first result on: five retries while it backs off",
            &[U],
            |check| check.interval(secs(32)),
            24..=24,
        ),
        (
            "the least interval holds for retries",
            &[U],
            |check| check.min_interval(secs(60)),
            regular.clone(),
        ),
        ("every second result fails", &[H, U], same, 20..=23),
        (
            "results swing around the status",
            &[D, U, D, H, U, H, U, H, U],
            same,
            11..=16,
        ),
        (
            "liveness has time to recover",
            &[H, U],
            |check| check.live(),
            regular.clone(),
        ),
        (
            "with an explicit interval",
            &[H, U],
            |check| check.live().confirm_interval(secs(5)),
            20..=23,
        ),
        (
            "the least interval holds",
            &[H, U],
            |check| check.min_interval(secs(60)),
            regular.clone(),
        ),
        (
            "as long as the interval",
            &[H, U],
            |check| check.confirm_interval(secs(60)),
            regular.clone(),
        ),
    ] {
        let runs = runs(results, register).await;
        assert!(expected.contains(&runs), "{what}: {runs} runs");
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_hangs_is_confirmed_at_its_timeout() {
    let health = Health::new();
    let meter = Meter::default();
    let counted = meter.clone();
    let hangs = move || {
        let first = counted.runs() == 1;
        async move {
            if !first {
                pending::<()>().await;
            }
        }
    };
    let db = metered("db", &meter, hangs)
        .interval(secs(30))
        .timeout(secs(10));
    health.register(db.thresholds(3, 2).critical()).unwrap();

    health.start().unwrap();
    settle().await;
    assert!(until_ready(&health, false).await <= secs(30 + 3 * 10 + 5));
}

#[tokio::test(start_paused = true)]
async fn evidence_lasts_while_a_result_is_confirmed() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    let db = database(&manual).interval(secs(30)).max_age(secs(31));
    health.register(db).unwrap();
    health.start().unwrap();
    settle().await;

    manual.set(|| false.into());
    let mut observed = vec![check(&health, "db").status()];
    for _ in 0..2_000 {
        sleep(ms(50)).await;
        let status = check(&health, "db").status();
        if observed.last() != Some(&status) {
            observed.push(status);
        }
    }
    assert_eq!(observed, [CheckStatus::Healthy, CheckStatus::Unhealthy]);
}

#[tokio::test(start_paused = true)]
async fn an_unhealthy_check_is_retried_with_backoff() {
    for (what, passes_at_first, down, pauses) in [
        ("it has passed", true, 1, &[1, 2, 4, 8, 16, 32, 60, 60][..]),
        ("it has never passed", false, 3, &[1, 2, 4, 8, 16, 32, 60]),
        ("two runs confirm the failure", true, 3, &[2, 2, 1, 2, 4]),
    ] {
        let health = Health::new();
        let manual = ManualCheck::new(move || passes_at_first.into());
        let db = database(&manual).thresholds(down, 2).interval(secs(3_600));
        health.register(db).unwrap();
        health.start().unwrap();
        until_next_run(&health).await;

        if passes_at_first {
            manual.set(|| false.into());
            until_next_run(&health).await;
        }

        for pause in pauses.iter().copied().map(secs) {
            let took = until_next_run(&health).await;
            let expected = pause * 3 / 4..=pause + ms(20);
            assert!(expected.contains(&took), "{what}: {took:?} for {pause:?}");
        }

        manual.set(Outcome::healthy);
        assert!(until_ready(&health, true).await <= secs(63), "{what}");
        assert!(until_next_run(&health).await > secs(3_000), "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn retries_continue_until_the_threshold_of_successes_is_reached() {
    let health = Health::new();
    let manual = ManualCheck::new(Outcome::healthy);
    // A liveness check has no confirmation interval.
    let db = database(&manual).live().thresholds(1, 3);
    health.register(db.interval(secs(3_600))).unwrap();
    health.start().unwrap();
    settle().await;

    // Each outage begins with the shortest pause.
    for _ in 0..2 {
        manual.set(|| false.into());
        until_next_run(&health).await;
        manual.set(Outcome::healthy);
        assert!(until_ready(&health, true).await <= ms(7_100));
    }
}

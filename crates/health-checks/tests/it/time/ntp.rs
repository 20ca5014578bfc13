//! The drift from several servers, some of which answer wrongly or not at all.

use std::sync::Arc;
use std::time::Duration;

use health_checks::time::NtpDriftCheck;
use health_core::{CheckExt, CheckState, CheckStatus, Registration};

use super::fake::{FakeNtpServer, Reply};
use crate::harness::{Monitored, alone, leak_runs, leaks_nothing, pass, result};
use crate::support::block_on;

/// Long enough for servers on loopback on a busy machine, and short enough for those that do not
/// answer.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Far more than a busy machine takes to answer.
const DEGRADED: Duration = Duration::from_secs(60);
const UNHEALTHY: Duration = Duration::from_mins(30);

fn drift(servers: &[FakeNtpServer]) -> Registration {
    NtpDriftCheck::new(servers.iter().map(|server| server.address.to_string()))
        .limits(DEGRADED, UNHEALTHY)
        .timeout(TIMEOUT)
}

fn start(answers: &[Reply]) -> Vec<FakeNtpServer> {
    answers
        .iter()
        .map(|answers| FakeNtpServer::start(*answers))
        .collect()
}

async fn run(answers: &[Reply]) -> Arc<CheckState> {
    result(drift(&start(answers))).await
}

fn number(state: &CheckState, key: &str) -> f64 {
    state.details().unwrap()[key].as_f64().unwrap()
}

#[tokio::test]
async fn the_median_of_the_drifts_counts() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    use Reply::{AfterStrays, Ahead};
    const HOURS: i64 = 7_200_000;
    const MINUTES: i64 = 300_000;

    for (answers, status, drift_ms) in [
        (&[Ahead(0)][..], Healthy, 0.0),
        (&[Ahead(0), Ahead(0), Ahead(0)], Healthy, 0.0),
        (
            &[Ahead(MINUTES), Ahead(MINUTES), Ahead(MINUTES)],
            Degraded,
            -300_000.0,
        ),
        (
            &[Ahead(-MINUTES), Ahead(-MINUTES), Ahead(-MINUTES)],
            Degraded,
            300_000.0,
        ),
        (
            &[Ahead(HOURS), Ahead(HOURS), Ahead(HOURS)],
            Unhealthy,
            -7_200_000.0,
        ),
        (&[Ahead(HOURS), Ahead(0), Ahead(0)], Healthy, 0.0),
        (&[Ahead(0), Ahead(-HOURS), Ahead(0)], Healthy, 0.0),
        (&[AfterStrays, AfterStrays], Healthy, 0.0),
    ] {
        let state = run(answers).await;
        let shown = format!("{answers:?}: {state:?}");
        assert_eq!(state.status(), status, "{shown}");
        assert!(
            (number(&state, "drift_ms") - drift_ms).abs() < 60_000.0,
            "{shown}"
        );
    }
}

#[tokio::test]
async fn a_single_wrong_clock_is_named() {
    let servers = start(&[Reply::Ahead(0), Reply::Ahead(7_200_000), Reply::Ahead(0)]);
    let state = result(drift(&servers)).await;
    let named = format!("; outvoted: {}", servers[1].address);
    assert!(state.message().ends_with(&named), "{state:?}");
    assert!((number(&state, "outvoted") - 1.0).abs() < 0.1);
}

#[tokio::test]
async fn an_invalid_answer_does_not_count_and_has_a_reason() {
    // All cases run at the same time, because some wait for a timeout.
    let mut cases = tokio::task::JoinSet::new();
    for (answers, reason) in [
        (Reply::Kiss(*b"DENY"), "denies access"),
        (Reply::Unsynchronized, "not synchronized"),
        (Reply::Silent, "no response in time"),
        (Reply::Garbage, "does not match the request"),
        (Reply::WrongOrigin, "does not match the request"),
        (Reply::FromElsewhere, "no response in time"),
        (Reply::Flood, "does not match the request"),
    ] {
        cases.spawn(async move {
            let state = run(&[answers, answers, Reply::Ahead(0)]).await;
            let shown = format!("{answers:?}: {state:?}");
            assert_eq!(state.status(), CheckStatus::Unhealthy, "{shown}");
            assert!(state.message().starts_with("1 of 3 NTP servers"), "{shown}");
            assert!(state.message().contains(reason), "{shown}");
        });

        cases.spawn(async move {
            // The other two servers are enough.
            let state = run(&[answers, Reply::Ahead(0), Reply::Ahead(0)]).await;
            assert_eq!(
                state.status(),
                CheckStatus::Healthy,
                "{answers:?}: {state:?}"
            );
            let failed = &state.details().unwrap()["failed"];
            assert!(failed[0].as_str().unwrap().contains(reason), "{failed}");
        });
    }

    while let Some(case) = cases.join_next().await {
        case.unwrap();
    }
}

#[tokio::test]
async fn unreachable_servers() {
    let address = format!("127.0.0.1:{}", crate::server::free_port());
    for (server, reason) in [
        (address.as_str(), "not reachable"),
        ("no-such-host.invalid", "its name cannot be resolved"),
    ] {
        let check: Registration = NtpDriftCheck::new([server]).into();
        let state = result(check).await;
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
        assert!(state.message().contains(reason), "{state:?}");
    }
}

#[tokio::test]
async fn a_name_is_resolved_and_its_addresses_are_tried() {
    // With IPv6 the name also stands for ::1, where no server answers.
    let server = FakeNtpServer::start(Reply::Ahead(0));
    let name = format!("localhost:{}", server.address.port());
    let check = NtpDriftCheck::new([name]).limits(DEGRADED, UNHEALTHY);
    let state = result(check).await;
    assert_eq!(state.status(), CheckStatus::Healthy, "{state:?}");
}

#[tokio::test]
async fn after_a_kiss_of_death_the_server_is_not_queried() {
    for (code, minutes) in [(*b"RATE", 60), (*b"DENY", 24 * 60)] {
        let servers = start(&[Reply::Kiss(code)]);
        let check = drift(&servers)
            .interval(Duration::from_hours(1000))
            .jitter(Duration::ZERO);
        let monitored = Monitored::start(check);
        monitored.run_now().await;

        for (after, requests) in [(minutes - 1, 1), (1, 2)] {
            pass(Duration::from_secs(after * 60)).await;
            let state = monitored.run_now().await;
            assert_eq!(servers[0].requests(), requests, "{state:?}");
            if requests == 1 {
                assert!(state.message().contains("not queried"), "{state:?}");
            }
        }
        monitored.stop().await;
    }
}

#[tokio::test]
async fn one_rate_limit_only_degrades_the_check() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    const RATE: Reply = Reply::Kiss(*b"RATE");
    const DENY: Reply = Reply::Kiss(*b"DENY");
    const RIGHT: Reply = Reply::Ahead(0);
    const WRONG: Reply = Reply::Ahead(7_200_000);

    for hours in [
        &[(RATE, Degraded), (RIGHT, Healthy), (RATE, Degraded)][..],
        &[(RATE, Degraded), (RATE, Unhealthy), (RIGHT, Healthy)],
        &[(RATE, Degraded), (DENY, Unhealthy)],
        &[(WRONG, Unhealthy), (RATE, Unhealthy)],
    ] {
        let replies = hours.iter().map(|(reply, _)| *reply);
        let servers = [FakeNtpServer::in_turn(replies.collect())];
        let check = drift(&servers).min_interval(Duration::from_hours(1000));
        let monitored = Monitored::start(check);

        for (reply, status) in hours {
            let mut state = monitored.run_now().await;
            assert_eq!(state.status(), *status, "{hours:?}: {state:?}");

            // The status lasts while the server is not queried.
            if let Reply::Kiss(_) = reply {
                state = monitored.run_now().await;
                assert_eq!(state.status(), *status, "{hours:?}: {state:?}");
            }
            pass(Duration::from_secs(3_600)).await;
        }
        monitored.stop().await;
    }

    for (replies, status) in [
        (&[RATE, RIGHT][..], Degraded),
        (&[RATE, RATE, RIGHT], Degraded),
        (&[RATE, RIGHT, RIGHT], Healthy),
        (&[RATE, WRONG], Unhealthy),
        (&[RATE, DENY, DENY], Unhealthy),
    ] {
        let state = run(replies).await;
        assert_eq!(state.status(), status, "{replies:?}: {state:?}");
        let failed = &state.details().unwrap()["failed"];
        assert!(failed[0].as_str().unwrap().contains("kiss code RATE"));
    }
}

#[test]
fn many_runs_leak_nothing() {
    alone("time::ntp::many_runs_leak_nothing", || {
        let servers = start(&[Reply::Ahead(0), Reply::AfterStrays, Reply::Ahead(0)]);
        block_on(leaks_nothing(drift(&servers)));
        assert_eq!(servers[0].requests(), usize::try_from(leak_runs()).unwrap());
    });
}

#[test]
fn defaults_can_be_overridden() {
    let registration: Registration = NtpDriftCheck::new(["a"]).into();
    let spec = registration.spec();
    assert_eq!(spec.name(), "ntp-drift");
    assert_eq!(spec.interval(), Duration::from_mins(5));
    assert_eq!(spec.timeout(), Duration::from_secs(5));
    assert_eq!(spec.jitter(), Duration::from_secs(30));

    let too_frequent = registration.interval(Duration::from_millis(1));
    assert_eq!(too_frequent.spec().interval(), Duration::from_secs(15));
}

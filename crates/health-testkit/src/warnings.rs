//! Tests that an early warning about a server only degrades a critical check while queries work.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use health_core::{CheckExt, CheckState, CheckStatus, Probe, Registration};

use crate::harness::{Monitored, WAIT_LIMIT, pass};
use crate::log::Log;

const MINUTE: Duration = Duration::from_mins(1);
/// The timeout of a run on a full pool. Three quarters of it must suffice for a login on a busy
/// machine.
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the service leaves its connections to the pings of a check.
const IDLE_TIME: Duration = Duration::from_millis(200);

/// Asserts what critical checks with a dedicated connection report after `reject_logins`. They are
/// degraded and quote the `refusal`. They become unhealthy after 30 minutes, or after
/// `end_connections`. A check that starts later is unhealthy at once.
///
/// The runtime must have one thread.
pub async fn rejected_logins_only_degrade(
    check: impl Fn() -> Registration,
    reject_logins: impl Future<Output = ()>,
    end_connections: impl Future<Output = ()>,
    refusal: &str,
) {
    let first = start_healthy(check()).await;
    let second = start_healthy(check()).await;
    reject_logins.await;
    start_until_unhealthy(&check, refusal).await;

    renew_until(&first, CheckStatus::Degraded, refusal).await;
    pass(27 * MINUTE).await;
    renew_until(&first, CheckStatus::Degraded, refusal).await;

    // This check sees its first rejection only now.
    renew_until(&second, CheckStatus::Degraded, refusal).await;
    pass(2 * MINUTE).await;
    renew_until(&first, CheckStatus::Unhealthy, refusal).await;
    renew_until(&second, CheckStatus::Degraded, refusal).await;

    end_connections.await;
    wait_for(&second, CheckStatus::Unhealthy, refusal).await;

    first.stop().await;
    second.stop().await;
}

/// Asserts that a lag source or an adapter with a dedicated connection keeps working after
/// `reject_logins`, logs the `refusal` once, and fails with it after 30 minutes.
///
/// The runtime must have one thread.
pub async fn works_while_logins_are_rejected(
    check: Registration,
    reject_logins: impl Future<Output = ()>,
    refusal: &str,
) {
    let log = Log::up_to(tracing::Level::WARN);
    let _capture = log.capture();
    let check = start_healthy(check).await;
    assert!(check.run_after_a_minute().await.is_healthy());
    assert_eq!(log.lines_with("still work"), [""; 0]);
    reject_logins.await;

    for minute in 1..=29 {
        let state = check.run_after_a_minute().await;
        assert!(state.is_healthy(), "minute {minute}: {state:?}");
    }
    assert_eq!(log.lines_with(refusal).len(), 1, "{}", log.text());

    pass(MINUTE).await;
    renew_until(&check, CheckStatus::Unhealthy, refusal).await;
    check.stop().await;
}

/// Asserts what critical checks on pools report after `reject_logins`, in runs that get no
/// connection because `take_connections` has taken them. They quote the `refusal`. They are
/// degraded if the connections were free in between, and otherwise unhealthy within two runs.
pub async fn pools_degrade_only_while_they_respond<T>(
    checks: impl IntoIterator<Item = Registration>,
    reject_logins: impl Future<Output = ()>,
    take_connections: impl AsyncFn() -> T,
    refusal: &str,
) {
    let start = |check: Registration| start_healthy(check.timeout(BUSY_TIMEOUT));
    let checks = join_all(checks.into_iter().map(start)).await;
    let run_all = async || join_all(checks.iter().map(Monitored::run_now)).await;
    reject_logins.await;

    // On a busy machine a login may time out, or a ping may come too late.
    let until_degraded = async || {
        let begin = Instant::now();
        loop {
            let connections = take_connections().await;
            let states = run_all().await;
            if states.iter().all(|state| {
                state.status() == CheckStatus::Degraded && state.message().contains(refusal)
            }) {
                return connections;
            }
            assert!(begin.elapsed() < WAIT_LIMIT, "{states:#?}");

            drop(connections);
            tokio::time::sleep(IDLE_TIME).await;
        }
    };

    let connections = until_degraded().await;
    run_all().await;
    let verdicts = checks.iter().map(async |check| {
        // On a busy machine a login may be too slow to see the refusal, which counts as load.
        let begin = Instant::now();
        let mut state = check.run_now().await;
        while !state.message().contains(refusal) && begin.elapsed() < WAIT_LIMIT {
            state = check.run_now().await;
        }
        state
    });
    for state in join_all(verdicts).await {
        assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
    }

    drop(connections);
    tokio::time::sleep(IDLE_TIME).await;
    until_degraded().await;
    assert!(checks.iter().all(|check| check.passes(Probe::Ready)));
    join_all(checks.into_iter().map(Monitored::stop)).await;
}

/// Takes all connections of a pool that cannot open another.
pub async fn take_all<C, E>(
    acquire: impl AsyncFn() -> Result<C, E>,
    size: impl Fn() -> usize,
) -> Vec<C> {
    let mut taken = Vec::new();
    while taken.len() < size() {
        taken.extend(acquire().await.ok());
    }
    taken
}

/// Asserts that after `fill` has used up a resource of the server, a critical check that is only
/// `watching` it is degraded. A check that is `limited` to 95 % is unhealthy. The messages of both
/// name the `resource`.
///
/// Returns the result of `fill`, which may hold the resource.
pub async fn a_full_server_only_degrades<T>(
    watching: impl Into<Registration>,
    limited: impl Into<Registration>,
    fill: impl Future<Output = T>,
    resource: &str,
) -> T {
    let watching = start_healthy(watching.into()).await;
    let limited = start_healthy(limited.into()).await;

    let filled = fill.await;
    wait_for(&limited, CheckStatus::Unhealthy, resource).await;
    wait_for(&watching, CheckStatus::Degraded, resource).await;

    watching.stop().await;
    limited.stop().await;
    filled
}

/// Starts a critical check with a long interval. A scheduled run would time out when the clock
/// jumps, and lose its connection.
fn start_critical(check: Registration) -> Monitored {
    let interval = Duration::from_hours(24);
    Monitored::start(check.critical().thresholds(1, 1).interval(interval))
}

async fn start_healthy(check: Registration) -> Monitored {
    let check = start_critical(check);
    check.run_until("a response", CheckState::is_healthy).await;
    check
}

/// Starts new checks until one is unhealthy with these words, because a server may apply a change a
/// moment later. Asserts that its node is unready.
async fn start_until_unhealthy(check: impl Fn() -> Registration, words: &str) {
    let begin = Instant::now();
    loop {
        let started = start_critical(check());
        let state = started.run_now().await;
        let is_ready = started.passes(Probe::Ready);
        started.stop().await;

        if state.status() == CheckStatus::Unhealthy && state.message().contains(words) {
            assert!(!is_ready);
            return;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "no {words:?}: {state:?}");
    }
}

/// Runs the check until it has this status and these words. Asserts that readiness follows.
async fn wait_for(check: &Monitored, status: CheckStatus, words: &str) {
    let is_expected =
        |state: &CheckState| state.status() == status && state.message().contains(words);
    check
        .run_until(&format!("{status:?}: {words}"), is_expected)
        .await;
    assert_eq!(check.passes(Probe::Ready), status != CheckStatus::Unhealthy);
}

/// Runs the check once a minute until it has this status and these words. Asserts that readiness
/// follows. On a busy machine a login may time out, so there are three attempts.
async fn renew_until(check: &Monitored, status: CheckStatus, words: &str) {
    let mut observed = Vec::new();
    for _ in 0..3 {
        let state = check.run_after_a_minute().await;
        if state.status() == status && state.message().contains(words) {
            assert_eq!(check.passes(Probe::Ready), status != CheckStatus::Unhealthy);
            return;
        }
        observed.push(state);
    }
    panic!("expected {status:?} with {words:?}: {observed:#?}");
}

//! Delays of the tokio runtime.

use std::sync::mpsc;
use std::time::Duration;

use health_checks::runtime::RuntimeStallCheck;
use health_core::CheckStatus;
use tokio::runtime::{Builder, Runtime};

use crate::harness::{Monitored, alone, leaks_nothing, until};

const MS: Duration = Duration::from_millis(1);

fn one_worker() -> Runtime {
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    runtime.unwrap()
}

fn stall(check: RuntimeStallCheck) -> RuntimeStallCheck {
    check.limits(200 * MS, 400 * MS).unwrap()
}

#[tokio::test]
async fn a_stall_of_another_runtime_is_reported_at_once() {
    let watched = one_worker();
    let check = stall(RuntimeStallCheck::of(watched.handle().clone()));
    let monitored = Monitored::start(check);
    let healthy = |state: &health_core::CheckState| state.status == CheckStatus::Healthy;
    monitored.run_until("an idle runtime", healthy).await;

    let (release, blocked) = mpsc::channel::<()>();
    watched.spawn(async move {
        let _ = blocked.recv();
    });
    let stalled = monitored
        .run_until("the stall", |state| state.status == CheckStatus::Unhealthy)
        .await;
    assert!(stalled.message.contains("ms late"), "{stalled:?}");
    drop(release);
    monitored.run_until("recovery", healthy).await;

    watched.shutdown_background();
    monitored
        .run_until("the end of the runtime", |state| {
            state.message.contains("has ended")
        })
        .await;
    monitored.stop().await;
}

#[tokio::test]
async fn a_stall_of_its_own_runtime_is_reported_afterwards() {
    let monitored = Monitored::start(stall(RuntimeStallCheck::new()));
    let at = std::time::Instant::now();
    monitored.run_now().await;
    // This blocks the runtime of the check.
    until("the stall", || at.elapsed() > 600 * MS);
    let state = monitored.run_now().await;
    assert_eq!(state.status, CheckStatus::Unhealthy, "{state:?}");
    let healthy = |state: &health_core::CheckState| state.status == CheckStatus::Healthy;
    monitored.run_until("recovery", healthy).await;
    monitored.stop().await;
}

#[tokio::main(flavor = "current_thread")]
async fn run_often() {
    let relaxed = RuntimeStallCheck::new().limits(60_000 * MS, 60_000 * MS);
    leaks_nothing(relaxed.unwrap()).await;
}

#[test]
fn checks_leak_nothing() {
    alone("runtime::checks_leak_nothing", run_often);
}

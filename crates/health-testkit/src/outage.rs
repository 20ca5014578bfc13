//! Tests that checks report an outage, and recover from it.

use std::fs::{File, rename};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use health_core::{CheckExt, CheckState, CheckStatus, Probe, Registration, model::Cause};

use crate::harness::{Monitored, WAIT_LIMIT, run_command};
use crate::proxy::Proxy;
use crate::server::Server;
use crate::warnings::BUSY_TIMEOUT;

/// The timeout of a run while the dependency hangs.
const HANG_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout of a run while the dependency is down. Only clients that wait for its return reach
/// it.
const KILL_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay of each response on a slow link.
const ROUND_TRIP: Duration = Duration::from_millis(250);

/// Asserts that critical checks on pools that `fill_pools` has just filled are degraded while the
/// server responds, also after `limit_connections` has made it refuse logins, and unhealthy while
/// it hangs and after it was killed.
pub async fn only_an_outage_fails_full_pools<T>(
    server: &mut Server,
    checks: impl IntoIterator<Item = Registration>,
    fill_pools: impl Future<Output = T>,
    limit_connections: impl Future<Output = ()>,
) {
    let checks = start_on_pools(checks).await;
    let _connections = fill_pools.await;
    all_become(&checks, CheckStatus::Degraded).await;
    server.suspend();
    all_become(&checks, CheckStatus::Unhealthy).await;
    server.resume();
    limit_connections.await;
    all_become(&checks, CheckStatus::Degraded).await;
    server.kill();
    all_become(&checks, CheckStatus::Unhealthy).await;
    join_all(checks.into_iter().map(Monitored::stop)).await;
}

/// Asserts that critical checks on pools that `fill_pools` has just filled are only degraded after
/// `reject_logins`, and that they quote the server's `refusal`. They recover on the old
/// connections.
pub async fn full_pools_survive_rejected_logins<T>(
    checks: impl IntoIterator<Item = Registration>,
    fill_pools: impl Future<Output = T>,
    reject_logins: impl Future<Output = ()>,
    refusal: &str,
) {
    let checks = start_on_pools(checks).await;
    let connections = fill_pools.await;
    reject_logins.await;
    for check in &checks {
        let state = check.run_until(refusal, |state| state.message().contains(refusal));
        let state = state.await;
        assert_eq!(state.status(), CheckStatus::Degraded, "{state:?}");
    }
    drop(connections);
    all_become(&checks, CheckStatus::Healthy).await;
    join_all(checks.into_iter().map(Monitored::stop)).await;
}

/// Asserts that the check which `connect` creates for a port passes on a slow link, although a run
/// has time for two queries, but not for a login too. When the link loses the data of the
/// connections that are open, the check fails, and recovers on a new one.
pub async fn recovers_on_a_slow_link(server: &Server, connect: impl Fn(u16) -> Registration) {
    let run = async |round_trips: f64| {
        let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
        proxy.delay_responses(ROUND_TRIP);
        let timeout = ROUND_TRIP.mul_f64(round_trips);
        let check = Monitored::start(connect(port).timeout(timeout).thresholds(1, 1));
        check.run_until("a login", CheckState::is_healthy).await;

        proxy.blackhole_existing();
        check.run_until("a hang", |state| !state.is_healthy()).await;
        check.run_until("a new login", CheckState::is_healthy).await;
        check.stop().await;
    };
    // The first run ends during the login, or during a query.
    join_all([2.8, 3.8, 4.8].map(run)).await;
}

/// Starts the checks as critical ones, and waits until their pools have served them.
async fn start_on_pools(checks: impl IntoIterator<Item = Registration>) -> Vec<Monitored> {
    let start = |check: Registration| {
        Monitored::start(check.critical().timeout(BUSY_TIMEOUT).thresholds(1, 1))
    };
    let checks: Vec<_> = checks.into_iter().map(start).collect();
    for check in &checks {
        check.run_until("a response", CheckState::is_healthy).await;
    }
    checks
}

async fn all_become(checks: &[Monitored], status: CheckStatus) {
    join_all(checks.iter().enumerate().map(async |(index, check)| {
        let what = format!("check {index} to be {status:?}");
        check
            .run_until(&what, |state| state.status() == status)
            .await;
        assert_eq!(
            check.passes(Probe::Ready),
            status != CheckStatus::Unhealthy,
            "{what}"
        );
        assert!(
            check.passes(Probe::Startup) && check.passes(Probe::Live),
            "{what}"
        );
    }))
    .await;
}

/// A server or a file that a test can make unavailable.
pub trait Dependency {
    /// Makes every access hang.
    fn suspend(&self);
    /// Undoes [`suspend`](Self::suspend).
    fn resume(&self);
    /// Makes every access fail.
    fn kill(&mut self);
    /// Undoes [`kill`](Self::kill).
    fn restart(&mut self);
}

impl Dependency for Server {
    fn suspend(&self) {
        Server::suspend(self);
    }

    fn resume(&self) {
        Server::resume(self);
    }

    fn kill(&mut self) {
        Server::kill(self);
    }

    fn restart(&mut self) {
        Server::restart(self);
    }
}

/// A file that a check opens for reading in each run.
pub(crate) struct CheckedFile {
    path: PathBuf,
    /// Where the file is during an outage.
    backup: PathBuf,
}

impl CheckedFile {
    pub(crate) fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            backup: path.with_extension("backup"),
        }
    }
}

impl Dependency for CheckedFile {
    /// Replaces the file by a named pipe. Opening a pipe for reading blocks until it has a writer.
    fn suspend(&self) {
        rename(&self.path, &self.backup).unwrap();
        run_command(Command::new("mkfifo").arg(&self.path));
    }

    fn resume(&self) {
        let _writer = File::options()
            .read(true)
            .write(true)
            .open(&self.path)
            .unwrap();
        rename(&self.backup, &self.path).unwrap();
    }

    fn kill(&mut self) {
        rename(&self.path, &self.backup).unwrap();
    }

    fn restart(&mut self) {
        rename(&self.backup, &self.path).unwrap();
    }
}

/// Suspends the dependency after a healthy run, and expects a timeout with `words` in its message.
///
/// On a busy machine the run may be cancelled before it reports the reason. Then this starts over.
pub async fn suspend_until_timeout(dependency: &impl Dependency, check: &Monitored, words: &str) {
    let begin = Instant::now();
    loop {
        check.run_until("an answer", CheckState::is_healthy).await;
        dependency.suspend();
        let state = check.run_now().await;
        assert_eq!(state.cause(), Cause::Timeout, "{state:?}");
        if state.message().contains(words) {
            return;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "no {words:?}: {state:?}");
        dependency.resume();
    }
}

/// Asserts that a check times out while the dependency hangs, and recovers afterwards.
pub async fn recovers_from_hang(dependency: &impl Dependency, check: Registration) {
    let check = Monitored::start(check.thresholds(1, 1).timeout(HANG_TIMEOUT));
    suspend_until_timeout(dependency, &check, "in time").await;
    dependency.resume();
    check.run_until("recovery", CheckState::is_healthy).await;
    check.stop().await;
}

/// Asserts that all checks fail while the dependency is down, and recover afterwards.
pub async fn recovers_from_kill(
    dependency: &mut impl Dependency,
    checks: impl IntoIterator<Item: Into<Registration>>,
) {
    let checks: Vec<_> = checks
        .into_iter()
        .map(|check| Monitored::start(check.into().thresholds(1, 1).timeout(KILL_TIMEOUT)))
        .collect();
    for check in &checks {
        check.run_until("an answer", CheckState::is_healthy).await;
    }
    dependency.kill();
    // The first run finds a broken connection, and the second tries to open a new one.
    for _ in 0..2 {
        for state in join_all(checks.iter().map(Monitored::run_now)).await {
            assert_eq!(state.status(), CheckStatus::Unhealthy, "{state:?}");
        }
    }
    dependency.restart();
    for check in checks {
        check.run_until("recovery", CheckState::is_healthy).await;
        check.stop().await;
    }
}

//! Distinguishes a busy pool from a stuck one. Both are full, but only a busy pool keeps serving
//! queries.
//!
//! A run gives up too early to see that, because the queue of a busy pool can be much longer than a
//! check's timeout. So a run that finds the pool full starts pings, which stay in the queue after
//! the run has ended. Under overload a ping times out as often as any request does, so several must
//! wait at once.
//!
//! | the pool is full, and | the error is |
//! |---|---|
//! | has never served the check | the timeout or the refusal, as observed |
//! | has served no run and no ping within the progress timeout | [`ErrorKind::PoolStuck`] |
//! | otherwise | [`ErrorKind::PoolBusy`], which only degrades the check |
//!
//! The queue of a pooler counts like that of a pool, also for a dedicated connection. A ping that
//! gave up after a run's timeout would never reach its front, so one ping waits there for the whole
//! progress timeout.
//!
//! A pool that cannot grow because the server rejects logins counts as full, during the grace
//! period. A rejection does not prove that the server works: a pooler rejects logins even while
//! its server is down. So the check also needs a response on one of the pool's connections:
//!
//! | the login is rejected, and | a run or a ping must have had a response |
//! |---|---|
//! | the pool has room for another connection | since the previous run began |
//! | the error has an unknown code | since the previous run began |
//! | the pool is at its size limit, and the error is known | within the progress timeout |
//!
//! A rejection may also hide a dropped database, so the pings then test the database too.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_core::integration::util::{catch_panic, lock};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::clock;
use crate::error::{ErrorKind, ServerError, Stage};
use crate::pool::{Finding, Pool, diagnose};
use crate::progress::Progress;
use crate::rejection::RejectedLogins;
use crate::validation::Validation;

/// The mean time between pings, unless the progress timeout is shorter than its default.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// At five times a pool's capacity, four of five pings time out. That this many do so in a row is
/// very unlikely.
const PINGS_PER_TIMEOUT: u32 = 60;
/// How many pings may wait at once.
const MAX_PINGS: usize = 64;
/// How often a ping looks for an idle connection, if the pool would otherwise log in for it. A
/// worker may release its connection only for an instant.
const IDLE_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A rejected login counts as an outage once this many runs have begun without a response.
const MAX_SILENT_RUNS: u32 = 2;

const QUEUED: &str = "accepts logins, but queries wait, as in the queue of a pooler";

/// Runs the queries of a check, and reports a full pool as busy only while the pool makes progress.
///
/// Dropping the monitor ends its pings.
pub struct PoolMonitor {
    pool: Option<Arc<dyn Pool>>,
    state: watch::Sender<State>,
    /// The task that runs [`send_pings`], from the first time that the pool is full.
    task: Mutex<Option<AbortOnDropHandle<()>>>,
}

#[derive(Debug, Default)]
struct State {
    progress: Progress,
    /// Set from a run that finds the pool full until a query gets a prompt response.
    full: Option<FullPool>,
    /// How many runs have begun since the last response.
    silent_runs: u32,
    rejections: RejectedLogins,
    /// Whether the pool's connections had lost their database when a ping last tested that.
    has_lost_database: bool,
}

/// What the runs have found since the pool became full.
#[derive(Clone, Copy, Debug)]
struct FullPool {
    /// When the latest run failed.
    failed_at: Instant,
    /// How long the run could wait for a response. A ping gets the same time once it has a
    /// connection.
    query_timeout: Duration,
    finding: Finding,
}

impl State {
    /// Returns the full pool if pings are due. They also end if the check is no longer run.
    fn due_ping(&self, now: Instant) -> Option<FullPool> {
        self.full
            .filter(|full| now.saturating_duration_since(full.failed_at) < self.progress.timeout)
    }

    fn is_queued(&self) -> bool {
        self.full
            .is_some_and(|full| full.finding == Finding::Queued)
    }

    fn ping_interval(&self) -> Duration {
        PING_INTERVAL.min(self.progress.timeout / PINGS_PER_TIMEOUT)
    }

    fn record_run(&mut self, now: Instant) {
        self.progress.record_query(now);
        self.silent_runs = self.silent_runs.saturating_add(1);
    }

    fn record_response(&mut self) {
        self.progress.record_response();
        self.silent_runs = 0;
    }

    fn record_ping(&mut self, latency: Duration) {
        self.record_response();
        if latency < self.ping_interval() {
            self.full = None;
        }
    }

    fn record_database(&mut self, ping: &Result<(), ServerError>) {
        match ping {
            Ok(()) => self.has_lost_database = false,
            Err(error) => self.has_lost_database |= error.is_lost_database(),
        }
    }

    /// Judges a `finding` by what earlier runs and pings have found.
    fn reclassify(&self, error: &ServerError, finding: Finding) -> Finding {
        match error.kind() {
            // `PgBouncer` counts each query that a run has abandoned in its queue as a client.
            ErrorKind::TooManyConnections if self.is_queued() => Finding::Queued,
            // A ping has had a response during the same run, so the login was only slow.
            ErrorKind::TimedOut(Stage::Connect) if !self.progress.is_waiting() => Finding::PoolFull,
            _ => finding,
        }
    }

    /// Whether a run should wait until its deadline for the response to a ping. A pool with room
    /// reports a rejected login at once, although its open connections may only be busy.
    fn awaits_ping(&self, error: &ServerError, finding: Finding) -> bool {
        finding == Finding::RejectedInPool
            && self.silent_runs >= MAX_SILENT_RUNS
            && !matches!(error.kind(), ErrorKind::Code(_))
    }

    /// Records that a run with this `query_timeout` has failed, and returns its error. The server's
    /// own text is kept.
    fn record_failure(
        &mut self,
        (error, finding): (ServerError, Finding),
        query_timeout: Duration,
        now: Instant,
    ) -> ServerError {
        let finding = self.reclassify(&error, finding);
        let is_excused = match finding {
            // An outage starts no pings, because they would fill an idle pool with logins that
            // hang. If the pool was already full, its pings continue, because only a ping that is
            // already in the queue sees the recovery in time.
            Finding::Outage => {
                self.full = self.full.map(|full| FullPool {
                    failed_at: now,
                    ..full
                });
                return error;
            }
            Finding::Queued => !self.progress.is_stuck(now),
            Finding::PoolFull => {
                self.rejections.reset();
                true
            }
            Finding::RejectedInPool | Finding::RejectedOutside => {
                let is_unknown = matches!(error.kind(), ErrorKind::Code(_));
                let needs_response = finding == Finding::RejectedInPool || is_unknown;
                let is_silent = needs_response && self.silent_runs >= MAX_SILENT_RUNS;
                self.rejections.record(&error, now) && !is_silent && !self.has_lost_database
            }
        };
        self.full = Some(FullPool {
            failed_at: now,
            query_timeout,
            finding,
        });

        if !is_excused || !self.progress.has_responded() {
            error
        } else if self.progress.is_stuck(now) {
            error.with_kind(ErrorKind::PoolStuck(self.progress.timeout))
        } else if finding == Finding::Queued {
            error.with_kind(ErrorKind::PoolBusy).described_as(QUEUED)
        } else {
            error.with_kind(ErrorKind::PoolBusy)
        }
    }
}

impl PoolMonitor {
    /// Creates a monitor of `pool`. Without a pool, it only recognizes the queue of a pooler.
    pub fn new(pool: Option<Arc<dyn Pool>>) -> Self {
        Self {
            pool,
            state: watch::Sender::default(),
            task: Mutex::default(),
        }
    }

    /// Sets how long a full pool may serve no query before it counts as stuck.
    pub fn set_progress_timeout(&mut self, timeout: Duration) {
        self.state
            .send_modify(|state| state.progress.timeout = timeout);
    }

    /// Validates the progress timeout.
    ///
    /// # Errors
    ///
    /// The timeout is zero.
    pub fn validate(&self) -> Validation {
        self.state.borrow().progress.validate()
    }

    /// Awaits the `queries` of a run, which end by `deadline`. Cancel safe.
    ///
    /// # Errors
    ///
    /// Returns the error of the queries, or that of a login outside of the pool if it explains
    /// more. For a full pool, see the table of the module.
    pub async fn run<T>(
        &self,
        deadline: Instant,
        queries: impl Future<Output = Result<T, ServerError>>,
    ) -> Result<T, ServerError> {
        let start = clock::now();
        self.state.send_modify(|state| state.record_run(start));
        let is_queued = self.state.borrow().is_queued();
        let result = match &self.pool {
            Some(pool) => diagnose(pool.as_ref(), deadline, is_queued, queries).await,
            // A dedicated connection is replaced after a timeout, so it needs no separate login.
            None => queries.await.map_err(|error| {
                let is_queued = error.is_queued();
                (
                    error,
                    if is_queued {
                        Finding::Queued
                    } else {
                        Finding::Outage
                    },
                )
            }),
        };
        let failure = match result {
            Ok(response) => {
                self.record_response();
                return Ok(response);
            }
            Err(failure) => failure,
        };

        if self.state.borrow().awaits_ping(&failure.0, failure.1) {
            let mut states = self.state.subscribe();
            let response = states.wait_for(|state| state.silent_runs == 0);
            // Without a response, the failure is judged as it is.
            let _ = timeout_at(deadline.into(), response).await;
        }

        let query_timeout = deadline.saturating_duration_since(start);
        let mut error = ServerError::new(ErrorKind::Other);
        self.state.send_modify(|state| {
            error = state.record_failure(failure, query_timeout, clock::now());
        });
        self.start_pings();
        Err(error)
    }

    /// Records that the pool has served a query of the check in time.
    pub fn record_response(&self) {
        self.state.send_modify(|state| {
            state.record_response();
            state.full = None;
            state.rejections.reset();
        });
    }

    #[allow(clippy::disallowed_methods, reason = "the handle aborts the task")]
    fn start_pings(&self) {
        let mut task = lock(&self.task);
        if let Some(pool) = &self.pool
            && task.is_none()
            && self.state.borrow().full.is_some()
        {
            let pings = send_pings(Arc::clone(pool), self.state.clone());
            *task = Some(AbortOnDropHandle::new(tokio::spawn(pings)));
        }
    }
}

impl fmt::Debug for PoolMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PoolMonitor").finish_non_exhaustive()
    }
}

/// Starts pings while they are due. Each ping is a task, because a future that is not polled would
/// block its slot of the pool.
async fn send_pings(pool: Arc<dyn Pool>, sender: watch::Sender<State>) {
    let mut receiver = sender.subscribe();
    let mut in_pool = JoinSet::new();
    let mut in_pooler = JoinSet::new();
    loop {
        let due = receiver.borrow_and_update().due_ping(clock::now());
        let Some(full) = due else {
            // The channel stays open, because this task has a sender.
            let _ = receiver.changed().await;
            continue;
        };
        // Such a pool would log in for a ping instead of queueing it. Each of those logins would
        // fail, and count towards the lockout of the account.
        if full.finding == Finding::RejectedInPool && !pool.has_idle_connection() {
            sleep(IDLE_POLL_INTERVAL).await;
            continue;
        }

        while in_pool.try_join_next().is_some() {}
        while in_pooler.try_join_next().is_some() {}
        let is_queued = full.finding == Finding::Queued;
        if is_queued && in_pooler.is_empty() {
            in_pooler.spawn(ping(Arc::clone(&pool), sender.clone(), full));
        } else if adds_ping(in_pool.len(), is_queued, pool.has_idle_connection()) {
            let finding = if is_queued {
                Finding::PoolFull
            } else {
                full.finding
            };
            let full = FullPool { finding, ..full };
            in_pool.spawn(ping(Arc::clone(&pool), sender.clone(), full));
        }
        // Without jitter, the pings could always miss the moments at which a periodic load frees
        // its connections.
        let interval = receiver.borrow().ping_interval();
        sleep(interval.mul_f64(0.5 + fastrand::f64())).await;
    }
}

/// Whether another ping joins those that are `waiting` in the pool.
fn adds_ping(waiting: usize, is_queued: bool, has_idle_connection: bool) -> bool {
    match waiting {
        // Behind a pooler's queue, as in an outage, only the pings of a full pool continue.
        0 => !is_queued,
        // A pool with an idle connection has no queue, and slow pings would use up its connections.
        _ => waiting < MAX_PINGS && !has_idle_connection,
    }
}

async fn ping(pool: Arc<dyn Pool>, state: watch::Sender<State>, full: FullPool) {
    let limit = state.borrow().progress.timeout;
    let query = async {
        match full.finding {
            // A longer time could overflow the deadline.
            Finding::Queued => pool.ping(limit.min(Duration::from_hours(24))).await,
            Finding::PoolFull | Finding::Outage => pool.ping(full.query_timeout).await,
            Finding::RejectedInPool | Finding::RejectedOutside => {
                let result = pool.ping_database(full.query_timeout).await;
                state.send_modify(|state| state.record_database(&result));
                result
            }
        }
    };

    // A pool may test or open a connection while the ping waits, and that can hang.
    let start = clock::now();
    let response = catch_panic(|| timeout(limit, query)).await;
    if let Ok(Ok(Ok(()))) = response {
        let latency = clock::now().saturating_duration_since(start);
        state.send_modify(|state| state.record_ping(latency));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use async_trait::async_trait;
    use health_core::integration::util::is_isolated;

    use super::*;
    use crate::error::within;
    use crate::separate_login::SeparateLogin;

    const RUN: Duration = Duration::from_secs(5);
    const MINUTE: Duration = Duration::from_secs(60);
    const FULL: ErrorKind = ErrorKind::TimedOut(Stage::Pool);

    /// A pool in whose queue each ping waits for `delay`.
    #[derive(Default)]
    struct Queue {
        delay: Mutex<Duration>,
        pings: AtomicUsize,
    }

    #[async_trait]
    impl Pool for Queue {
        fn has_connections(&self) -> bool {
            true
        }

        fn has_idle_connection(&self) -> bool {
            lock(&self.delay).is_zero()
        }

        async fn ping(&self, _: Duration) -> Result<(), ServerError> {
            self.pings.fetch_add(1, Relaxed);
            let delay = *lock(&self.delay);
            sleep(delay).await;
            Ok(())
        }

        fn login(&self) -> Option<SeparateLogin> {
            None
        }
    }

    fn monitor(delay: Duration) -> (PoolMonitor, Arc<Queue>) {
        let queue = Arc::new(Queue::default());
        *lock(&queue.delay) = delay;
        (PoolMonitor::new(Some(queue.clone())), queue)
    }

    /// Runs a query that fails with `error` at its deadline.
    async fn fail(monitor: &PoolMonitor, error: ErrorKind) -> ErrorKind {
        let query = async {
            sleep(RUN).await;
            Err::<(), _>(ServerError::new(error))
        };
        let result = monitor.run(clock::now() + RUN, query).await;
        result.unwrap_err().kind().clone()
    }

    async fn succeed(monitor: &PoolMonitor) {
        let result = monitor.run(clock::now() + RUN, async { Ok(()) }).await;
        result.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn a_pool_that_serves_nothing_is_stuck_after_a_minute() {
        let (monitor, _) = monitor(Duration::MAX);
        succeed(&monitor).await;
        for _ in 1..12 {
            assert_eq!(fail(&monitor, FULL).await, ErrorKind::PoolBusy);
        }
        assert_eq!(fail(&monitor, FULL).await, ErrorKind::PoolStuck(MINUTE));
        // Another kind of failure is no progress.
        assert_eq!(fail(&monitor, ErrorKind::Ended).await, ErrorKind::Ended);
        assert_eq!(fail(&monitor, FULL).await, ErrorKind::PoolStuck(MINUTE));
        succeed(&monitor).await;
        assert_eq!(fail(&monitor, FULL).await, ErrorKind::PoolBusy);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pool_is_busy_from_the_first_response_to_a_ping() {
        for (queue, progress_timeout, pause) in [(32, 60, 0), (32, 60, 90), (302, 600, 0)] {
            let (mut monitor, _) = monitor(Duration::from_secs(queue));
            monitor.set_progress_timeout(Duration::from_secs(progress_timeout));
            let start = clock::now();
            for _ in 0..300 {
                let found = fail(&monitor, FULL).await;
                let has_responded = clock::now() - start > RUN + Duration::from_secs(queue);
                let expected = if has_responded {
                    ErrorKind::PoolBusy
                } else {
                    FULL
                };
                assert_eq!(
                    found, expected,
                    "a queue of {queue} s, a pause of {pause} s"
                );
                sleep(Duration::from_secs(pause)).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_login_is_an_outage_only_while_no_ping_gets_a_response() {
        const SLOW_LOGIN: ErrorKind = ErrorKind::TimedOut(Stage::Connect);
        for (queue, expected) in [(2, ErrorKind::PoolBusy), (3600, SLOW_LOGIN)] {
            let (monitor, _) = monitor(Duration::from_secs(queue));
            succeed(&monitor).await;
            fail(&monitor, FULL).await;
            for _ in 0..3 {
                assert_eq!(fail(&monitor, SLOW_LOGIN).await, expected);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pool_that_cannot_grow_is_busy_for_30_minutes_while_it_responds() {
        const REJECTED: ErrorKind = ErrorKind::Credentials;
        for (queue, busy_runs, pings) in [(Duration::ZERO, 360, 360), (Duration::MAX, 1, 0)] {
            let (monitor, pool) = monitor(queue);
            for _ in 0..2 {
                succeed(&monitor).await;
                for _ in 0..busy_runs {
                    assert_eq!(fail(&monitor, REJECTED).await, ErrorKind::PoolBusy);
                }
                assert_eq!(fail(&monitor, REJECTED).await, REJECTED);
                assert_eq!(pool.pings.swap(0, Relaxed), pings);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_run_waits_for_a_connection_that_is_free_for_an_instant() {
        const REJECTED: ErrorKind = ErrorKind::Credentials;
        for (free_after, expected) in [(4, ErrorKind::PoolBusy), (6, REJECTED)] {
            let (monitor, pool) = monitor(Duration::MAX);
            let reject = async || {
                let query = async { Err::<(), _>(ServerError::new(REJECTED)) };
                let result = monitor.run(clock::now() + RUN, query).await;
                result.unwrap_err().kind().clone()
            };
            succeed(&monitor).await;
            assert_eq!(reject().await, ErrorKind::PoolBusy);

            let release = async {
                sleep(Duration::from_secs(free_after) + Duration::from_millis(3)).await;
                *lock(&pool.delay) = Duration::ZERO;
                sleep(Duration::from_millis(2)).await;
                *lock(&pool.delay) = Duration::MAX;
            };
            let (found, ()) = tokio::join!(reject(), release);
            assert_eq!(found, expected, "free after {free_after} s");
        }
    }

    #[test]
    fn only_a_known_rejection_beside_a_full_pool_needs_no_prompt_response() {
        use Finding::{RejectedInPool as OfPool, RejectedOutside as Outside};
        let unknown = ErrorKind::Code("XX000".into());
        for (kind, login, is_busy) in [
            (ErrorKind::Credentials, Outside, [true, true]),
            (ErrorKind::Credentials, OfPool, [true, false]),
            (unknown.clone(), Outside, [true, false]),
            (unknown, OfPool, [true, false]),
        ] {
            let now = clock::now();
            let mut state = State::default();
            state.record_response();

            let found = is_busy.map(|_| {
                state.record_run(now);
                let failure = (ServerError::new(kind.clone()), login);
                *state.record_failure(failure, RUN, now).kind() == ErrorKind::PoolBusy
            });
            assert_eq!(found, is_busy, "{kind:?} {login:?}");
        }
    }

    #[test]
    fn a_rejection_is_an_outage_while_the_pool_has_lost_its_database() {
        use ErrorKind::{DatabaseDenied, Ended, NoDatabase, PoolBusy};
        let now = clock::now();
        let mut state = State::default();
        state.record_response();

        for (ping, expected) in [
            (Err(Ended), PoolBusy),
            (Err(NoDatabase), DatabaseDenied),
            (Err(Ended), DatabaseDenied),
            (Ok(()), PoolBusy),
        ] {
            state.record_database(&ping.clone().map_err(ServerError::new));
            let error = ServerError::new(DatabaseDenied);
            let failure = (error, Finding::RejectedOutside);
            let error = state.record_failure(failure, RUN, now);
            assert_eq!(*error.kind(), expected, "{ping:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn pings_are_sent_only_while_the_pool_is_full() {
        let (monitor, queue) = monitor(Duration::MAX);
        let pings_in_an_hour = async || {
            sleep(60 * MINUTE).await;
            queue.pings.swap(0, Relaxed)
        };
        succeed(&monitor).await;
        assert_eq!(pings_in_an_hour().await, 0, "the pool is well");
        fail(&monitor, ErrorKind::Refused).await;
        assert_eq!(pings_in_an_hour().await, 0, "the server is down");
        fail(&monitor, FULL).await;
        let pings = pings_in_an_hour().await;
        assert!((40..=80).contains(&pings), "{pings} after the last run");
        fail(&monitor, FULL).await;
        succeed(&monitor).await;
        assert_eq!(pings_in_an_hour().await, 0, "a run has succeeded");
        *lock(&queue.delay) = Duration::ZERO;
        fail(&monitor, FULL).await;
        assert_eq!(pings_in_an_hour().await, 1, "the response was prompt");
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_pool_is_busy_again_as_soon_as_an_outage_ends() {
        for (queue, expected) in [
            (Duration::from_secs(2), ErrorKind::PoolBusy),
            (Duration::MAX, ErrorKind::PoolStuck(MINUTE)),
        ] {
            let (monitor, pool) = monitor(Duration::MAX);
            succeed(&monitor).await;
            fail(&monitor, FULL).await;
            for _ in 0..30 {
                fail(&monitor, ErrorKind::Refused).await;
            }
            *lock(&pool.delay) = queue;
            assert_eq!(fail(&monitor, FULL).await, expected);
        }
    }

    /// A pool behind a pooler, in whose queue each query waits for `delay`.
    struct Pooler(Queue);

    #[async_trait]
    impl Pool for Pooler {
        fn has_connections(&self) -> bool {
            true
        }

        fn has_idle_connection(&self) -> bool {
            true
        }

        async fn ping(&self, limit: Duration) -> Result<(), ServerError> {
            within(clock::now() + limit, Stage::Query, self.0.ping(limit)).await?
        }

        fn login(&self) -> Option<SeparateLogin> {
            Some(SeparateLogin::new(async { Ok(()) }, |()| {
                std::future::pending()
            }))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_ping_at_a_time_waits_in_a_pooler_for_the_whole_progress_timeout() {
        const QUERY: ErrorKind = ErrorKind::TimedOut(Stage::Query);
        for (queue, busy_runs, pings) in [(40, 36, 5), (90, 11, 3)] {
            let pool = Arc::new(Pooler(Queue::default()));
            *lock(&pool.0.delay) = Duration::from_secs(queue);
            let monitor = PoolMonitor::new(Some(pool.clone()));
            succeed(&monitor).await;

            for run in 0..36 {
                let is_busy = fail(&monitor, QUERY).await == ErrorKind::PoolBusy;
                assert_eq!(is_busy, run < busy_runs, "{queue} s, run {run}");
            }
            assert_eq!(pool.0.pings.load(Relaxed), pings, "{queue} s");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_pings_take_only_one_connection_of_a_pool_that_has_idle_ones() {
        let pool = Arc::new(Pooler(Queue::default()));
        *lock(&pool.0.delay) = Duration::from_secs(4);
        let monitor = PoolMonitor::new(Some(pool.clone()));
        monitor.state.send_modify(|state| {
            let failure = (ServerError::new(FULL), Finding::PoolFull);
            state.record_failure(failure, RUN, clock::now());
        });

        monitor.start_pings();
        sleep(Duration::from_secs(39)).await;
        assert!((7..=10).contains(&pool.0.pings.load(Relaxed)));
    }

    #[tokio::test(start_paused = true)]
    async fn the_pings_of_a_full_pool_continue_behind_the_queue_of_a_pooler() {
        let (monitor, pool) = monitor(Duration::from_secs(30));
        succeed(&monitor).await;
        fail(&monitor, FULL).await;
        sleep(RUN).await;

        let queued = (ServerError::new(FULL), Finding::Queued);
        monitor.state.send_modify(|state| {
            state.record_failure(queued, RUN, clock::now());
        });
        pool.pings.store(0, Relaxed);
        sleep(MINUTE / 2).await;
        assert!(pool.pings.load(Relaxed) >= 20);
    }

    #[tokio::test(start_paused = true)]
    async fn a_dedicated_connection_is_queued_once_the_query_after_a_login_times_out() {
        use ErrorKind::{PoolBusy, Refused, TimedOut, TooManyConnections as Limit};
        use Stage::{Connect, FirstQuery, Query};
        let monitor = PoolMonitor::new(None);
        let found = fail(&monitor, TimedOut(FirstQuery)).await;
        assert_eq!(found, TimedOut(FirstQuery), "it was never served");

        succeed(&monitor).await;
        for (error, expected) in [
            (Limit, Limit),
            (TimedOut(Query), TimedOut(Query)),
            (TimedOut(FirstQuery), PoolBusy),
            (Limit, PoolBusy),
            (TimedOut(Connect), TimedOut(Connect)),
            (Refused, Refused),
            (TimedOut(FirstQuery), PoolBusy),
        ] {
            assert_eq!(fail(&monitor, error.clone()).await, expected, "{error:?}");
        }

        sleep(MINUTE).await;
        let found = fail(&monitor, TimedOut(FirstQuery)).await;
        assert_eq!(found, TimedOut(FirstQuery));
    }

    /// A pool whose pings panic, but only where `on_panic` ignores that.
    struct BrokenLog;

    #[async_trait]
    impl Pool for BrokenLog {
        fn has_connections(&self) -> bool {
            true
        }

        fn has_idle_connection(&self) -> bool {
            false
        }

        async fn ping(&self, _: Duration) -> Result<(), ServerError> {
            assert!(!is_isolated(), "the log is broken");
            Ok(())
        }

        fn login(&self) -> Option<SeparateLogin> {
            None
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_panic_in_a_ping_counts_neither_for_on_panic_nor_as_a_response() {
        let monitor = PoolMonitor::new(Some(Arc::new(BrokenLog)));
        fail(&monitor, FULL).await;
        sleep(RUN).await;
        assert!(!monitor.state.borrow().progress.has_responded());
    }

    #[tokio::test(start_paused = true)]
    async fn pings_are_bounded_and_end_with_the_monitor() {
        let (mut monitor, queue) = monitor(Duration::MAX);
        monitor.set_progress_timeout(Duration::MAX);
        for _ in 0..100 {
            fail(&monitor, FULL).await;
        }
        assert_eq!(queue.pings.load(Relaxed), MAX_PINGS);
        drop(monitor);
        sleep(RUN).await;
        assert_eq!(Arc::strong_count(&queue), 1);
    }
}

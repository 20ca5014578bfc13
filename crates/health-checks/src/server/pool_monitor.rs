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

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_core::integration::{catch_panic, lock};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::error::{ErrorKind, ServerError, Stage};
use super::pool::{Failure, Pool, diagnose};
use super::progress::Progress;
use crate::clock;
use crate::validation::Validation;

/// The mean time between pings, unless the progress timeout is shorter than its default.
const PING_INTERVAL: Duration = Duration::from_secs(1);
/// At five times a pool's capacity, four of five pings time out. That this many do so in a row is
/// very unlikely.
const PINGS_PER_TIMEOUT: u32 = 60;
/// How many pings may wait at once.
const MAX_PINGS: usize = 64;

/// Runs the queries of a check, and reports a full pool as busy only while the pool makes progress.
///
/// Dropping the monitor ends its pings.
pub struct PoolMonitor {
    pool: Option<Arc<dyn Pool>>,
    state: watch::Sender<State>,
    /// The task that runs [`send_pings`], from the first time that the pool is full.
    task: Mutex<JoinSet<()>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    progress: Progress,
    /// Set from a run that finds the pool full until a query gets a prompt response.
    full: Option<FullPool>,
}

/// What the runs have found since the pool became full.
#[derive(Clone, Copy, Debug)]
struct FullPool {
    /// When the latest run failed.
    failed_at: Instant,
    /// How long the run could wait for a response. A ping gets the same time once it has a
    /// connection.
    query_timeout: Duration,
}

impl State {
    /// The time that a ping has for its query, if pings are due. They also end if the check is no
    /// longer run.
    fn due_ping(&self, now: Instant) -> Option<Duration> {
        let full = self.full?;
        let age = now.saturating_duration_since(full.failed_at);
        (age < self.progress.timeout).then_some(full.query_timeout)
    }

    fn ping_interval(&self) -> Duration {
        PING_INTERVAL.min(self.progress.timeout / PINGS_PER_TIMEOUT)
    }

    fn record_ping(&mut self, latency: Duration) {
        self.progress.record_response();
        if latency < self.ping_interval() {
            self.full = None;
        }
    }

    /// An outage starts no pings, because they would fill an idle pool with logins that hang. But a
    /// pool that was full before keeps them, because only a ping that is already in its queue sees
    /// the recovery in time.
    fn record_outage(&mut self, now: Instant) {
        if let Some(full) = &mut self.full {
            full.failed_at = now;
        }
    }

    /// Load can also slow a login down. That is no outage if a ping has had a response during the
    /// same run.
    fn reclassify(&self, failure: Failure) -> Failure {
        match failure {
            Failure::Other(error)
                if *error.kind() == ErrorKind::TimedOut(Stage::Connect)
                    && !self.progress.is_waiting() =>
            {
                Failure::PoolFull(error)
            }
            failure => failure,
        }
    }

    /// Converts the error of a run that found the pool full. The words of the server stay.
    fn judge(&self, error: ServerError, now: Instant) -> ServerError {
        if !self.progress.has_responded() {
            error
        } else if self.progress.is_stuck(now) {
            error.with_kind(ErrorKind::PoolStuck(self.progress.timeout))
        } else {
            error.with_kind(ErrorKind::PoolBusy)
        }
    }
}

impl PoolMonitor {
    /// Creates a monitor of `pool`. Without a pool, it only passes results on.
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
        let Some(pool) = &self.pool else {
            return queries.await;
        };
        let start = clock::instant();
        self.state
            .send_modify(|state| state.progress.record_query(start));
        let result = diagnose(pool.as_ref(), deadline, queries).await;
        match result.map_err(|failure| self.state.borrow().reclassify(failure)) {
            Ok(response) => {
                self.record_response();
                Ok(response)
            }
            Err(Failure::Other(error)) => {
                let now = clock::instant();
                self.state.send_modify(|state| state.record_outage(now));
                Err(error)
            }
            Err(Failure::PoolFull(error)) => {
                let now = clock::instant();
                let full = FullPool {
                    failed_at: now,
                    query_timeout: deadline.saturating_duration_since(start),
                };
                self.start_pings(pool, full);
                Err(self.state.borrow().judge(error, now))
            }
        }
    }

    /// Records that the pool has served a query of the check in time.
    pub fn record_response(&self) {
        self.state.send_modify(|state| {
            state.progress.record_response();
            state.full = None;
        });
    }

    fn start_pings(&self, pool: &Arc<dyn Pool>, full: FullPool) {
        self.state.send_modify(|state| state.full = Some(full));
        let mut task = lock(&self.task);
        if task.is_empty() {
            task.spawn(send_pings(Arc::clone(pool), self.state.clone()));
        }
    }
}

impl fmt::Debug for PoolMonitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PoolMonitor")
            .field("state", &*self.state.borrow())
            .finish_non_exhaustive()
    }
}

/// Starts pings while they are due. Each is a task, because a future that is not polled would block
/// its slot of the pool.
async fn send_pings(pool: Arc<dyn Pool>, sender: watch::Sender<State>) {
    let mut receiver = sender.subscribe();
    let mut pings = JoinSet::new();
    loop {
        let state = *receiver.borrow_and_update();
        let Some(query_timeout) = state.due_ping(clock::instant()) else {
            // The channel stays open, because this task has a sender.
            let _ = receiver.changed().await;
            continue;
        };
        while pings.try_join_next().is_some() {}
        if pings.len() < MAX_PINGS {
            pings.spawn(ping(Arc::clone(&pool), sender.clone(), query_timeout));
        }
        // Without jitter, the pings could always miss the moments at which a periodic load frees
        // its connections.
        sleep(state.ping_interval().mul_f64(0.5 + fastrand::f64())).await;
    }
}

async fn ping(pool: Arc<dyn Pool>, state: watch::Sender<State>, query_timeout: Duration) {
    // A pool may test or open a connection while the ping waits, and that can hang.
    let limit = state.borrow().progress.timeout;
    let start = clock::instant();
    let response = catch_panic(|| timeout(limit, pool.ping(query_timeout))).await;
    if let Ok(Ok(Ok(()))) = response {
        let latency = clock::instant().saturating_duration_since(start);
        state.send_modify(|state| state.record_ping(latency));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use async_trait::async_trait;
    use health_core::integration::is_isolated;

    use super::super::pool::Login;
    use super::*;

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

        async fn ping(&self, _: Duration) -> Result<(), ServerError> {
            self.pings.fetch_add(1, Relaxed);
            let delay = *lock(&self.delay);
            sleep(delay).await;
            Ok(())
        }

        fn login(&self) -> Option<Login> {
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
        let result = monitor.run(clock::instant() + RUN, query).await;
        result.unwrap_err().kind().clone()
    }

    async fn succeed(monitor: &PoolMonitor) {
        let result = monitor.run(clock::instant() + RUN, async { Ok(()) }).await;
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
            let start = clock::instant();
            for _ in 0..300 {
                let found = fail(&monitor, FULL).await;
                let has_responded = clock::instant() - start > RUN + Duration::from_secs(queue);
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

    /// A pool whose pings panic, but only where `on_panic` ignores that.
    struct BrokenLog;

    #[async_trait]
    impl Pool for BrokenLog {
        fn has_connections(&self) -> bool {
            true
        }

        async fn ping(&self, _: Duration) -> Result<(), ServerError> {
            assert!(!is_isolated(), "the log is broken");
            Ok(())
        }

        fn login(&self) -> Option<Login> {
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

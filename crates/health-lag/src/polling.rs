//! Polls a source, and pushes what it returns into a monitor.

mod followers;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use health_core::integration::catch_panic;
use health_core::model::Cause;
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep_until, timeout};

use self::followers::PolledFollowers;
use crate::clock;
use crate::follower::RegisterFollowerError;
use crate::monitor::{LagMonitor, NoRuntime};
use crate::source::{FollowerReading, LagSource, LeaderReading, Readings, SourceError};

/// The longest interval and timeout.
const MAX_DURATION: Duration = Duration::from_hours(24);
/// The shortest time between two lines in the log about one source.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

impl LagMonitor {
    /// Polls a source for the followers of a leader.
    ///
    /// A follower is registered when the source names it for the first time. It is unregistered once the
    /// source has not named it for an hour, or at once if the source reports a
    /// [complete](Readings::complete) list. While polls fail, the followers have no data, and their
    /// status shows the reason. In names, characters that the monitor does not allow become `_`.
    ///
    /// ```
    /// # use async_trait::async_trait;
    /// # use health_lag::{FollowerReading, LagSource, Readings, Sample, SourceError};
    /// # struct Queue;
    /// # #[async_trait]
    /// # impl LagSource for Queue {
    /// #     async fn poll(&self) -> Result<Readings, SourceError> {
    /// #         Ok(Readings::new().follower(FollowerReading::new("worker", Ok(Sample::new(7, 7)))))
    /// #     }
    /// # }
    /// use health_lag::LagMonitor;
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build()?.block_on(async {
    /// let monitor = LagMonitor::new();
    /// let polling = monitor.poll("queue", Queue).expect("worker").start()?;
    /// polling.watch().next().await;
    /// assert_eq!(monitor.get("worker").and_then(|it| it.status()).unwrap().explain(), "caught up");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn poll(&self, leader: impl AsRef<str>, source: impl LagSource) -> Poller {
        Poller {
            followers: PolledFollowers::new(self.clone(), leader.as_ref()),
            expected: Vec::new(),
            source: Arc::new(source),
            interval: Duration::from_secs(1),
            timeout: Duration::from_secs(5),
            max_backoff: Duration::from_secs(10),
        }
    }
}

/// Sets up the polling of a source. By default it is polled every second, each poll may take 5 s, and
/// after failures in a row the interval doubles up to 10 s.
#[must_use = "a poller does nothing until it is started"]
pub struct Poller {
    followers: PolledFollowers,
    expected: Vec<String>,
    source: Arc<dyn LagSource>,
    interval: Duration,
    timeout: Duration,
    max_backoff: Duration,
}

impl Poller {
    /// Adds a required follower. It has no data while the source does not name it, and stays
    /// registered.
    pub fn expect(mut self, follower: impl Into<String>) -> Self {
        self.expected.push(follower.into());
        self
    }

    /// A prefix for the name of each follower, to distinguish the followers of several sources.
    pub fn prefix(mut self, prefix: impl Into<String>) -> Self {
        self.followers.prefix = prefix.into();
        self
    }

    /// The time from the start of a poll to that of the next.
    pub fn interval(mut self, interval: Duration) -> Self {
        self.interval = interval;
        self
    }

    /// How long a poll may take.
    pub fn timeout(mut self, limit: Duration) -> Self {
        self.timeout = limit;
        self
    }

    /// The longest pause after a failed poll.
    pub fn max_backoff(mut self, pause: Duration) -> Self {
        self.max_backoff = pause;
        self
    }

    /// Starts polling, until the returned handle is dropped. Starts the
    /// [task of the monitor](LagMonitor::start) too.
    ///
    /// # Errors
    ///
    /// The interval or the timeout is zero or longer than a day, an expected follower cannot be
    /// registered, or there is no tokio runtime.
    pub fn start(mut self) -> Result<Polling, PollError> {
        for (what, time) in [("interval", self.interval), ("timeout", self.timeout)] {
            if time.is_zero() || time > MAX_DURATION {
                return Err(PollError::Time(what, time));
            }
        }
        self.followers.monitor.start()?;
        for name in std::mem::take(&mut self.expected) {
            self.followers.expect(name, clock::instant())?;
        }
        let (publish, state) = watch::channel(Arc::default());
        let runtime = tokio::runtime::Handle::try_current().map_err(|_| NoRuntime)?;
        let task = runtime.spawn(self.run(publish));
        Ok(Polling { task, state })
    }

    async fn run(mut self, publish: watch::Sender<Arc<PollState>>) {
        let mut state = PollState::default();
        let mut log = FailureLog::default();
        let mut running = JoinSet::new();
        let mut failures = 0_u32;
        loop {
            let begin = clock::instant();
            let result = poll(&mut running, &self.source, self.timeout).await;
            let end = clock::instant();
            state.polls += 1;
            let next = match result {
                Ok(readings) => {
                    failures = 0;
                    state.error = None;
                    state.leader = readings.leader.or(state.leader);
                    state.followers = self.followers.update(readings, end);
                    (begin + self.interval).max(end)
                }
                Err(error) => {
                    failures = failures.saturating_add(1);
                    state.failed += 1;
                    let error = error.redacted();
                    state.followers = self.followers.fail(&error);
                    state.error = Some(error);
                    end + self.backoff(failures)
                }
            };
            log.write(self.followers.leader(), state.error.as_ref(), end);
            publish.send_replace(Arc::new(state.clone()));
            sleep_until(next.into()).await;
        }
    }

    /// The pause after this many failures in a row.
    fn backoff(&self, failures: u32) -> Duration {
        let doubled = 1 << failures.saturating_sub(1).min(20);
        let longest = self.max_backoff.max(self.interval);
        self.interval.saturating_mul(doubled).min(longest)
    }
}

type PollResult = Result<Readings, SourceError>;

/// Polls once, in a task of its own: a poll that blocks its thread is abandoned too. No poll begins
/// before the previous one has ended.
async fn poll(
    running: &mut JoinSet<Result<PollResult, String>>,
    source: &Arc<dyn LagSource>,
    limit: Duration,
) -> PollResult {
    if !running.is_empty() {
        let ended = timeout(limit, running.join_next()).await;
        ended.map_err(|_| {
            let message = "an earlier poll still blocks its thread; see what it waits for";
            SourceError::with_cause(message, Cause::Timeout)
        })?;
    }
    let source = Arc::clone(source);
    running.spawn(async move { catch_panic(|| source.poll()).await });
    match timeout(limit, running.join_next()).await {
        Ok(Some(Ok(Ok(result)))) => result,
        Ok(Some(Ok(Err(panic)))) => {
            let message = format!("panicked: {panic}");
            Err(SourceError::with_cause(message, Cause::Panic))
        }
        Ok(_) => Err(SourceError::new("the runtime ended the poll")),
        Err(_) => {
            running.abort_all();
            let message =
                format!("gave no answer within {limit:?}; check whether it hangs or is overloaded");
            Err(SourceError::with_cause(message, Cause::Timeout))
        }
    }
}

/// Writes to the log when a source fails, fails differently, or answers again.
#[derive(Debug, Default)]
struct FailureLog {
    /// The failure that was written last; `None` if the source answered.
    failure: Option<String>,
    at: Option<Instant>,
}

impl FailureLog {
    fn write(&mut self, leader: &str, error: Option<&SourceError>, now: Instant) {
        let failure = error.map(SourceError::message);
        let is_recent = self.at.is_some_and(|at| now < at + LOG_INTERVAL);
        if failure == self.failure.as_deref() || is_recent {
            return;
        }
        if let Some(error) = error {
            let private = error.error().map(ToString::to_string);
            let private =
                private.map(|it| crate::source::redact(&it, health_core::integration::MAX_MESSAGE));
            tracing::warn!(%leader, error = private, "the replication lag is not known: {error}");
        } else {
            tracing::info!(%leader, "the replication lag is known again");
        }
        self.failure = failure.map(str::to_owned);
        self.at = Some(now);
    }
}

/// Why polling cannot start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PollError {
    /// The interval or the timeout is out of range.
    #[error("the {0} is {1:?}; it must be more than zero and at most a day")]
    Time(&'static str, Duration),
    /// An expected follower cannot be registered.
    #[error(transparent)]
    Register(#[from] RegisterFollowerError),
    /// There is no tokio runtime.
    #[error(transparent)]
    NoRuntime(#[from] NoRuntime),
}

/// The results of the polls of a source.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PollState {
    /// The number of polls.
    pub polls: u64,
    /// The number of polls that failed.
    pub failed: u64,
    /// Why the last poll failed.
    pub error: Option<SourceError>,
    /// The position of the leader when it was last read.
    pub leader: Option<LeaderReading>,
    /// The last reading of each follower, by the name that the source uses.
    pub followers: BTreeMap<String, FollowerReading>,
}

/// Polls a source until it is dropped.
#[derive(Debug)]
#[must_use = "polling ends when this is dropped"]
pub struct Polling {
    task: JoinHandle<()>,
    state: watch::Receiver<Arc<PollState>>,
}

impl Polling {
    /// The result of the last poll.
    pub fn state(&self) -> Arc<PollState> {
        self.state.borrow().clone()
    }

    /// Subscribes to the results of polls.
    pub fn watch(&self) -> PollWatch {
        PollWatch(self.state.clone())
    }

    /// Ends polling: nothing is pushed after this returns.
    pub async fn stop(mut self) {
        self.task.abort();
        let _ = (&mut self.task).await;
    }
}

impl Drop for Polling {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Waits for the results of polls.
#[derive(Clone, Debug)]
pub struct PollWatch(watch::Receiver<Arc<PollState>>);

impl PollWatch {
    /// The result of the next poll, or of the last one if several have ended since the previous call;
    /// `None` once polling has ended. Cancel safe.
    pub async fn next(&mut self) -> Option<Arc<PollState>> {
        self.0.changed().await.ok()?;
        Some(self.0.borrow_and_update().clone())
    }
}

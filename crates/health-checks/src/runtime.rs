//! Measures how late the tokio runtime runs its tasks.
//!
//! Other numbers of the runtime need no check of their own, see [`gauge`](crate::gauge()):
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")] async fn main() {
//! let metrics = tokio::runtime::Handle::current().metrics();
//! let tasks = health_checks::gauge("tasks", move || metrics.num_alive_tasks()).at_most(100_000);
//! # }
//! ```
//!
//! A gauge can also watch a loop. If the loop has not run for 20 s, liveness fails, and the node is
//! restarted:
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use std::time::{Duration, Instant};
//! use health_checks::gauge;
//!
//! let beat = Arc::new(Mutex::new(Instant::now()));
//! let last = beat.clone();
//! let check = gauge("ingest-silence", move || last.lock().unwrap().elapsed())
//!     .at_most(Duration::from_secs(20))
//!     .live();
//!
//! // In the loop:
//! *beat.lock().unwrap() = Instant::now();
//! ```

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use health_core::{Check, CheckContext, Outcome, Registration};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;

use crate::clock;
use crate::invalid::InvalidCheck;
use crate::limits::StatusLimits;

const NAME: &str = "runtime-stall";
/// How often the task wakes up. Stalls may be underestimated by this much.
const TICK: Duration = Duration::from_millis(250);
/// In milliseconds.
const LIMITS: StatusLimits = StatusLimits::rising(250.0, 3_000.0);
const MAX_LIMIT: f64 = 3_600_000.0;

/// Watches how late a tokio runtime runs a task that is due. Code that blocks its threads delays
/// all its tasks.
///
/// A task on the runtime wakes up every 250 ms, or more often if the limits are lower. Each run of
/// the check reports the longest delay since the run before. If the runtime has several threads,
/// one that blocks may not show.
///
/// [`new`](Self::new) watches the runtime that the check runs on, and reports a stall only when it
/// is over. During the stall the last result expires. [`of`](Self::of) watches another runtime, and
/// reports a stall at once.
///
/// Degraded from 250 ms, unhealthy from 3 s. Registered as `runtime-stall`, every 15 s, with a
/// timeout of 10 s. Its detail is `max_delay_ms`.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_checks::runtime::RuntimeStallCheck;
///
/// let check = RuntimeStallCheck::new()
///     .limits(Duration::from_millis(100), Duration::from_secs(1))?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct RuntimeStallCheck {
    runtime: Option<Handle>,
    tick: Duration,
    limits: StatusLimits,
}

impl Default for RuntimeStallCheck {
    fn default() -> Self {
        Self {
            runtime: None,
            tick: TICK,
            limits: LIMITS,
        }
    }
}

impl RuntimeStallCheck {
    /// Watches the runtime that the check runs on.
    pub fn new() -> Self {
        Self::default()
    }

    /// Watches `runtime`, whose timers must be enabled.
    pub fn of(runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..Self::default()
        }
    }

    /// Degraded and unhealthy from these delays, instead of 250 ms and 3 s. At least 1 ms.
    ///
    /// # Errors
    ///
    /// Fails unless 1 ms ≤ `degraded` ≤ `unhealthy` ≤ 1 h.
    pub fn limits(mut self, degraded: Duration, unhealthy: Duration) -> Result<Self, InvalidCheck> {
        let (first, second) = (milliseconds(degraded), milliseconds(unhealthy));
        self.limits = self.limits.set(NAME, first, second, 1.0..=MAX_LIMIT)?;
        self.tick = (degraded / 4).min(TICK);
        Ok(self)
    }

    fn outcome(&self, delay: Duration) -> Outcome {
        let delay = milliseconds(delay);
        let (status, limit) = self.limits.judge(delay);
        let delay = delay.floor();
        let message = format!("tasks run up to {delay} ms late, limit {limit} ms");
        Outcome::new(status, message).detail("max_delay_ms", delay)
    }
}

impl From<RuntimeStallCheck> for Registration {
    fn from(check: RuntimeStallCheck) -> Self {
        let run = StallRunner {
            check,
            ticker: Mutex::new(None),
        };
        Registration::new(NAME, run)
            .description("how late the runtime runs its tasks")
            .interval(Duration::from_secs(15))
            .timeout(Duration::from_secs(10))
    }
}

health_core::registration_options!(RuntimeStallCheck);

fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

struct StallRunner {
    check: RuntimeStallCheck,
    ticker: Mutex<Option<Ticker>>,
}

impl StallRunner {
    /// The longest delay since the last call; `None` if this call started the ticker, or if the runtime has
    /// ended.
    fn delay(&self) -> Option<Duration> {
        let mut ticker = self.ticker.lock().unwrap_or_else(PoisonError::into_inner);
        match ticker.as_ref() {
            Some(ticker) if !ticker.task.is_finished() => {
                return Some(ticker.delays().take(clock::instant()));
            }
            Some(_) if self.check.runtime.is_some() => return None,
            // A node that is started again may be on another runtime.
            _ => {}
        }
        let runtime = self.check.runtime.clone();
        let runtime = runtime.unwrap_or_else(Handle::current);
        *ticker = Some(Ticker::start(&runtime, self.check.tick));
        None
    }
}

#[async_trait]
impl Check for StallRunner {
    async fn check(&self, _cx: &CheckContext) -> Outcome {
        let mut delay = self.delay();
        if delay.is_none() {
            tokio::time::sleep(self.check.tick).await;
            delay = self.delay();
        }
        match delay {
            Some(delay) => self.check.outcome(delay),
            None => Outcome::unhealthy("the runtime has ended"),
        }
    }
}

/// A task that wakes up regularly, and notes how late it does.
struct Ticker {
    delays: Arc<Mutex<Delays>>,
    task: JoinHandle<()>,
}

struct Delays {
    /// When the task should wake up next.
    due: Instant,
    longest: Duration,
}

impl Ticker {
    fn start(runtime: &Handle, every: Duration) -> Self {
        let delays = Arc::new(Mutex::new(Delays {
            due: clock::instant() + every,
            longest: Duration::ZERO,
        }));
        let task = runtime.spawn({
            let delays = Arc::clone(&delays);
            async move {
                loop {
                    tokio::time::sleep(every).await;
                    let mut delays = delays.lock().unwrap_or_else(PoisonError::into_inner);
                    delays.tick(clock::instant(), every);
                }
            }
        });
        Self { delays, task }
    }

    fn delays(&self) -> MutexGuard<'_, Delays> {
        self.delays.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Delays {
    fn tick(&mut self, now: Instant, every: Duration) {
        self.longest = self.longest.max(now.saturating_duration_since(self.due));
        self.due = now + every;
    }

    /// The longest delay since the last call, including one that still lasts.
    fn take(&mut self, now: Instant) -> Duration {
        let longest = std::mem::take(&mut self.longest);
        longest.max(now.saturating_duration_since(self.due))
    }
}

#[cfg(test)]
mod tests {
    use health_core::Status;

    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn limits() {
        use Status::{Degraded, Healthy, Unhealthy};
        let check = RuntimeStallCheck::new();
        for (delay, status, message) in [
            (249, Healthy, "tasks run up to 249 ms late, limit 250 ms"),
            (250, Degraded, "tasks run up to 250 ms late, limit 250 ms"),
            (
                3_000,
                Unhealthy,
                "tasks run up to 3000 ms late, limit 3000 ms",
            ),
        ] {
            let outcome = check.outcome(delay * MS);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
        for (degraded, unhealthy) in [(2, 1), (0, 5), (1, 3_600_001)] {
            let check = RuntimeStallCheck::new().limits(degraded * MS, unhealthy * MS);
            assert!(check.unwrap_err().to_string().starts_with("runtime-stall"));
        }
    }

    #[test]
    fn the_longest_delay_since_the_last_run() {
        let start = clock::instant();
        let every = 100 * MS;
        let mut delays = Delays {
            due: start + every,
            longest: Duration::ZERO,
        };
        assert_eq!(delays.take(start + 100 * MS), Duration::ZERO);
        assert_eq!(delays.take(start + 150 * MS), 50 * MS);
        delays.tick(start + 350 * MS, every);
        delays.tick(start + 455 * MS, every);
        assert_eq!(delays.take(start + 460 * MS), 250 * MS);
        assert_eq!(delays.take(start + 460 * MS), Duration::ZERO);
    }
}

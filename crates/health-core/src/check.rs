//! The check trait.

pub(crate) mod blocking;
pub(crate) mod closure;
pub(crate) mod config;
pub(crate) mod options;
pub(crate) mod registration;

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio::time::timeout_at;

use crate::clock;
use crate::isolation::catch_panic;
use crate::model::outcome::Outcome;

/// A health check. For a closure, see [`check_fn`](crate::check_fn).
///
/// A run is dropped at its timeout, and when the check is unregistered. A panic is caught and reported. Code
/// that blocks the thread belongs in [`blocking_fn`](crate::blocking_fn).
///
/// # Examples
///
/// ```
/// use async_trait::async_trait;
/// use health_core::{Check, CheckContext, CheckExt, Outcome, Registration};
///
/// struct Queue;
///
/// #[async_trait]
/// impl Check for Queue {
///     async fn check(&self, _cx: &CheckContext) -> Outcome {
///         Outcome::healthy().detail("depth", 3)
///     }
/// }
///
/// let registration = Registration::new("queue", Queue).critical();
/// ```
#[async_trait]
pub trait Check: Send + Sync + 'static {
    /// Runs the check once.
    async fn check(&self, cx: &CheckContext) -> Outcome;
}

#[async_trait]
impl<C: Check + ?Sized> Check for Arc<C> {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        self.as_ref().check(cx).await
    }
}

/// The context of a run: its deadline.
#[derive(Clone, Debug)]
pub struct CheckContext {
    deadline: Instant,
}

impl CheckContext {
    pub(crate) fn new(deadline: Instant) -> Self {
        Self { deadline }
    }

    /// A context for the unit test of a check, with `timeout` left.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    /// use health_core::{Check, CheckContext, Status, check_fn};
    ///
    /// # #[tokio::main(flavor = "current_thread")] async fn main() {
    /// let check = check_fn("config", |_| async { true });
    /// let outcome = check.check().check(&CheckContext::for_test(Duration::from_secs(1))).await;
    /// assert_eq!(outcome.status(), Status::Healthy);
    /// # }
    /// ```
    pub fn for_test(timeout: Duration) -> Self {
        let clock = clock::Clock::new();
        Self::new(clock.instant(clock.mono().after(timeout)))
    }

    /// The context of a part of this run, which is abandoned at `deadline` if that comes first.
    /// The caller has to drop the part at that time.
    pub fn until(&self, deadline: Instant) -> Self {
        Self::new(self.deadline.min(deadline))
    }

    /// When the run is abandoned. Work that outlives the run, such as a spawned task or a blocking closure,
    /// should end by then.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Awaits `future` until the deadline.
    pub(crate) async fn with_deadline<F: Future>(&self, future: F) -> Option<F::Output> {
        timeout_at(self.deadline.into(), future).await.ok()
    }
}

/// Runs `check` once; a panic in it becomes an outcome with the cause `panic`.
///
/// For checks that are made of checks: a panic in one part does not end the others. It has no timeout. Cancel
/// safe if `check` is.
///
/// # Examples
///
/// ```
/// use health_core::{Check, CheckContext, Outcome, check_fn, model::Cause, integration::run_isolated};
///
/// async fn first_of(checks: &[std::sync::Arc<dyn Check>], cx: &CheckContext) -> Outcome {
///     for check in checks {
///         let outcome = run_isolated(check, cx).await;
///         if outcome.cause() != Cause::Panic {
///             return outcome;
///         }
///     }
///     Outcome::unhealthy("all parts panicked")
/// }
/// ```
pub async fn run_isolated(check: &(impl Check + ?Sized), cx: &CheckContext) -> Outcome {
    let outcome = catch_panic(|| check.check(cx)).await;
    outcome.unwrap_or_else(|text| Outcome::panicked(&text))
}

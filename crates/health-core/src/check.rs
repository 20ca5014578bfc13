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
use crate::model::outcome::{BoxError, Outcome};

/// A health check, which the node runs on a schedule. Implement it for a check with several options
/// or with state; otherwise [`check_fn`](crate::check_fn) is shorter.
///
/// A run is dropped at its timeout, and when the check is unregistered. A panic is caught and
/// reported. Code that blocks the thread belongs in [`blocking_fn`](crate::blocking_fn).
///
/// # Examples
///
/// ```
/// use health_core::{Check, CheckContext, CheckExt, Outcome, Registration, async_trait};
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

    /// Validates the options of the check, once, before it is registered. Implement it so that your
    /// setters need not fail.
    ///
    /// # Errors
    ///
    /// Returns an error that describes the first invalid option.
    /// [`Health::register`](crate::Health::register) fails with its message, followed by those of
    /// its sources.
    fn validate(&self) -> Result<(), BoxError> {
        Ok(())
    }
}

#[async_trait]
impl<C: Check + ?Sized> Check for Arc<C> {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        self.as_ref().check(cx).await
    }

    fn validate(&self) -> Result<(), BoxError> {
        self.as_ref().validate()
    }
}

/// The context of one run of a check, which gives its deadline.
#[derive(Clone, Debug)]
pub struct CheckContext {
    deadline: Instant,
}

impl CheckContext {
    pub(crate) fn new(deadline: Instant) -> Self {
        Self { deadline }
    }

    /// Creates a context with `timeout` left, so that a unit test can run a check without a node.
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

    /// Returns when the run is abandoned. Work that outlives the run, such as a spawned task or a
    /// blocking closure, should end by then.
    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Awaits `future` until the deadline.
    pub(crate) async fn with_deadline<F: Future>(&self, future: F) -> Option<F::Output> {
        timeout_at(self.deadline.into(), future).await.ok()
    }
}

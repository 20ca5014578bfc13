//! The check trait, and checks from closures.

pub(crate) mod blocking;
pub(crate) mod options;
pub(crate) mod registration;

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use tokio::time::timeout_at;

use crate::check::registration::Registration;
use crate::clock;
use crate::model::outcome::{IntoOutcome, Outcome};

/// A health check. For a closure, see [`check_fn`].
///
/// A run is dropped at its timeout, and when the check is unregistered. A panic is caught and reported. Code
/// that blocks the thread belongs in [`blocking_fn`](crate::blocking_fn).
///
/// ```
/// use async_trait::async_trait;
/// use health_core::{Check, CheckContext, Outcome, Registration};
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

struct CheckFn<F>(F);

#[async_trait]
impl<F, Fut, T> Check for CheckFn<F>
where
    F: Fn(CheckContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = T> + Send + 'static,
    T: Into<Outcome> + Send + 'static,
{
    async fn check(&self, cx: &CheckContext) -> Outcome {
        (self.0)(cx.clone()).await.into()
    }
}

/// A check from an async closure. It returns `()`, a `bool`, a [`Status`](crate::Status), an
/// [`Outcome`], or a `Result` of one of these: `?` works with any error. To return the
/// `Result` of another function, write `Ok(function().await?)`.
///
/// For a closure that uses something of the service, such as a connection pool, see
/// [`check_fn_with_state`].
///
/// ```
/// use health_core::check_fn;
/// let port = check_fn("port-file", |_| async {
///     std::fs::metadata("/run/service.port")?;
///     Ok(())
/// });
/// ```
pub fn check_fn<F, Fut, T>(name: impl Into<String>, check: F) -> Registration
where
    F: Fn(CheckContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = T> + Send + 'static,
    T: IntoOutcome + Send + 'static,
{
    Registration::new(name, CheckFn(check))
}

/// A check from an async closure that gets a clone of `state` for each run: a connection pool,
/// a client, or anything in an `Arc`. What it returns is as for [`check_fn`].
///
/// ```
/// use std::sync::Arc;
/// use health_core::{Health, check_fn_with_state};
/// use tokio::sync::RwLock;
///
/// let prices = Arc::new(RwLock::new(vec![1.5, 2.5]));
///
/// let health = Health::new();
/// health.register(check_fn_with_state("prices", prices.clone(), |prices| async move {
///     let first = *prices.read().await.first().ok_or("no prices loaded")?;
///     Ok(first > 0.0)
/// }))?;
/// # Ok::<(), health_core::Error>(())
/// ```
pub fn check_fn_with_state<S, F, Fut, T>(
    name: impl Into<String>,
    state: S,
    check: F,
) -> Registration
where
    S: Clone + Send + Sync + 'static,
    F: Fn(S) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = T> + Send + 'static,
    T: IntoOutcome + Send + 'static,
{
    check_fn(name, move |_| check(state.clone()))
}

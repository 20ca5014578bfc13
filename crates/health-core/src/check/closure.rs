//! Checks from async closures.

use async_trait::async_trait;

use crate::check::registration::Registration;
use crate::check::{Check, CheckContext};
use crate::model::outcome::{IntoOutcome, Outcome};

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

/// Creates a check from an async closure.
///
/// The closure returns `()`, a `bool`, a [`Status`](crate::Status), an [`Outcome`], or a `Result`
/// of one of these, and `?` works with any error. To return the `Result` of another function, write
/// `Ok(function().await?)`. If the closure needs a value of the service, such as a connection pool,
/// use [`check_fn_with_state`].
///
/// The closure runs on the service's runtime, so it must not block. For code that blocks, use
/// [`blocking_fn`](crate::blocking_fn). Use it for files too: on a hung mount, each abandoned
/// `tokio::fs` call keeps a thread of the service's blocking pool.
///
/// # Examples
///
/// ```
/// use health_core::{Health, check_fn};
///
/// # async fn ping_broker() -> std::io::Result<()> { Ok(()) }
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let health = Health::new();
/// health.register(check_fn("broker", |_| async {
///     ping_broker().await?;
///     Ok(())
/// }))?;
/// health.start()?;
/// assert!(health.run_now("broker").await?.is_healthy());
/// # Ok(()) }
/// ```
pub fn check_fn<F, Fut, T>(name: impl Into<String>, check: F) -> Registration
where
    F: Fn(CheckContext) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = T> + Send + 'static,
    T: IntoOutcome + Send + 'static,
{
    Registration::new(name, CheckFn(check))
}

/// Creates a check from an async closure that gets a clone of `state` for each run.
///
/// Use it to check a connection pool, a client, or anything in an `Arc`. The closure returns the
/// same types as that of [`check_fn`]. If it shares a client with the service, its calls must be
/// safe to drop at the [timeout](crate::CheckExt::timeout).
///
/// # Examples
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

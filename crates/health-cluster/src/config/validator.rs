//! Parses and validates a document on a dedicated thread, so that a panic or a hang harms nothing.

use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use futures_util::FutureExt;
use health_core::integration::catch_panic;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;

const TIMEOUT: Duration = Duration::from_secs(2);
/// How many threads may hang.
const MAX_THREADS: usize = 8;

type Validate<T> = dyn Fn(&T) -> Result<(), String> + Send + Sync;

/// Each running call holds a reference.
pub(super) struct Validator<T>(Arc<Validate<T>>);

impl<T: Default + DeserializeOwned + Send + 'static> Validator<T> {
    pub(super) fn new(validate: impl Fn(&T) -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(validate))
    }

    pub(super) fn running_calls(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }

    /// The value of `text`, or why it is invalid. `None` is the default, which is always valid.
    ///
    /// The outer error means that the validator gave no result.
    pub(super) async fn parse(&self, text: Option<&str>) -> Result<Result<T, String>, String> {
        let Some(text) = text.map(str::to_owned) else {
            return Ok(Ok(T::default()));
        };
        if self.running_calls() >= MAX_THREADS {
            return Err(format!("{MAX_THREADS} calls of the validator hang"));
        }
        let validate = Arc::clone(&self.0);
        let parse = catch_panic(move || async move {
            let value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
            validate(&value).map(|()| value)
        });
        // Threads would keep a seed from reproducing its simulation.
        let result = if cfg!(test) {
            parse.await
        } else {
            run_on_thread(parse).await?
        };
        Ok(result.unwrap_or_else(|panic| Err(format!("the validator panicked: {panic}"))))
    }
}

/// Runs a future that blocks instead of yielding.
async fn run_on_thread<R: Send + 'static>(
    work: impl Future<Output = R> + Send + 'static,
) -> Result<R, String> {
    let (sender, receiver) = mpsc::channel();
    // A runtime that shuts down would wait for a call that hangs in its blocking pool.
    let thread = thread::Builder::new().name("health-validator".to_owned());
    thread
        .spawn(move || work.now_or_never().map(|result| sender.send(result)))
        .map_err(|error| format!("no thread for the validator: {error}"))?;
    // Unlike a timer, this also works in a service's tests with paused time.
    match spawn_blocking(move || receiver.recv_timeout(TIMEOUT)).await {
        Ok(Ok(result)) => Ok(result),
        _ => Err(format!("the validator did not return within {TIMEOUT:?}")),
    }
}

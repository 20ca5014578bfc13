//! Parses and validates a document on a dedicated thread, so that a panic or a hang harms nothing.

use std::io;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures_util::FutureExt;
use health_core::integration::util::{HumanDuration, catch_panic, spawn_thread};
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

const TIMEOUT: Duration = Duration::from_secs(2);
/// How many threads may hang.
const MAX_THREADS: usize = 8;

type Validate<T> = dyn Fn(&T) -> Result<(), String> + Send + Sync;

/// Starts a call that may block. The simulation runs it in place, because a thread would make a run
/// irreproducible.
pub(crate) type Spawn = fn(Box<dyn FnOnce() + Send>) -> io::Result<()>;

pub(super) fn on_thread(call: Box<dyn FnOnce() + Send>) -> io::Result<()> {
    // A runtime that shuts down would wait for a call that hangs in its blocking pool.
    spawn_thread("health-validator", call)
}

pub(crate) struct Validator<T> {
    validate: Arc<Validate<T>>,
    spawn: Spawn,
    /// Each running call holds a permit.
    threads: Arc<Semaphore>,
}

impl<T: Default + DeserializeOwned + Send + 'static> Validator<T> {
    pub(crate) fn new(
        validate: impl Fn(&T) -> Result<(), String> + Send + Sync + 'static,
        spawn: Spawn,
    ) -> Self {
        Self {
            validate: Arc::new(validate),
            spawn,
            threads: Arc::new(Semaphore::new(MAX_THREADS)),
        }
    }

    pub(super) fn running_calls(&self) -> usize {
        MAX_THREADS - self.threads.available_permits()
    }

    /// The value of `text`, or why it is invalid. `None` is the default, which is always valid.
    ///
    /// The outer error means that the validator gave no result.
    pub(super) async fn parse(&self, text: Option<&str>) -> Result<Result<T, String>, String> {
        let Some(text) = text.map(str::to_owned) else {
            return Ok(Ok(T::default()));
        };
        let permit = Arc::clone(&self.threads).try_acquire_owned().map_err(|_| {
            format!("{MAX_THREADS} earlier calls of the validator are still running")
        })?;
        let validate = Arc::clone(&self.validate);
        let parse = catch_panic(move || async move {
            let _permit = permit;
            let value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
            validate(&value).map(|()| value)
        });
        let (sender, receiver) = mpsc::channel();
        let spawned = (self.spawn)(Box::new(move || {
            // The future blocks instead of yielding, so one poll completes it.
            if let Some(result) = parse.now_or_never() {
                let _ = sender.send(result);
            }
        }));
        spawned.map_err(|error| format!("cannot start a thread for the validator: {error}"))?;
        let limit = HumanDuration(TIMEOUT);
        let result = wait(receiver)
            .await
            .ok_or_else(|| format!("the validator did not return within {limit}"))?;
        Ok(result.unwrap_or_else(|panic| Err(format!("the validator panicked: {panic}"))))
    }
}

/// Waits for a result, at most for the timeout.
async fn wait<R: Send + 'static>(receiver: mpsc::Receiver<R>) -> Option<R> {
    if let Ok(result) = receiver.try_recv() {
        return Some(result);
    }
    // Unlike a timer, this also works in a service's tests with paused time.
    let result = spawn_blocking(move || receiver.recv_timeout(TIMEOUT)).await;
    result.ok()?.ok()
}

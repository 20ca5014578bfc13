//! Work that outlives the run which started it.
//!
//! A timeout drops a run, but often must not drop its work: a client may be unusable after a
//! cancelled query, a slow login would never finish, and a blocking call cannot be cancelled. The
//! next run waits for that work instead of adding more, so a server that hangs costs one query.

use std::io;

use health_core::integration::util::{catch, catch_panic, spawn_thread};
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

/// At most one piece of work, in a task or on a thread. Dropping it aborts the task.
///
/// A panic of the work is caught, so it does not count for the shutdown's `on_panic`.
#[derive(Debug)]
pub struct InFlight<T> {
    result: Option<oneshot::Receiver<Result<T, String>>>,
    task: Option<AbortOnDropHandle<()>>,
}

/// Why work has no result.
#[derive(Debug, thiserror::Error)]
pub enum Interrupted {
    /// The work has panicked with this message, which must not be served.
    #[error("the call panicked")]
    Panicked(String),
    /// The runtime of the task has shut down.
    #[error("the runtime has shut down")]
    Cancelled,
}

impl<T: Send + 'static> InFlight<T> {
    /// Waits for the earlier work, discards its result, and then runs `work`. Cancel safe.
    ///
    /// # Errors
    ///
    /// `work` panics, or its runtime shuts down.
    pub async fn run(
        &mut self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Interrupted> {
        self.wait().await;
        self.start(work);
        self.finish().await
    }

    /// Runs `work`, which continues even if the caller is dropped, and so needs its own deadline.
    ///
    /// # Errors
    ///
    /// `work` panics, or its runtime shuts down.
    pub async fn detached(
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Interrupted> {
        let mut in_flight = Self::default();
        in_flight.start(work);
        drop(in_flight.task.take().map(AbortOnDropHandle::detach));
        in_flight.finish().await
    }

    /// Starts `work` in a task, and aborts the earlier work.
    #[allow(clippy::disallowed_methods, reason = "the handle aborts the task")]
    pub fn start(&mut self, work: impl Future<Output = T> + Send + 'static) {
        let (sender, result) = oneshot::channel();
        self.result = Some(result);
        let task = tokio::spawn(async { drop(sender.send(catch_panic(|| work).await)) });
        self.task = Some(AbortOnDropHandle::new(task));
    }

    /// Starts blocking `work` on a new thread. A runtime could not shut down while a call hangs in
    /// its blocking pool.
    ///
    /// # Errors
    ///
    /// The thread cannot be started.
    pub fn start_blocking(&mut self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<()> {
        let (sender, result) = oneshot::channel();
        spawn_thread("health-blocking", || drop(sender.send(catch(work))))?;
        self.result = Some(result);
        Ok(())
    }

    /// Whether work has started, and has no result yet.
    pub fn is_running(&self) -> bool {
        self.result
            .as_ref()
            .is_some_and(oneshot::Receiver::is_empty)
    }

    /// Returns the result of the work, unless there is no work or the result was taken. Cancel
    /// safe.
    pub async fn wait(&mut self) -> Option<Result<T, Interrupted>> {
        let result = self.result.as_mut()?.await;
        self.result = None;
        Some(result.map_or(Err(Interrupted::Cancelled), |result| {
            result.map_err(Interrupted::Panicked)
        }))
    }

    /// Returns the result of the work that has just been started. Cancel safe.
    ///
    /// # Errors
    ///
    /// The work panics, or its runtime shuts down.
    pub async fn finish(&mut self) -> Result<T, Interrupted> {
        self.wait().await.unwrap_or(Err(Interrupted::Cancelled))
    }
}

impl<T> Default for InFlight<T> {
    fn default() -> Self {
        Self {
            result: None,
            task: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::future::pending;
    use std::sync::Arc;
    use std::time::Duration;

    use health_core::integration::util::is_isolated;
    use tokio::sync::Semaphore;
    use tokio::time::{sleep, timeout};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_query_without_an_answer_is_sent_once_and_waited_for() {
        let server = Arc::new(Semaphore::new(0));
        let mut in_flight = InFlight::default();
        let query = |answer: u8| {
            let server = Arc::clone(&server);
            async move {
                server.acquire().await.unwrap().forget();
                answer
            }
        };

        for answer in 1..=3 {
            timeout(SECOND, in_flight.run(query(answer)))
                .await
                .unwrap_err();
            // Only the first query exists.
            assert_eq!(Arc::strong_count(&server), 2);
        }

        server.add_permits(2);
        assert_eq!(in_flight.run(query(4)).await.unwrap(), 4);
        assert_eq!(Arc::strong_count(&server), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn only_detached_work_outlives_its_owner() {
        for is_detached in [true, false] {
            let connection = Arc::new(());
            let held = Arc::clone(&connection);
            let work = async move {
                pending::<()>().await;
                drop(held);
            };

            let run = async {
                if is_detached {
                    InFlight::detached(work).await
                } else {
                    InFlight::default().run(work).await
                }
            };
            timeout(SECOND, run).await.unwrap_err();
            sleep(SECOND).await;
            assert_eq!(Arc::strong_count(&connection) == 2, is_detached);
        }
    }

    #[tokio::test]
    async fn a_panic_is_an_error_once_and_does_not_count_for_on_panic() {
        let work = || -> u8 { panic!("isolated: {}", is_isolated()) };
        for is_blocking in [true, false] {
            let mut in_flight = InFlight::default();
            if is_blocking {
                in_flight.start_blocking(work).unwrap();
            } else {
                in_flight.start(async move { work() });
            }

            let error = in_flight.finish().await.unwrap_err();
            assert_matches!(error, Interrupted::Panicked(text) if text == "isolated: true");
            assert_eq!(in_flight.run(async { 2 }).await.unwrap(), 2);
        }
    }
}

//! Single flight for blocking calls, each on its own thread.
//!
//! The blocking pool of the runtime is not used, because a runtime cannot shut down while a call
//! hangs there.

use std::io;
use std::sync::{Arc, Mutex};

use health_core::integration::{lock, spawn_thread};
use tokio::sync::watch;

type ResultReceiver<T> = watch::Receiver<Option<Arc<T>>>;

/// Runs at most one blocking call at a time. Further callers wait for the same call, so a call that
/// hangs takes only one thread, however often the check runs.
#[derive(Debug)]
pub(crate) struct SingleFlight<T>(
    /// The last call.
    Mutex<Option<ResultReceiver<T>>>,
);

impl<T> Default for SingleFlight<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T: Send + Sync + 'static> SingleFlight<T> {
    /// The result of `work`, or of the call that is already running. Cancel safe: the call goes
    /// on, and the next caller waits for it.
    pub(crate) async fn call(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<Arc<T>> {
        let mut receiver = self.join_or_start(work)?;
        let result = match receiver.wait_for(Option::is_some).await {
            Ok(result) => result.clone(),
            Err(_closed) => None,
        };
        result.ok_or_else(|| io::Error::other("the call panicked"))
    }

    fn join_or_start(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<ResultReceiver<T>> {
        let mut last = lock(&self.0);
        // The result of a finished call is outdated, and a call that panicked has none.
        if let Some(receiver) = last.as_ref()
            && is_running(receiver)
        {
            return Ok(receiver.clone());
        }
        let (sender, receiver) = watch::channel(None);
        spawn_thread("health-blocking", move || {
            let _ = sender.send(Some(Arc::new(work())));
        })?;
        *last = Some(receiver.clone());
        Ok(receiver)
    }
}

/// Whether the call has neither sent its result nor dropped its sender in a panic.
fn is_running<T>(receiver: &ResultReceiver<T>) -> bool {
    receiver.borrow().is_none() && receiver.has_changed().is_ok()
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::{Context, Waker};

    use super::*;

    #[tokio::test]
    async fn a_second_caller_waits_for_the_running_call() {
        let calls = SingleFlight::default();
        let (go, gate) = mpsc::channel::<()>();
        {
            // Started, and dropped as at a deadline.
            let mut first = pin!(calls.call(move || gate.recv().map(|()| 1)));
            let mut cx = Context::from_waker(Waker::noop());
            assert!(first.as_mut().poll(&mut cx).is_pending());
        }
        let mut second = pin!(calls.call(|| Ok(2)));
        let mut cx = Context::from_waker(Waker::noop());
        assert!(second.as_mut().poll(&mut cx).is_pending());
        go.send(()).unwrap();
        assert_eq!(*second.await.unwrap(), Ok(1));
        assert_eq!(*calls.call(|| Ok(3)).await.unwrap(), Ok(3));
    }

    #[tokio::test]
    async fn the_result_of_an_earlier_call_is_not_reused() {
        let calls = SingleFlight::default();
        let (go, gate) = mpsc::channel::<()>();
        {
            let mut first = pin!(calls.call(move || gate.recv().map_or(0, |()| 1)));
            let mut cx = Context::from_waker(Waker::noop());
            assert!(first.as_mut().poll(&mut cx).is_pending());
        }
        go.send(()).unwrap();
        let begun = calls.0.lock().unwrap().clone();
        begun.unwrap().wait_for(Option::is_some).await.unwrap();
        assert_eq!(*calls.call(|| 2).await.unwrap(), 2);
    }

    #[tokio::test]
    async fn a_panic_is_an_error_once() {
        let calls = SingleFlight::<u8>::default();
        assert!(calls.call(|| panic!("as planned")).await.is_err());
        assert_eq!(*calls.call(|| 2).await.unwrap(), 2);
    }
}

//! The thread that drives the connections of all requests, and exits after the last one.
//!
//! hyper skips interim (1xx) responses for seconds without yielding, and reqwest cannot limit them.
//! On the caller's runtime, a flood of them would delay the timeout and the service's tasks. A
//! runtime for each request would cost four more descriptors.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use health_core::integration::util::{lock, spawn_thread};
use tokio::runtime::{self, Handle};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::timeout;

/// A thread that runs no task for this long counts as blocked.
const BLOCKED_AFTER: Duration = Duration::from_millis(100);
/// A client whose request was on a blocked thread needs a second lease for its next request.
const LEASES_PER_CLIENT: usize = 2;

/// The thread for new requests.
static CURRENT: Mutex<Weak<ConnectionThread>> = Mutex::new(Weak::new());

/// The leases of one client. They limit how many threads its server can block at once.
#[derive(Debug)]
pub(super) struct Leases(Arc<Semaphore>);

impl Default for Leases {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(LEASES_PER_CLIENT)))
    }
}

impl Leases {
    /// Leases the shared thread, or replaces it if it is blocked. If the system refuses a thread or
    /// its runtime, the caller's runtime drives the connections, because the server may be healthy.
    pub(super) async fn acquire(&self) -> Lease {
        let permit = Arc::clone(&self.0).acquire_owned().await.ok();
        let mut thread = ConnectionThread::current(None);
        if !thread.responds().await {
            thread = ConnectionThread::current(Some(&thread));
        }
        Lease {
            runtime: thread.runtime().await.unwrap_or_else(Handle::current),
            permit,
            _thread: thread,
        }
    }
}

/// The use of a thread by one request.
pub(super) struct Lease {
    runtime: Handle,
    permit: Option<OwnedSemaphorePermit>,
    _thread: Arc<ConnectionThread>,
}

impl Lease {
    /// Awaits `work`. The sockets that it opens and the tasks that it spawns belong to the thread.
    pub(super) async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|cx| {
            let _entered = self.runtime.enter();
            work.as_mut().poll(cx)
        })
        .await
    }
}

/// The thread returns the permit, so it stays taken for as long as the thread is blocked.
impl Drop for Lease {
    fn drop(&mut self) {
        let permit = self.permit.take();
        self.runtime.spawn(async move { drop(permit) });
    }
}

/// A thread with a runtime. Dropping it stops the thread, which closes all its connections.
struct ConnectionThread {
    /// Has a value once the thread has started.
    runtime: watch::Receiver<Option<Handle>>,
}

impl ConnectionThread {
    /// Returns the thread for new requests. Starts one if there is none, or if it is `blocked`.
    fn current(blocked: Option<&Arc<Self>>) -> Arc<Self> {
        let mut current = lock(&CURRENT);
        let is_usable = |thread: &_| !blocked.is_some_and(|blocked| Arc::ptr_eq(blocked, thread));
        current.upgrade().filter(is_usable).unwrap_or_else(|| {
            let thread = Arc::new(Self::start());
            *current = Arc::downgrade(&thread);
            thread
        })
    }

    fn start() -> Self {
        let (started, runtime) = watch::channel(None);
        let _ = spawn_thread("health-client", move || {
            let mut builder = runtime::Builder::new_current_thread();
            if let Ok(runtime) = builder.enable_all().build() {
                started.send_replace(Some(runtime.handle().clone()));
                runtime.block_on(started.closed());
            }
        });
        Self { runtime }
    }

    /// Waits until the thread has started. Returns `None` if it could not.
    async fn runtime(&self) -> Option<Handle> {
        let mut runtime = self.runtime.clone();
        runtime.wait_for(Option::is_some).await.ok()?.clone()
    }

    async fn responds(&self) -> bool {
        let Some(runtime) = self.runtime().await else {
            return false;
        };
        timeout(BLOCKED_AFTER, runtime.spawn(async {}))
            .await
            .is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    /// Makes a request that leaves its thread blocked until the result is dropped.
    async fn block(leases: &Leases) -> mpsc::Sender<()> {
        let (unblock, unblocked) = mpsc::channel();
        let (started, has_started) = tokio::sync::oneshot::channel();
        let lease = leases.acquire().await;
        lease.runtime.spawn(async move {
            started.send(()).unwrap();
            let _ = unblocked.recv();
        });
        has_started.await.unwrap();
        unblock
    }

    #[tokio::test]
    async fn a_client_blocks_at_most_two_threads_and_no_other_client() {
        let flooded = Leases::default();
        let first = block(&flooded).await;
        let _second = block(&flooded).await;
        assert_eq!(flooded.0.available_permits(), 0);

        let other = Leases::default().acquire().await;
        other.runtime.spawn(async {}).await.unwrap();

        drop(first);
        flooded.acquire().await;
    }
}

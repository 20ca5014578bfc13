//! The handle by which a worker shows progress and runs its jobs, and the supervisor's side of that handle.

mod state;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;

use tokio::sync::watch;
use tokio::task::coop::consume_budget;

use super::task::TaskOutput;
use crate::isolation::catch_panic;
use crate::sanitize::error_chain;
use crate::sanitize::redact::Redaction;
use crate::sync::lock;
use state::Jobs;

pub use state::{Hang, HangDetector, WorkerLocation, WorkerState};

/// The handle that a worker uses to wait, to run its jobs, and to learn that it must stop. `Shutdown::spawn_worker` of
/// `health-shutdown` and `Job::endless` of `health-cluster` provide it.
///
/// It belongs to one loop: a second loop that waits would hide a hang of the first.
#[derive(Debug)]
pub struct Worker {
    activity: Arc<Activity>,
    stop: watch::Receiver<bool>,
    announced: Option<watch::Receiver<bool>>,
}

/// What a panic in an [attempt](Worker::attempt) does.
#[derive(Clone, Copy, Debug)]
pub enum OnPanic {
    /// The attempt fails, and the worker keeps running.
    FailAttempt,
    /// The panic is not caught.
    Unwind,
}

#[derive(Debug)]
struct Activity {
    name: String,
    redaction: Redaction,
    on_panic: OnPanic,
    beats: AtomicUsize,
    /// How many calls of `idle` are waiting.
    waiting: AtomicUsize,
    jobs: Mutex<Jobs>,
}

/// The supervisor's side of a [`Worker`]. Dropping it asks the worker to stop.
#[derive(Debug)]
pub struct WorkerControl {
    activity: Arc<Activity>,
    stop: watch::Sender<bool>,
}

impl WorkerControl {
    /// Creates the control of the worker `name`, whose errors are logged with `redaction`.
    pub fn new(name: &str, redaction: Redaction, on_panic: OnPanic) -> Self {
        let activity = Activity {
            name: name.to_owned(),
            redaction,
            on_panic,
            beats: AtomicUsize::default(),
            waiting: AtomicUsize::default(),
            jobs: Mutex::default(),
        };
        Self {
            activity: Arc::new(activity),
            stop: watch::Sender::default(),
        }
    }

    /// Returns the worker's handle. After [`Worker::stop_at_signal`] it stops when `announced` is `true` or closed.
    pub fn worker(&self, announced: Option<watch::Receiver<bool>>) -> Worker {
        Worker {
            activity: Arc::clone(&self.activity),
            stop: self.stop.subscribe(),
            announced,
        }
    }

    /// Asks the worker to stop.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Returns the state of the worker. Call it once per [tick](HangDetector::tick) of `detector`.
    pub fn observe(&self, detector: &mut HangDetector) -> WorkerState {
        // Locked first: an attempt beats before it ends, so its silence never counts for the code after it.
        let jobs = lock(&self.activity.jobs);
        let is_busy = self.activity.waiting.load(Ordering::Acquire) == 0;
        let beats = is_busy.then(|| self.activity.beats.load(Ordering::Relaxed));
        detector.observe(beats, &jobs)
    }

    /// Returns where the worker is now.
    pub fn location(&self) -> WorkerLocation {
        lock(&self.activity.jobs).location()
    }
}

impl Worker {
    /// Makes the worker stop as soon as a shutdown begins, for any reason, instead of after the servers. Call it
    /// before the loop.
    ///
    /// This suits a consumer of a broker: it takes no new job during the drain delay, so its last job has the most
    /// time. A worker whose jobs come from the service's requests must outlive the servers, and does not call this.
    /// A leader's job always stops at the signal.
    pub fn stop_at_signal(&mut self) {
        if let Some(announced) = self.announced.take() {
            self.stop = announced;
        }
    }

    /// Awaits `work` to its end, and returns its output. Use it to receive from a channel, and to send to one.
    ///
    /// The worker is not hung while it waits here, until it must stop. From then on its timeout applies. So a loop over
    /// `worker.wait(queue.recv())` finishes every job, and ends when the last sender has been dropped. If a sender
    /// remains, the worker is aborted, the shutdown fails, and the code after the loop does not run.
    ///
    /// This method is for `Shutdown::spawn_worker`. Use [`idle`](Self::idle) in an endless job of a cluster, whose
    /// senders survive a handover, and to wait for a lag throttle, which may stay closed during the shutdown.
    ///
    /// Cancel safe if `work` is.
    pub async fn wait<F: IntoFuture>(&mut self, work: F) -> F::Output {
        let mut work = pin!(work.into_future());
        if let Some(output) = self.idle(&mut work).await {
            return output;
        }
        self.jobs().is_in_last_wait = true;
        let _waiting = LastWaitGuard(self);
        let output = work.await;
        self.beat();
        output
    }

    /// Awaits `work` until the worker must stop. Use it for a wait that would not end by itself, such as that for the
    /// next tick of a timer. The worker is not hung while it waits here, and its timeout starts over afterwards.
    ///
    /// Returns `None`, and drops `work`, when the worker must stop. Cancel safe if `work` is.
    ///
    /// **Do not pass a call that takes a job from a server**, such as `BLPOP` or `UPDATE … RETURNING`. The server still
    /// runs the abandoned call, and the job that it takes is lost. Instead, call
    /// [`stop_at_signal`](Self::stop_at_signal), and loop until [`is_stopping`](Self::is_stopping) with an
    /// [`attempt`](Self::attempt) at a fetch that waits 1 s. The fetch needs a connection that is not shared, and whose
    /// response timeout exceeds that wait. The `redis` crate gives up after 500 ms by default.
    pub async fn idle<F: IntoFuture>(&mut self, work: F) -> Option<F::Output> {
        self.activity.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitGuard(self);
        // A loop whose work is always ready must not starve the runtime.
        consume_budget().await;
        if self.is_stopping() {
            return None;
        }
        let mut stop = self.stop.clone();
        let mut stopped = pin!(stop.wait_for(|stop| *stop));
        let mut work = pin!(work.into_future());
        poll_fn(|cx| match work.as_mut().poll(cx) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            Poll::Pending => stopped.as_mut().poll(cx).map(|_| None),
        })
        .await
    }

    /// Awaits `job` once, and returns whether it succeeded. Use it for all work that can fail or be slow, so that a
    /// fault degrades the node instead of ending the worker.
    ///
    /// `action` names the work, and completes the message "failed to …". `job` returns `()` or `Ok(())`, and `?` works
    /// with any error. To get a value out of the job, assign it to a variable of the caller.
    ///
    /// | the job | effect |
    /// |---|---|
    /// | returns an error, or panics | The error is logged as a warning, without credentials. The worker's check is degraded until an attempt with the same `action` succeeds. The check names the action, but not the error. |
    /// | runs for the worker's timeout without a [`beat`](Self::beat) | The check is degraded until the job beats or ends. The job keeps running. |
    /// | runs for ten timeouts without a beat | The worker is hung. |
    ///
    /// A degraded worker fails no probe. Its check is updated every tenth of the timeout, but at least once a second,
    /// and shows the latest result of each action. In an endless job of a cluster, that check is `cluster`. With the
    /// option `on_panic` of `health-shutdown`, a panic ends the worker and the service. That option does not apply to the
    /// jobs of a cluster.
    ///
    /// This method neither retries nor cancels the job. A shutdown, a handover or a lost lease drops it with the rest
    /// of the worker. The start and the end of an attempt count as beats. Call [`wait`](Self::wait) and
    /// [`idle`](Self::idle) between attempts, because they cannot borrow the worker during one.
    ///
    /// Attempts may be nested, or joined over a batch. The check then shows the result of the one that ends last.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe if `job` is. A cancelled attempt counts as neither a success nor a failure, so put a
    /// timeout inside the job, not around the attempt.
    ///
    /// # Examples
    ///
    /// ```
    /// # use health_core::integration::Worker;
    /// # async fn send(_mail: &str) -> std::io::Result<()> { Ok(()) }
    /// async fn deliver(mut worker: Worker, mut queue: tokio::sync::mpsc::Receiver<String>) {
    ///     while let Some(mail) = worker.wait(queue.recv()).await {
    ///         worker.attempt("send a mail", async { Ok(send(&mail).await?) }).await;
    ///     }
    /// }
    /// ```
    ///
    /// A job whose `Ok` could hide an error does not compile. Write `async { Ok(timeout(..).await??) }` instead.
    ///
    /// ```compile_fail,E0277
    /// # use health_core::integration::Worker;
    /// # use tokio::time::{Duration, timeout};
    /// # async fn send(_mail: &str) -> std::io::Result<()> { Ok(()) }
    /// # async fn deliver(worker: Worker, mail: String) {
    /// worker.attempt("send a mail", timeout(Duration::from_secs(5), send(&mail))).await;
    /// # }
    /// ```
    pub async fn attempt(
        &self,
        action: &'static str,
        job: impl IntoFuture<Output: TaskOutput>,
    ) -> bool {
        self.beat();
        self.jobs().begin_attempt(action);
        let _running = AttemptGuard {
            worker: self,
            action,
        };
        // A loop whose job ends at once must not starve the runtime.
        consume_budget().await;
        // Displaying an error runs user code, so it may panic too.
        let run = || async {
            let result = job.await.into_result();
            result.map_err(|error| error_chain(&*error))
        };
        let result = match self.activity.on_panic {
            OnPanic::Unwind => run().await,
            OnPanic::FailAttempt => catch_panic(run)
                .await
                .unwrap_or_else(|panic| Err(format!("panicked: {panic}"))),
        };
        let Err(error) = result else {
            self.jobs().record_success(action);
            return true;
        };
        self.jobs().record_failure(action);
        let error = self.activity.redaction.line(&error);
        tracing::warn!(worker = self.activity.name, error, "failed to {action}");
        false
    }

    /// Shows progress during a long job: the timeout starts over. Costs one atomic addition.
    pub fn beat(&self) {
        self.activity.beats.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether the worker must stop. Use it in a loop that does not call [`idle`](Self::idle).
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow() || self.stop.has_changed().is_err()
    }

    fn jobs(&self) -> MutexGuard<'_, Jobs> {
        lock(&self.activity.jobs)
    }
}

/// Ends a wait, also if `idle` is cancelled.
struct WaitGuard<'a>(&'a Worker);

impl Drop for WaitGuard<'_> {
    fn drop(&mut self) {
        let Self(worker) = self;
        worker.beat();
        worker.activity.waiting.fetch_sub(1, Ordering::Release);
    }
}

/// Ends the part of `wait` after the request to stop, even if `wait` is cancelled.
struct LastWaitGuard<'a>(&'a Worker);

impl Drop for LastWaitGuard<'_> {
    fn drop(&mut self) {
        let Self(worker) = self;
        worker.jobs().is_in_last_wait = false;
    }
}

/// Ends an attempt, even if it is cancelled.
struct AttemptGuard<'a> {
    worker: &'a Worker,
    action: &'static str,
}

impl Drop for AttemptGuard<'_> {
    fn drop(&mut self) {
        self.worker.beat();
        self.worker.jobs().end_attempt(self.action);
    }
}

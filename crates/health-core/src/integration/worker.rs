//! The handle by which a worker shows progress, and the detection of a hang.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::coop::consume_budget;

/// The shortest and the longest time between two observations of a worker.
const MIN_TICK: Duration = Duration::from_millis(10);
const MAX_TICK: Duration = Duration::from_secs(1);

/// The handle that a worker uses to show progress, and to learn that it must stop. `Shutdown::spawn_worker` of
/// `health-shutdown` and `Job::endless` of `health-cluster` provide it.
///
/// It belongs to one loop: a second loop that waits would hide a hang of the first.
#[derive(Debug)]
pub struct Worker {
    activity: Arc<Activity>,
    stop: watch::Receiver<bool>,
    announced: Option<watch::Receiver<bool>>,
}

#[derive(Debug, Default)]
struct Activity {
    beats: AtomicUsize,
    /// How many calls of `idle` are waiting.
    waiting: AtomicUsize,
}

/// The supervisor's side of a [`Worker`]. Dropping it asks the worker to stop.
#[derive(Debug, Default)]
pub struct WorkerControl {
    activity: Arc<Activity>,
    stop: watch::Sender<bool>,
}

impl WorkerControl {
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

    /// The number of beats; `None` while the worker is idle.
    pub fn beats(&self) -> Option<usize> {
        let is_busy = self.activity.waiting.load(Ordering::Acquire) == 0;
        is_busy.then(|| self.activity.beats.load(Ordering::Relaxed))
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
    /// [`stop_at_signal`](Self::stop_at_signal), and loop until [`is_stopping`](Self::is_stopping) with a fetch that
    /// waits 1 s and a [`beat`](Self::beat). The fetch needs a connection that is not shared, and whose response
    /// timeout exceeds that wait. The `redis` crate gives up after 500 ms by default.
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

    /// Shows progress during a long job: the timeout starts over. Costs one atomic addition.
    pub fn beat(&self) {
        self.activity.beats.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns whether the worker must stop. Use it in a loop that does not call [`idle`](Self::idle).
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow() || self.stop.has_changed().is_err()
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

/// Decides whether a worker is hung. It counts ticks and reads no clock, so a suspension of the process counts as
/// one tick, however long it lasts.
#[derive(Debug)]
pub struct HangDetector {
    timeout: Duration,
    beats: Option<usize>,
    silence: Duration,
}

impl HangDetector {
    /// A detector for a worker that may be silent for `timeout`.
    pub fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            beats: None,
            silence: Duration::ZERO,
        }
    }

    /// The time between two calls of [`observe`](Self::observe).
    pub fn tick(&self) -> Duration {
        (self.timeout / 10).clamp(MIN_TICK, MAX_TICK)
    }

    /// Records the worker's [beats](WorkerControl::beats), and returns whether it is hung.
    pub fn observe(&mut self, beats: Option<usize>) -> bool {
        if beats.is_some() && beats == self.beats {
            self.silence += self.tick();
        } else {
            self.silence = Duration::ZERO;
        }
        self.beats = beats;
        self.silence >= self.timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_is_hung_after_ten_silent_ticks() {
        // A character for each tick: the number of beats, or `.` for idle.
        for (ticks, expected) in [
            ("000000000000", Some(10)),
            ("00000000001111111111", None),
            ("....................", None),
            ("00000.111111111111", Some(16)),
        ] {
            let mut detector = HangDetector::new(Duration::from_secs(1));
            let mut beats = ticks.chars().map(|tick| tick.to_string().parse().ok());
            assert_eq!(
                beats.position(|count| detector.observe(count)),
                expected,
                "{ticks}"
            );
        }
    }
}

//! The handle by which a worker shows progress, and the detection of a hang.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::task::coop::consume_budget;
use tokio_util::sync::CancellationToken;

/// The shortest and the longest time between two observations of a worker.
const MIN_TICK: Duration = Duration::from_millis(10);
const MAX_TICK: Duration = Duration::from_secs(1);

/// The handle that a [worker](crate::Shutdown::spawn_worker) uses to show progress, and to learn that it must stop.
///
/// It belongs to one loop: a second loop that waits would hide a hang of the first.
#[derive(Debug)]
pub struct Worker {
    activity: Arc<Activity>,
    stop: CancellationToken,
    announced: CancellationToken,
}

#[derive(Debug, Default)]
struct Activity {
    beats: AtomicUsize,
    /// How many calls of `idle` are waiting.
    waiting: AtomicUsize,
}

impl Worker {
    pub(crate) fn new(announced: CancellationToken) -> Self {
        Self {
            activity: Arc::default(),
            stop: CancellationToken::new(),
            announced,
        }
    }

    /// A second handle, for the task that the supervisor watches.
    pub(crate) fn share(&self) -> Self {
        Self {
            activity: Arc::clone(&self.activity),
            stop: self.stop.clone(),
            announced: self.announced.clone(),
        }
    }

    /// Makes the worker stop as soon as a shutdown begins, for any reason, instead of after the servers. Call it
    /// before the loop.
    ///
    /// This suits a consumer of a broker: it takes no new job during the drain delay, so its last job has the most
    /// time. A worker whose jobs come from the service's requests must outlive the servers, and does not call this.
    pub fn stop_at_signal(&mut self) {
        self.stop = self.announced.clone();
    }

    /// Awaits `work`, such as the next job or the next tick of a timer. The worker is not hung while it waits here,
    /// and its timeout starts over afterwards.
    ///
    /// Returns `None`, and drops `work`, when the worker must stop. Cancel safe if `work` is.
    pub async fn idle<F: IntoFuture>(&mut self, work: F) -> Option<F::Output> {
        self.activity.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = WaitGuard(self);
        // A loop whose work is always ready must not starve the runtime.
        consume_budget().await;
        self.stop.run_until_cancelled(work.into_future()).await
    }

    /// Shows progress during a long job: the timeout starts over. Costs one atomic addition.
    pub fn beat(&self) {
        self.activity.beats.fetch_add(1, Ordering::Relaxed);
    }

    /// Whether the worker must stop. For a loop that does not call [`idle`](Self::idle).
    pub fn is_stopping(&self) -> bool {
        self.stop.is_cancelled()
    }

    pub(crate) fn stop(&self) {
        self.stop.cancel();
    }

    /// The number of beats; `None` while the worker is idle.
    pub(crate) fn beats(&self) -> Option<usize> {
        let is_busy = self.activity.waiting.load(Ordering::Acquire) == 0;
        is_busy.then(|| self.activity.beats.load(Ordering::Relaxed))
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
pub(crate) struct HangDetector {
    timeout: Duration,
    beats: Option<usize>,
    silence: Duration,
}

impl HangDetector {
    pub(crate) fn new(timeout: Duration) -> Self {
        Self {
            timeout,
            beats: None,
            silence: Duration::ZERO,
        }
    }

    /// The time between two calls of [`observe`](Self::observe).
    pub(crate) fn tick(&self) -> Duration {
        (self.timeout / 10).clamp(MIN_TICK, MAX_TICK)
    }

    /// Records the worker's [beats](Worker::beats), and returns whether it is hung.
    pub(crate) fn observe(&mut self, beats: Option<usize>) -> bool {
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
            let mut beats = ticks.chars().map(|it| it.to_string().parse().ok());
            assert_eq!(
                beats.position(|it| detector.observe(it)),
                expected,
                "{ticks}"
            );
        }
    }
}

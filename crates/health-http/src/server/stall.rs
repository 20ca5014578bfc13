//! Detects from the thread of the server that the runtime of the application is stalled.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use health_core::NodeStatus;
use tokio::runtime::Handle;

/// How long the runtime of the application may be stalled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StallLimits {
    readiness: Duration,
    liveness: Duration,
}

impl Default for StallLimits {
    fn default() -> Self {
        Self {
            readiness: Duration::from_secs(3),
            liveness: Duration::from_secs(10),
        }
    }
}

impl StallLimits {
    /// After this time readiness fails: 3 s.
    pub fn readiness(mut self, limit: Duration) -> Self {
        self.readiness = limit;
        self
    }

    /// After this time liveness fails: 10 s.
    pub fn liveness(mut self, limit: Duration) -> Self {
        self.liveness = limit;
        self
    }

    /// The time between ticks: a third of the shorter limit, between 10 ms and 1 s.
    fn interval(&self) -> Duration {
        (self.readiness.min(self.liveness) / 3)
            .clamp(Duration::from_millis(10), Duration::from_secs(1))
    }
}

/// The probes that fail because the application is stalled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stall {
    pub(crate) readiness: bool,
    pub(crate) liveness: bool,
    /// How long the application has been stalled; 0 if no probe fails.
    seconds: u64,
}

impl Stall {
    fn new(duration: Duration, limits: &StallLimits) -> Self {
        let readiness = duration >= limits.readiness;
        let liveness = duration >= limits.liveness;
        Self {
            readiness,
            liveness,
            seconds: if readiness || liveness {
                duration.as_secs()
            } else {
                0
            },
        }
    }

    pub(crate) fn fails_node(self) -> bool {
        self.readiness || self.liveness
    }

    pub(crate) fn message(self) -> String {
        format!("the application has not responded for {} s", self.seconds)
    }

    /// The status and the message of the node, or those of the stall if that is worse.
    pub(crate) fn apply(self, status: NodeStatus, message: &str) -> (NodeStatus, Cow<'_, str>) {
        let is_serving = matches!(status, NodeStatus::Healthy | NodeStatus::Degraded);
        if is_serving && self.fails_node() {
            (NodeStatus::Unhealthy, Cow::Owned(self.message()))
        } else {
            (status, Cow::Borrowed(message))
        }
    }
}

/// Written by the thread of the server, read by the service.
#[derive(Debug)]
pub(crate) struct StallDetector {
    limits: StallLimits,
    stalled_millis: AtomicU64,
}

impl StallDetector {
    pub(crate) fn new(limits: StallLimits) -> Self {
        Self {
            limits,
            stalled_millis: AtomicU64::new(0),
        }
    }

    pub(crate) fn stall(&self) -> Stall {
        let millis = self.stalled_millis.load(Ordering::Relaxed);
        Stall::new(Duration::from_millis(millis), &self.limits)
    }

    /// Spawns a task on the runtime of the application again and again, and counts the ticks until it
    /// has run. `observe` gets the result of each tick. While `is_running` is false, the application may
    /// block.
    ///
    /// It counts ticks instead of time, so that a suspension of the process is not mistaken for a stall:
    /// a suspended process has no ticks.
    pub(crate) async fn run(
        self: Arc<Self>,
        application: Handle,
        is_running: impl Fn() -> bool,
        mut observe: impl FnMut(Stall),
    ) {
        let interval = self.limits.interval();
        let has_responded = Arc::new(AtomicBool::new(true));
        let mut ticks = 0_u32;
        loop {
            if has_responded.swap(false, Ordering::Relaxed) {
                ticks = 0;
                let has_responded = has_responded.clone();
                drop(
                    application.spawn(async move { has_responded.store(true, Ordering::Relaxed) }),
                );
            } else if is_running() {
                ticks = ticks.saturating_add(1);
            } else {
                ticks = 0;
            }
            let stalled = interval.saturating_mul(ticks);
            let millis = u64::try_from(stalled.as_millis()).unwrap_or(u64::MAX);
            self.stalled_millis.store(millis, Ordering::Relaxed);
            observe(self.stall());
            tokio::time::sleep(interval).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_fails_before_liveness() {
        let limits = StallLimits::default();
        for (seconds, readiness, liveness) in [
            (0, false, false),
            (2, false, false),
            (3, true, false),
            (9, true, false),
            (10, true, true),
        ] {
            let stall = Stall::new(Duration::from_secs(seconds), &limits);
            assert_eq!((stall.readiness, stall.liveness), (readiness, liveness));
            assert_eq!(stall.seconds, if readiness { seconds } else { 0 });
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_runtime_that_does_not_respond_is_stalled_while_it_should_run() {
        let application = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let detector = Arc::new(StallDetector::new(StallLimits::default()));
        let is_running = Arc::new(AtomicBool::new(false));
        let running = is_running.clone();
        let detect = detector.clone().run(
            application.handle().clone(),
            move || running.load(Ordering::Relaxed),
            |_| {},
        );
        let steps = async {
            let after = async |seconds: u64| {
                tokio::time::sleep(Duration::from_millis(seconds * 1000 + 500)).await;
                let stall = detector.stall();
                (stall.readiness, stall.liveness)
            };
            assert_eq!(after(20).await, (false, false), "the node is starting");
            is_running.store(true, Ordering::Relaxed);
            assert_eq!(after(3).await, (true, false));
            assert_eq!(after(8).await, (true, true));
        };
        tokio::select! {
            () = detect => {}
            () = steps => {}
        }
        // Dropping a runtime blocks, which is not allowed in async code.
        application.shutdown_background();
    }
}

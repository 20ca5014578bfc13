//! Detects from the thread of the server that the runtime of the application is stalled.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;
use std::{io, thread};

use health_core::Health;
use health_core::integration::{PendingLogs, set_stall};
use health_core::model::{Lifecycle, Stall};
use tokio::runtime::Handle;

/// How many changes may wait for a blocked log. Later ones are not logged.
const MAX_PENDING_LOGS: usize = 64;

/// How long the runtime of the application may be stalled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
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

    /// After this time liveness fails, and readiness with it: 10 s.
    pub fn liveness(mut self, limit: Duration) -> Self {
        self.liveness = limit;
        self
    }

    /// The time between ticks: a third of the shorter limit, between 10 ms and 1 s.
    fn interval(&self) -> Duration {
        (self.readiness.min(self.liveness) / 3)
            .clamp(Duration::from_millis(10), Duration::from_secs(1))
    }

    /// The stall of a runtime that has not responded for `duration`; `None` within the limits.
    fn stall(&self, duration: Duration) -> Option<Stall> {
        let fails_liveness = duration >= self.liveness;
        let is_stalled = !duration.is_zero() && (fails_liveness || duration >= self.readiness);
        is_stalled.then_some(Stall {
            duration,
            fails_liveness,
        })
    }
}

/// Reports stalls to the node. Dropping the detector clears the stall.
#[derive(Debug)]
pub(crate) struct StallDetector {
    health: Health,
    limits: StallLimits,
    reported: Option<Stall>,
    logs: SyncSender<PendingLogs>,
}

impl StallDetector {
    /// Starts a dedicated thread for the log, which may block for the same reason as the application.
    pub(crate) fn new(health: Health, limits: StallLimits) -> io::Result<Self> {
        let (logs, pending) = sync_channel(MAX_PENDING_LOGS);
        thread::Builder::new()
            .name("health-http-log".to_owned())
            .spawn(move || pending.into_iter().for_each(PendingLogs::write))?;
        Ok(Self {
            health,
            limits,
            reported: None,
            logs,
        })
    }

    /// Spawns a task on the runtime of the application again and again, and counts the ticks until it
    /// has run. The application may block while the node starts or stops.
    ///
    /// It counts ticks instead of time, so that a suspension of the process is not mistaken for a stall:
    /// a suspended process has no ticks.
    pub(crate) async fn run(mut self, application: Handle) {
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
            } else if self.health.lifecycle() == Lifecycle::Running {
                ticks = ticks.saturating_add(1);
            } else {
                ticks = 0;
            }
            self.report(self.limits.stall(interval.saturating_mul(ticks)));
            tokio::time::sleep(interval).await;
        }
    }

    fn report(&mut self, stall: Option<Stall>) {
        if std::mem::replace(&mut self.reported, stall) != stall {
            let logs = set_stall(&self.health, stall);
            if !logs.is_empty() {
                let _ = self.logs.try_send(logs);
            }
        }
    }
}

impl Drop for StallDetector {
    fn drop(&mut self) {
        self.report(None);
    }
}

#[cfg(test)]
mod tests {
    use health_core::Probe;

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
            let stall = limits.stall(Duration::from_secs(seconds));
            assert_eq!(stall.is_some(), readiness);
            assert_eq!(stall.is_some_and(|it| it.fails_liveness), liveness);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_runtime_that_does_not_respond_is_stalled_while_it_should_run() {
        let application = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let health = Health::new();
        let detector = StallDetector::new(health.clone(), StallLimits::default()).unwrap();
        let detect = detector.run(application.handle().clone());
        let failing = || [Probe::Ready, Probe::Live].map(|it| !health.verdict(it).passing);
        let steps = async {
            let after = async |seconds: u64| {
                tokio::time::sleep(Duration::from_millis(seconds * 1000 + 500)).await;
                failing()
            };
            assert_eq!(after(20).await, [true, false], "the node is starting");
            health.start().unwrap();
            assert_eq!(after(1).await, [false, false]);
            assert_eq!(after(2).await, [true, false]);
            assert_eq!(after(8).await, [true, true]);
        };
        tokio::select! {
            () = detect => {}
            () = steps => {}
        }
        // Dropping a runtime blocks, which is not allowed in async code.
        application.shutdown_background();
    }
}

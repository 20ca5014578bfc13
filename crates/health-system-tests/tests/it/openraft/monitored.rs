//! A monitor that polls a source for one follower, with short limits for fast tests.

use std::time::Duration;

use health_core::Health;
use health_lag::{Condition, FollowerStatus, LagMonitor, LagOptions, LagSource, Level, Polling};

use health_testkit::harness::eventually;

/// The limits of the monitor.
pub(crate) const SHORT: Duration = Duration::from_millis(700);

/// A follower, and its monitor.
pub(crate) struct MonitoredFollower {
    pub(crate) monitor: LagMonitor,
    follower: String,
    _health: Health,
}

impl MonitoredFollower {
    pub(crate) fn new(follower: impl Into<String>) -> Self {
        let health = Health::new();
        health.start().unwrap();
        let options = LagOptions::new()
            .stalled(SHORT)
            .silence(SHORT)
            .warning(SHORT)
            .horizon(Duration::ZERO);
        let monitor = LagMonitor::with_options(&health, options).unwrap();
        let follower = follower.into();
        Self {
            monitor,
            follower,
            _health: health,
        }
    }

    /// Polls `source` into the monitor.
    pub(crate) fn poll(&self, source: impl LagSource) -> Polling {
        self.monitor
            .poll("primary", source)
            .interval(Duration::from_millis(50))
            .timeout(Duration::from_millis(500))
            .expect_follower(&self.follower)
            .start()
            .unwrap()
    }

    pub(crate) fn status(&self) -> FollowerStatus {
        self.monitor
            .follower(&self.follower)
            .unwrap()
            .status()
            .unwrap()
    }

    pub(crate) async fn becomes(
        &self,
        what: &str,
        expected: impl Fn(&FollowerStatus) -> bool,
    ) -> FollowerStatus {
        eventually(what, || {
            let status = self.status();
            (!expected(&status)).then_some(status)
        })
        .await;
        self.status()
    }

    /// Asserts that ten more polls add no sample.
    pub(crate) async fn assert_no_sample(&self, polling: &Polling) {
        let samples = self.status().samples;
        let mut watch = polling.clone();
        let polls = watch.next().await.unwrap().polls;
        while watch.next().await.unwrap().polls < polls + 10 {}
        assert_eq!(self.status().samples, samples);
    }
}

pub(crate) fn is_normal(status: &FollowerStatus) -> bool {
    status.level == Level::Normal && status.conditions.is_empty() && status.is_proven()
}

pub(crate) fn has(condition: Condition) -> impl Fn(&FollowerStatus) -> bool {
    move |status| status.conditions.contains(condition)
}

//! Polls a source of replication lag until it reports what a test expects.

use std::sync::Arc;
use std::time::{Duration, Instant};

use health_core::{Health, Outcome, Registration, check_fn_with_state};
use health_lag::broadcast::Receiver;
use health_lag::{
    Alert, AlertEvent, FollowerReading, LagMonitor, LagOptions, LagSource, Readings, Sample,
    SourceError,
};
use tokio::time::{sleep, timeout};

use crate::harness::{WAIT_LIMIT, eventually};

/// After this time a poll hangs, for a test that waits for [`HANGS`].
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(20);

/// The message for a poll that takes too long.
pub const HANGS: &str = "the poll hangs";
/// The message for a follower that is missing in the readings.
pub const MISSING: &str = "the follower is missing";

/// A check that polls `source`, so that the conformance suite can test a lag source.
pub fn as_check(source: impl LagSource) -> Registration {
    check_fn_with_state("lag", Arc::new(source), |source| async move {
        match source.poll().await {
            Ok(_) => Outcome::healthy(),
            Err(error) => Outcome::unhealthy(error.to_string()),
        }
    })
}

/// A monitor that routes reads by one source.
pub struct Routed {
    _health: Health,
    monitor: LagMonitor,
    follower: String,
}

impl Routed {
    pub fn start(follower: impl Into<String>, source: impl LagSource) -> Self {
        let health = Health::new();
        health.start().unwrap();
        let monitor = LagMonitor::new(&health).unwrap();
        let poller = monitor.poll("primary", source);
        poller.interval(Duration::from_millis(200)).start().unwrap();
        Self {
            _health: health,
            monitor,
            follower: follower.into(),
        }
    }

    fn is_within(&self, limit: Duration) -> bool {
        let followers = self.monitor.followers_within(limit).unwrap();
        followers
            .iter()
            .any(|follower| follower.name() == self.follower)
    }

    /// Waits until `followers_within` lists the follower.
    pub async fn listed(&self) {
        eventually("a proven lag", || {
            (!self.is_within(WAIT_LIMIT)).then(|| self.monitor.statuses())
        })
        .await;
    }

    /// Asserts for three samples that the follower seems no fresher than a write that has just
    /// ended, and that it cannot apply.
    pub async fn assert_lacks_write(&self) {
        let written = tokio::time::Instant::now();
        let follower = self.monitor.follower(&self.follower).unwrap();
        let before = follower.status().unwrap().samples;
        eventually("three samples", || {
            let truth = written.elapsed();
            let status = follower.status().unwrap();
            assert!(
                status.lag_at_most.is_none_or(|bound| bound >= truth),
                "{truth:?}: {status:?}"
            );
            (status.samples < before + 3).then_some(status)
        })
        .await;
        assert!(!self.is_within(written.elapsed().saturating_sub(PAUSE)));
    }
}

/// A monitor of one source of leader `db1`, and a subscriber to its alerts.
pub struct Pager {
    health: Health,
    monitor: LagMonitor,
    alerts: Receiver<Arc<Alert>>,
}

impl Pager {
    /// The limits of the lag are out of reach, so that only stalls, stops and absences raise
    /// alerts.
    pub fn start(source: impl LagSource) -> Self {
        let options = LagOptions::new()
            .warning(Duration::from_mins(10))
            .critical(Duration::from_mins(20))
            .silence(Duration::from_secs(15))
            .stalled(Duration::from_secs(15));
        Self::with_options(source, options)
    }

    /// Only a lag of 10 s raises an alert. Returns when the monitor is older than that, so that its
    /// age would raise one if it were mistaken for a lag.
    pub async fn older_than_its_limit(source: impl LagSource) -> Self {
        let options = LagOptions::new()
            .warning(Duration::from_secs(9))
            .critical(Duration::from_secs(10))
            .horizon(Duration::ZERO)
            .silence(WAIT_LIMIT)
            .stalled(WAIT_LIMIT);
        let pager = Self::with_options(source, options);
        pager.check_says("healthy").await;
        sleep(Duration::from_secs(11)).await;
        pager
    }

    pub fn with_options(source: impl LagSource, options: LagOptions) -> Self {
        let health = Health::new();
        let monitor = LagMonitor::with_options(&health, options).unwrap();
        let alerts = monitor.subscribe();
        let poller = monitor.poll("db1", source).timeout(Duration::from_secs(5));
        poller.interval(Duration::from_millis(100)).start().unwrap();
        // Last, because a run of the check before the source is added would be healthy.
        health.start().unwrap();
        Self {
            health,
            monitor,
            alerts,
        }
    }

    /// Waits until the status and the message of the check, such as `healthy: no followers`, start
    /// with `words`.
    pub async fn check_says(&self, words: &str) {
        let begin = Instant::now();
        loop {
            let state = self.health.run_now("lag").await.unwrap();
            let text = format!("{}: {}", state.status().as_str(), state.message());
            if text.starts_with(words) {
                return;
            }
            assert!(begin.elapsed() < WAIT_LIMIT, "expected {words:?}: {text}");
            sleep(PAUSE).await;
        }
    }

    /// Asserts that the next alerts are these, each as `follower kind event`, where a resolved
    /// alert has `recovered` or only `ended`. Returns their messages.
    pub async fn receives(&mut self, expected: &[&str]) -> Vec<String> {
        let mut messages = Vec::new();
        for expected in expected {
            let alert = timeout(WAIT_LIMIT, self.alerts.recv()).await;
            let alert = alert.expect(expected).unwrap();
            let kind = alert.kind.as_str();
            let event = match alert.event {
                AlertEvent::Firing => "firing",
                _ if alert.is_recovery => "recovered",
                _ => "ended",
            };
            let actual = format!("{} {kind} {event}", alert.follower);
            assert_eq!(actual, *expected, "{:#?}", self.monitor.alerts());
            messages.push(alert.message.clone());
        }
        messages
    }

    /// Asserts that no further alert has arrived.
    pub fn assert_quiet(&self) {
        assert!(self.alerts.is_empty(), "{:#?}", self.monitor.alerts());
    }
}

/// A source, and the follower that is tested.
pub struct Polled {
    source: Box<dyn LagSource>,
    follower: String,
}

impl Polled {
    pub fn new(follower: impl Into<String>, source: impl LagSource) -> Self {
        Self {
            source: Box::new(source),
            follower: follower.into(),
        }
    }

    /// What one poll reports about the follower.
    pub async fn reading(&self) -> Result<FollowerReading, SourceError> {
        let readings = timeout(WAIT_LIMIT, self.source.poll())
            .await
            .expect(HANGS)?;
        let mut followers = readings.followers().iter();
        let reading = followers.find(|reading| reading.follower == self.follower);
        reading.cloned().ok_or(SourceError::new(MISSING))
    }

    async fn until(
        &self,
        what: &str,
        expected: impl Fn(&Result<Sample, SourceError>) -> bool,
    ) -> Result<Sample, SourceError> {
        let begin = Instant::now();
        // A source may lose state if its poll is cancelled.
        let limit = if what == HANGS {
            POLL_TIMEOUT
        } else {
            WAIT_LIMIT / 4
        };
        loop {
            let reading = timeout(limit, self.reading()).await;
            let reading = reading.unwrap_or_else(|_| Err(SourceError::new(HANGS)));
            let sample = reading.clone().and_then(|reading| reading.sample);
            if expected(&sample) {
                return sample;
            }
            assert!(
                begin.elapsed() < WAIT_LIMIT,
                "timed out waiting for {what}: {reading:?}"
            );
            sleep(PAUSE).await;
        }
    }

    /// Waits for a sample that is as expected.
    pub async fn sample(&self, what: &str, expected: impl Fn(&Sample) -> bool) -> Sample {
        let expected = |sample: &Result<Sample, _>| sample.as_ref().is_ok_and(&expected);
        self.until(what, expected).await.unwrap()
    }

    /// Waits until the follower has caught up with its leader.
    pub async fn caught_up(&self) -> Sample {
        self.sample("a follower that has caught up", |sample| {
            sample.applied == sample.leader && !sample.stopped
        })
        .await
    }

    /// Waits for a sample with `words` in its remark.
    pub async fn remarked(&self, words: &str) -> Sample {
        self.find(words, |readings| {
            let mut followers = readings.followers().iter();
            let reading = followers.find(|reading| reading.follower == self.follower)?;
            let has_words = reading.remark.as_ref()?.contains(words);
            reading.sample.clone().ok().filter(|_| has_words)
        })
        .await
    }

    /// Waits until the follower is promoted, so that its source has nothing to report.
    pub async fn promoted(&self) {
        self.find("the promotion", |readings| {
            readings.followers().is_empty().then_some(())
        })
        .await;
    }

    async fn find<T>(&self, what: &str, find: impl Fn(&Readings) -> Option<T>) -> T {
        let begin = Instant::now();
        loop {
            let readings = timeout(WAIT_LIMIT, self.source.poll()).await.expect(HANGS);
            if let Some(found) = readings.as_ref().ok().and_then(&find) {
                return found;
            }
            assert!(
                begin.elapsed() < WAIT_LIMIT,
                "timed out waiting for {what}: {readings:?}"
            );
            sleep(PAUSE).await;
        }
    }

    /// Waits until the positions are not known, with `words` in the reason.
    pub async fn unknown(&self, words: &str) {
        let expected = |sample: &Result<Sample, SourceError>| {
            let error = sample.as_ref().err();
            error.is_some_and(|error| error.message().contains(words))
        };
        let _ = self.until(words, expected).await;
    }
}

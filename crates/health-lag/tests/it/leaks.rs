//! After 100 polls, further polls do not add descriptors, memory or followers.

use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use health_lag::{Expected, FollowerReading, LagSource, Readings, Sample, SourceError};

use health_testkit::harness::{alone, descriptors, eventually, leak_runs, resident_bytes};

use crate::started;

const WARM: u64 = 100;
const SLACK_BYTES: u64 = 1 << 20;

/// The open descriptors and the memory of this process.
fn resources() -> (usize, u64) {
    (descriptors(), resident_bytes())
}

async fn assert_no_growth(before: (usize, u64)) {
    let after = resident_bytes();
    // Descriptors may be closed a moment after a poll was dropped.
    eventually("the descriptors to be as many as before", || {
        let now = descriptors();
        (now > before.0).then_some((before.0, now))
    })
    .await;
    let max = before.1 + SLACK_BYTES;
    assert!(after <= max, "{} to {after} bytes", before.1);
}

/// Answers, fails and panics in turn, and names another follower each time.
#[derive(Default)]
struct FlakySource(AtomicU64);

#[async_trait]
impl LagSource for FlakySource {
    fn expected(&self) -> Expected {
        Expected::AtLeast(2)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let turn = self.0.fetch_add(1, Ordering::Relaxed);
        let name = |number: u64| format!("node-{}", number % 7);
        let sample = Ok(Sample::new(turn, turn.saturating_sub(3)));
        let readings = Readings::new()
            .follower(FollowerReading::new(name(turn), sample).remark("is late"))
            .leader(turn, turn / 5_000);
        match turn % 10 {
            0 => Err(SourceError::new(format!("the log {turn} is gone; see")).with_error("EIO")),
            // This does not call the panic hook, which would print each panic.
            1 => std::panic::resume_unwind(Box::new("no such table")),
            2 => Ok(Readings::inactive()),
            _ => {
                tokio::task::yield_now().await;
                Ok(readings)
            }
        }
    }
}

/// The clock is paused, so the polls follow each other at once.
#[test]
fn polling_leaks_nothing() {
    alone("leaks::polling_leaks_nothing", || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(async {
            let (_health, monitor) = started();
            let polling = monitor
                .poll("leader", FlakySource::default())
                .start()
                .unwrap();
            let mut watch = polling.clone();
            let mut until = async |polls| while watch.next().await.unwrap().polls < polls {};
            until(WARM).await;
            let before = resources();
            let polls = u64::from(leak_runs());
            until(polls).await;
            assert_no_growth(before).await;
            let state = polling.state();
            assert_eq!(state.failed, polls / 5);
            assert_eq!(monitor.followers().len(), state.followers.len());
        });
    });
}

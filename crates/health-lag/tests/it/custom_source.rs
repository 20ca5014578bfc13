//! A third party implements a source with the documented items of this crate alone.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use health_lag::{
    Expected, FollowerReading, LagSource, Level, Readings, Sample, SourceError, async_trait,
};
use tokio::time::sleep;

use crate::{secs, started};

/// A queue to which one entry is written per poll. The test moves its consumer.
struct Queue {
    written: AtomicU64,
    consumed: Arc<AtomicU64>,
}

#[async_trait]
impl LagSource for Queue {
    fn expected(&self) -> Expected {
        Expected::Named("billing".to_owned())
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        let consumed = self.consumed.load(Ordering::Relaxed);
        let written = self.written.fetch_add(1, Ordering::Relaxed);
        let sample = Sample::new(written, consumed.min(written));
        Ok(Readings::new().follower(FollowerReading::new("billing", Ok(sample))))
    }
}

#[tokio::test(start_paused = true)]
async fn a_custom_source_is_measured_and_can_be_waited_for() {
    let (_health, monitor) = started();
    let consumed = Arc::new(AtomicU64::new(0));
    let queue = Queue {
        written: AtomicU64::new(0),
        consumed: Arc::clone(&consumed),
    };
    monitor.poll("orders", queue).start().unwrap();
    sleep(secs(8)).await;
    let billing = monitor.follower("billing").unwrap();
    assert_eq!(billing.status().unwrap().level, Level::Warning);

    consumed.store(u64::MAX, Ordering::Relaxed);
    sleep(secs(2)).await;
    billing.wait_for(12, secs(2)).await.unwrap();
    assert_eq!(monitor.followers_within(secs(1)).unwrap().len(), 1);
}

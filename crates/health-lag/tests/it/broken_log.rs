//! A subscriber that panics for a while ends neither a poller nor a writer.

use health_lag::{Expected, LagSource, Readings, SourceError, async_trait};
use health_testkit::log::Log;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::{secs, started};

/// A primary without followers.
struct Primary {
    is_up: watch::Receiver<bool>,
}

#[async_trait]
impl LagSource for Primary {
    fn expected(&self) -> Expected {
        Expected::AtLeast(0)
    }

    async fn poll(&self) -> Result<Readings, SourceError> {
        if *self.is_up.borrow() {
            Ok(Readings::new())
        } else {
            Err(SourceError::new("connection refused"))
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_is_still_polled() {
    let log = Log::default();
    let _capture = log.capture();
    let (health, monitor) = started();
    let (primary, is_up) = watch::channel(true);
    let polling = monitor.poll("db", Primary { is_up }).start().unwrap();
    sleep(secs(20)).await;

    primary.send_replace(false);
    log.broken_during(sleep(secs(100))).await;
    let polls = polling.state().polls;

    primary.send_replace(true);
    sleep(secs(100)).await;
    assert!(polling.state().polls > polls);
    assert!(health.check_state("lag").unwrap().is_healthy());
}

#[tokio::test(start_paused = true)]
async fn a_throttle_still_admits_its_writer() {
    let log = Log::default();
    let _capture = log.capture();
    let (_health, monitor) = started();
    let (_primary, is_up) = watch::channel(true);
    monitor.poll("db", Primary { is_up }).start().unwrap();
    sleep(secs(20)).await;

    // The throttle warns that there are no followers.
    let admitted = log.broken_during(monitor.throttle(secs(60)).ready()).await;
    assert!(admitted.is_ok());
}

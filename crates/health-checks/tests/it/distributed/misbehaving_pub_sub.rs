//! The round trip through a broker that delivers other messages than those that were sent.

use std::future::pending;
use std::time::Duration;

use async_trait::async_trait;
use health_checks::distributed::{Messages, PubSub, PubSubCheck};
use health_checks::testing::MemoryPubSub;
use health_core::{BoxError, CheckExt, CheckStatus, model::Cause};
use tokio::time::sleep;

use crate::harness::result;
use crate::support::{detail, secs};

/// A broker that replaces each message by others, and whose subscriptions end in a given way.
struct Misbehaving {
    inner: MemoryPubSub,
    replace: fn(&[u8]) -> Vec<Vec<u8>>,
    end: End,
    /// How long publishing takes.
    delay: Duration,
}

#[derive(Clone, Copy, PartialEq)]
enum End {
    Normally,
    /// The subscription ends before a message arrives.
    AtOnce,
    NextFails,
    CloseFails,
    CloseHangs,
    ClosePanics,
    /// Foreign messages, without end and without a pause.
    Flood,
}

impl Misbehaving {
    fn new(replace: fn(&[u8]) -> Vec<Vec<u8>>) -> Self {
        Self {
            inner: MemoryPubSub::default(),
            replace,
            end: End::Normally,
            delay: Duration::ZERO,
        }
    }

    fn ending(end: End) -> Self {
        Self {
            end,
            ..Self::new(|sent| vec![sent.to_vec()])
        }
    }
}

#[async_trait]
impl PubSub for Misbehaving {
    async fn subscribe(&self, topic: &str) -> Result<Box<dyn Messages>, BoxError> {
        Ok(Box::new(MisbehavingMessages {
            inner: self.inner.subscribe(topic).await?,
            end: self.end,
        }))
    }

    async fn publish(&self, topic: &str, message: &[u8]) -> Result<(), BoxError> {
        if !self.delay.is_zero() {
            sleep(self.delay).await;
        }
        for message in (self.replace)(message) {
            self.inner.publish(topic, &message).await?;
        }
        Ok(())
    }
}

struct MisbehavingMessages {
    inner: Box<dyn Messages>,
    end: End,
}

#[async_trait]
impl Messages for MisbehavingMessages {
    async fn next(&mut self) -> Result<Option<Vec<u8>>, BoxError> {
        match self.end {
            End::AtOnce => Ok(None),
            End::NextFails => Err("connection reset".into()),
            End::Flood => Ok(Some(b"noise".to_vec())),
            _ => self.inner.next().await,
        }
    }

    async fn close(self: Box<Self>) -> Result<(), BoxError> {
        match self.end {
            End::CloseFails => Err("connection reset".into()),
            End::CloseHangs => pending().await,
            End::ClosePanics => panic!("on purpose"),
            _ => self.inner.close().await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn subscriptions_that_end_badly() {
    use CheckStatus::{Degraded, Healthy, Unhealthy};
    for (end, status, cause, message) in [
        (End::Normally, Healthy, Cause::Reported, "the message took"),
        (
            End::AtOnce,
            Unhealthy,
            Cause::Reported,
            "ended before the message arrived",
        ),
        (End::NextFails, Unhealthy, Cause::Reported, "waiting failed"),
        (
            End::CloseFails,
            Degraded,
            Cause::Reported,
            "unsubscribing failed",
        ),
        (
            End::CloseHangs,
            Degraded,
            Cause::Reported,
            "unsubscribing failed",
        ),
        (End::ClosePanics, Unhealthy, Cause::Panic, "check panicked"),
    ] {
        let bus = Misbehaving::ending(end);
        let events = bus.inner.clone();
        let state = result(PubSubCheck::new(bus)).await;
        assert_eq!(
            (state.status(), state.cause()),
            (status, cause),
            "{state:?}"
        );
        assert!(state.message().contains(message), "{state:?}");
        assert_eq!(events.subscriptions(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_limits_apply_even_if_unsubscribing_fails() {
    for (unhealthy, status) in [(5, CheckStatus::Unhealthy), (7, CheckStatus::Degraded)] {
        let bus = Misbehaving {
            delay: secs(6),
            ..Misbehaving::ending(End::CloseFails)
        };
        let state = result(PubSubCheck::new(bus).limits(secs(1), secs(unhealthy))).await;
        assert_eq!(state.status(), status, "{state:?}");
        assert_eq!(detail(&state, "latency_ms"), 6_000.0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_after_three_quarters_of_the_timeout() {
    let check = PubSubCheck::new(Misbehaving::new(|_| Vec::new()));
    let state = result(check.topic("probes").max_wait(secs(60)).timeout(secs(8))).await;
    assert_eq!(
        state.message(),
        "topic probes: the message did not arrive within 6 s"
    );
}

#[tokio::test(start_paused = true)]
async fn a_second_copy_that_is_changed_is_unhealthy() {
    let bus = Misbehaving::new(|sent| {
        let mut changed = sent.to_vec();
        *changed.last_mut().unwrap() ^= 1;
        vec![sent.to_vec(), changed]
    });
    let state = result(PubSubCheck::new(bus)).await;
    assert_eq!(detail(&state, "result"), "corrupt", "{state:?}");
}

#[tokio::test(start_paused = true)]
async fn foreign_messages_are_ignored_and_counted() {
    let noise: fn(&[u8]) -> Vec<Vec<u8>> = |sent| {
        let mut all = vec![Vec::new(), b"noise".to_vec(), vec![0xff; 100_000]];
        all.resize(200, b"more noise".to_vec());
        all.push(sent.to_vec());
        all
    };
    let state = result(PubSubCheck::new(Misbehaving::new(noise))).await;
    assert!(state.is_healthy(), "{state:?}");
    assert_eq!(detail(&state, "foreign_messages"), 200);
}

/// In real time, because a paused clock does not advance while a task is always ready.
#[tokio::test]
async fn a_flood_delays_neither_the_deadline_nor_other_tasks() {
    let check = PubSubCheck::new(Misbehaving::ending(End::Flood));
    let check = check.max_wait(Duration::from_millis(20));
    let state = result(check).await;
    assert_eq!(state.cause(), Cause::Timeout, "{state:?}");
    assert!(detail(&state, "foreign_messages").as_u64().unwrap() > 0);
}

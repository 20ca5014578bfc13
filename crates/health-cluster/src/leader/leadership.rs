//! Tells the jobs when this member leads and when they must stop, and tells the election when they have stopped.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::{RwLock, RwLockReadGuard, watch};
use tokio::time::sleep;

use crate::clock::Clock;
use crate::leader::election::Term;

/// Publishes the terms of this member. Dropping it ends the term.
#[derive(Debug)]
pub(crate) struct TermPublisher {
    epoch: watch::Sender<Option<u64>>,
    leadership: Leadership,
}

/// Whether this member leads, by its clock.
#[derive(Clone, Debug)]
pub(crate) struct Leadership {
    /// The epoch of the term; `None` when the election has noticed its end.
    epoch: watch::Receiver<Option<u64>>,
    lease: Arc<Lease>,
}

#[derive(Debug)]
struct Lease {
    clock: Arc<Clock>,
    term: Mutex<Option<Term>>,
    /// Running work holds a read lock. The write lock waits until all work has stopped.
    working: RwLock<()>,
    /// The jobs of this epoch and of earlier ones are asked to stop.
    stop_through: watch::Sender<Option<u64>>,
    /// Whether the node cannot wait any longer for jobs that were asked to stop.
    must_drop: watch::Sender<bool>,
}

impl TermPublisher {
    pub(crate) fn new(clock: Arc<Clock>) -> Self {
        let (epoch, receiver) = watch::channel(None);
        let lease = Lease {
            clock,
            term: Mutex::new(None),
            working: RwLock::new(()),
            stop_through: watch::Sender::new(None),
            must_drop: watch::Sender::new(false),
        };
        let leadership = Leadership {
            epoch: receiver,
            lease: Arc::new(lease),
        };
        Self { epoch, leadership }
    }

    pub(crate) fn leadership(&self) -> Leadership {
        self.leadership.clone()
    }

    /// Publishes the term, or that there is none.
    pub(crate) fn publish(&self, term: Option<Term>) {
        let epoch = term.map(|term| term.epoch);
        let lease = &self.leadership.lease;
        *lease.term.lock().unwrap_or_else(PoisonError::into_inner) = term;
        let is_new = self.epoch.send_if_modified(|published| {
            let is_new = *published != epoch;
            *published = epoch;
            is_new
        });
        match epoch {
            Some(epoch) if is_new => tracing::info!(epoch, "this member leads"),
            None if is_new => tracing::info!("this member does not lead any more"),
            _ => {}
        }
    }
}

impl Drop for TermPublisher {
    fn drop(&mut self) {
        self.publish(None);
    }
}

impl Leadership {
    /// The epoch, while this member leads.
    pub(crate) fn epoch(&self) -> Option<u64> {
        let epoch = *self.epoch.borrow();
        epoch.filter(|epoch| !self.remaining(*epoch).is_zero())
    }

    /// Changes with each term.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<u64>> {
        self.epoch.clone()
    }

    /// The remaining time of the term `epoch`.
    fn remaining(&self, epoch: u64) -> Duration {
        let term = *self
            .lease
            .term
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let until = term
            .filter(|term| term.epoch == epoch)
            .map(|term| term.until);
        until
            .unwrap_or_default()
            .saturating_sub(self.lease.clock.now())
    }

    /// Returns a guard that delays a handover; `None` if the term `epoch` is over, or its handover has begun.
    pub(crate) async fn begin_work(&self, epoch: u64) -> Option<RwLockReadGuard<'_, ()>> {
        let working = self.lease.working.read().await;
        (!self.is_stopping(epoch) && *self.epoch.borrow() == Some(epoch)).then_some(working)
    }

    /// Whether the term `epoch` is valid at this moment, and its handover has not begun.
    pub(crate) fn may_work(&self, epoch: u64) -> bool {
        self.epoch() == Some(epoch) && !self.is_stopping(epoch)
    }

    fn is_stopping(&self, epoch: u64) -> bool {
        *self.lease.stop_through.borrow() >= Some(epoch)
    }

    /// Awaits `work`. Returns `None`, and drops it, when the term `epoch` is over.
    pub(crate) async fn during<F: Future>(&self, epoch: u64, work: F) -> Option<F::Output> {
        tokio::select! {
            biased;
            () = self.clone().ended(epoch) => None,
            output = work => Some(output),
        }
    }

    pub(crate) fn is_working(&self) -> bool {
        self.lease.working.try_write().is_err()
    }

    /// Completes when no job runs.
    pub(crate) async fn work_stopped(&self) {
        drop(self.lease.working.write().await);
    }

    /// Asks the jobs of the current term to stop.
    pub(crate) fn request_stop(&self) {
        let epoch = *self.epoch.borrow();
        self.lease
            .stop_through
            .send_modify(|it| *it = epoch.max(*it));
    }

    pub(crate) async fn stop_requested(&self, epoch: u64) {
        let mut requests = self.lease.stop_through.subscribe();
        let _ = requests.wait_for(|it| *it >= Some(epoch)).await;
    }

    /// From now on, drops the jobs as soon as they are asked to stop.
    pub(crate) fn request_drop(&self) {
        self.lease.must_drop.send_replace(true);
    }

    pub(crate) async fn drop_requested(&self) {
        let _ = self.lease.must_drop.subscribe().wait_for(|it| *it).await;
    }

    /// Waits until the election has noticed the end of the term `epoch`.
    pub(crate) async fn wait_for_change(&mut self, epoch: u64) {
        let _ = self.epoch.wait_for(|now| *now != Some(epoch)).await;
    }

    /// Waits until this member leads; `None` when the election has ended.
    pub(crate) async fn next_term(&mut self) -> Option<u64> {
        loop {
            let epoch = *self.epoch.wait_for(Option::is_some).await.ok()?;
            if !self.remaining(epoch?).is_zero() {
                return epoch;
            }
            // The election is about to notice that the term is over.
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Completes when the term `epoch` is over. Reads the clock whenever it is polled, because timers are
    /// late after a suspension.
    pub(crate) async fn ended(self, epoch: u64) {
        let mut epochs = self.watch();
        let mut noticed = pin!(async {
            loop {
                tokio::select! {
                    biased;
                    _ = epochs.wait_for(|now| *now != Some(epoch)) => return,
                    () = sleep(self.remaining(epoch)) => {
                        if self.remaining(epoch).is_zero() {
                            return;
                        }
                    }
                }
            }
        });
        poll_fn(|cx| {
            if self.remaining(epoch).is_zero() {
                return Poll::Ready(());
            }
            noticed.as_mut().poll(cx)
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_wakes_from_a_suspension_does_not_act() {
        let clock = Arc::new(Clock::new());
        let terms = TermPublisher::new(Arc::clone(&clock));
        let until = clock.now() + Duration::from_secs(3);
        terms.publish(Some(Term { epoch: 1, until }));
        let acted = AtomicU64::new(0);
        let work = async {
            loop {
                acted.fetch_add(1, Ordering::Relaxed);
                sleep(Duration::from_secs(1)).await;
            }
        };
        let run = timeout(Duration::from_millis(1500), async {
            tokio::select! {
                biased;
                () = terms.leadership().ended(1) => {}
                () = work => {}
            }
            terms.leadership().next_term().await
        });
        let suspend = async {
            sleep(Duration::from_millis(500)).await;
            clock.suspend();
        };
        let (run, ()) = tokio::join!(run, suspend);
        assert!(run.is_err(), "the work waits for the next term");
        assert_eq!(acted.load(Ordering::Relaxed), 1);
        assert_eq!(terms.leadership().epoch(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn work_does_not_begin_after_its_term() {
        let clock = Arc::new(Clock::new());
        let terms = TermPublisher::new(Arc::clone(&clock));
        let until = clock.now() + Duration::from_secs(3);
        terms.publish(Some(Term { epoch: 1, until }));
        let leadership = terms.leadership();
        assert!(leadership.begin_work(1).await.is_some());
        leadership.request_stop();
        assert!(leadership.begin_work(1).await.is_none());
        terms.publish(Some(Term { epoch: 2, until }));
        assert!(leadership.begin_work(2).await.is_some());
        terms.publish(None);
        assert!(leadership.begin_work(2).await.is_none());
    }
}

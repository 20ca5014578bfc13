//! Runs work while this member leads, and stops it before the lease ends.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Poll;
use std::time::Duration;

use health_core::BoxError;
use health_core::integration::{TaskOutput, catch_panic, error_chain};
use tokio::sync::{RwLock, watch};
use tokio::time::{sleep, timeout};

use crate::clock::Clock;
use crate::leader::election::Term;

/// What happened to a job.
pub(crate) enum JobEvent {
    /// The job returned an error or panicked, with this text.
    Failed(String),
    /// The pause after a failure is over, and another member should lead.
    StepDown,
}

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
}

impl TermPublisher {
    pub(crate) fn new(clock: Arc<Clock>) -> Self {
        let (epoch, receiver) = watch::channel(None);
        let lease = Lease {
            clock,
            term: Mutex::new(None),
            working: RwLock::new(()),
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

    /// Returns a leadership whose terms begin only after `prepare` has completed, and the future
    /// that drives it.
    pub(crate) fn prepared<F, P, D>(
        &self,
        mut prepare: F,
        notify: D,
    ) -> (Leadership, impl Future<Output = ()> + use<F, P, D>)
    where
        F: FnMut(u64) -> P,
        P: Future<Output: TaskOutput>,
        D: Fn(JobEvent),
    {
        let (sender, epoch) = watch::channel(None);
        let lease = Arc::clone(&self.leadership.lease);
        let run = self.leadership().run(
            move |epoch| {
                let (prepare, sender) = (prepare(epoch), sender.clone());
                async move {
                    prepare.await.into_result()?;
                    sender.send_replace(Some(epoch));
                    let _end = TermGuard(sender);
                    pending::<Result<(), BoxError>>().await
                }
            },
            notify,
        );
        (Leadership { epoch, lease }, run)
    }

    /// Waits until no work runs any more; at most `limit`, as work may block its thread.
    pub(crate) async fn wait_for_work_to_stop(&self, limit: Duration) {
        let _ = timeout(limit, self.leadership.lease.working.write()).await;
    }
}

/// Publishes the end of a term when it is dropped.
struct TermGuard(watch::Sender<Option<u64>>);

impl Drop for TermGuard {
    fn drop(&mut self) {
        self.0.send_replace(None);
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

    /// Runs `work` once in each term, and drops it before the term ends.
    pub(crate) async fn run<W>(mut self, mut work: impl FnMut(u64) -> W, notify: impl Fn(JobEvent))
    where
        W: Future<Output = Result<(), BoxError>>,
    {
        while let Some(epoch) = self.next_term().await {
            let working = self.lease.working.read().await;
            let ended = self.clone().ended(epoch);
            let work = async { work(epoch).await.map_err(|error| error_chain(&*error)) };
            // Within `catch_panic`, as dropping the work may panic too.
            let result = catch_panic(|| async {
                tokio::select! {
                    biased;
                    () = ended => Ok(false),
                    result = work => result.map(|()| true),
                }
            });
            let result = result
                .await
                .unwrap_or_else(|panic| Err(format!("panicked: {panic}")));
            drop(working);
            if let Err(error) = &result {
                notify(JobEvent::Failed(error.clone()));
                // Waits as long as a failover takes, so that work that always fails does not spin
                // through all members.
                sleep(self.remaining(epoch)).await;
                notify(JobEvent::StepDown);
            }
            if result != Ok(false) {
                // `next_term` handles a closed channel.
                let _ = self.epoch.wait_for(|now| *now != Some(epoch)).await;
            }
            // Work that was stopped runs again if the term was extended at the last moment.
        }
    }

    /// Waits until this member leads; `None` when the election has ended.
    async fn next_term(&mut self) -> Option<u64> {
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

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_wakes_from_a_suspension_does_not_act() {
        let clock = Arc::new(Clock::new());
        let terms = TermPublisher::new(Arc::clone(&clock));
        let until = clock.now() + Duration::from_secs(3);
        terms.publish(Some(Term { epoch: 1, until }));
        let acted = AtomicU64::new(0);
        let work = |_| async {
            loop {
                acted.fetch_add(1, Ordering::Relaxed);
                sleep(Duration::from_secs(1)).await;
            }
        };
        let run = timeout(
            Duration::from_millis(1500),
            terms.leadership().run(work, drop),
        );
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
        let begun = AtomicU64::new(0);
        let work = |epoch| {
            begun.store(epoch, Ordering::Relaxed);
            pending()
        };
        let stepping_down = terms.leadership.lease.working.write().await;
        let run = timeout(Duration::from_secs(1), terms.leadership().run(work, drop));
        let step_down = async {
            terms.publish(None);
            drop(stepping_down);
        };
        let _ = tokio::join!(run, step_down);
        assert_eq!(begun.load(Ordering::Relaxed), 0);
    }
}

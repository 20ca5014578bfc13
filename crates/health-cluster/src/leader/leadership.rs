//! The channel between the election and the jobs: it carries the term, and every request to stop.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::{RwLock, RwLockReadGuard, watch};
use tokio::time::{sleep, timeout};

use crate::clock::Clock;
use crate::leader::election::Term;

/// A request to stop the jobs and hand over. Each variant includes the earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stop {
    /// End the term with this epoch or an earlier one, and do not lead for a lease.
    StepDown(Option<u64>),
    /// Never lead again.
    Retire,
    /// End the membership.
    Leave,
}

/// Why a member stops its jobs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StopCause {
    /// Such as a signal, maintenance, an operator, or a member with more jobs.
    #[default]
    Planned,
    /// A check has failed, or the node shuts down for a failure. A job may have caused that.
    Failure,
}

/// Where this member stands in a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Leading,
    /// The term is valid, but its handover has begun.
    Stopping(StopCause),
    Over,
}

/// Why a job does no more work in a term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Halt {
    Handover,
    TermOver,
    /// The job blocks its thread, so its last call cannot be dropped.
    ThreadBlocked,
}

#[derive(Debug, Default)]
struct State {
    term: Option<Term>,
    /// The strongest request so far.
    stop: Option<Stop>,
    /// The cause of the request that began the handover.
    cause: StopCause,
    /// Whether the election has yet to act on `stop`.
    is_pending: bool,
    /// Whether the node cannot wait any longer for jobs that were asked to stop.
    must_drop: bool,
}

impl State {
    fn epoch(&self) -> Option<u64> {
        self.term.map(|term| term.epoch)
    }

    fn is_stopping(&self, epoch: u64) -> bool {
        self.stop >= Some(Stop::StepDown(Some(epoch)))
    }

    fn is_handing_over(&self) -> bool {
        self.epoch().is_some_and(|epoch| self.is_stopping(epoch))
    }
}

/// Publishes the terms of this member. Dropping it ends the term and the membership.
#[derive(Debug)]
pub(crate) struct TermPublisher {
    epoch: watch::Sender<Option<u64>>,
    leadership: Leadership,
}

/// Whether this member leads, by its clock, and whether it must stop.
#[derive(Clone, Debug)]
pub(crate) struct Leadership {
    clock: Arc<Clock>,
    state: watch::Sender<State>,
    /// The epoch of the term, for code that waits for the next one.
    epoch: watch::Receiver<Option<u64>>,
    /// Running work holds a read lock. The write lock waits until all work has stopped.
    working: Arc<RwLock<()>>,
}

impl TermPublisher {
    pub(crate) fn new(clock: Arc<Clock>) -> Self {
        let epoch = watch::Sender::new(None);
        let leadership = Leadership {
            clock,
            state: watch::Sender::default(),
            epoch: epoch.subscribe(),
            working: Arc::default(),
        };
        Self { epoch, leadership }
    }

    pub(crate) fn leadership(&self) -> Leadership {
        self.leadership.clone()
    }

    /// Publishes the term, or that there is none. A renewal wakes no task.
    pub(crate) fn publish(&self, term: Option<Term>) {
        let epoch = term.map(|term| term.epoch);
        let is_new = self.leadership.state.send_if_modified(|state| {
            let before = state.epoch();
            state.term = term;
            before != epoch
        });
        if is_new {
            self.epoch.send_replace(epoch);
        }
    }

    /// Completes while there is a request that was not [taken](Self::take_stop).
    pub(crate) async fn stop_pending(&self) {
        self.leadership.wait_for(|state| state.is_pending).await;
    }

    /// Returns the request that the election must act on now, if there is one.
    pub(crate) fn take_stop(&self) -> Option<Stop> {
        let mut pending = None;
        self.leadership.state.send_modify(|state| {
            pending = state.stop.filter(|_| state.is_pending);
            state.is_pending = false;
        });
        pending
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
        let term = self.state.borrow().term?;
        (self.clock.now() < term.until).then_some(term.epoch)
    }

    /// Changes with each term, and is closed when the membership has ended.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<u64>> {
        self.epoch.clone()
    }

    /// The remaining time of the term `epoch`.
    fn remaining(&self, epoch: u64) -> Duration {
        let term = self.state.borrow().term.filter(|term| term.epoch == epoch);
        term.map_or(Duration::ZERO, |term| {
            term.until.saturating_sub(self.clock.now())
        })
    }

    async fn wait_for(&self, condition: impl FnMut(&State) -> bool) {
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Returns a guard that delays a handover, unless the term `epoch` is over or its handover has begun.
    pub(crate) async fn begin_work(&self, epoch: u64) -> Result<RwLockReadGuard<'_, ()>, Halt> {
        let working = self.working.read().await;
        match self.standing(epoch) {
            Standing::Leading => Ok(working),
            Standing::Stopping(_) => Err(Halt::Handover),
            Standing::Over => Err(Halt::TermOver),
        }
    }

    /// Where this member stands in the term `epoch` at this moment.
    pub(crate) fn standing(&self, epoch: u64) -> Standing {
        if self.remaining(epoch).is_zero() {
            return Standing::Over;
        }
        let state = self.state.borrow();
        if state.is_stopping(epoch) {
            Standing::Stopping(state.cause)
        } else {
            Standing::Leading
        }
    }

    /// Awaits `work`, or drops it when the term `epoch` is over.
    pub(crate) async fn during<F: Future>(&self, epoch: u64, work: F) -> Result<F::Output, Halt> {
        tokio::select! {
            biased;
            () = self.clone().ended(epoch) => Err(Halt::TermOver),
            output = work => Ok(output),
        }
    }

    /// Completes when no job runs.
    pub(crate) async fn work_stopped(&self) {
        drop(self.working.write().await);
    }

    /// Requests a handover. The jobs learn of it at once, even while the election waits for the store.
    pub(crate) fn request(&self, stop: Stop, cause: StopCause) {
        self.state.send_modify(|state| {
            if !state.is_handing_over() {
                state.cause = cause;
            }
            state.stop = state.stop.max(Some(stop));
            state.is_pending = true;
        });
    }

    /// Requests the end of the current term.
    pub(crate) fn step_down(&self, cause: StopCause) {
        let epoch = self.state.borrow().epoch();
        self.request(Stop::StepDown(epoch), cause);
    }

    /// From now on, drops the jobs as soon as they are asked to stop.
    pub(crate) fn request_drop(&self) {
        self.state.send_modify(|state| state.must_drop = true);
    }

    /// Completes when the handover of the term `epoch` has begun.
    pub(crate) async fn stop_requested(&self, epoch: u64) {
        self.wait_for(|state| state.is_stopping(epoch)).await;
    }

    pub(crate) async fn drop_requested(&self) {
        self.wait_for(|state| state.must_drop).await;
    }

    /// Whether this member was asked never to lead again.
    pub(crate) fn is_retiring(&self) -> bool {
        self.state.borrow().stop >= Some(Stop::Retire)
    }

    /// Completes when the membership has ended.
    pub(crate) async fn closed(&self) {
        let _ = self.watch().wait_for(|_| false).await;
    }

    /// Waits until the election has noticed the end of the term `epoch`.
    pub(crate) async fn wait_for_change(&self, epoch: u64) {
        self.wait_for(|state| state.epoch() != Some(epoch)).await;
    }

    /// Waits until this member leads; `None` when the election has ended.
    pub(crate) async fn next_term(&self) -> Option<u64> {
        loop {
            let epoch = *self.watch().wait_for(Option::is_some).await.ok()?;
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
        let mut noticed = pin!(async {
            // A renewal wakes no task, so the timeout may find the term extended.
            while !self.remaining(epoch).is_zero() {
                let _ = timeout(self.remaining(epoch), self.wait_for_change(epoch)).await;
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
        assert!(leadership.begin_work(1).await.is_ok());
        leadership.step_down(StopCause::Planned);
        assert_eq!(leadership.begin_work(1).await.err(), Some(Halt::Handover));
        terms.publish(Some(Term { epoch: 2, until }));
        assert!(leadership.begin_work(2).await.is_ok());
        terms.publish(None);
        assert_eq!(leadership.begin_work(2).await.err(), Some(Halt::TermOver));
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_request_of_a_term_is_the_cause_of_its_handover() {
        use StopCause::{Failure, Planned};
        let clock = Arc::new(Clock::new());
        let terms = TermPublisher::new(Arc::clone(&clock));
        let leadership = terms.leadership();
        let until = clock.now() + Duration::from_secs(3);
        for (epoch, first, second) in [(1, Failure, Planned), (2, Planned, Failure)] {
            terms.publish(Some(Term { epoch, until }));
            assert_eq!(leadership.standing(epoch), Standing::Leading);
            leadership.step_down(first);
            leadership.step_down(second);
            assert_eq!(leadership.standing(epoch), Standing::Stopping(first));
        }
        assert_eq!(leadership.standing(1), Standing::Over);
    }
}

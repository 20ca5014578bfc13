//! The channel between the election and the jobs: it carries the term, and every request to stop.
//!
//! The election writes through the [`TermPublisher`]. All other code holds a [`Leadership`].
//!
//! # The states of a term
//!
//! A term is [`Leading`](TermState::Leading) once the election has published it. A [`Stop`] request
//! begins its handover, and makes it [`Stopping`](TermState::Stopping): the member still renews the
//! lease, but no new work starts. The term is [`Over`](TermState::Over) when the election publishes
//! another term or none, or when this member's clock reaches [`Term::until`]. A term that expires
//! or loses its quorum skips the handover.
//!
//! # Whether this member leads
//!
//! Outside the election, [`Leadership::epoch`] is the one definition: the published term has not
//! expired by the clock. The other methods build on it, except for `watch`.
//!
//! | method | use it to | `Leading` | `Stopping` | `Over` |
//! |---|---|---|---|---|
//! | [`epoch`](Leadership::epoch) | act as the holder of the lease | the epoch | the epoch | `None`, or a later epoch |
//! | [`term_state`](Leadership::term_state) | decide whether work may continue | `Leading` | `Stopping` | `Over` |
//! | [`begin_work`](Leadership::begin_work) | start work that a handover waits for | a guard | an error | an error |
//! | [`ended`](Leadership::ended), [`during`](Leadership::during) | cancel work | pending | pending | completes |
//! | [`next_term`](Leadership::next_term) | wait for an election | the epoch | the epoch | waits for a valid term |
//!
//! Jobs call `term_state` through their `Context`, which first turns a shutdown of the node into a
//! request to stop.
//!
//! [`watch`](Leadership::watch) is the channel for users. It does not read the clock, so it keeps
//! an expired epoch until the next step of the election.
//!
//! # Invariants
//!
//! - A term expires even while the election waits for the store, because each reader checks the
//!   clock itself. If a renewal is published just after that moment, the same epoch is valid again.
//! - A request to stop is never withdrawn, and only a stronger one replaces it. `StepDown` names an
//!   epoch, so it does not affect later terms. `Retire` and `Leave` apply to every term.
//! - The request that begins a handover decides its [`StopCause`].
//! - `begin_work` takes its guard before it reads the state. So new work either sees the request to
//!   stop, or delays [`work_stopped`](Leadership::work_stopped), for which the election waits
//!   before it releases the lease. After a term without a handover, it waits for at most one lease.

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

/// The state of one term of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TermState {
    /// The term is valid, and work may start.
    Leading,
    /// The term is valid, but its handover has begun.
    Stopping(StopCause),
    /// The term has expired, or the election has ended it.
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

    /// Whether a request to stop applies to term `epoch`.
    fn is_stopping(&self, epoch: u64) -> bool {
        match self.stop {
            None => false,
            Some(Stop::StepDown(last)) => last.is_some_and(|last| epoch <= last),
            Some(Stop::Retire | Stop::Leave) => true,
        }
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
            if state.is_pending {
                pending = state.stop;
                state.is_pending = false;
            }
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
    /// The epoch, while this member holds the lease. That includes a handover.
    pub(crate) fn epoch(&self) -> Option<u64> {
        let term = self.state.borrow().term?;
        (self.clock.now() < term.until).then_some(term.epoch)
    }

    /// Changes with each term, and is closed when the membership has ended.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<u64>> {
        self.epoch.clone()
    }

    fn is_over(&self, epoch: u64) -> bool {
        self.epoch() != Some(epoch)
    }

    /// The time until term `epoch` expires, unless it is renewed.
    fn remaining(&self, epoch: u64) -> Duration {
        let term = self.state.borrow().term;
        match term {
            Some(term) if term.epoch == epoch => term.until.saturating_sub(self.clock.now()),
            _ => Duration::ZERO,
        }
    }

    async fn wait_for(&self, condition: impl FnMut(&State) -> bool) {
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Returns a guard that delays a handover, unless term `epoch` is over or its handover has
    /// begun.
    pub(crate) async fn begin_work(&self, epoch: u64) -> Result<RwLockReadGuard<'_, ()>, Halt> {
        let working = self.working.read().await;
        match self.term_state(epoch) {
            TermState::Leading => Ok(working),
            TermState::Stopping(_) => Err(Halt::Handover),
            TermState::Over => Err(Halt::TermOver),
        }
    }

    /// The state of term `epoch` at this moment.
    pub(crate) fn term_state(&self, epoch: u64) -> TermState {
        if self.is_over(epoch) {
            return TermState::Over;
        }
        let state = self.state.borrow();
        if state.is_stopping(epoch) {
            TermState::Stopping(state.cause)
        } else {
            TermState::Leading
        }
    }

    /// Awaits `work`, or drops it when term `epoch` is over.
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

    /// Requests a handover. The jobs learn of it at once, even while the election waits for the
    /// store.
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

    /// Completes when the handover of term `epoch` has begun.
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

    /// Waits until the election has noticed the end of term `epoch`.
    pub(crate) async fn wait_for_change(&self, epoch: u64) {
        self.wait_for(|state| state.epoch() != Some(epoch)).await;
    }

    /// Waits until this member leads; `None` when the election has ended.
    pub(crate) async fn next_term(&self) -> Option<u64> {
        loop {
            let published = *self.watch().wait_for(Option::is_some).await.ok()?;
            if published == self.epoch() {
                return published;
            }
            // The election is about to notice that the term is over.
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Completes when term `epoch` is over. Reads the clock whenever it is polled, because timers
    /// are late after a suspension.
    pub(crate) async fn ended(self, epoch: u64) {
        let mut noticed = pin!(async {
            // A renewal wakes no task, so the timeout may find the term extended.
            while !self.is_over(epoch) {
                let _ = timeout(self.remaining(epoch), self.wait_for_change(epoch)).await;
            }
        });
        poll_fn(|cx| {
            if self.is_over(epoch) {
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
            assert_eq!(leadership.term_state(epoch), TermState::Leading);
            leadership.step_down(first);
            leadership.step_down(second);
            assert_eq!(leadership.term_state(epoch), TermState::Stopping(first));
        }
        assert_eq!(leadership.term_state(1), TermState::Over);
    }

    #[tokio::test(start_paused = true)]
    async fn work_is_dropped_when_its_term_expires_even_if_the_election_is_stuck() {
        let clock = Arc::new(Clock::new());
        let terms = TermPublisher::new(Arc::clone(&clock));
        let until = clock.now() + Duration::from_secs(3);
        terms.publish(Some(Term { epoch: 1, until }));

        let work = sleep(Duration::from_secs(60));
        let result = terms.leadership().during(1, work).await;
        assert_eq!(result, Err(Halt::TermOver));
        assert!(clock.now() < until + Duration::from_secs(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_term_ends_with_its_election() {
        let terms = TermPublisher::new(Arc::new(Clock::new()));
        let leadership = terms.leadership();
        let until = Duration::MAX;
        terms.publish(Some(Term { epoch: 1, until }));

        drop(terms);
        assert_eq!(leadership.epoch(), None);
        assert_eq!(*leadership.watch().borrow(), None);
    }
}

//! What one connection is doing, as its socket, its requests and its bodies report it.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::task::Waker;

use atomic_waker::AtomicWaker;
use health_core::integration::util::lock;
use tokio::time::Instant;

use super::rules::{Activity, DELIVERY, MAX_CONTROL_WRITE, Occupation, is_grace_over};
use crate::clock;

/// The state that a connection shares with its requests and with the drain.
#[derive(Debug, Default)]
pub(crate) struct State {
    sending: AtomicUsize,
    working: AtomicUsize,
    receiving: AtomicUsize,
    held: AtomicUsize,

    read: Wait,
    write: Wait,
    /// Separate from `write`, because the flush of a plain socket never waits.
    flush: Wait,

    /// In HTTP/1 every write belongs to a response. In HTTP/2 it may be the reply to a ping.
    is_http1: AtomicBool,
    is_upgraded: AtomicBool,
    /// When HTTP/2 last wrote a part of a response.
    last_http2_data: Mutex<Option<Instant>>,
    /// See [`Activity::quiet_ticks`].
    quiet_ticks: AtomicU32,
    /// See [`Activity::still_ticks`].
    still_ticks: AtomicU32,

    should_retry_write: AtomicBool,
    /// A read that would wait fails.
    is_released: AtomicBool,
    /// Every operation fails.
    is_cut: AtomicBool,
    /// The server's count of connections that have closed themselves as idle.
    expired: Arc<AtomicUsize>,
}

/// An operation of the socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    Read,
    Write,
    Flush,
}

#[derive(Debug, Default)]
struct Wait {
    /// Whether the last call of the operation had to wait.
    is_pending: AtomicBool,
    waker: AtomicWaker,
}

/// Something that keeps a connection in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A response, or a part of it that HTTP/2 has queued.
    Sending,
    /// A handler, or a response body that has no next frame yet.
    Working,
    /// A request body that waits for the client.
    Receiving,
    /// An upgraded connection whose handler has asked to be waited for.
    #[cfg_attr(not(feature = "axum"), expect(dead_code))]
    Held,
}

/// Counts in a [`State`] until it is dropped.
#[derive(Debug)]
pub(crate) struct Count {
    pub(super) state: Arc<State>,
    kind: Kind,
}

impl Count {
    pub(crate) fn new(state: &Arc<State>, kind: Kind) -> Self {
        state.counter(kind).fetch_add(1, SeqCst);
        Self {
            state: Arc::clone(state),
            kind,
        }
    }

    pub(super) fn change(&mut self, kind: Kind) {
        if kind != self.kind {
            self.state.counter(kind).fetch_add(1, SeqCst);
            self.state.counter(self.kind).fetch_sub(1, SeqCst);
            self.kind = kind;
        }
    }
}

impl Drop for Count {
    fn drop(&mut self) {
        self.state.counter(self.kind).fetch_sub(1, SeqCst);
    }
}

/// What the connection's own tasks report and ask.
impl State {
    pub(super) fn new(expired: Arc<AtomicUsize>) -> Self {
        Self {
            expired,
            ..Self::default()
        }
    }

    /// Lets the drain wake the task that calls `operation`. Returns whether the connection is cut.
    pub(super) fn begin(&self, operation: Operation, waker: &Waker) -> bool {
        self.wait(operation).waker.register(waker);
        self.is_cut.load(SeqCst)
    }

    pub(super) fn end(&self, operation: Operation, is_pending: bool) {
        self.wait(operation).is_pending.store(is_pending, SeqCst);
        if is_pending || operation == Operation::Flush {
            return;
        }

        self.quiet_ticks.store(0, SeqCst);
        // A WebSocket has no bodies that could report its progress.
        if self.is_held() {
            self.moved();
        }
    }

    /// Records a write, which is progress if it belongs to a response.
    pub(super) fn wrote(&self, bytes: usize) {
        if bytes > MAX_CONTROL_WRITE || self.is_http1.load(SeqCst) {
            self.moved();
        }
    }

    /// Whether a read that would wait must fail instead.
    ///
    /// The connection's own task decides this. After the runtime was blocked, a request may be
    /// waiting in a socket that looks idle.
    pub(super) fn ends_waiting_read(&self) -> bool {
        let has_expired = is_grace_over(self.quiet_ticks.load(SeqCst))
            && self.occupation(clock::now()) == Occupation::Idle;
        if has_expired && self.cut() {
            self.expired.fetch_add(1, SeqCst);
        }
        has_expired || self.is_released.load(SeqCst)
    }

    pub(super) fn allow_write_retry(&self) {
        self.should_retry_write.store(true, SeqCst);
    }

    pub(super) fn take_write_retry(&self) -> bool {
        self.should_retry_write.swap(false, SeqCst)
    }

    /// Records that a part of a body was received or sent.
    pub(super) fn moved(&self) {
        self.still_ticks.store(0, SeqCst);
    }

    pub(super) fn sent_http2_data(&self) {
        *lock(&self.last_http2_data) = Some(clock::now());
        self.moved();
    }

    pub(super) fn responds_in_http1(&self, is_upgraded: bool) {
        self.is_http1.store(true, SeqCst);
        self.is_upgraded.store(is_upgraded, SeqCst);
    }

    fn counter(&self, kind: Kind) -> &AtomicUsize {
        match kind {
            Kind::Sending => &self.sending,
            Kind::Working => &self.working,
            Kind::Receiving => &self.receiving,
            Kind::Held => &self.held,
        }
    }

    fn wait(&self, operation: Operation) -> &Wait {
        match operation {
            Operation::Read => &self.read,
            Operation::Write => &self.write,
            Operation::Flush => &self.flush,
        }
    }
}

/// What the drain asks and orders.
impl State {
    /// Counts a tick. `has_queue` says that the server has a request whose connection is not known.
    pub(super) fn tick(&self, has_queue: bool, now: Instant) -> Activity {
        let occupation = if has_queue {
            Occupation::Working
        } else {
            self.occupation(now)
        };
        if has_queue || self.has_working_handler() {
            self.moved();
        }

        let quiet_ticks = if occupation == Occupation::Idle {
            self.quiet_ticks.fetch_add(1, SeqCst) + 1
        } else {
            self.quiet_ticks.store(0, SeqCst);
            0
        };
        Activity {
            occupation,
            quiet_ticks,
            still_ticks: self.still_ticks.fetch_add(1, SeqCst),
        }
    }

    fn occupation(&self, now: Instant) -> Occupation {
        let receiving = self.receiving.load(SeqCst);
        let is_writing = self.write.is_pending.load(SeqCst) || self.flush.is_pending.load(SeqCst);
        let uses_socket = is_writing || self.read.is_pending.load(SeqCst);
        let is_delivering = lock(&self.last_http2_data).is_some_and(|sent| now - sent < DELIVERY);

        if self.has_working_handler() || self.is_held() && !uses_socket {
            Occupation::Working
        } else if self.is_upgraded() && !self.is_held() {
            Occupation::Upgraded
        } else if receiving + self.sending.load(SeqCst) > 0
            || self.is_held()
            || is_writing
            || is_delivering
        {
            Occupation::WaitsForClient
        } else {
            Occupation::Idle
        }
    }

    fn has_working_handler(&self) -> bool {
        // A handler that waits for its request's body counts in both.
        self.working.load(SeqCst) > self.receiving.load(SeqCst)
    }

    pub(super) fn is_in_use(&self) -> bool {
        !self.is_cut.load(SeqCst) && self.occupation(clock::now()) != Occupation::Idle
    }

    pub(super) fn is_upgraded(&self) -> bool {
        self.is_upgraded.load(SeqCst)
    }

    pub(super) fn is_held(&self) -> bool {
        self.held.load(SeqCst) > 0
    }

    /// Makes the operations that wait try the socket again.
    pub(super) fn check_waits(&self) {
        // The handler of a WebSocket may have cancelled its read. If not, it waits again.
        if self.is_held() && self.read.is_pending.swap(false, SeqCst) {
            self.read.waker.wake();
        }
        if self.write.is_pending.load(SeqCst) {
            self.allow_write_retry();
            self.write.waker.wake();
        }
    }

    /// Fails each read that would wait. Returns whether that is new.
    pub(super) fn release(&self) -> bool {
        self.raise(&self.is_released)
    }

    /// Fails every operation. Returns whether that is new.
    pub(super) fn cut(&self) -> bool {
        self.raise(&self.is_cut)
    }

    fn raise(&self, flag: &AtomicBool) -> bool {
        let is_new = !flag.swap(true, SeqCst);
        self.wake();
        is_new
    }

    pub(super) fn wake(&self) {
        for wait in [&self.read, &self.write, &self.flush] {
            wait.waker.wake();
        }
    }
}

//! Owns the connections of an application's server, so that no client can hold up a shutdown.
//!
//! axum and tonic detach a task for each connection, which keeps the router and its state alive.
//! Such a task ends when its socket fails, so each socket is wrapped in a [`Connection`] that can
//! fail on demand. The socket alone cannot tell half a header from a long request, so the requests
//! count themselves in the [`State`] of their connection.
//!
//! No timer runs before the server has stopped accepting connections. From then on, each tick
//! applies the [`rules`] to every connection.

mod body;
mod rules;
mod socket;
mod state;

use std::collections::HashMap;
use std::hash::Hash;
use std::pin::{Pin, pin};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, Weak};

use health_core::integration::emit;
use health_core::integration::requests::ServerStop;
use health_core::integration::util::{HumanDuration, lock};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

pub(crate) use self::body::{Download, Head, Upload};
use self::rules::{GRACE, TICK, Verdict};
pub(crate) use self::socket::Connection;
pub(crate) use self::state::{Count, Kind, State};
use crate::clock;

/// The future that `Shutdown::serve` runs.
pub(crate) type Server<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Starts a server with its stop signal. It is boxed, because an `impl FnOnce` would keep borrowing
/// the `Health` from which it was made.
pub(crate) type Start<S, T> = Box<dyn FnOnce(S) -> Server<T> + Send>;

/// The connections of one server, by a key of its choice.
#[derive(Debug)]
pub(crate) struct Connections<K> {
    /// A state outlives its socket for as long as a handler holds `Stop`.
    states: Mutex<HashMap<K, Weak<State>>>,
    /// How many connections have closed themselves as idle since the last tick.
    expired: Arc<AtomicUsize>,
    /// A clone exists for each request that waits for a layer to become ready. Its connection is
    /// not known until then.
    pub(crate) queued: Arc<()>,
}

impl<K: Eq + Hash + Send + 'static> Connections<K> {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            states: Mutex::default(),
            expired: Arc::default(),
            queued: Arc::default(),
        })
    }

    /// Wraps a socket that was just accepted.
    pub(crate) fn adopt<T, I>(&self, key: K, io: T, info: I) -> Connection<T, I> {
        let state = Arc::new(State::new(Arc::clone(&self.expired)));

        let mut states = lock(&self.states);
        if states.len() == states.capacity() {
            states.retain(|_, state| state.strong_count() > 0);
            // Keeps the cost for each connection constant, however many stay open.
            let open = states.len();
            states.reserve(open);
        }
        states.insert(key, Arc::downgrade(&state));
        Connection { io, info, state }
    }

    #[cfg(feature = "tonic")]
    pub(crate) fn get(&self, key: &K) -> Option<Arc<State>> {
        lock(&self.states).get(key)?.upgrade()
    }

    fn open(&self) -> Vec<Arc<State>> {
        let states = lock(&self.states);
        states.values().filter_map(Weak::upgrade).collect()
    }

    /// Runs a server, and drains its connections once `stop` has completed. `server` gets the
    /// signal for its graceful shutdown. Dropping the future cuts every connection.
    pub(crate) fn run<T: Send + 'static>(
        self: Arc<Self>,
        stop: impl ServerStop,
        server: impl FnOnce(Server<()>) -> Server<T>,
    ) -> Server<T> {
        let (stopping, stopped) = oneshot::channel::<()>();
        let mut server = server(Box::pin(async { _ = stopped.await }));
        let mut drain = Drain {
            connections: self,
            stop: Box::new(stop),
        };

        Box::pin(async move {
            tokio::select! {
                output = &mut server => return output,
                () = &mut drain.stop => drop(stopping),
            }
            let output = drain.wait(server).await;
            drain.cut_later();
            output
        })
    }
}

/// The shutdown of one server. Dropping it cuts every connection.
struct Drain<K: Eq + Hash + Send + 'static> {
    connections: Arc<Connections<K>>,
    stop: Box<dyn ServerStop>,
}

impl<K: Eq + Hash + Send + 'static> Drain<K> {
    /// Waits until the server has finished its requests, and no handler holds `Stop`.
    async fn wait<T>(&mut self, server: Server<T>) -> T {
        let connections = Arc::clone(&self.connections);
        let mut finished = pin!(async {
            let output = server.await;
            while release_sockets(&connections.open()) {
                sleep(TICK).await;
            }
            output
        });

        let mut last_active = clock::now();
        let mut ticks = 0;
        loop {
            let output = timeout(TICK, &mut finished).await;
            self.log_expired();
            if let Ok(output) = output {
                return output;
            }

            ticks += 1;
            if self.sweep(ticks) {
                last_active = clock::now();
            }
            self.stop.record_silence(clock::now() - last_active);
        }
    }

    /// Applies the rules to each connection. Returns whether any of them has worked or moved.
    fn sweep(&self, ticks: u32) -> bool {
        let is_overdue = self.is_overdue();
        let has_queue = Arc::strong_count(&self.connections.queued) > 1;
        let now = clock::now();

        let mut is_active = false;
        let mut stalled = 0;
        for state in self.connections.open() {
            let activity = state.tick(has_queue, now);
            is_active |= activity.is_active();
            match rules::judge(activity, is_overdue.then_some(ticks)) {
                Verdict::Keep => state.check_waits(),
                Verdict::Expire => state.wake(),
                Verdict::Cut => stalled += usize::from(state.cut()),
            }
        }

        if stalled > 0 {
            let note = format!("cut off {} waiting for the client", count(stalled));
            self.stop.record_note(&note);
            emit::warn!("{note}");
        }
        is_active
    }

    /// Whether the time for requests ends within two ticks. Connections that are cut now still end
    /// in time.
    fn is_overdue(&self) -> bool {
        let soon = (clock::now() + 2 * TICK).into_std();
        self.stop.deadline().is_some_and(|end| end <= soon)
    }

    fn log_expired(&self) {
        let expired = self.connections.expired.swap(0, SeqCst);
        if expired > 0 {
            let grace = HumanDuration(GRACE);
            emit::info!("closed {} idle for {grace}", count(expired));
        }
    }

    /// Leaves the upgraded connections the time that requests have. Until then a later step may wait
    /// for them, and they may have more to send.
    #[allow(clippy::disallowed_methods, reason = "it ends by the deadline")]
    fn cut_later(self) {
        if self.connections.open().is_empty() {
            return;
        }
        tokio::spawn(async move {
            while !self.is_overdue() && !self.connections.open().is_empty() {
                sleep(TICK).await;
            }
        });
    }
}

impl<K: Eq + Hash + Send + 'static> Drop for Drain<K> {
    fn drop(&mut self) {
        let open = self.connections.open();
        // Counted first, because a cut connection may end at once.
        let in_use = open.iter().filter(|state| state.is_in_use()).count();
        for state in open {
            state.cut();
        }
        if in_use > 0 {
            emit::warn!("cut off {} still in use", count(in_use));
        }
    }
}

/// Fails the waiting reads of the upgraded connections whose handlers hold no `Stop`. Returns
/// whether any handler still holds one.
fn release_sockets(open: &[Arc<State>]) -> bool {
    let (held, others): (Vec<_>, Vec<_>) = open.iter().partition(|state| state.is_held());
    let released = others.iter().filter(|state| state.release());
    // The others have ended, and are about to be dropped.
    let released = released.filter(|state| state.is_upgraded()).count();
    if released > 0 {
        emit::info!("closing {} upgraded without `Stop`", count(released));
    }
    !held.is_empty()
}

/// The beginning of a phrase such as "2 connections that were idle".
fn count(connections: usize) -> String {
    match connections {
        1 => "1 connection that was".to_owned(),
        _ => format!("{connections} connections that were"),
    }
}

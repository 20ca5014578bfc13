//! A thread that ends the process if a shutdown takes too long, even if every runtime is blocked.
//!
//! The watchdog is armed in two periods:
//!
//! 1. While the shutdown is under way: from its beginning until `run` returns, or until its handles
//!    or its runtime are dropped.
//! 2. From the call of `ShutdownReport::exit_process` until the process has exited.
//!
//! In the first period, the watchdog wakes [`MARGIN`] after the deadline. If the shutdown is still
//! under way, it writes the report and ends the process, never with exit code 0. If a failed worker
//! blocks the whole runtime, that worker's supervisor moves the deadline to the present.
//!
//! In the second period, the watchdog ends the process unconditionally after [`exit_time`]. Tests
//! do not call `exit_process`, so they keep running.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use health_core::integration::util::spawn_thread;

use crate::clock;

/// How long the watchdog waits beyond the deadline. A shutdown that uses all its time can still
/// return its report. The recommended deadlines leave as little as 1 s until SIGKILL, so the margin
/// must be shorter than that.
const MARGIN: Duration = Duration::from_millis(500);
/// How long the process may take to exit after a worker has hung. Its runtime may wait for that
/// worker forever.
const EXIT_TIME_AFTER_HANG: Duration = Duration::from_secs(1);

static IS_EXITING: AtomicBool = AtomicBool::new(false);

/// A handle to the thread. The thread starts in advance, because a failing process may be unable to
/// start threads.
#[derive(Clone, Debug)]
pub(crate) struct Watchdog(Sender<Event>);

/// A shutdown that has begun.
pub(crate) struct Watched {
    pub(crate) deadline: Instant,
    pub(crate) worker_has_hung: Arc<AtomicBool>,
    /// Whether the shutdown is still under way.
    pub(crate) is_active: Box<dyn Fn() -> bool + Send>,
    /// Writes why the watchdog ends the process, and returns the exit code.
    pub(crate) explain: Box<dyn FnOnce() -> u8 + Send>,
}

impl Watched {
    fn time_left(&self) -> Duration {
        self.deadline
            .saturating_duration_since(clock::real_instant())
    }
}

enum Event {
    Began(Watched),
    RuntimeBlocked,
    Exiting,
}

impl Watchdog {
    pub(crate) fn start() -> io::Result<Self> {
        let (sender, events) = mpsc::channel();
        spawn_thread("shutdown-watchdog", move || watch(&events))?;
        Ok(Self(sender))
    }

    /// Arms the watchdog for as long as `shutdown` is under way. This call precedes the two below.
    pub(crate) fn arm(&self, shutdown: Watched) {
        let _ = self.0.send(Event::Began(shutdown));
    }

    /// Moves the deadline to the present, because the runtime is blocked and cannot run the steps.
    pub(crate) fn expire_deadline(&self) {
        let _ = self.0.send(Event::RuntimeBlocked);
    }

    /// Arms the watchdog permanently, because the program has said that the process exits.
    pub(crate) fn arm_for_exit(&self) {
        IS_EXITING.store(true, Ordering::Relaxed);
        let _ = self.0.send(Event::Exiting);
    }
}

/// The thread: waits until a shutdown begins, and ends the process if it is overdue.
fn watch(events: &Receiver<Event>) {
    if let Ok(Event::Began(shutdown)) = events.recv()
        && wait_until_overdue(&shutdown, events)
    {
        exit((shutdown.explain)());
    }
}

/// Returns `true` when the process must end, or `false` when the watchdog can no longer be armed.
fn wait_until_overdue(shutdown: &Watched, events: &Receiver<Event>) -> bool {
    let mut timeout = shutdown.time_left() + MARGIN;
    loop {
        timeout = match events.recv_timeout(timeout) {
            Err(RecvTimeoutError::Timeout) if (shutdown.is_active)() => return true,
            // The shutdown is over, but the program may still call `exit_process`.
            Err(RecvTimeoutError::Timeout) => Duration::MAX,
            Ok(Event::RuntimeBlocked) => MARGIN,
            Ok(Event::Exiting) => {
                let worker_has_hung = shutdown.worker_has_hung.load(Ordering::Relaxed);
                thread::sleep(exit_time(shutdown.time_left(), worker_has_hung));
                return true;
            }
            // A shutdown begins only once.
            Ok(Event::Began(_)) | Err(RecvTimeoutError::Disconnected) => return false,
        };
    }
}

/// How long the process may take to exit after the call of `exit_process`.
fn exit_time(until_deadline: Duration, worker_has_hung: bool) -> Duration {
    if worker_has_hung {
        EXIT_TIME_AFTER_HANG
    } else {
        until_deadline + MARGIN
    }
}

/// Whether the program has called `exit_process` on the report of any shutdown.
pub(crate) fn is_exiting() -> bool {
    IS_EXITING.load(Ordering::Relaxed)
}

/// Ends the process without destructors and exit handlers, which may hang.
pub(crate) fn exit(code: u8) -> ! {
    signal_hook::low_level::exit(code.into())
}

#[cfg(test)]
mod tests {
    use health_core::Health;

    use super::*;
    use crate::{Reason, Shutdown};

    #[test]
    fn the_drain_delay_does_not_postpone_the_watchdog() {
        let deadline = Duration::from_secs(3_600);
        let builder = Shutdown::builder(&Health::new()).signals(false);
        let shutdown = builder
            .deadline(deadline)
            .drain_delay(deadline / 2)
            .install()
            .unwrap();

        // The test takes the place of the thread.
        let (sender, events) = mpsc::channel();
        let mut inner = Arc::into_inner(shutdown.inner).unwrap();
        inner.watchdog = Watchdog(sender);

        let before = clock::real_instant();
        Arc::new(inner).begin(Reason::Requested("a test".to_owned()));
        let after = clock::real_instant();

        let Ok(Event::Began(watched)) = events.try_recv() else {
            panic!("the watchdog was not armed");
        };
        assert!((before + deadline..=after + deadline).contains(&watched.deadline));
    }

    #[test]
    fn the_time_to_exit() {
        for (until_deadline, worker_has_hung, expected) in [
            // Milliseconds.
            (20_000, false, 20_500),
            (0, false, 500),
            (20_000, true, 1_000),
            (0, true, 1_000),
        ] {
            let time = exit_time(Duration::from_millis(until_deadline), worker_has_hung);
            assert_eq!(time.as_millis(), expected);
        }
    }
}

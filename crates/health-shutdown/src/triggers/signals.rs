//! Decides what each signal does: begin the shutdown, end the process, reload, or nothing.
//!
//! [`SignalState`] is a pure state machine. The submodules receive the signals.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::fmt;
use std::io;
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

use health_core::integration::{lock, spawn_thread};
#[cfg(unix)]
use unix::install_handlers;
#[cfg(windows)]
use windows::install_handlers;

use crate::report::{Reason, SIGINT};
use crate::state::Inner;
use crate::triggers::panics::begin_on_thread;
use crate::{clock, output, watchdog};

/// Signals that arrive this soon after the first one belong to the same stop request.
const DEBOUNCE: Duration = Duration::from_millis(500);
/// After Ctrl-C, a shutdown that takes longer says what it waits for.
const NOTICE_AFTER: Duration = Duration::from_secs(1);

/// The shutdowns of the process. One thread receives the signals for all of them.
static LISTENERS: Mutex<Vec<Listener>> = Mutex::new(Vec::new());

/// Called on SIGHUP.
pub(crate) type Reload = Arc<dyn Fn() + Send + Sync>;

/// Options for the handling of signals, for [`ShutdownBuilder::signals`](crate::ShutdownBuilder::signals).
///
/// By default SIGTERM, SIGINT, SIGHUP and SIGQUIT all begin a shutdown. You need this type only to make SIGHUP reload
/// the configuration instead.
///
/// One stop request often arrives as several signals: a process manager forwards SIGTERM after the terminal's SIGINT,
/// and a login session ends with SIGTERM and SIGHUP. So a repeated SIGTERM or SIGHUP is ignored. A SIGINT or SIGQUIT
/// that arrives more than 500 ms after the first signal comes from a person. It ends the process at once, with exit
/// code 130 or 131.
///
/// There is no drain delay after SIGINT: a service at a terminal has no load balancer, and platforms that send it
/// follow with SIGKILL a few seconds later. If the shutdown then takes more than 1 s, a line on stderr says what it
/// is waiting for.
///
/// The signals are received even if the parent process blocked them, or ignored SIGTERM, SIGINT or SIGQUIT. On Linux,
/// a SIGHUP that the parent ignored, as `nohup` does, stays ignored unless it is used for reloading.
///
/// On Windows, Ctrl-C stands for SIGINT and Ctrl-Break for SIGQUIT. Closing the console, logging off and shutting down
/// stand for SIGTERM, and Windows ends the process a few seconds later. The code for Windows has not been tested.
///
/// # Examples
///
/// ```
/// # use health_shutdown::{Shutdown, Signals};
/// # let health = health_core::Health::new();
/// let signals = Signals::default().reload_on_hangup(|| println!("reloading the configuration"));
/// let shutdown = Shutdown::builder(&health).signals(signals).install()?;
/// # Ok::<(), health_shutdown::Error>(())
/// ```
#[derive(Clone, Default)]
#[must_use = "pass it to `ShutdownBuilder::signals`"]
pub struct Signals {
    reload: Option<Reload>,
}

impl Signals {
    /// Calls `reload` on SIGHUP, instead of beginning a shutdown.
    ///
    /// Use it to reread the configuration or reopen log files. Each call runs on a dedicated thread, so it may block.
    pub fn reload_on_hangup(mut self, reload: impl Fn() + Send + Sync + 'static) -> Self {
        self.reload = Some(Arc::new(reload));
        self
    }
}

impl fmt::Debug for Signals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signals")
            .field("reload", &self.reload.is_some())
            .finish()
    }
}

/// A signal that is received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Signal {
    Terminate,
    Interrupt,
    #[cfg_attr(not(unix), allow(dead_code, reason = "Windows has none"))]
    Hangup,
    Quit,
}

impl Signal {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Terminate => "SIGTERM",
            Self::Interrupt => SIGINT,
            Self::Hangup => "SIGHUP",
            Self::Quit => "SIGQUIT",
        }
    }

    /// 128 + its number, as shells show it. The numbers are those of POSIX.
    pub(crate) const fn exit_code(self) -> u8 {
        match self {
            Self::Hangup => 129,
            Self::Interrupt => 130,
            Self::Quit => 131,
            Self::Terminate => 143,
        }
    }
}

/// What to do about a signal.
#[derive(Clone)]
pub(crate) enum SignalAction {
    /// Begin the shutdown.
    Begin,
    /// Do nothing: the signal repeats the stop request.
    Ignore,
    /// End the process at once.
    Force,
    /// Call the closure for SIGHUP.
    Reload(Reload),
}

/// Decides what to do about each signal.
#[derive(Debug, Default)]
pub(crate) struct SignalState {
    signals: Signals,
    /// When the first stop request arrived.
    first: Option<Instant>,
}

impl SignalState {
    pub(crate) fn new(signals: Signals) -> Self {
        Self {
            signals,
            first: None,
        }
    }

    pub(crate) fn receive(&mut self, signal: Signal, now: Instant) -> SignalAction {
        if let (Signal::Hangup, Some(reload)) = (signal, &self.signals.reload) {
            return SignalAction::Reload(Arc::clone(reload));
        }
        let Some(first) = self.first else {
            self.first = Some(now);
            return SignalAction::Begin;
        };
        // A program that sends SIGTERM or SIGHUP can send SIGKILL to force the end.
        let from_a_person = matches!(signal, Signal::Interrupt | Signal::Quit);
        if from_a_person && now > first + DEBOUNCE {
            SignalAction::Force
        } else {
            SignalAction::Ignore
        }
    }
}

/// A shutdown that receives signals.
struct Listener {
    state: SignalState,
    shutdown: Weak<Inner>,
}

/// Passes the signals of the process to `shutdown`.
pub(crate) fn listen(signals: Signals, shutdown: &Arc<Inner>) -> io::Result<()> {
    // Locked first, so that a pending signal finds this listener.
    let mut listeners = lock(&LISTENERS);
    install_handlers(&signals)?;
    // A shutdown that has ended after a signal would take the next Ctrl-C for a second one.
    let released: Vec<_> = listeners
        .extract_if(.., |listener| listener.has_ended())
        .collect();
    listeners.push(Listener {
        state: SignalState::new(signals),
        shutdown: Arc::downgrade(shutdown),
    });
    // The destructor of a reload closure runs without the lock.
    drop(listeners);
    drop(released);
    Ok(())
}

/// Handles a signal that has arrived.
#[cfg_attr(
    not(any(unix, windows)),
    allow(dead_code, reason = "no signal is received")
)]
fn dispatch(signal: Signal) {
    let now = clock::real_instant();
    let mut is_handled = false;
    for listener in lock(&LISTENERS)
        .iter_mut()
        .filter(|listener| listener.is_listening())
    {
        is_handled = true;
        listener.receive(signal, now);
    }
    if !is_handled {
        force_exit(signal, "no `Shutdown` is left to stop the service");
    }
}

impl Listener {
    /// Whether the shutdown has run to its end, or was dropped.
    fn has_ended(&self) -> bool {
        self.shutdown
            .upgrade()
            .is_none_or(|shutdown| shutdown.ended.initialized())
    }

    /// Whether the shutdown can act on a stop signal, or the process is stopping already.
    fn is_listening(&self) -> bool {
        let is_stopping = self.state.first.is_some() || watchdog::is_exiting();
        is_stopping
            || self
                .shutdown
                .upgrade()
                .is_some_and(|shutdown| shutdown.is_active())
    }

    fn receive(&mut self, signal: Signal, now: Instant) {
        match self.state.receive(signal, now) {
            SignalAction::Begin => {
                if let Some(shutdown) = self.shutdown.upgrade() {
                    begin_on_thread(&shutdown, Reason::Signal(signal.name()));
                }
                if signal == Signal::Interrupt {
                    self.explain_wait();
                }
            }
            SignalAction::Ignore => {}
            SignalAction::Force => force_exit(signal, "the rest of the shutdown is skipped"),
            // The closure may block or panic, so it has a dedicated thread.
            SignalAction::Reload(reload) => _ = spawn_thread("reload", move || reload()),
        }
    }

    /// Tells the person who pressed Ctrl-C what a slow shutdown waits for.
    fn explain_wait(&self) {
        let shutdown = Weak::clone(&self.shutdown);
        let _ = spawn_thread("shutdown-notice", move || {
            thread::sleep(NOTICE_AFTER);
            let what = match shutdown.upgrade().and_then(|shutdown| shutdown.report()) {
                Some(report) => report.waits_for(),
                // Without a handle the steps have run, and `main` drops its runtime.
                None => "the program to exit".to_owned(),
            };
            output::print(&format!(
                "shutting down: waiting for {what}; a second Ctrl-C exits at once"
            ));
        });
    }
}

fn force_exit(signal: Signal, why: &str) -> ! {
    let name = signal.name();
    let code = signal.exit_code();
    output::print(&format!("exiting with code {code}: received {name}; {why}"));
    watchdog::exit(code)
}

/// Other systems have no signals.
#[cfg(not(any(unix, windows)))]
fn install_handlers(_signals: &Signals) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The actions for a series of signals, one letter each: B begin, `.` ignore, X force, R reload.
    /// A lower-case letter comes 100 ms after the one before it, an upper-case letter 1 s after it.
    fn actions(signals: Signals, series: &str) -> String {
        let mut state = SignalState::new(signals);
        let mut now = clock::instant();
        let action = |letter: char| {
            now += Duration::from_millis(if letter.is_uppercase() { 1_000 } else { 100 });
            let signal = match letter.to_ascii_lowercase() {
                't' => Signal::Terminate,
                'i' => Signal::Interrupt,
                'h' => Signal::Hangup,
                _ => Signal::Quit,
            };
            match state.receive(signal, now) {
                SignalAction::Begin => 'B',
                SignalAction::Ignore => '.',
                SignalAction::Force => 'X',
                SignalAction::Reload(_) => 'R',
            }
        };
        series.chars().map(action).collect()
    }

    #[test]
    fn repeated_signals_are_one_request_and_only_a_person_forces_the_end() {
        let default = Signals::default;
        for (signals, series, expected) in [
            // Each begins a shutdown.
            (default(), "t", "B"),
            (default(), "i", "B"),
            (default(), "h", "B"),
            (default(), "q", "B"),
            // Any other within 500 ms of the first belongs to the same request.
            (default(), "tihqt", "B...."),
            (default(), "itqhi", "B...."),
            // A later SIGTERM or SIGHUP changes nothing, however often it comes.
            (default(), "tTTHHT", "B....."),
            (default(), "iTTH", "B..."),
            (default(), "tttttttttt", "B........."),
            // A later SIGINT or SIGQUIT ends the process, whatever came first.
            (default(), "tI", "BX"),
            (default(), "tQ", "BX"),
            (default(), "hI", "BX"),
            (default(), "iI", "BX"),
            (default(), "qQ", "BX"),
            (default(), "tTi", "B.X"),
            // The 500 ms count from the first signal, not from the last.
            (default(), "iiiiiii", "B.....X"),
            // A reload is not a stop request.
            (default().reload_on_hangup(|| ()), "hHIhHT", "RRBRR."),
            (default().reload_on_hangup(|| ()), "hIhI", "RBRX"),
        ] {
            assert_eq!(actions(signals, series), expected, "{series}");
        }
    }

    #[test]
    fn exit_codes_are_those_of_shells() {
        for (signal, code) in [
            (Signal::Terminate, 143),
            (Signal::Interrupt, 130),
            (Signal::Hangup, 129),
            (Signal::Quit, 131),
        ] {
            assert_eq!(signal.exit_code(), code);
        }
    }
}

//! Receives signals on a dedicated thread, so that a stalled runtime does not delay them.

use std::io;
use std::sync::OnceLock;

use health_core::integration::spawn_thread;
use nix::sys::signal::{self, SigSet};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::{self, Handle};

use super::{Signal, Signals, dispatch};

/// Installs the handlers, and starts the thread on the first call. Calls must not overlap.
///
/// The handlers stay until the process ends: the previous disposition cannot be restored, and
/// without a handler the process would ignore these signals.
pub(super) fn install_handlers(signals: &Signals) -> io::Result<()> {
    static RECEIVER: OnceLock<Handle> = OnceLock::new();
    // Without `/proc` it is not known whether SIGHUP is ignored.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let hangup = (signals.reload.is_some() || !is_ignored(&status, SIGHUP)).then_some(SIGHUP);
    if let Some(receiver) = RECEIVER.get() {
        return hangup.map_or(Ok(()), |hangup| receiver.add_signal(hangup));
    }
    let mut incoming =
        iterator::Signals::new([SIGTERM, SIGINT, SIGQUIT].into_iter().chain(hangup))?;
    let receiver = incoming.handle();
    spawn_thread("shutdown-signals", move || receive(&mut incoming))?;
    let _ = RECEIVER.set(receiver);
    Ok(())
}

/// The thread: dispatches each signal that arrives.
fn receive(incoming: &mut iterator::Signals) {
    // A signal mask is inherited from the parent process. A signal is delivered if one thread
    // does not block it. The handlers are installed by now, so a pending signal does no harm.
    let all = [
        signal::SIGTERM,
        signal::SIGINT,
        signal::SIGQUIT,
        signal::SIGHUP,
    ];
    if let Err(error) = SigSet::from_iter(all).thread_unblock() {
        tracing::warn!(%error, "cannot unblock the stop signals");
    }
    for number in incoming.forever() {
        dispatch(match number {
            SIGINT => Signal::Interrupt,
            SIGHUP => Signal::Hangup,
            SIGQUIT => Signal::Quit,
            _ => Signal::Terminate,
        });
    }
}

/// Whether a signal is ignored. `SigIgn` in `/proc/PID/status` is a hexadecimal mask whose lowest
/// bit is signal 1.
fn is_ignored(status: &str, number: i32) -> bool {
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix("SigIgn:"))
        .and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (number - 1) & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mask_of_ignored_signals_is_parsed() {
        for (status, number, ignored) in [
            (
                "Name:\tx\nSigIgn:\t0000000000000001\nSigCgt:\t0",
                SIGHUP,
                true,
            ),
            ("SigIgn:\t0000000000001000\n", SIGHUP, false),
            ("SigIgn:\t0000000000004000\n", SIGTERM, true),
            ("SigIgn:\tffffffffffffffff", SIGINT, true),
            ("SigBlk:\t0000000000000001\n", SIGHUP, false),
            ("SigIgn:\tnonsense\n", SIGHUP, false),
            ("", SIGHUP, false),
        ] {
            assert_eq!(is_ignored(status, number), ignored, "{status} {number}");
        }
    }
}

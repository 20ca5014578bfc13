//! Receives signals on a thread of its own, so that a stalled runtime does not delay them.

use std::io;
use std::sync::Weak;
use std::thread::Builder;

use nix::sys::signal::SigSet;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

use super::{Signal, SignalState, Signals, perform};
use crate::clock;
use crate::state::Inner;

/// Installs the handlers.
///
/// The handlers stay until the process ends: the previous disposition cannot be restored, and
/// without a handler the process would ignore these signals.
pub(crate) fn listen(signals: Signals, shutdown: Weak<Inner>) -> io::Result<()> {
    let mut numbers = vec![SIGTERM, SIGINT, SIGQUIT];
    // Without `/proc` it is not known whether SIGHUP is ignored.
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    if signals.reload.is_some() || !is_ignored(&status, SIGHUP) {
        numbers.push(SIGHUP);
    }
    let unblocked = signal_set(&numbers)?;
    let mut incoming = signal_hook::iterator::Signals::new(numbers)?;
    let mut state = SignalState::new(signals);
    let receive = move || {
        // A signal mask is inherited from the parent process. A signal is delivered if one thread
        // does not block it. The handlers are installed by now, so a pending signal does no harm.
        if let Err(error) = unblocked.thread_unblock() {
            tracing::warn!(%error, "signals that the parent process blocked stay blocked");
        }
        for number in incoming.forever() {
            let signal = match number {
                SIGINT => Signal::Interrupt,
                SIGHUP => Signal::Hangup,
                SIGQUIT => Signal::Quit,
                _ => Signal::Terminate,
            };
            let action = state.receive(signal, clock::instant());
            perform(action, signal, &shutdown);
        }
    };
    Builder::new()
        .name("shutdown-signals".to_owned())
        .spawn(receive)?;
    Ok(())
}

fn signal_set(numbers: &[i32]) -> io::Result<SigSet> {
    let mut set = SigSet::empty();
    for number in numbers {
        set.add((*number).try_into()?);
    }
    Ok(set)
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

//! Begins a shutdown when a task or thread of the process panics.

use std::panic::{PanicHookInfo, set_hook, take_hook};
use std::sync::{Arc, Mutex};

use health_core::integration::util::{is_isolated, panic_text, spawn_thread};

use crate::report::Reason;
use crate::state::Inner;

/// Installs a panic hook that also calls the previous one.
pub(crate) fn install_hook(shutdown: &Arc<Inner>) {
    // Of two concurrent calls, one would replace the hook of the other.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _installing = INSTALLING.lock();
    let shutdown = Arc::downgrade(shutdown);
    let previous = take_hook();
    set_hook(Box::new(move |panic| {
        // An isolated panic is caught and reported. A panic during a shutdown changes nothing.
        if !is_isolated()
            && let Some(shutdown) = shutdown.upgrade()
            && !shutdown.is_triggered()
        {
            begin_on_thread(&shutdown, Reason::Panic(describe(panic)));
        }
        previous(panic);
    }));
}

/// Begins the shutdown on another thread, because the caller must not wait.
///
/// Tasks that a panicking runtime thread wakes would wait for the previous hook, which may block if
/// stderr is not read. The thread that receives signals must be free for the next signal.
pub(crate) fn begin_on_thread(shutdown: &Arc<Inner>, reason: Reason) {
    let begin = {
        let shutdown = Arc::clone(shutdown);
        let reason = reason.clone();
        move || shutdown.begin(reason)
    };
    if spawn_thread("shutdown-begin", begin).is_err() {
        shutdown.begin(reason);
    }
}

fn describe(panic: &PanicHookInfo<'_>) -> String {
    let message = panic_text(panic.payload());
    match panic.location() {
        Some(location) => format!("{message} ({location})"),
        None => message,
    }
}

//! Observes the responses of a server, to distinguish a slow one from one that hangs.
//!
//! A login takes several round trips, which no client reports. But each response wakes the task. So
//! during a login a wake counts as a response, unless the code that was woken knows that it had
//! another cause. Elsewhere a wake proves nothing, because a client's own timers cause wakes too.

use std::cell::Cell;
use std::future::poll_fn;
use std::mem::replace;
use std::pin::Pin;

tokio::task_local! {
    /// Whether the wake that has caused the current poll counts as a response.
    static IS_RESPONSE: Cell<bool>;
}

/// Awaits a `login`, and calls `observe` for each response after which it still has to wait.
pub fn on_response<F: Future>(
    login: Pin<&mut F>,
    observe: impl FnMut(),
) -> impl Future<Output = F::Output> {
    watch(login, true, observe)
}

/// Like [`on_response`], but only sees the responses that `work` [reports](count_as_response).
pub(crate) fn on_reported_response<F: Future>(
    work: Pin<&mut F>,
    observe: impl FnMut(),
) -> impl Future<Output = F::Output> {
    watch(work, false, observe)
}

fn watch<F: Future>(
    mut work: Pin<&mut F>,
    counts_wakes: bool,
    mut observe: impl FnMut(),
) -> impl Future<Output = F::Output> {
    let mut has_begun = false;
    poll_fn(move |cx| {
        let (poll, is_response) = IS_RESPONSE.sync_scope(Cell::new(counts_wakes), || {
            (work.as_mut().poll(cx), IS_RESPONSE.with(Cell::get))
        });
        count_as_response(is_response);
        if replace(&mut has_begun, true) && is_response && poll.is_pending() {
            observe();
        }
        poll
    })
}

/// Tells an enclosing [`on_response`] whether the current wake is a response.
pub(crate) fn count_as_response(is_response: bool) {
    // Without an enclosing call, nothing observes the responses.
    let _ = IS_RESPONSE.try_with(|cell| cell.set(is_response));
}

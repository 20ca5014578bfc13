//! Runs user code, and catches its panics.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

/// Awaits the future that `make` returns; a panic in either is an error with its message.
///
/// For user code that is not a check, such as a source that is polled. While it runs,
/// [`is_isolated`](crate::integration::util::is_isolated) is true. It has no timeout. Cancel safe if the
/// future is.
///
/// # Errors
///
/// The message of the panic.
///
/// # Examples
///
/// ```
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// assert_eq!(health_core::integration::util::catch_panic(|| async { 7 }).await, Ok(7));
/// let panics = health_core::integration::util::catch_panic(|| async { panic!("no such table") }).await;
/// assert_eq!(panics, Err::<(), _>("no such table".to_owned()));
/// # });
/// # Ok::<(), std::io::Error>(())
/// ```
pub async fn catch_panic<F: Future>(make: impl FnOnce() -> F) -> Result<F::Output, String> {
    let mut work = pin!(Some(catch(make)?));
    let result = poll_fn(|task| {
        let Some(work) = work.as_mut().as_pin_mut() else {
            return Poll::Pending;
        };
        match catch(|| work.poll(task)) {
            Ok(polled) => polled.map(Ok),
            Err(text) => Poll::Ready(Err(text)),
        }
    })
    .await;
    // Dropping the future can panic, and so can dropping its output.
    if let Err(text) = catch(|| work.set(None)) {
        let _ = catch(move || drop(result));
        return Err(text);
    }
    result
}

thread_local! {
    /// Whether a call of [`catch`] is on the stack of this thread.
    static IS_ISOLATED: Cell<bool> = const { Cell::new(false) };
}

/// Whether this thread runs code whose panics are caught, such as a check. For panic hooks.
///
/// # Examples
///
/// ```
/// assert!(!health_core::integration::util::is_isolated());
/// ```
pub fn is_isolated() -> bool {
    // An error means that the thread is ending, so it runs no check.
    IS_ISOLATED.try_with(Cell::get).unwrap_or(false)
}

/// Runs `call`, and discards its panic. While it runs, [`is_isolated`] is true.
pub fn ignore_panic(call: impl FnOnce()) {
    let _ = catch(call);
}

/// Runs `call`; a panic in it is an error with its message.
///
/// # Errors
///
/// The message of the panic.
pub fn catch<R>(call: impl FnOnce() -> R) -> Result<R, String> {
    let was_isolated = set_isolated(true);
    let result = catch_unwind(AssertUnwindSafe(call)).map_err(into_text);
    set_isolated(was_isolated);
    result
}

/// Returns the previous value.
fn set_isolated(value: bool) -> bool {
    let previous = IS_ISOLATED.try_with(|flag| flag.replace(value));
    previous.unwrap_or(false)
}

/// Drops the payload of a panic, and returns its message.
fn into_text(payload: Box<dyn Any + Send>) -> String {
    let text = panic_text(payload.as_ref());
    // Dropping the payload may panic, and so may dropping the payload of that panic.
    if let Err(again) = catch_unwind(AssertUnwindSafe(move || drop(payload))) {
        std::mem::forget(again);
    }
    text
}

/// The message of a panic, if it is text.
pub fn panic_text(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("a panic without a text")
        .to_owned()
}

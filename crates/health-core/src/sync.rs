//! Helpers for mutexes and threads.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::Builder;

/// Locks a mutex, even if it is poisoned. Use it for data that a panic cannot leave half changed.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work` on a new, detached thread with this name.
///
/// # Errors
///
/// The system refuses a thread.
pub fn spawn_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    // With a box, the code that starts a thread is compiled once instead of for each caller.
    let work: Box<dyn FnOnce() + Send> = Box::new(work);
    Builder::new().name(name.to_owned()).spawn(work).map(drop)
}

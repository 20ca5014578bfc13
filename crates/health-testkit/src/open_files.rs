//! Raises the limit of open files for tests that need many sockets.

use std::sync::{Mutex, MutexGuard};

use health_core::integration::util::lock;

/// Keeps other tests that need many files waiting, so that the limit has to suffice for only one of
/// them.
#[must_use = "hold the reservation until the files are closed"]
pub struct Reservation {
    _guard: MutexGuard<'static, ()>,
}

/// Lets the calling test open `files` files or sockets. Count both ends of a connection within the
/// process.
///
/// Raises the soft limit to 10,240 or the hard limit, and never lowers it. Panics if that is not
/// enough.
pub fn reserve(files: usize) -> Reservation {
    /// What the tests that run at the same time may need.
    const OTHER_FILES: u64 = 256;
    static RESERVED: Mutex<()> = Mutex::new(());

    let needed = files as u64 + OTHER_FILES;
    let limit = raise_limit();
    assert!(
        needed <= limit,
        "this test needs a limit of {needed} open files, but could raise it only to {limit}; see `ulimit -Hn`"
    );
    Reservation {
        _guard: lock(&RESERVED),
    }
}

/// Returns the new soft limit.
#[cfg(unix)]
fn raise_limit() -> u64 {
    use rustix::process::{Resource, getrlimit, setrlimit};

    /// macOS may refuse more than its `OPEN_MAX`, even without a hard limit.
    const OPEN_MAX: u64 = 10_240;

    let mut limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(u64::MAX).min(OPEN_MAX);
    if limit.current.is_some_and(|soft| soft < wanted) {
        limit.current = Some(wanted);
        setrlimit(Resource::Nofile, limit).unwrap();
    }
    limit.current.unwrap_or(u64::MAX)
}

/// Windows has no such limit.
#[cfg(not(unix))]
fn raise_limit() -> u64 {
    u64::MAX
}

//! Decides whether a shutdown owns the process. Only then may its watchdog end the process.
//!
//! A service and a test make the same calls. They differ in two ways: a service runs on the main thread, and its
//! report outlives its runtime.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;

use futures_util::FutureExt;
use tokio::runtime::Handle;
use tokio_util::task::TaskTracker;

/// How the program uses a shutdown. Outlives the shutdown's handles.
#[derive(Debug, Default)]
pub(crate) struct Ownership {
    /// Has a token while a handle exists.
    pub(crate) handles: TaskTracker,
    /// Has a token for each report that `Shutdown::run` has returned.
    pub(crate) reports: TaskTracker,
    pub(crate) has_ended: AtomicBool,
    pub(crate) has_failed: AtomicBool,
    on_main_thread: AtomicBool,
    runtime: Mutex<Option<Handle>>,
}

/// A snapshot of [`Ownership`].
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent observations")]
pub(crate) struct Usage {
    pub(crate) on_main_thread: bool,
    pub(crate) has_handle: bool,
    pub(crate) has_report: bool,
    pub(crate) has_ended: bool,
    pub(crate) has_failed: bool,
    /// Whether the runtime is being dropped, or was dropped.
    pub(crate) runtime_closed: bool,
}

impl Ownership {
    /// Records the thread and the runtime of the caller.
    pub(crate) fn record_caller(&self) {
        self.on_main_thread
            .fetch_or(is_main_thread(), Ordering::Relaxed);
        *self.runtime.lock().unwrap_or_else(PoisonError::into_inner) = Handle::try_current().ok();
    }

    fn runtime(&self) -> Option<Handle> {
        let runtime = self.runtime.lock().unwrap_or_else(PoisonError::into_inner);
        runtime.clone()
    }

    pub(crate) fn usage(&self) -> Usage {
        // A closed runtime cancels a new task at once.
        let probe = self.runtime().map(|runtime| runtime.spawn(async {}));
        Usage {
            on_main_thread: self.on_main_thread.load(Ordering::Relaxed),
            has_handle: !self.handles.is_empty(),
            has_report: !self.reports.is_empty(),
            has_ended: self.has_ended.load(Ordering::Relaxed),
            has_failed: self.has_failed.load(Ordering::Relaxed),
            runtime_closed: matches!(probe.and_then(FutureExt::now_or_never), Some(Err(_))),
        }
    }

    /// Whether the calling thread belongs to the service, and not to another test in the same process.
    pub(crate) fn includes_caller(&self) -> bool {
        self.on_main_thread.load(Ordering::Relaxed)
            || match (self.runtime(), Handle::try_current()) {
                (Some(own), Ok(current)) => own.id() == current.id(),
                // The test harness names its threads.
                _ => thread::current().name().is_none(),
            }
    }
}

impl Usage {
    pub(crate) fn owns_process(self) -> bool {
        if self.on_main_thread {
            // After a failure the process must exit, even if `main` has dropped the report.
            self.has_handle || self.has_report || self.has_failed
        } else if self.has_ended {
            // A test may keep its report for as long as it runs.
            self.has_report && self.runtime_closed
        } else {
            // A handle in a reference cycle outlives its test, but the runtime does not.
            self.has_handle && !self.runtime_closed
        }
    }

    /// Whether the shutdown neither owns the process nor can own it later.
    pub(crate) fn is_released(self) -> bool {
        !self.owns_process() && (self.runtime_closed || !(self.has_handle || self.has_report))
    }
}

pub(crate) fn is_main_thread() -> bool {
    thread::current().name() == Some("main")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_owns_the_process_and_a_test_that_is_over_does_not() {
        for (facts, owns, is_released) in [
            ("main handle", true, false),
            ("main ended report closed", true, false),
            ("main ended failed closed", true, false),
            ("main ended", false, true),
            ("handle", true, false),
            ("handle closed", false, true),
            ("ended failed handle report", false, false),
            ("ended failed handle closed", false, true),
            ("ended failed", false, true),
            ("ended report closed", true, false),
        ] {
            let usage = Usage {
                on_main_thread: facts.contains("main"),
                has_handle: facts.contains("handle"),
                has_report: facts.contains("report"),
                has_ended: facts.contains("ended"),
                has_failed: facts.contains("failed"),
                runtime_closed: facts.contains("closed"),
            };
            let decided = (usage.owns_process(), usage.is_released());
            assert_eq!(decided, (owns, is_released), "{facts}");
        }
    }
}

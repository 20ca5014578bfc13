//! The schedule that the system checks share.

use std::time::Duration;

use health_core::{CheckExt, Outcome, Registration, blocking_fn};

/// Creates the registration of a system check. `run` may block.
pub(super) fn system_check(
    name: &str,
    run: impl Fn() -> Outcome + Send + Sync + 'static,
) -> Registration {
    blocking_fn(name, move |_| run())
        .interval(Duration::from_secs(60))
        .timeout(Duration::from_secs(5))
}

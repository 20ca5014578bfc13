//! Shared parts of the checks of servers: connections, deadlines, errors with a remedy, and the state of a
//! database.
//!
//! The crates of servers, such as `health-postgres`, use it. For a check of your own,
//! [`check_fn`](health_core::check_fn) is easier.

mod connection;
mod credentials;
mod error;
mod expectations;

use std::time::{Duration, Instant};

use health_core::{Check, CheckContext, Registration};

pub use crate::limits::{StatusLimits, figure, percent};
pub use crate::lookup::Lookup;
pub use connection::{IdleConnections, InFlight, QueryFuture, with_connection};
pub use credentials::Credentials;
pub use error::{ErrorKind, ServerError, Stage, timed, within};
pub use expectations::{
    Assessment, Connections, DatabaseRole, Expectations, ServerState, judge, worst,
};

use crate::clock;

/// The defaults of a server's check: non-critical, a shared dependency, every 10 s, with a timeout of
/// 10 s, unhealthy after 3 failures and healthy after 2 successes.
pub fn registration(
    name: &'static str,
    description: &'static str,
    check: impl Check + 'static,
) -> Registration {
    Registration::new(name, check)
        .description(description)
        .shared_dependency(true)
        .timeout(Duration::from_secs(10))
        .thresholds(3, 2)
}

/// The monotonic clock. A paused runtime pauses it.
pub fn now() -> Instant {
    clock::instant()
}

/// When a check should give up: a little before its timeout, so that it can still report what it
/// waited for.
pub fn deadline(cx: &CheckContext) -> Instant {
    clock::before(clock::instant(), cx.deadline(), clock::ONE_TWENTIETH)
}

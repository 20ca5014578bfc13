//! The defaults of the checks of servers.

use health_core::integration::checks::checks_server;
use health_core::{Check, CheckExt, Registration};

/// Creates a registration with the defaults of the built-in server checks.
///
/// The check is non-critical, and runs every 2 s with a timeout of 5 s. It becomes unhealthy after
/// 3 failures, and recovers at the first success.
///
/// Failed runs start 2.5 s apart, so the check rides out an outage of under 5 s, and notices a dead
/// server within about 7 s.
///
/// A run hangs if it times out without a response in the second half of its time. The next run then
/// starts at once, and has three fifths of the timeout. If that run hangs too, the check becomes
/// unhealthy without a third run, so it notices a silent server within about 10 s. If it times out
/// while the server keeps responding, it does not count as a failure. A server that was slow
/// before, or whose pool was busy, gets up to the whole timeout for the second run.
///
/// A check that counts for liveness has more time to recover before a restart: it runs every 5 s,
/// and always needs all 3 failures.
pub fn registration(
    name: &'static str,
    description: &'static str,
    check: impl Check + 'static,
) -> Registration {
    checks_server(Registration::new(name, check))
        .description(description)
        .thresholds(3, 1)
}

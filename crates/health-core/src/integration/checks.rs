//! Hooks for the ready-made checks.

use std::sync::Arc;
use std::time::Duration;

use crate::check::registration::Registration;
use crate::model::outcome::Outcome;
use crate::model::status::Cause;

pub use crate::check::blocking::blocking_fn_or;
pub use crate::driver::resource::Resource;
pub use crate::engine::streak::REPORT_TIME_DIVISOR;

/// The result of a check that is [waiting for data](Cause::Pending).
pub fn waiting(message: String) -> Outcome {
    Outcome {
        cause: Cause::Pending,
        ..Outcome::unhealthy(message)
    }
}

/// Leaves the results of a check out of the log, because its owner logs the same events.
///
/// The timeline still has them, and a timeout, a panic or an expired result is still logged. So are
/// the results of a critical check, because a loss of readiness must always have its reason in the
/// log.
pub fn logs_own_results(mut check: Registration) -> Registration {
    check.spec.logs_own_results = true;
    check
}

/// Gives the check of a server its default interval, and confirms its failures by the time for
/// which they last, so that a hang does not cost a whole timeout for each of them.
pub fn checks_server(mut check: Registration) -> Registration {
    check.spec.checks_server = true;
    check.spec.has_server_interval = true;
    check.spec.update_server_interval();
    check
}

/// Gives a check a resource, which [`close_resources`](super::shutdown::close_resources) or [`Health::stop`](crate::Health::stop) closes.
pub fn holds_resource(mut check: Registration, resource: Arc<dyn Resource>) -> Registration {
    check.resource = Some(resource);
    check
}

/// Creates the outcome of a run that has timed out, and had made no progress for the last
/// `silence`. That time distinguishes a slow server from one that hangs.
pub fn timeout_after_silence(message: String, silence: Option<Duration>) -> Outcome {
    Outcome {
        silence,
        ..Outcome::timeout(message)
    }
}

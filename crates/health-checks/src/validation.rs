//! Passes the first problem with a check's options to `Health::register`.

use health_connection::Validation;
use health_core::Registration;

/// Attaches a [`Validation`] to a registration.
pub(crate) trait Validated {
    /// Makes `Health::register` fail if `validation` has found a problem.
    fn validated(self, validation: Validation) -> Registration;
}

impl Validated for Registration {
    fn validated(self, validation: Validation) -> Registration {
        match validation {
            Ok(()) => self,
            Err(problem) => self.invalid(problem),
        }
    }
}

/// Returns the problem that `Health::register` reports for `check`.
#[cfg(test)]
pub(crate) fn problem(check: impl Into<Registration>) -> Option<String> {
    let registered = health_core::Health::new().register(check);
    registered.err().map(|error| error.to_string())
}

//! The result of one run of a check.

use std::borrow::Cow;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde_json::{Map, Value};

use crate::model::status::{Cause, Status};

/// The error of a check, a step or a worker. Any error converts into it with `?`, and so does a
/// string.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// The public messages that say nothing about the cause.
const FAILED: &str = "check failed";
const PANICKED: &str = "check panicked";

/// The result of one run of a check.
///
/// The message and the details are public: every client that may read the report sees them. Only
/// the log shows the error.
///
/// # Examples
///
/// ```
/// use health_core::{Outcome, Status};
/// let outcome = Outcome::degraded("disk /var 93 % used, limit 90 %").detail("used_bytes", 93);
/// assert_eq!(outcome.status(), Status::Degraded);
///
/// let outcome = Outcome::failed(std::io::Error::other("db01: connection refused"));
/// assert_eq!(outcome.status(), Status::Unhealthy);
/// assert_eq!(outcome.message(), "check failed"); // only the log shows the error
/// ```
#[derive(Clone, Debug)]
#[must_use = "an outcome has no effect unless a check returns it or a reporter reports it"]
pub struct Outcome {
    pub(crate) status: Status,
    pub(crate) cause: Cause,
    pub(crate) message: Cow<'static, str>,
    pub(crate) details: Map<String, Value>,
    pub(crate) error: Option<Arc<dyn Error + Send + Sync>>,
    /// For how long a run that has timed out had made no progress, if the check knows that.
    pub(crate) silence: Option<Duration>,
}

impl Outcome {
    /// Creates an outcome of `status` with a public `message`.
    pub fn new(status: Status, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            status,
            cause: Cause::Reported,
            message: message.into(),
            details: Map::new(),
            error: None,
            silence: None,
        }
    }

    /// Creates a healthy outcome without a message.
    pub fn healthy() -> Self {
        Self::new(Status::Healthy, "")
    }

    /// Creates a degraded outcome, for something that works, but not as it should. The public
    /// `message` says what was observed.
    pub fn degraded(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Status::Degraded, message)
    }

    /// Creates an unhealthy outcome, for something that does not work. The public `message` says
    /// what was observed.
    pub fn unhealthy(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Status::Unhealthy, message)
    }

    /// Creates an unhealthy outcome that counts as a timeout. Use it in a check that has its own
    /// deadline, and can name what it waited for.
    pub fn timeout(message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            cause: Cause::Timeout,
            ..Self::unhealthy(message)
        }
    }

    /// Creates an unhealthy outcome with the public message `check failed`. Use it for an `error`
    /// that clients must not see: only the log shows it.
    pub fn failed(error: impl Into<BoxError>) -> Self {
        Self::unhealthy(FAILED).with_error(error)
    }

    pub(crate) fn panicked(payload: &str) -> Self {
        Self {
            cause: Cause::Panic,
            ..Self::unhealthy(PANICKED).with_error(payload.to_owned())
        }
    }

    /// Whether the message only says that the check has failed or panicked.
    pub(crate) fn has_generic_message(&self) -> bool {
        [FAILED, PANICKED].contains(&self.message())
    }

    /// Replaces the status.
    pub fn with_status(mut self, status: Status) -> Self {
        self.status = status;
        self
    }

    /// Replaces the public message.
    pub fn with_message(mut self, message: impl Into<Cow<'static, str>>) -> Self {
        self.message = message.into();
        self
    }

    /// Adds one public detail; put the unit into the key (`used_bytes`, `latency_ms`).
    /// A float that is not finite becomes `null`.
    pub fn detail(mut self, key: impl Into<String>, value: impl Into<Value>) -> Self {
        self.details.insert(key.into(), value.into());
        self
    }

    /// Adds one public detail if `value` is `Some`.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::Outcome;
    /// let outcome = Outcome::healthy()
    ///     .detail_if_known("leader", Some("n1"))
    ///     .detail_if_known("term", None::<u64>);
    /// assert_eq!(outcome.details().len(), 1);
    /// ```
    pub fn detail_if_known(self, key: impl Into<String>, value: Option<impl Into<Value>>) -> Self {
        match value {
            Some(value) => self.detail(key, value),
            None => self,
        }
    }

    /// Replaces all details by the fields of `details`, such as a struct that derives
    /// `Serialize`. A value without fields becomes a single `value` detail; one that cannot be
    /// serialized becomes a `details_error` detail.
    ///
    /// # Examples
    ///
    /// ```
    /// use health_core::Outcome;
    /// use serde::Serialize;
    ///
    /// #[derive(Serialize)]
    /// struct Queue { depth: usize, oldest_seconds: f64 }
    ///
    /// let outcome = Outcome::healthy().with_details(Queue { depth: 3, oldest_seconds: 0.2 });
    /// assert_eq!(outcome.details()["depth"], 3);
    /// ```
    pub fn with_details(mut self, details: impl Serialize) -> Self {
        self.details = match serde_json::to_value(details) {
            Ok(Value::Object(fields)) => fields,
            Ok(Value::Null) => Map::new(),
            Ok(value) => Map::from_iter([("value".to_owned(), value)]),
            Err(error) => Map::from_iter([("details_error".to_owned(), error.to_string().into())]),
        };
        self
    }

    /// Adds the underlying error, which only the log shows.
    pub fn with_error(mut self, error: impl Into<BoxError>) -> Self {
        self.error = Some(Arc::from(error.into()));
        self
    }

    /// Returns the status.
    pub fn status(&self) -> Status {
        self.status
    }

    /// Returns [`Cause::Reported`], unless the run timed out, panicked or is [waiting for
    /// data](Cause::Pending).
    pub fn cause(&self) -> Cause {
        self.cause
    }

    /// Returns the public message, which may be empty.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the public details.
    pub fn details(&self) -> &Map<String, Value> {
        &self.details
    }

    /// Returns the private error, if there is one.
    pub fn error(&self) -> Option<&(dyn Error + Send + Sync)> {
        self.error.as_deref()
    }
}

impl From<Status> for Outcome {
    fn from(status: Status) -> Self {
        Self::new(status, "")
    }
}

impl From<bool> for Outcome {
    fn from(healthy: bool) -> Self {
        if healthy {
            Self::healthy()
        } else {
            Self::unhealthy(FAILED)
        }
    }
}

impl From<()> for Outcome {
    fn from((): ()) -> Self {
        Self::healthy()
    }
}

/// `Ok` passes through; an error is [`failed`](Outcome::failed).
///
/// The error has one type, so that `?` works in a closure without an annotation. To return a
/// `Result` with another error type, write `Ok(function().await?)`.
impl<T: Into<Outcome>> From<Result<T, BoxError>> for Outcome {
    fn from(result: Result<T, BoxError>) -> Self {
        result.map_or_else(Self::failed, Into::into)
    }
}

/// A value that the closure of a check may return: anything that converts into an [`Outcome`].
///
/// To return a custom type, implement `From<T> for Outcome`.
#[diagnostic::on_unimplemented(
    message = "a check cannot return `{Self}`",
    note = "a check returns `()`, `bool`, `Status`, `Outcome`, or a `Result` of one of these with a `BoxError`",
    note = "`?` converts any other error: write `Ok(function().await?)` in place of `function().await`"
)]
pub trait IntoOutcome: Into<Outcome> {}

#[diagnostic::do_not_recommend]
impl<T: Into<Outcome>> IntoOutcome for T {}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::collections::BTreeMap;

    #[test]
    fn conversions() {
        let io = || std::io::Error::other("secret path");
        for (outcome, status, message, private) in [
            (Outcome::from(true), Status::Healthy, "", false),
            (
                Outcome::from(false),
                Status::Unhealthy,
                "check failed",
                false,
            ),
            (
                Outcome::from(Ok::<(), BoxError>(())),
                Status::Healthy,
                "",
                false,
            ),
            (
                Outcome::from(Err::<(), _>(io().into())),
                Status::Unhealthy,
                "check failed",
                true,
            ),
            (
                Outcome::from(Ok::<_, BoxError>(Outcome::degraded("slow"))),
                Status::Degraded,
                "slow",
                false,
            ),
            (
                Outcome::from(Ok::<_, BoxError>(false)),
                Status::Unhealthy,
                "check failed",
                false,
            ),
            (
                Outcome::failed("text"),
                Status::Unhealthy,
                "check failed",
                true,
            ),
        ] {
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.error().is_some(), private);
        }
    }

    #[test]
    fn details_are_anything_that_serializes() {
        let details = |outcome: Outcome| Value::Object(outcome.details);
        let healthy = Outcome::healthy;
        for (outcome, expected) in [
            (healthy().with_details(json!({"a": 1})), json!({"a": 1})),
            (healthy().with_details(()), json!({})),
            (healthy().with_details([1, 2]), json!({"value": [1, 2]})),
            (healthy().with_details(Some("x")), json!({"value": "x"})),
            (
                healthy().with_details(BTreeMap::from([([1], 2)])),
                json!({"details_error": "key must be a string"}),
            ),
        ] {
            assert_eq!(details(outcome), expected);
        }
    }

    #[test]
    fn nan_is_null() {
        let outcome = Outcome::healthy().detail("ratio", f64::NAN);
        assert_eq!(outcome.details()["ratio"], Value::Null);
    }
}

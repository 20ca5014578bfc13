//! A check for a number that the service already has.
//!
//! ```
//! use std::time::{Duration, Instant};
//! use health_checks::gauge;
//! use health_core::{CheckExt, Error, Health};
//! # struct Node;
//! # impl Node {
//! #     fn peers(&self) -> usize { 5 }
//! #     fn leader_seen(&self) -> Option<Instant> { None }
//! #     fn replication_lag(&self) -> Result<Duration, std::io::Error> { Ok(Duration::ZERO) }
//! #     fn pending_operations(&self) -> u64 { 0 }
//! #     fn queue(&self) -> Vec<u8> { Vec::new() }
//! # }
//!
//! fn register(health: &Health, node: &'static Node) -> Result<(), Error> {
//!     let seconds = Duration::from_secs;
//!
//!     // Connections.
//!     health.register(gauge("peers", || node.peers()).at_least(1).degraded_below(3))?;
//!
//!     // A leader is known: without one the value is `None`, which is unhealthy.
//!     let heartbeat_age = || node.leader_seen().map(|seen| seen.elapsed());
//!     health.register(gauge("leader-heartbeat-age", heartbeat_age).at_most(seconds(15)))?;
//!
//!     // Replication lag. An error is unhealthy, too.
//!     let lag = || Ok(node.replication_lag()?);
//!     health.register(gauge("replication-lag", lag).at_most(seconds(60)).critical())?;
//!
//!     // Convergence: operations that are not applied yet.
//!     health.register(gauge("pending-operations", || node.pending_operations()).at_most(10_000))?;
//!
//!     // A task queue.
//!     health.register(gauge("queued-tasks", || node.queue().len()).at_most(1000))?;
//!     Ok(())
//! }
//! ```

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use health_core::{BoxError, Outcome, Registration, Status, blocking_fn, check_fn};

use crate::duration::HumanDuration;
use crate::limits::HumanNumber;

/// A check for the number that `read` returns: an integer, a float or a [`Duration`], an `Option`
/// of these, or a `Result`, in which `?` works with any error.
///
/// `None`, an error, a panic and a float that is not finite are always unhealthy. Without limits
/// any number is healthy.
///
/// Each run calls `read` on a thread of its own, so it may block. The number is in the detail
/// `value`, or `value_seconds` for a [`Duration`].
///
/// # Examples
///
/// The [module](mod@crate::gauge) has more.
///
/// ```
/// use std::sync::Arc;
/// use health_checks::gauge;
/// # struct Node; impl Node { fn peers(&self) -> usize { 2 } }
/// # let node = Arc::new(Node);
///
/// let check = {
///     let node = node.clone();
///     gauge("peers", move || node.peers()).at_least(3) // "2 peers; at least 3 are required"
/// };
/// ```
pub fn gauge<R: Reading>(
    name: impl Into<String>,
    read: impl Fn() -> R + Send + Sync + 'static,
) -> Gauge<R::Number> {
    Gauge::new(
        name,
        Reader::Blocking(Box::new(move || read().into_result())),
    )
}

/// The same as [`gauge()`] for a number that an async closure returns.
///
/// # Examples
///
/// ```
/// use std::sync::Arc;
/// use health_checks::gauge_async;
/// use tokio::sync::Mutex;
///
/// let orders = Arc::new(Mutex::new(vec!["order 1"]));
/// let check = gauge_async("open-orders", move || {
///     let orders = orders.clone();
///     async move { orders.lock().await.len() }
/// })
/// .at_most(10_000);
/// ```
pub fn gauge_async<R, F>(
    name: impl Into<String>,
    read: impl Fn() -> F + Send + Sync + 'static,
) -> Gauge<R::Number>
where
    R: Reading,
    F: Future<Output = R> + Send + 'static,
{
    let read = move || -> ValueFuture<R::Number> {
        let reading = read();
        Box::pin(async move { reading.await.into_result() })
    };
    Gauge::new(name, Reader::Async(Box::new(read)))
}

/// A number with limits; see [`gauge()`].
#[must_use = "a check does nothing until it is registered"]
pub struct Gauge<N> {
    name: String,
    read: Reader<N>,
    rules: Rules<N>,
}

type Value<N> = Result<Option<N>, BoxError>;
type ValueFuture<N> = Pin<Box<dyn Future<Output = Value<N>> + Send>>;

enum Reader<N> {
    Blocking(Box<dyn Fn() -> Value<N> + Send + Sync>),
    Async(Box<dyn Fn() -> ValueFuture<N> + Send + Sync>),
}

impl<N: Number> Gauge<N> {
    fn new(name: impl Into<String>, read: Reader<N>) -> Self {
        let name = name.into();
        let rules = Rules {
            subject: name.replace(['-', '_'], " "),
            unit: None,
            limits: Vec::new(),
        };
        Self { name, read, rules }
    }

    /// Unhealthy below `limit`.
    pub fn at_least(self, limit: N) -> Self {
        self.limit(Status::Unhealthy, Bound::AtLeast, limit)
    }

    /// Unhealthy above `limit`.
    pub fn at_most(self, limit: N) -> Self {
        self.limit(Status::Unhealthy, Bound::AtMost, limit)
    }

    /// Degraded below `limit`.
    pub fn degraded_below(self, limit: N) -> Self {
        self.limit(Status::Degraded, Bound::AtLeast, limit)
    }

    /// Degraded above `limit`.
    pub fn degraded_above(self, limit: N) -> Self {
        self.limit(Status::Degraded, Bound::AtMost, limit)
    }

    /// The unit of the number in messages, such as `MB`.
    pub fn unit(mut self, unit: impl Into<String>) -> Self {
        self.rules.unit = Some(unit.into());
        self
    }

    fn limit(mut self, status: Status, bound: Bound, value: N) -> Self {
        self.rules.limits.push(Limit {
            status,
            bound,
            value,
        });
        self
    }
}

impl<N: Number> From<Gauge<N>> for Registration {
    fn from(gauge: Gauge<N>) -> Self {
        let Gauge { name, read, rules } = gauge;
        match read {
            Reader::Blocking(read) => blocking_fn(name, move |_| rules.outcome(read())),
            Reader::Async(read) => {
                let rules = Arc::new(rules);
                check_fn(name, move |_| {
                    let (rules, value) = (rules.clone(), read());
                    async move { rules.outcome(value.await) }
                })
            }
        }
    }
}

/// Turns a number into an outcome.
struct Rules<N> {
    /// The name of the check as words.
    subject: String,
    unit: Option<String>,
    limits: Vec<Limit<N>>,
}

/// The check has `status` unless the limit allows the number.
struct Limit<N> {
    status: Status,
    bound: Bound,
    value: N,
}

#[derive(Clone, Copy)]
enum Bound {
    AtLeast,
    AtMost,
}

impl<N: Number> Limit<N> {
    /// Always false if the limit is NaN.
    fn allows(&self, number: N) -> bool {
        match self.bound {
            Bound::AtLeast => number >= self.value,
            Bound::AtMost => number <= self.value,
        }
    }
}

impl<N: Number> Rules<N> {
    fn outcome(&self, value: Value<N>) -> Outcome {
        let subject = &self.subject;
        match value {
            Ok(Some(number)) if number.is_finite() => number.add_to(self.judge(number)),
            Ok(Some(_)) => Outcome::unhealthy(format!("{subject}: the value is not a number")),
            Ok(None) => Outcome::unhealthy(format!("{subject}: there is no value")),
            Err(error) => {
                Outcome::unhealthy(format!("{subject}: the value cannot be read")).with_error(error)
            }
        }
    }

    fn judge(&self, number: N) -> Outcome {
        // An integer without a unit counts what the check is named after.
        let counts = N::IS_INTEGER && self.unit.is_none();
        let value = self.with_unit(number);
        let state = if counts {
            format!("{value} {}", self.subject)
        } else {
            format!("{} is {value}", self.subject)
        };
        let missed = self.limits.iter().filter(|limit| !limit.allows(number));
        let Some(limit) = missed.max_by_key(|limit| limit.status) else {
            return Outcome::healthy().with_message(state);
        };
        let bound = match limit.bound {
            Bound::AtLeast => "at least",
            Bound::AtMost => "at most",
        };
        let demand = match (limit.status, limit.bound) {
            (Status::Degraded, _) => "expected",
            (_, Bound::AtLeast) => "required",
            (_, Bound::AtMost) => "allowed",
        };
        let value = self.with_unit(limit.value);
        let verb = if counts && value != "1" { "are" } else { "is" };
        Outcome::new(
            limit.status,
            format!("{state}; {bound} {value} {verb} {demand}"),
        )
    }

    fn with_unit(&self, number: N) -> String {
        match &self.unit {
            Some(unit) => format!("{} {unit}", number.text()),
            None => number.text(),
        }
    }
}

/// What the closure of a [`gauge()`] returns: a [`Number`], an `Option` of one, or a `Result`.
#[diagnostic::on_unimplemented(
    message = "a gauge cannot read `{Self}`",
    note = "a gauge reads an integer, a float, a `Duration`, an `Option` of these, or a `Result` with a `BoxError`",
    note = "`?` converts any other error: write `Ok(function()?)` in place of `function()`"
)]
pub trait Reading {
    /// The type of the number.
    type Number: Number;

    /// The number, `None` if there is none, or why it cannot be read.
    ///
    /// # Errors
    ///
    /// The error of the measurement, which fails the check.
    fn into_result(self) -> Result<Option<Self::Number>, BoxError>;
}

impl<N: Number> Reading for N {
    type Number = N;

    fn into_result(self) -> Value<N> {
        Ok(Some(self))
    }
}

impl<N: Number> Reading for Option<N> {
    type Number = N;

    fn into_result(self) -> Value<N> {
        Ok(self)
    }
}

/// The error has one type, so that `?` works in a closure without an annotation.
impl<R: Reading> Reading for Result<R, BoxError> {
    type Number = R::Number;

    fn into_result(self) -> Value<R::Number> {
        self?.into_result()
    }
}

/// A number that a [`gauge()`] can read: an integer, a float or a [`Duration`].
pub trait Number: Copy + PartialOrd + Send + Sync + 'static {
    #[doc(hidden)]
    const IS_INTEGER: bool;

    #[doc(hidden)]
    fn is_finite(self) -> bool;

    /// Formats the number for a message.
    #[doc(hidden)]
    fn text(self) -> String;

    /// Adds the number as a detail.
    #[doc(hidden)]
    fn add_to(self, outcome: Outcome) -> Outcome;
}

macro_rules! integers {
    ($($integer:ty)*) => {
        $(impl Number for $integer {
            const IS_INTEGER: bool = true;

            fn is_finite(self) -> bool {
                true
            }

            fn text(self) -> String {
                self.to_string()
            }

            fn add_to(self, outcome: Outcome) -> Outcome {
                outcome.detail("value", self)
            }
        })*
    };
}

integers!(u8 u16 u32 u64 usize i8 i16 i32 i64 isize);

macro_rules! floats {
    ($($float:ty)*) => {
        $(impl Number for $float {
            const IS_INTEGER: bool = false;

            fn is_finite(self) -> bool {
                <$float>::is_finite(self)
            }

            fn text(self) -> String {
                HumanNumber(self.into()).to_string()
            }

            fn add_to(self, outcome: Outcome) -> Outcome {
                outcome.detail("value", self)
            }
        })*
    };
}

floats!(f32 f64);

impl Number for Duration {
    const IS_INTEGER: bool = false;

    fn is_finite(self) -> bool {
        true
    }

    fn text(self) -> String {
        HumanDuration(self).to_string()
    }

    fn add_to(self, outcome: Outcome) -> Outcome {
        outcome.detail("value_seconds", self.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use Status::{Degraded, Healthy, Unhealthy};

    use super::*;

    #[allow(clippy::needless_pass_by_value, reason = "shorter calls")]
    fn outcome<N: Number>(gauge: Gauge<N>) -> (Status, String) {
        let Reader::Blocking(read) = &gauge.read else {
            panic!("an async gauge");
        };
        let outcome = gauge.rules.outcome(read());
        (outcome.status(), outcome.message().to_owned())
    }

    fn is(status: Status, message: &str) -> (Status, String) {
        (status, message.to_owned())
    }

    #[test]
    fn limits_and_their_messages() {
        let peers = |n: usize| outcome(gauge("peers", move || n).at_least(1).degraded_below(3));
        assert_eq!(peers(3), is(Healthy, "3 peers"));
        assert_eq!(peers(2), is(Degraded, "2 peers; at least 3 are expected"));
        assert_eq!(peers(0), is(Unhealthy, "0 peers; at least 1 is required"));

        let tasks = |n: u64| {
            let gauge = gauge("queued-tasks", move || n);
            outcome(gauge.degraded_above(800).at_most(1000))
        };
        assert_eq!(tasks(800), is(Healthy, "800 queued tasks"));
        let message = "801 queued tasks; at most 800 are expected";
        assert_eq!(tasks(801), is(Degraded, message));
        let message = "1001 queued tasks; at most 1000 are allowed";
        assert_eq!(tasks(1001), is(Unhealthy, message));

        let lag = |ms| {
            let gauge = gauge("lag", move || Duration::from_millis(ms));
            outcome(gauge.at_most(Duration::from_secs(10)))
        };
        assert_eq!(lag(10_000), is(Healthy, "lag is 10 s"));
        let message = "lag is 12.5 s; at most 10 s is allowed";
        assert_eq!(lag(12_500), is(Unhealthy, message));

        let space = gauge("free_space", || 50).unit("MB").at_least(100);
        let message = "free space is 50 MB; at least 100 MB is required";
        assert_eq!(outcome(space), is(Unhealthy, message));
    }

    #[test]
    fn without_a_number_it_is_unhealthy() {
        let message = "load: the value is not a number";
        for number in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY] {
            assert_eq!(
                outcome(gauge("load", move || number)),
                is(Unhealthy, message)
            );
        }
        let none = outcome(gauge("load", || None::<u32>));
        assert_eq!(none, is(Unhealthy, "load: there is no value"));
        let error = outcome(gauge("load", || Ok("x".parse::<u32>()?)));
        assert_eq!(error, is(Unhealthy, "load: the value cannot be read"));
        let limit = outcome(gauge("load", || 1.0).at_most(f64::NAN));
        assert_eq!(limit.0, Unhealthy);
        assert_eq!(
            outcome(gauge("load", || Ok(Some("7".parse::<u32>()?)))).0,
            Healthy
        );
    }
}

//! A check for a number that the service already has.
//!
//! ```
//! use std::time::{Duration, Instant};
//! use health_checks::gauge;
//! use health_core::{BoxError, CheckExt, Health};
//! # struct Node;
//! # impl Node {
//! #     fn peers(&self) -> usize { 5 }
//! #     fn leader_seen(&self) -> Option<Instant> { None }
//! #     fn replication_lag(&self) -> Result<Duration, std::io::Error> { Ok(Duration::ZERO) }
//! #     fn pending_operations(&self) -> u64 { 0 }
//! #     fn queue(&self) -> Vec<u8> { Vec::new() }
//! # }
//!
//! fn register(health: &Health, node: &'static Node) -> Result<(), BoxError> {
//!     let seconds = Duration::from_secs;
//!
//!     // Connections: degraded below 3, unhealthy below 1.
//!     health.register(gauge("peers", || node.peers()).lower_limits(3, 1))?;
//!
//!     // A leader is known: without one the value is `None`, which is unhealthy.
//!     let heartbeat_age = || node.leader_seen().map(|seen| seen.elapsed());
//!     health.register(gauge("leader-heartbeat-age", heartbeat_age).limits(seconds(5), seconds(15)))?;
//!
//!     // Replication lag. An error is unhealthy, too.
//!     let lag = || Ok(node.replication_lag()?);
//!     health.register(gauge("replication-lag", lag).limits(seconds(10), seconds(60)).critical())?;
//!
//!     // Convergence: operations that are not applied yet.
//!     health.register(gauge("pending-operations", || node.pending_operations()).limits(1000, 10_000))?;
//!
//!     // A task queue: degraded from 800 tasks, unhealthy from 1000.
//!     health.register(gauge("queued-tasks", || node.queue().len()).limits(800, 1000))?;
//!     Ok(())
//! }
//! ```

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use health_connection::Validation;
use health_connection::limits::{HumanNumber, StatusLimits};
use health_core::integration::util::HumanDuration;
use health_core::{BoxError, Outcome, Registration, Status, blocking_fn, check_fn};

use crate::validation::Validated;

/// Creates a check of the number that `read` returns.
///
/// Use it for a value that the service already has, such as the length of a queue.
///
/// `read` may return an integer, a float or a [`Duration`], an `Option` of these, or a `Result` in
/// which `?` works with any error.
///
/// `None`, an error, a panic and a float that is not finite are always unhealthy. Without limits
/// any number is healthy.
///
/// Each run calls `read` on a dedicated thread, so it may block. The number is in the `value`
/// detail, or in `value_seconds` for a [`Duration`]. `health-http` exports it as the
/// `health_check_value` or `health_check_value_seconds` metric.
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
///     gauge("peers", move || node.peers()).lower_limits(3, 1) // "2 peers; at least 3 are expected"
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

/// Creates a check of the number that an async closure returns.
///
/// Use it instead of [`gauge()`] if reading the number needs `await`.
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
/// .limits(1000, 10_000);
/// ```
pub fn gauge_async<R, F>(
    name: impl Into<String>,
    read: impl Fn() -> F + Send + Sync + 'static,
) -> Gauge<R::Number>
where
    R: Reading,
    F: Future<Output = R> + Send + 'static,
{
    let reader = Reader::Async(Box::new(move || {
        let reading = read();
        Box::pin(async move { reading.await.into_result() })
    }));
    Gauge::new(name, reader)
}

/// A check that compares a number with limits. Create one with [`gauge()`] or [`gauge_async`].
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
            upper: None,
            lower: None,
        };
        Self { name, read, rules }
    }

    /// Sets the values from which the check is degraded and unhealthy. Use it where a high value is
    /// bad, such as the length of a queue.
    ///
    /// Registration fails unless `degraded` ≤ `unhealthy`.
    pub fn limits(mut self, degraded: N, unhealthy: N) -> Self {
        self.rules.upper = Some(StatusLimits::rising(degraded, unhealthy));
        self
    }

    /// Sets the values below which the check is degraded and unhealthy. Use it where a low value is
    /// bad, such as the number of peers. A gauge may have both these and [`limits`](Self::limits).
    ///
    /// Registration fails unless `degraded` ≥ `unhealthy`.
    pub fn lower_limits(mut self, degraded: N, unhealthy: N) -> Self {
        self.rules.lower = Some(StatusLimits::falling(degraded, unhealthy));
        self
    }

    /// Sets the unit that messages show after the number, such as `MB`. Without a unit, an integer
    /// is shown as a count: `3 peers`.
    pub fn unit(mut self, unit: impl Into<String>) -> Self {
        self.rules.unit = Some(unit.into());
        self
    }

    fn validate(&self) -> Validation {
        for (option, limits) in [
            ("limits", self.rules.upper),
            ("lower_limits", self.rules.lower),
        ] {
            if let Some(limits) = limits.filter(|limits| !limits.is_ordered()) {
                return Err(limits.refusal(option, N::text));
            }
        }
        Ok(())
    }
}

impl<N> fmt::Debug for Gauge<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gauge")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

impl<N: Number> From<Gauge<N>> for Registration {
    fn from(gauge: Gauge<N>) -> Self {
        let validation = gauge.validate();
        let Gauge { name, read, rules } = gauge;
        match read {
            Reader::Blocking(read) => blocking_fn(name, move |_| rules.outcome(read())),
            Reader::Async(read) => {
                let rules = Arc::new(rules);
                check_fn(name, move |_| {
                    let rules = rules.clone();
                    let value = read();
                    async move { rules.outcome(value.await) }
                })
            }
        }
        .validated(validation)
    }
}

/// Turns a number into an outcome.
struct Rules<N> {
    /// The name of the check as words.
    subject: String,
    unit: Option<String>,
    upper: Option<StatusLimits<N>>,
    lower: Option<StatusLimits<N>>,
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
        let below = if counts { "fewer than" } else { "less than" };
        let mut worst: Option<(Status, N, &str)> = None;
        for (limits, bound) in [(self.upper, below), (self.lower, "at least")] {
            let Some(limits) = limits else { continue };
            let (status, limit) = limits.judge(number);
            if worst.is_none_or(|(worst, _, _)| status >= worst) {
                worst = Some((status, limit, bound));
            }
        }

        let value = self.with_unit(number.measured_text(worst.map(|(_, limit, _)| limit)));
        let state = if counts {
            format!("{value} {}", self.subject)
        } else {
            format!("{} is {value}", self.subject)
        };
        let (status, limit, bound) = match worst {
            None | Some((Status::Healthy, _, _)) => return Outcome::healthy().with_message(state),
            Some(worst) => worst,
        };
        let limit = self.with_unit(limit.text());
        let verb = if counts && limit != "1" { "are" } else { "is" };
        let demand = match status {
            Status::Degraded => "expected",
            _ => "required",
        };
        Outcome::new(status, format!("{state}; {bound} {limit} {verb} {demand}"))
    }

    fn with_unit(&self, number: String) -> String {
        match &self.unit {
            Some(unit) => format!("{number} {unit}"),
            None => number,
        }
    }
}

/// A value that the closure of a [`gauge()`] can return: a [`Number`], an `Option` of one, or a
/// `Result` of either.
///
/// This trait is sealed.
#[diagnostic::on_unimplemented(
    message = "a gauge cannot read `{Self}`",
    note = "a gauge reads an integer, a float, a `Duration`, an `Option` of these, or a `Result` with a `BoxError`",
    note = "`?` converts any other error: write `Ok(function()?)` in place of `function()`"
)]
pub trait Reading: sealed::SealedReading {
    /// The type of the number.
    type Number: Number;

    /// Returns the number, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// Returns the error of the measurement, which fails the check.
    #[doc(hidden)]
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
///
/// This trait is sealed. Convert any other type to one of these in the closure.
pub trait Number: sealed::Sealed + Copy + PartialOrd + Send + Sync + 'static {}

mod sealed {
    use health_core::{BoxError, Outcome};

    pub trait SealedReading {}

    impl<N: super::Number> SealedReading for N {}
    impl<N: super::Number> SealedReading for Option<N> {}
    impl<R: super::Reading> SealedReading for Result<R, BoxError> {}

    pub trait Sealed: Sized {
        const IS_INTEGER: bool = false;

        fn is_finite(&self) -> bool {
            true
        }

        /// Formats the number for a message.
        fn text(self) -> String;

        /// Formats a measured number, given the limit that it was judged by.
        fn measured_text(self, _limit: Option<Self>) -> String {
            self.text()
        }

        /// Adds the number as a detail.
        fn add_to(self, outcome: Outcome) -> Outcome;
    }
}

macro_rules! integers {
    ($($integer:ty)*) => {
        $(impl Number for $integer {}

        impl sealed::Sealed for $integer {
            const IS_INTEGER: bool = true;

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
        $(impl Number for $float {}

        impl sealed::Sealed for $float {
            fn is_finite(&self) -> bool {
                <$float>::is_finite(*self)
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

impl Number for Duration {}

impl sealed::Sealed for Duration {
    fn text(self) -> String {
        HumanDuration(self).to_string()
    }

    fn measured_text(self, limit: Option<Self>) -> String {
        match limit {
            Some(limit) => HumanDuration::compared(self, limit).to_string(),
            None => HumanDuration::rounded(self).to_string(),
        }
    }

    fn add_to(self, outcome: Outcome) -> Outcome {
        outcome.detail("value_seconds", self.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use Status::{Degraded, Healthy, Unhealthy};

    use super::*;
    use crate::validation::problem;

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
        let peers = |n: usize| outcome(gauge("peers", move || n).lower_limits(3, 1));
        assert_eq!(peers(3), is(Healthy, "3 peers"));
        assert_eq!(peers(2), is(Degraded, "2 peers; at least 3 are expected"));
        assert_eq!(peers(0), is(Unhealthy, "0 peers; at least 1 is required"));

        let tasks = |n: u64| {
            let gauge = gauge("queued-tasks", move || n);
            outcome(gauge.limits(800, 1000))
        };
        assert_eq!(tasks(799), is(Healthy, "799 queued tasks"));
        let message = "800 queued tasks; fewer than 800 are expected";
        assert_eq!(tasks(800), is(Degraded, message));
        let message = "1000 queued tasks; fewer than 1000 are required";
        assert_eq!(tasks(1000), is(Unhealthy, message));

        let lag = |ms| {
            let gauge = gauge("lag", move || Duration::from_millis(ms));
            let limit = Duration::from_secs(10);
            outcome(gauge.limits(limit, limit))
        };
        assert_eq!(lag(9_999), is(Healthy, "lag is 9.999 s"));
        let message = "lag is 12.5 s; less than 10 s is required";
        assert_eq!(lag(12_500), is(Unhealthy, message));

        let space = gauge("free_space", || 50).unit("MB").lower_limits(200, 100);
        let message = "free space is 50 MB; at least 100 MB is required";
        assert_eq!(outcome(space), is(Unhealthy, message));
    }

    #[test]
    fn upper_and_lower_limits_both_apply() {
        for (workers, status) in [
            (0, Unhealthy),
            (1, Degraded),
            (5, Healthy),
            (8, Degraded),
            (10, Unhealthy),
        ] {
            let gauge = || gauge("workers", move || workers);
            let upper_first = gauge().limits(8, 10).lower_limits(2, 1);
            let lower_first = gauge().lower_limits(2, 1).limits(8, 10);
            assert_eq!(outcome(upper_first).0, status, "{workers}");
            assert_eq!(outcome(lower_first).0, status, "{workers}");
        }

        // The worse status counts.
        let overlapping = gauge("workers", || 5).limits(4, 10).lower_limits(7, 6);
        assert_eq!(outcome(overlapping).0, Unhealthy);
    }

    #[test]
    fn nan_and_the_wrong_order_are_refused() {
        let load = || gauge("load", || 1.0);
        for (first, second) in [(2.0, 1.0), (f64::NAN, 1.0), (1.0, f64::NAN)] {
            assert!(problem(load().limits(first, second)).is_some());
            assert!(problem(load().lower_limits(second, first)).is_some());
        }
        let problem = problem(load().lower_limits(1.0, 3.0)).unwrap();
        for fact in ["load", "lower_limits", "1, 3"] {
            assert!(problem.contains(fact), "{problem}");
        }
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
        assert_eq!(
            outcome(gauge("load", || Ok(Some("7".parse::<u32>()?)))).0,
            Healthy
        );
    }
}

//! The rate check and its recorder.

use std::fmt;
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use health_connection::limits::{FRACTIONS, HumanNumber, StatusLimits, fine_percent};
use health_connection::{Validation, require};
use health_core::extension::Extension;
use health_core::integration::extensions::{ExtensionState, RequestStats};
use health_core::integration::util::{HumanDuration, lock, millis, to_f64};
use health_core::{CheckExt, Error, Health, Outcome, Registration, Status, check_fn};

use super::sliding_window::{SampleStats, SlidingWindow};
use crate::clock;
use crate::validation::Validated;

const NAME: &str = "rate";
const WINDOW: Duration = Duration::from_secs(60);
const MIN_WINDOW: Duration = Duration::from_secs(1);
const MAX_WINDOW: Duration = Duration::from_hours(24);
const MAX_INTERVAL: Duration = Duration::from_secs(15);
/// With fewer samples, a single error would be more than 5 %.
const MIN_SAMPLES: u32 = 20;
const ERROR_LIMITS: StatusLimits = StatusLimits::rising(0.01, 0.05);
const QUANTILE: f64 = 0.95;
/// In seconds.
const LATENCY_LIMITS: StatusLimits = StatusLimits::rising(1.0, 5.0);

/// Checks the error rate and the response times of the service's own work.
///
/// Use it to notice failures that no check of a dependency shows.
///
/// The service records each request, or other piece of work, through a [`RateRecorder`]; the
/// check looks at those of the last minute. The window moves in steps of a tenth of its length.
///
/// | | degraded | unhealthy |
/// |---|---|---|
/// | errors | from 1 % | from 5 % |
/// | 95th percentile of the latency | from 1 s | from 5 s |
/// | fewer than 20 samples | if one is an error | never |
///
/// To check the requests of the service's clients, register the check with
/// [`attach`](Self::attach).
///
/// # Without traffic
///
/// An idle service is healthy. Errors expire with the window, so a node that this check took out of
/// service returns to it without any traffic.
///
/// The check is registered as `rate`, is passive, and has a timeout of 5 s. It runs four times per
/// window, and at least every 15 s. Its details are `samples`, `errors`, `error_rate`, `p50_ms`,
/// `p95_ms`, `p99_ms` and `window_seconds`. The rate and the percentiles are missing while there
/// are no samples.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
/// use health_checks::passive::RateCheck;
/// use health_core::Health;
///
/// let check = RateCheck::with_window(Duration::from_mins(5))
///     .limits(0.02, 0.2)
///     .response_time_limits(0.99, Duration::from_millis(250), Duration::from_secs(2));
/// let health = Health::new();
/// let requests = check.attach(&health)?;
///
/// // In each handler:
/// requests.record(true, Duration::from_millis(12));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct RateCheck {
    recorder: RateRecorder,
    window: Duration,
    min_samples: u32,
    errors: StatusLimits,
    quantile: f64,
    latency: StatusLimits,
}

impl Default for RateCheck {
    fn default() -> Self {
        Self::new()
    }
}

impl RateCheck {
    /// Creates a check over a window of one minute.
    pub fn new() -> Self {
        Self::with_window(WINDOW)
    }

    /// Creates a check over a window of `length`. A longer window suits a service with little
    /// traffic; a shorter one reacts sooner.
    ///
    /// Registration fails unless `length` is from 1 s to 24 h.
    pub fn with_window(length: Duration) -> Self {
        Self {
            recorder: RateRecorder::new(length),
            window: length,
            min_samples: MIN_SAMPLES,
            errors: ERROR_LIMITS,
            quantile: QUANTILE,
            latency: LATENCY_LIMITS,
        }
    }

    /// Sets how many samples the window needs before the limits apply. The default is 20. It keeps
    /// a few errors from making an idle service unhealthy.
    ///
    /// Registration fails if `samples` is 0.
    pub fn min_samples(mut self, samples: u32) -> Self {
        self.min_samples = samples;
        self
    }

    /// Sets the error rates from which the check is degraded and unhealthy. The defaults are 0.01
    /// and 0.05.
    ///
    /// Registration fails unless 0 < `degraded` ≤ `unhealthy` ≤ 1.
    pub fn limits(mut self, degraded: f64, unhealthy: f64) -> Self {
        self.errors = StatusLimits::rising(degraded, unhealthy);
        self
    }

    /// Sets which quantile of the response times is watched, and the times from which the check is
    /// degraded and unhealthy. The defaults are 0.95, 1 s and 5 s. Response times are accurate to
    /// 1 %, up to an hour.
    ///
    /// Registration fails unless 0 < `quantile` ≤ 1, and 0 < `degraded` ≤ `unhealthy` ≤ 1 h.
    pub fn response_time_limits(
        mut self,
        quantile: f64,
        degraded: Duration,
        unhealthy: Duration,
    ) -> Self {
        self.quantile = quantile;
        self.latency = StatusLimits::rising(degraded.as_secs_f64(), unhealthy.as_secs_f64());
        self
    }

    /// Returns the handle through which the service records its work. Call it before you register
    /// the check.
    pub fn recorder(&self) -> RateRecorder {
        self.recorder.clone()
    }

    /// Registers this check for the requests that the node serves, and returns the recorder, which
    /// is also a tower layer. Use it instead of `register` for client requests: `health-cluster`
    /// then uses their error rate and latency when it weights and restarts members.
    ///
    /// The check is registered as `requests`, and runs four times per window. It is not critical,
    /// because any client can provoke errors.
    ///
    /// # Errors
    ///
    /// Fails if an option is invalid, or if the node already has a check or an extension named
    /// `requests`.
    pub fn attach(self, health: &Health) -> Result<RateRecorder, Error> {
        let recorder = self.recorder();
        let check = self.clone().named(RequestStats::CHECK);
        health.register(check.interval(self.window / 4))?;
        let extension = RequestsExtension {
            check: self,
            cache: Mutex::default(),
        };
        health.attach(RequestStats::CHECK, extension)?;
        Ok(recorder)
    }

    fn validate(&self) -> Validation {
        let window = HumanDuration(self.window);
        let quantile = HumanNumber(self.quantile);
        require(
            (MIN_WINDOW..=MAX_WINDOW).contains(&self.window),
            format!("the window is {window}; expected 1 s to 24 h"),
        )?;
        require(self.min_samples > 0, "min_samples must be at least 1")?;
        self.errors.validate("limits", FRACTIONS)?;
        require(
            FRACTIONS.contains(&self.quantile),
            format!("the quantile is {quantile}; expected over 0 and at most 1"),
        )?;
        self.latency.validate(
            "response_time_limits in seconds",
            f64::MIN_POSITIVE..=3600.0,
        )
    }

    fn stats(&self) -> RequestStats {
        let counts = self.recorder.counts();
        let mut stats = RequestStats::default();
        stats.window = self.window;
        if counts.samples >= u64::from(self.min_samples) {
            let error_rate = to_f64(counts.errors) / to_f64(counts.samples);
            let (by_errors, _) = self.errors.judge(error_rate);
            stats.errors = Some(by_errors);
            stats.latency = counts.quantile(0.5);
        }
        stats
    }

    fn outcome(&self, counts: &SampleStats) -> Outcome {
        let samples = counts.samples;
        let errors = counts.errors;
        let error_rate = (samples > 0).then(|| to_f64(errors) / to_f64(samples));
        let (status, message) = match (error_rate, counts.quantile(self.quantile)) {
            (Some(rate), Some(latency)) if samples >= u64::from(self.min_samples) => {
                self.judge(rate, latency)
            }
            _ => self.too_few(samples, errors),
        };

        Outcome::new(status, message)
            .detail("samples", samples)
            .detail("errors", errors)
            .detail_if_known("error_rate", error_rate)
            .detail_if_known("p50_ms", counts.quantile(0.5).map(millis))
            .detail_if_known("p95_ms", counts.quantile(0.95).map(millis))
            .detail_if_known("p99_ms", counts.quantile(0.99).map(millis))
            .detail("window_seconds", self.window.as_secs_f64())
    }

    fn judge(&self, error_rate: f64, latency: Duration) -> (Status, String) {
        let (by_errors, error_limit) = self.errors.judge(error_rate);
        let (by_latency, latency_limit) = self.latency.judge(latency.as_secs_f64());
        let errors = format!(
            "{} % errors, limit {} %",
            fine_percent(error_rate),
            fine_percent(error_limit)
        );
        let latency_limit = Duration::try_from_secs_f64(latency_limit).unwrap_or(Duration::MAX);
        let latency = format!(
            "{} % within {}, limit {}",
            fine_percent(self.quantile),
            HumanDuration::compared(latency, latency_limit),
            HumanDuration(latency_limit)
        );
        (by_errors.max(by_latency), format!("{errors}; {latency}"))
    }

    fn too_few(&self, samples: u64, errors: u64) -> (Status, String) {
        let window = HumanDuration(self.window);
        let min = self.min_samples;
        let few =
            format!("{samples} samples in the last {window}; the limits apply from {min} samples");
        match (samples, errors) {
            (0, _) => (Status::Healthy, format!("no traffic in the last {window}")),
            (_, 0) => (Status::Healthy, few),
            _ => (Status::Degraded, format!("{errors} errors in {few}")),
        }
    }
}

impl From<RateCheck> for Registration {
    fn from(check: RateCheck) -> Self {
        let validation = check.validate();
        let interval = (check.window.max(MIN_WINDOW) / 4).min(MAX_INTERVAL);
        // Summing up the window takes about ten microseconds, so no thread is needed.
        check_fn(NAME, move |_| {
            ready(check.outcome(&check.recorder.counts()))
        })
        .description("error rate and response times of the service's own work")
        .interval(interval)
        .timeout(Duration::from_secs(5))
        .passive()
        .validated(validation)
    }
}

struct RequestsExtension {
    check: RateCheck,
    /// The latest result and its expiry. Summing up the window blocks the recorder, so readers
    /// share a result.
    cache: Mutex<Option<(RequestStats, Duration)>>,
}

impl Extension for RequestsExtension {
    fn state(&self, state: &mut ExtensionState) {
        let now = self.check.recorder.now();
        let mut cache = lock(&self.cache);
        cache.take_if(|(_, expiry)| *expiry <= now);
        let expiry = now + (self.check.window / 10).min(Duration::from_secs(1));
        state.requests = Some(cache.get_or_insert_with(|| (self.check.stats(), expiry)).0);
    }
}

/// Records the results of the service's work. Clones record into the same window. As a tower layer
/// it records [HTTP requests](super::RateService).
///
/// Recording takes less than a microsecond and needs no runtime. It uses at most 150 KB.
///
/// # Examples
///
/// ```
/// use std::time::{Duration, Instant};
/// use health_checks::passive::RateCheck;
///
/// let check = RateCheck::new();
/// let requests = check.recorder();
/// let begin = Instant::now();
/// let answer: Result<(), std::io::Error> = Ok(());
/// requests.record(answer.is_ok(), begin.elapsed());
/// ```
#[derive(Clone)]
pub struct RateRecorder {
    origin: Instant,
    window: Arc<Mutex<SlidingWindow>>,
}

impl RateRecorder {
    fn new(window: Duration) -> Self {
        Self {
            origin: clock::now(),
            window: Arc::new(Mutex::new(SlidingWindow::new(window))),
        }
    }

    /// Records one piece of work: whether it succeeded, and how long it took. A latency over an
    /// hour counts as an hour.
    pub fn record(&self, ok: bool, latency: Duration) {
        let now = self.now();
        lock(&self.window).record(now, ok, latency);
    }

    fn counts(&self) -> SampleStats {
        let now = self.now();
        lock(&self.window).counts(now)
    }

    pub(super) fn now(&self) -> Duration {
        clock::now().saturating_duration_since(self.origin)
    }
}

impl fmt::Debug for RateRecorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RateRecorder").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::problem;

    /// `samples` of this latency, `errors` of which failed.
    fn outcome(check: &RateCheck, samples: u32, errors: u32, latency_ms: u64) -> Outcome {
        let recorder = RateRecorder::new(WINDOW);
        for number in 0..samples {
            recorder.record(number >= errors, Duration::from_millis(latency_ms));
        }
        check.outcome(&recorder.counts())
    }

    #[test]
    fn judged_by_errors_and_latency() {
        use Status::{Degraded, Healthy, Unhealthy};
        let usual = RateCheck::new();
        let any = RateCheck::new().min_samples(1);
        let never = RateCheck::new().limits(1.0, 1.0);

        for (check, samples, errors, latency, status) in [
            (&usual, 1000, 0, 10, Healthy),
            (&usual, 1000, 9, 10, Healthy),
            (&usual, 1000, 10, 10, Degraded),
            (&usual, 1000, 49, 10, Degraded),
            (&usual, 1000, 50, 10, Unhealthy),
            (&usual, 1000, 1000, 10, Unhealthy),
            (&usual, 20, 0, 0, Healthy),
            (&usual, 20, 0, 980, Healthy),
            (&usual, 20, 0, 1010, Degraded),
            (&usual, 20, 0, 5100, Unhealthy),
            (&usual, 20, 1, 1010, Unhealthy),
            (&usual, 100, 1, 5100, Unhealthy),
            (&any, 1, 0, 10, Healthy),
            (&any, 1, 1, 10, Unhealthy),
            (&never, 20, 19, 10, Healthy),
            (&never, 20, 20, 10, Unhealthy),
        ] {
            let outcome = outcome(check, samples, errors, latency);
            assert_eq!(
                outcome.status(),
                status,
                "{samples} {errors} {latency}: {}",
                outcome.message()
            );
            assert_eq!(outcome.details()["samples"], samples);
            assert_eq!(outcome.details()["errors"], errors);
        }
    }

    #[test]
    fn too_few_samples_are_healthy_unless_one_is_an_error() {
        use Status::{Degraded, Healthy};
        for (samples, errors, status, message) in [
            (0, 0, Healthy, "no traffic in the last 60 s"),
            (
                19,
                0,
                Healthy,
                "19 samples in the last 60 s; the limits apply from 20 samples",
            ),
            (
                19,
                19,
                Degraded,
                "19 errors in 19 samples in the last 60 s; the limits apply from 20 samples",
            ),
        ] {
            let outcome = outcome(&RateCheck::new(), samples, errors, 10);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }

        let nothing = outcome(&RateCheck::new(), 0, 0, 0);
        for key in ["error_rate", "p50_ms", "p99_ms"] {
            assert!(!nothing.details().contains_key(key), "{key}");
        }
    }

    #[test]
    fn messages() {
        let outcome = outcome(&RateCheck::new(), 1000, 23, 512);
        assert_eq!(outcome.status(), Status::Degraded);
        assert!(
            outcome
                .message()
                .starts_with("2.3 % errors, limit 1 %; 95 % within 51"),
            "{}",
            outcome.message()
        );
        assert!(outcome.message().ends_with(" ms, limit 1 s"));
    }

    #[test]
    fn invalid_limits_are_refused() {
        let ms = Duration::from_millis;
        let secs = Duration::from_secs;
        let check = RateCheck::new;

        for refused in [
            RateCheck::with_window(ms(999)),
            RateCheck::with_window(Duration::MAX),
            check().min_samples(0),
            check().limits(0.0, 0.5),
            check().limits(0.5, 0.4),
            check().limits(f64::NAN, 0.4),
            check().limits(0.5, 1.1),
            check().response_time_limits(0.0, secs(1), secs(2)),
            check().response_time_limits(1.1, secs(1), secs(2)),
            check().response_time_limits(f64::NAN, secs(1), secs(2)),
            check().response_time_limits(0.5, secs(2), secs(1)),
            check().response_time_limits(0.5, secs(0), secs(1)),
            check().response_time_limits(0.5, secs(1), secs(3601)),
        ] {
            let refused = problem(refused).unwrap();
            assert!(refused.contains("`rate`"), "{refused}");
        }

        assert!(problem(RateCheck::with_window(secs(1))).is_none());
        assert!(problem(check().response_time_limits(1.0, ms(1), ms(1))).is_none());
    }
}

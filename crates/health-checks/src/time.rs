//! The drift of this machine's clock, measured against NTP servers.

mod history;
mod sntp;

use std::error::Error as _;
use std::net::Ipv6Addr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures_util::future::join_all;
use health_connection::Resolver;
use health_connection::limits::StatusLimits;
use health_core::integration::text::trim;
use health_core::integration::util::{HumanDuration, lock};
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration, Status};

use self::history::History;
use self::sntp::{ClockSample, SntpError};
use crate::clock;
use crate::endpoint::Endpoint;

const NAME: &str = "ntp-drift";
const PORT: u16 = 123;
/// RFC 4330, section 10: a client must not send requests to a server more often.
const MIN_INTERVAL: Duration = Duration::from_secs(15);
/// Milliseconds. Protocols that order events by clocks commonly tolerate a tenth of a second.
/// `CockroachDB`, the strictest of the well-known databases, tolerates half a second by default.
const LIMITS: StatusLimits = StatusLimits::rising(100.0, 500.0);
/// A day.
const MAX_LIMIT: f64 = 86_400_000.0;
/// How much of a run's time is kept to report the result.
const RESERVE: Duration = Duration::from_millis(100);

/// Checks how far this machine's clock is from that of NTP servers.
///
/// Use it if the service relies on the time, for example for leases or tokens.
///
/// Each run queries each server once by SNTP, and takes the median of the responses. A server with
/// a wrong clock is outvoted and named as long as most servers agree, so list at least three, or
/// better four. The check is unhealthy unless a majority of the servers responds, and a majority of
/// the responses agrees.
///
/// The check is degraded from 100 ms of drift, and unhealthy from 500 ms plus the uncertainty of
/// the measurement.
///
/// Public servers limit how often they may be queried, so the check's interval is at least 15 s. If
/// a server asks for fewer requests, the check does not query it for an hour. If a server denies
/// access, the check does not query it for a day. Use your own or your provider's servers where you
/// can.
///
/// If too few servers respond only because some have asked for fewer requests, the check is
/// degraded during that hour. It becomes unhealthy if those servers also fail the first query after
/// the hour. It is unhealthy at once if the last known measurements already give an unhealthy
/// result.
///
/// The check is registered as `ntp-drift`, and runs every 5 min with a jitter of 30 s and a timeout
/// of 5 s. Its details are `drift_ms` (positive if this clock is ahead), `uncertainty_ms`,
/// `servers`, `answers`, `outvoted` and `failed`.
///
/// # Examples
///
/// ```
/// use health_checks::time::NtpDriftCheck;
///
/// let check = NtpDriftCheck::new(["ntp1.example.org", "ntp2.example.org", "192.0.2.7:1123"]);
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct NtpDriftCheck {
    /// The servers, or the problem with their list.
    servers: Result<Vec<NtpServer>, String>,
    limits: StatusLimits,
}

impl NtpDriftCheck {
    /// Creates a check that queries these servers. Each is a name or an address, with a port if
    /// that is not 123.
    ///
    /// Registration fails if the list is empty, or if a server is not `host` or `host:port`.
    pub fn new<S: AsRef<str>>(servers: impl IntoIterator<Item = S>) -> Self {
        Self {
            servers: parse_servers(servers),
            limits: LIMITS,
        }
    }

    /// Sets the drifts from which the check is degraded and unhealthy. The defaults are 100 ms and
    /// 500 ms. Choose them below the drift that your protocol tolerates.
    ///
    /// `degraded` also decides whether the servers agree: a server's time may differ from the
    /// median by `degraded` plus the uncertainty of its measurement. The check is unhealthy only
    /// once the drift reaches `unhealthy` plus the uncertainty.
    ///
    /// Registration fails unless 1 µs ≤ `degraded` ≤ `unhealthy` ≤ 24 h.
    pub fn limits(mut self, degraded: Duration, unhealthy: Duration) -> Self {
        let degraded_ms = degraded.as_secs_f64() * 1000.0;
        let unhealthy_ms = unhealthy.as_secs_f64() * 1000.0;
        self.limits = StatusLimits::rising(degraded_ms, unhealthy_ms);
        self
    }

    /// `excused` are the servers that have asked for fewer requests once, with their last samples.
    fn outcome(
        &self,
        results: Vec<(&str, Result<ClockSample, SntpError>)>,
        excused: &[(&str, Option<ClockSample>)],
    ) -> Outcome {
        let servers = results.len();
        let mut answers = Vec::new();
        let mut failed = Vec::new();
        let mut errors = Vec::new();
        for (server, result) in results {
            match result {
                Ok(answer) => answers.push((server, answer)),
                Err(error) => {
                    failed.push(format!("{server}: {error}"));
                    errors.extend(error.source().map(|source| format!("{server}: {source}")));
                }
            }
        }

        let mut outcome = if answers.len() * 2 > servers {
            self.judge(&answers)
        } else {
            let message = format!(
                "{} of {servers} NTP servers responded; more than half are required ({})",
                answers.len(),
                failed.join(", ")
            );
            if (answers.len() + excused.len()) * 2 > servers {
                self.rate_limited(message, &answers, excused)
            } else {
                Outcome::unhealthy(message)
            }
        };

        outcome = outcome
            .detail("servers", servers)
            .detail("answers", answers.len());
        if !failed.is_empty() {
            outcome = outcome.detail("failed", failed);
        }
        if !errors.is_empty() {
            outcome = outcome.with_error(errors.join("; "));
        }
        outcome
    }

    /// The verdict if only rate limits prevent a majority. They must not hide a known drift.
    fn rate_limited(
        &self,
        message: String,
        answers: &[(&str, ClockSample)],
        excused: &[(&str, Option<ClockSample>)],
    ) -> Outcome {
        let earlier = excused
            .iter()
            .filter_map(|(server, sample)| Some((*server, (*sample)?)));
        let latest: Vec<_> = answers.iter().copied().chain(earlier).collect();

        if !latest.is_empty()
            && let known = self.judge(&latest)
            && known.status() == Status::Unhealthy
        {
            return Outcome::unhealthy(format!("{message}; last measured: {}", known.message()));
        }
        Outcome::degraded(message)
    }

    /// The verdict on the median of `answers`, of which there is at least one.
    fn judge(&self, answers: &[(&str, ClockSample)]) -> Outcome {
        let offsets = answers.iter().map(|(_, answer)| answer.offset_ms);
        let median = median(offsets.collect());

        let tolerance = self.limits.judge(0.0).1;
        let (agreeing, outvoted): (Vec<_>, Vec<_>) = answers.iter().partition(|(_, answer)| {
            (answer.offset_ms - median).abs() <= tolerance + answer.uncertainty_ms
        });
        if agreeing.len() * 2 <= answers.len() {
            return Outcome::unhealthy(format!(
                "{} NTP servers contradict each other",
                answers.len()
            ));
        }

        let uncertainties = agreeing.iter().map(|(_, answer)| answer.uncertainty_ms);
        let uncertainty = uncertainties.fold(f64::INFINITY, f64::min);
        // A response that waits for a busy runtime looks like a drift, but raises the uncertainty
        // by as much.
        let (at_best, _) = self.limits.judge(median.abs() - uncertainty);
        let (status, limit) = match self.limits.judge(median.abs()) {
            (Status::Unhealthy, _) if at_best != Status::Unhealthy => (Status::Degraded, tolerance),
            measured => measured,
        };

        let side = if median > 0.0 { "behind" } else { "ahead of" };
        let duration = |ms: f64| Duration::try_from_secs_f64(ms / 1e3).unwrap_or(Duration::MAX);
        let drift = HumanDuration::compared(duration(median.abs()), duration(limit));
        let limit = HumanDuration(duration(limit));
        let mut message = format!("the clock is {drift} {side} NTP, limit {limit}");
        if !outvoted.is_empty() {
            let names: Vec<&str> = outvoted.iter().map(|(server, _)| *server).collect();
            message = format!("{message}; outvoted: {}", names.join(", "));
        }
        Outcome::new(status, message)
            .detail("drift_ms", round_to_microseconds(-median))
            .detail("uncertainty_ms", round_to_microseconds(uncertainty))
            .detail("outvoted", outvoted.len())
    }
}

fn parse_servers<S: AsRef<str>>(
    servers: impl IntoIterator<Item = S>,
) -> Result<Vec<NtpServer>, String> {
    let mut parsed = Vec::new();
    for (number, server) in (1_usize..).zip(servers) {
        let Some(server) = NtpServer::parse(trim(server.as_ref())) else {
            // The text is not shown, as it may be a URL with a password.
            return Err(format!(
                "server {number} is invalid; expected `host` or `host:port`"
            ));
        };
        parsed.push(server);
    }
    Ok(parsed)
}

/// The median of `values`; NaN if there are none.
fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    let lower = values.get(values.len().saturating_sub(1) / 2);
    let upper = values.get(values.len() / 2);
    match (lower, upper) {
        (Some(lower), Some(upper)) => f64::midpoint(*lower, *upper),
        _ => f64::NAN,
    }
}

fn round_to_microseconds(ms: f64) -> f64 {
    // Adding zero makes a negative zero positive.
    (ms * 1000.0).round() / 1000.0 + 0.0
}

impl From<NtpDriftCheck> for Registration {
    fn from(check: NtpDriftCheck) -> Self {
        Registration::new(NAME, check)
            .description("drift of the clock against NTP servers")
            .min_interval(MIN_INTERVAL)
            .interval(Duration::from_mins(5))
            .jitter(Duration::from_secs(30))
            .timeout(Duration::from_secs(5))
    }
}

#[async_trait]
impl Check for NtpDriftCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let servers = match &self.servers {
            Ok(servers) => servers,
            Err(problem) => return Outcome::unhealthy(problem.clone()),
        };

        let deadline = clock::shortly_before(clock::now(), cx.deadline(), RESERVE);
        let results = join_all(servers.iter().map(|server| server.query(deadline))).await;
        let names = servers.iter().map(|server| server.name.as_str());
        let excused: Vec<_> = servers.iter().filter_map(NtpServer::excused).collect();
        self.outcome(names.zip(results).collect(), &excused)
    }

    fn validate(&self) -> Result<(), BoxError> {
        if self.servers.as_ref().map_err(String::as_str)?.is_empty() {
            return Err("no NTP servers; expected at least one".into());
        }
        self.limits
            .validate("limits in milliseconds", 0.001..=MAX_LIMIT)?;
        Ok(())
    }
}

#[derive(Debug)]
struct NtpServer {
    /// As the user wrote it.
    name: String,
    endpoint: Endpoint,
    resolver: Resolver,
    history: Mutex<History>,
}

impl NtpServer {
    /// Reads `host`, `host:port`, or an address with or without a port.
    fn parse(text: &str) -> Option<Self> {
        let endpoint = match text.parse::<Ipv6Addr>() {
            Ok(_) => Endpoint::new(&format!("[{text}]"), PORT),
            Err(_) => Endpoint::new(text, PORT).or_else(|| Endpoint::try_parse(text)),
        };
        Some(Self {
            name: text.to_owned(),
            endpoint: endpoint?,
            resolver: Resolver::default(),
            history: Mutex::default(),
        })
    }

    async fn query(&self, deadline: Instant) -> Result<ClockSample, SntpError> {
        if lock(&self.history).is_paused(clock::now()) {
            return Err(SntpError::Paused);
        }

        let result = sntp::query(&self.endpoint, &self.resolver, deadline).await;
        lock(&self.history).record(&result, clock::now());
        result
    }

    /// The name and the last sample, if the server's rate limit is excused.
    fn excused(&self) -> Option<(&str, Option<ClockSample>)> {
        let history = lock(&self.history);
        let last = (self.name.as_str(), history.last_sample());
        history.is_excused().then_some(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::problem;

    const HOUR: f64 = 3_600_000.0;

    /// Answers with these offsets in milliseconds; NaN stands for none.
    fn outcome(offsets: &[f64]) -> Outcome {
        let names: Vec<String> = (1..=offsets.len()).map(|n| format!("ntp{n}")).collect();
        let check = NtpDriftCheck::new(&names);
        let results = names.iter().zip(offsets).map(|(name, offset)| {
            let answer = ClockSample {
                offset_ms: *offset,
                uncertainty_ms: 5.0,
            };
            let result = (!offset.is_nan()).then_some(answer);
            (name.as_str(), result.ok_or(SntpError::Timeout))
        });
        check.outcome(results.collect(), &[])
    }

    #[test]
    fn the_median_counts_if_most_servers_agree() {
        use Status::{Degraded, Healthy, Unhealthy};
        for (offsets, status, message) in [
            (
                &[0.0][..],
                Healthy,
                "the clock is 0 s ahead of NTP, limit 100 ms",
            ),
            (
                &[90.0, 110.0],
                Degraded,
                "the clock is 100 ms behind NTP, limit 100 ms",
            ),
            (
                &[-600.0, -600.0, -500.0],
                Unhealthy,
                "the clock is 600 ms ahead of NTP, limit 500 ms",
            ),
            (
                &[1.0, HOUR, 2.0],
                Healthy,
                "the clock is 2 ms behind NTP, limit 100 ms; outvoted: ntp2",
            ),
            (
                &[1.0, 3.0, f64::NAN],
                Healthy,
                "the clock is 2 ms behind NTP, limit 100 ms",
            ),
            (
                &[0.0, HOUR],
                Unhealthy,
                "2 NTP servers contradict each other",
            ),
            (
                &[-HOUR, 0.0, 0.0, HOUR],
                Unhealthy,
                "4 NTP servers contradict each other",
            ),
            (
                &[1.0, f64::NAN],
                Unhealthy,
                "1 of 2 NTP servers responded; more than half are required (ntp2: no response in time)",
            ),
        ] {
            let outcome = outcome(offsets);
            assert_eq!((outcome.status(), outcome.message()), (status, message));

            let answers = offsets.iter().filter(|offset| !offset.is_nan()).count();
            assert_eq!(outcome.details()["answers"], answers);
            assert_eq!(outcome.details()["servers"], offsets.len());
        }
    }

    #[test]
    fn only_a_certain_drift_is_unhealthy() {
        use Status::{Degraded, Healthy, Unhealthy};
        for (what, offset_ms, uncertainty_ms, status) in [
            ("a runtime blocked for 1.2 s", -600.0, 600.0, Degraded),
            ("a large root dispersion", 700.0, 800.0, Degraded),
            ("a small drift", 200.0, 800.0, Degraded),
            ("no drift", 0.0, 800.0, Healthy),
            ("a clock behind", 700.0, 200.0, Unhealthy),
            ("a clock ahead", -2_000.0, 600.0, Unhealthy),
        ] {
            let answer = ClockSample {
                offset_ms,
                uncertainty_ms,
            };
            let outcome = NtpDriftCheck::new(["ntp"]).judge(&[("ntp", answer)]);
            assert_eq!(outcome.status(), status, "{what}");
        }
    }

    #[test]
    fn a_server_agrees_within_the_degraded_limit_plus_its_uncertainty() {
        let sample = |offset_ms, uncertainty_ms| ClockSample {
            offset_ms,
            uncertainty_ms,
        };
        let check = NtpDriftCheck::new(["ntp"]);
        let check = check.limits(Duration::from_millis(200), Duration::from_secs(5));

        // The result has the uncertainty of the best server that agrees.
        for (third, outvoted, uncertainty_ms) in [
            (sample(210.0, 10.0), 0, 10.0),
            (sample(211.0, 10.0), 1, 20.0),
        ] {
            let answers = [sample(0.0, 20.0), sample(0.0, 30.0), third];
            let outcome = check.judge(&answers.map(|answer| ("ntp", answer)));
            assert_eq!(outcome.details()["outvoted"], outvoted, "{third:?}");
            assert_eq!(outcome.details()["uncertainty_ms"], uncertainty_ms);
        }
    }

    #[test]
    fn servers_are_hosts_with_or_without_a_port() {
        for (text, host, port) in [
            ("ntp.example.org", "ntp.example.org", 123),
            ("ntp.example.org:1123", "ntp.example.org", 1123),
            ("192.0.2.7", "192.0.2.7", 123),
            ("192.0.2.7:1123", "192.0.2.7", 1123),
            ("2001:db8::1", "2001:db8::1", 123),
            ("[2001:db8::1]:1123", "2001:db8::1", 1123),
        ] {
            let server = NtpServer::parse(text).unwrap();
            let endpoint = server.endpoint;
            assert_eq!((endpoint.host(), endpoint.port()), (host, port), "{text}");
        }

        let refused = problem(NtpDriftCheck::new(["a", "ntp://me:hunter2@host"])).unwrap();
        assert!(
            refused.contains("server 2") && !refused.contains("hunter2"),
            "{refused}"
        );
        assert!(problem(NtpDriftCheck::new([""])).is_some());
        assert!(problem(NtpDriftCheck::new::<&str>([])).is_some());
    }
}

//! The check that this machine resolves a name.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use async_trait::async_trait;
use health_connection::limits::StatusLimits;
use health_connection::{Resolver, require};
use health_core::integration::text::trim;
use health_core::integration::util::to_f64;
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration, Status};

use super::connect::{deadline, failed, resolve};
use crate::clock;
use crate::endpoint::{Quoted, is_name};

const NAME: &str = "dns";
/// The system's resolver requires a port; it does not matter here.
const ANY_PORT: u16 = 1;
/// How many addresses the details show.
const MAX_SHOWN: usize = 10;

/// Checks that this machine can resolve a name.
///
/// Use it to tell a DNS failure from a failure of the server behind the name. It uses the system's
/// resolver, with its hosts file, DNS servers and caches.
///
/// The check is healthy if the name has [enough addresses](Self::lower_limits), one by default, and
/// all [expected](Self::expect_address) ones.
///
/// The check is registered as `dns`, and runs every 60 s with a timeout of 5 s. Its details are
/// `answers` (the first ten addresses), `answer_count` and `latency_ms`.
///
/// # Examples
///
/// ```
/// use health_checks::net::DnsCheck;
///
/// let check = DnsCheck::new("db.internal").lower_limits(3, 2);
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct DnsCheck {
    /// The name, or the problem with it. An invalid name is not kept, because it may be a URL with
    /// a password.
    name: Result<String, String>,
    limits: StatusLimits,
    expected: Vec<IpAddr>,
    resolver: Resolver,
}

impl DnsCheck {
    /// Creates a check that resolves `name`. Write an international name in its ASCII form
    /// (`xn--…`).
    ///
    /// Registration fails unless `name` is a host name. An IP address is not one.
    pub fn new(name: &str) -> Self {
        let name = trim(name);
        let validation = require(
            is_name(name) && name.parse::<IpAddr>().is_err(),
            format!("{} is not a host name in ASCII", Quoted(name)),
        );
        Self {
            name: validation.map(|()| name.to_owned()),
            limits: StatusLimits::falling(1.0, 1.0),
            expected: Vec::new(),
            resolver: Resolver::default(),
        }
    }

    /// Sets the numbers of addresses below which the check is degraded and unhealthy. Both are 1 by
    /// default. Raise them for a name that should list several servers.
    ///
    /// Registration fails unless `unhealthy` ≤ `degraded`.
    pub fn lower_limits(mut self, degraded: u16, unhealthy: u16) -> Self {
        self.limits = StatusLimits::falling(degraded.into(), unhealthy.into());
        self
    }

    /// Makes the check unhealthy unless the name resolves to `address`. Each call adds an address.
    pub fn expect_address(mut self, address: impl Into<IpAddr>) -> Self {
        self.expected.push(address.into());
        self
    }

    fn outcome(&self, name: &str, answers: &[IpAddr]) -> Outcome {
        let count = answers.len();
        let missing = self
            .expected
            .iter()
            .find(|address| !answers.contains(address));
        let (status, limit) = self.limits.judge(to_f64(count as u64));

        let outcome = if let Some(missing) = missing {
            Outcome::unhealthy(format!(
                "{missing} is not among the {count} addresses of {name}"
            ))
        } else if status == Status::Healthy {
            Outcome::healthy().with_message(format!("{name} resolves"))
        } else {
            let message = format!("{name} has {count} addresses; at least {limit} are required");
            Outcome::new(status, message)
        };

        let shown = answers.iter().take(MAX_SHOWN).map(ToString::to_string);
        outcome
            .detail("answer_count", count)
            .detail("answers", shown.collect::<Vec<_>>())
    }
}

#[async_trait]
impl Check for DnsCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let name = match &self.name {
            Ok(name) => name,
            Err(problem) => return Outcome::unhealthy(problem.clone()),
        };

        let begin = clock::now();
        match resolve(&self.resolver, name, ANY_PORT, deadline(cx)).await {
            Ok(addresses) => {
                let addresses: Vec<IpAddr> = addresses.iter().map(SocketAddr::ip).collect();
                self.outcome(name, &addresses)
                    .detail("latency_ms", clock::since_ms(begin))
            }
            Err(error) => failed(&format!("cannot resolve {name}"), &error),
        }
    }

    fn validate(&self) -> Result<(), BoxError> {
        self.name.clone()?;
        Ok(self
            .limits
            .validate("lower_limits", 0.0..=u16::MAX.into())?)
    }
}

impl From<DnsCheck> for Registration {
    fn from(check: DnsCheck) -> Self {
        Registration::new(NAME, check)
            .description("a name that this machine must resolve")
            .interval(Duration::from_secs(60))
            .timeout(Duration::from_secs(5))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::problem;

    #[test]
    fn addresses_are_counted_and_compared() {
        use Status::{Degraded, Healthy, Unhealthy};
        let address = |last: u8| IpAddr::from([10, 0, 0, last]);
        let check = DnsCheck::new("db.internal");
        let check = check.lower_limits(3, 2).expect_address(address(1));

        for (answers, status, message) in [
            (&[1, 2, 3][..], Healthy, "db.internal resolves"),
            (
                &[1, 2],
                Degraded,
                "db.internal has 2 addresses; at least 3 are required",
            ),
            (
                &[1],
                Unhealthy,
                "db.internal has 1 addresses; at least 2 are required",
            ),
            (
                &[2, 3],
                Unhealthy,
                "10.0.0.1 is not among the 2 addresses of db.internal",
            ),
        ] {
            let answers: Vec<IpAddr> = answers.iter().map(|last| address(*last)).collect();
            let outcome = check.outcome("db.internal", &answers);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }

        assert!(problem(DnsCheck::new("db").lower_limits(1, 2)).is_some());
        for name in ["", "a b", "10.0.0.1", "::1", "dns://me:hunter2@host"] {
            let refused = problem(DnsCheck::new(name)).unwrap();
            assert!(!refused.contains("hunter2"), "{refused}");
        }
    }

    #[test]
    fn every_answer_and_every_expected_address_counts() {
        use Status::{Healthy, Unhealthy};
        let address = |last: u8| IpAddr::from([10, 0, 0, last]);
        let db = || DnsCheck::new("db.internal");
        let expecting = |first, second| {
            db().expect_address(address(first))
                .expect_address(address(second))
        };

        for (check, count, status) in [
            (db(), 1, Healthy),
            (db().lower_limits(12, 12), 12, Healthy),
            (expecting(1, 12), 12, Healthy),
            (expecting(1, 13), 12, Unhealthy),
            (expecting(13, 1), 12, Unhealthy),
        ] {
            let answers: Vec<_> = (1..=count).map(address).collect();
            let outcome = check.outcome("db.internal", &answers);
            assert_eq!(outcome.status(), status, "{check:?}");

            let shown = outcome.details()["answers"].as_array().unwrap();
            assert_eq!(shown.len(), answers.len().min(10));
        }
    }
}

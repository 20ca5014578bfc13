//! The check that this machine resolves a name.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use async_trait::async_trait;
use health_core::{Check, CheckContext, CheckExt, Outcome, Registration, Status};

use super::connect::{deadline, failed, resolve};
use crate::clock;
use crate::endpoint::{Quoted, is_name};
use crate::invalid::InvalidCheck;
use crate::limits::{StatusLimits, to_f64};
use crate::resolver::Resolver;

const NAME: &str = "dns";
/// The system's resolver requires a port; it does not matter here.
const ANY_PORT: u16 = 1;
/// How many addresses the details show.
const MAX_SHOWN: usize = 10;

/// Resolves a name as other programs on this machine do: by the system's resolver, with its hosts
/// file, DNS servers and caches.
///
/// Healthy if there are enough addresses (one by default; see [`lower_limits`](Self::lower_limits)),
/// and all [expected](Self::expects) ones.
///
/// Registered as `dns`, every 60 s, with a timeout of 5 s. Its details are
/// `answers` (the first ten), `answer_count` and `latency_ms`.
///
/// # Examples
///
/// ```
/// use health_checks::net::DnsCheck;
///
/// let check = DnsCheck::new("db.internal")?.lower_limits(3, 2)?;
/// # Ok::<(), health_checks::InvalidCheck>(())
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct DnsCheck {
    name: String,
    limits: StatusLimits,
    expected: Vec<IpAddr>,
    resolver: Resolver,
}

impl DnsCheck {
    /// Resolves `name`. An international name is given in its ASCII form (`xn--…`).
    ///
    /// # Errors
    ///
    /// Fails unless `name` is a host name. An IP address is refused.
    pub fn new(name: &str) -> Result<Self, InvalidCheck> {
        if !is_name(name) || name.parse::<IpAddr>().is_ok() {
            let problem = format!("{} is not a host name; give one in ASCII", Quoted(name));
            return Err(InvalidCheck::new(NAME, problem));
        }
        Ok(Self {
            name: name.to_owned(),
            limits: StatusLimits::falling(1.0, 1.0),
            expected: Vec::new(),
            resolver: Resolver::default(),
        })
    }

    /// Sets the numbers of addresses below which the check is degraded and unhealthy; both are 1 by
    /// default.
    ///
    /// # Errors
    ///
    /// Fails unless `unhealthy` ≤ `degraded`.
    pub fn lower_limits(mut self, degraded: u16, unhealthy: u16) -> Result<Self, InvalidCheck> {
        let range = 0.0..=u16::MAX.into();
        self.limits = self
            .limits
            .set(NAME, degraded.into(), unhealthy.into(), range)?;
        Ok(self)
    }

    /// Unhealthy if `address` is not among the answers. May be called several times.
    pub fn expects(mut self, address: impl Into<IpAddr>) -> Self {
        self.expected.push(address.into());
        self
    }

    fn outcome(&self, answers: &[IpAddr]) -> Outcome {
        let (name, count) = (&self.name, answers.len());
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
            Outcome::healthy().with_message(format!("{name} is resolved"))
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
        let begin = clock::instant();
        match resolve(&self.resolver, &self.name, ANY_PORT, deadline(cx)).await {
            Ok(addresses) => {
                let addresses: Vec<IpAddr> = addresses.iter().map(SocketAddr::ip).collect();
                self.outcome(&addresses)
                    .detail("latency_ms", clock::since_ms(begin))
            }
            Err(error) => failed(&self.name, &error),
        }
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

    #[test]
    fn addresses_are_counted_and_compared() {
        use Status::{Degraded, Healthy, Unhealthy};
        let address = |last: u8| IpAddr::from([10, 0, 0, last]);
        let check = DnsCheck::new("db.internal").unwrap();
        let check = check.lower_limits(3, 2).unwrap().expects(address(1));
        for (answers, status, message) in [
            (&[1, 2, 3][..], Healthy, "db.internal is resolved"),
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
            let outcome = check.outcome(&answers);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
        assert!(DnsCheck::new("db").unwrap().lower_limits(1, 2).is_err());
        for name in ["", "a b", "10.0.0.1", "::1", "dns://me:hunter2@host"] {
            let refused = DnsCheck::new(name).unwrap_err().to_string();
            assert!(!refused.contains("hunter2"), "{refused}");
        }
    }
}

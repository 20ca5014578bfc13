//! The check of a server's certificate.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant, SystemTime};

use async_trait::async_trait;
use health_connection::limits::StatusLimits;
use health_connection::{Resolver, require};
use health_core::integration::text::trim;
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration, Status};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{CertificateError, Error as TlsError};

use super::certificate::{Certificate, date, days_between, unix_time};
use super::{chain, handshake};
use crate::clock;
use crate::endpoint::{Endpoint, Quoted, is_name};
use crate::net::connect::{connect, deadline, failed};
use crate::tls::{self, Tls};

const NAME: &str = "certificate";
/// Days. Certificates for 90 days are usually renewed 30 days before they expire, so with 21 days
/// left the renewal has failed for more than a week.
const LIMITS: StatusLimits = StatusLimits::falling(21.0, 3.0);
/// Ten years.
const MAX_DAYS: f64 = 3650.0;

/// Checks how many days the certificate of a TLS server remains valid.
///
/// Use it to notice a failed renewal before clients do.
///
/// The check is degraded below 21 days and unhealthy below 3. It is also unhealthy if the
/// certificate is not valid for the name or the time. With [`Tls::not_verified`] it is at best
/// degraded. Revocation is not checked.
///
/// The whole chain counts: the server's certificate, the intermediate ones that it needs, and the
/// trusted root. With [`Tls::with_config`] and [`Tls::not_verified`], the roots are not known; then
/// only the server's certificate and that of its issuer count.
///
/// The check needs no client certificate, even for a server that requires one. In a TLS handshake
/// the server presents its certificate first, so the check can evaluate it although the server then
/// refuses the client.
///
/// `STARTTLS` is not supported.
///
/// The check is registered as `certificate`, and runs every hour with a timeout of 10 s. Its
/// details are `days_left` (negative if expired), `not_after`, `remote_address`, `tls` (`verified`,
/// `not verified`, `as configured`), `latency_ms`, and `expires_first`: the subject of the
/// certificate to which `days_left` and `not_after` belong.
///
/// # Examples
///
/// ```
/// use health_checks::http::CertificateCheck;
///
/// let check = CertificateCheck::new("example.com:443").lower_limits(14.0, 7.0);
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct CertificateCheck {
    // For an invalid endpoint or name, only the error is kept, because the input may be a URL with
    // a password.
    endpoint: Result<Endpoint, String>,
    server_name: Option<Result<String, String>>,
    tls: Tls,
    limits: StatusLimits,
    resolver: Resolver,
}

impl CertificateCheck {
    /// Creates a check of the certificate at `endpoint`, such as `example.com:443`.
    ///
    /// Registration fails unless `endpoint` is `host:port`, and there is a [crypto provider](Tls).
    pub fn new(endpoint: &str) -> Self {
        Self {
            endpoint: Endpoint::parse(endpoint),
            server_name: None,
            tls: Tls::default(),
            limits: LIMITS,
            resolver: Resolver::default(),
        }
    }

    /// Sets the name whose certificate is requested and verified. The default is the endpoint's
    /// host. Set it to check one server behind a load balancer by its IP address.
    ///
    /// Registration fails unless `name` is a host name.
    pub fn server_name(mut self, name: &str) -> Self {
        let name = trim(name);
        let problem = format!("{} is not a host name", Quoted(name));
        self.server_name = Some(require(is_name(name), problem).map(|()| name.to_owned()));
        self
    }

    /// Sets the TLS settings, for a server with a private authority. By default the check trusts
    /// the system's root certificates.
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = tls;
        self
    }

    /// Sets the remaining days below which the check is degraded and unhealthy. The defaults are 21
    /// and 3. Lower them for certificates that are valid for only a few days.
    ///
    /// Registration fails unless 0 ≤ `unhealthy` ≤ `degraded` ≤ 3650.
    pub fn lower_limits(mut self, degraded: f64, unhealthy: f64) -> Self {
        self.limits = StatusLimits::falling(degraded, unhealthy);
        self
    }

    fn label(&self) -> String {
        match (&self.endpoint, &self.server_name) {
            (Ok(endpoint), Some(Ok(name))) => format!("certificate of {name} at {endpoint}"),
            (Ok(endpoint), _) => format!("certificate of {endpoint}"),
            (Err(_), _) => "certificate".to_owned(),
        }
    }

    /// The certificates that the server presents, its own first, and its address.
    async fn handshake(
        &self,
        tls: &Tls,
        deadline: Instant,
    ) -> io::Result<(Vec<CertificateDer<'static>>, SocketAddr)> {
        let config = tls.probe_config()?;
        let endpoint = self.endpoint.clone().map_err(io::Error::other)?;
        let name = match &self.server_name {
            Some(name) => name.clone().map_err(io::Error::other)?,
            None => endpoint.host().to_owned(),
        };
        let name = ServerName::try_from(name).map_err(io::Error::other)?;

        let (stream, remote) = connect(&self.resolver, &endpoint, |_| {}, deadline).await?;
        let presented = handshake::certificates(config, name, stream, deadline).await?;
        Ok((presented, remote))
    }

    /// The outcome of a failed handshake. rustls does not say which certificate has invalid dates,
    /// so the chain is then read again without verification.
    async fn failure(&self, error: &io::Error, deadline: Instant) -> Outcome {
        if is_about_dates(error)
            && let Ok((presented, _)) = self.handshake(&self.tls.unverified(), deadline).await
            && let now = clock::wall()
            && let Some(invalid) = chain::first_invalid(&presented, now)
        {
            return self.outcome(&invalid, now);
        }
        failed(&format!("cannot verify the {}", self.label()), error)
    }

    /// `certificate` is the one that expires first.
    fn outcome(&self, certificate: &Certificate, now: SystemTime) -> Outcome {
        let label = self.label();
        let subject = &certificate.subject;
        let days = days_between(now, certificate.not_after);
        let (mut status, threshold) = self.limits.judge(days);

        let validity = if unix_time(now) < certificate.not_before {
            status = Status::Unhealthy;
            let begin = date(certificate.not_before).unwrap_or_default();
            format!("is not valid before {begin}")
        } else if days < 0.0 {
            format!("expired {} days ago", -days)
        } else if status == Status::Healthy {
            format!("is valid for {days} days")
        } else {
            format!("is valid for {days} days, limit {threshold}")
        };

        let mut message = if certificate.is_leaf {
            format!("{label} {validity}")
        } else {
            format!("{label} depends on `{subject}`, which {validity}")
        };
        if !self.tls.is_verified() {
            status = status.max(Status::Degraded);
            message += ", and is not verified";
        }

        Outcome::new(status, message)
            .detail("days_left", days)
            .detail_if_known("not_after", date(certificate.not_after))
            .detail("expires_first", subject.clone())
            .detail("tls", self.tls.detail())
    }
}

fn is_about_dates(error: &io::Error) -> bool {
    use CertificateError::{ExpiredContext, NotValidYetContext};
    matches!(
        error.get_ref().and_then(|error| error.downcast_ref()),
        Some(TlsError::InvalidCertificate(
            ExpiredContext { .. } | NotValidYetContext { .. }
        ))
    )
}

#[async_trait]
impl Check for CertificateCheck {
    async fn check(&self, cx: &CheckContext) -> Outcome {
        let begin = clock::now();
        let deadline = deadline(cx);
        let (presented, remote) = match self.handshake(&self.tls, deadline).await {
            Ok(handshake) => handshake,
            Err(error) => return self.failure(&error, deadline).await,
        };
        let latency = clock::since_ms(begin);

        let now = clock::wall();
        let first = match self.tls.roots() {
            Some(roots) => chain::first_to_expire(&presented, roots, now),
            None => chain::first_to_expire_unverified(&presented),
        };
        let outcome = match first {
            Some(first) => self.outcome(&first, now),
            None => Outcome::unhealthy(format!("{} cannot be parsed", self.label())),
        };
        outcome
            .detail("latency_ms", latency)
            .detail("remote_address", remote.to_string())
    }

    fn validate(&self) -> Result<(), BoxError> {
        self.endpoint.clone()?;
        tls::provider().map_err(|error| error.problem)?;
        self.server_name.clone().transpose()?;
        Ok(self.limits.validate("lower_limits", 0.0..=MAX_DAYS)?)
    }
}

impl From<CertificateCheck> for Registration {
    fn from(check: CertificateCheck) -> Self {
        Registration::new(NAME, check)
            .description("a TLS certificate that must not expire")
            .interval(Duration::from_secs(3600))
            .timeout(Duration::from_secs(10))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validation::problem;

    fn certificate_for(days: u64) -> (Certificate, SystemTime) {
        let end = 1_927_843_200; // 2031-02-03T00:00:00Z
        let leaf = Certificate {
            not_before: Duration::from_secs(end - 100 * 86_400),
            not_after: Duration::from_secs(end),
            subject: "CN=x.example".into(),
            issuer: "CN=R3".into(),
            is_leaf: true,
        };
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(end - days * 86_400);
        (leaf, now)
    }

    #[test]
    fn messages() {
        use Status::{Degraded, Healthy, Unhealthy};
        let check = CertificateCheck::new("x.example:443");
        let strict = CertificateCheck::new("10.0.0.1:443");
        let strict = strict.server_name("x.example").lower_limits(90.0, 30.0);
        let loose = CertificateCheck::new("x.example:443").tls(Tls::not_verified());

        for (check, days, status, message) in [
            (
                &check,
                60,
                Healthy,
                "certificate of x.example:443 is valid for 60 days",
            ),
            (
                &check,
                21,
                Healthy,
                "certificate of x.example:443 is valid for 21 days",
            ),
            (
                &check,
                20,
                Degraded,
                "certificate of x.example:443 is valid for 20 days, limit 21",
            ),
            (
                &check,
                2,
                Unhealthy,
                "certificate of x.example:443 is valid for 2 days, limit 3",
            ),
            (
                &strict,
                20,
                Unhealthy,
                "certificate of x.example at 10.0.0.1:443 is valid for 20 days, limit 30",
            ),
            (
                &loose,
                60,
                Degraded,
                "certificate of x.example:443 is valid for 60 days, and is not verified",
            ),
        ] {
            let (certificate, now) = certificate_for(days);
            let outcome = check.outcome(&certificate, now);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.details()["not_after"], "2031-02-03T00:00:00Z");
        }

        let (certificate, now) = certificate_for(0);
        let outcome = check.outcome(&certificate, now + Duration::from_hours(36));
        assert_eq!(
            outcome.message(),
            "certificate of x.example:443 expired 1.5 days ago"
        );
        assert_eq!(outcome.details()["days_left"], -1.5);
    }

    #[test]
    fn an_authority_that_expires_first_is_named() {
        let check = CertificateCheck::new("x.example:443");

        for (days, status, message) in [
            (
                30,
                Status::Healthy,
                "depends on `CN=R3`, which is valid for 30 days",
            ),
            (
                2,
                Status::Unhealthy,
                "depends on `CN=R3`, which is valid for 2 days, limit 3",
            ),
        ] {
            let (mut first, now) = certificate_for(days);
            first.is_leaf = false;
            first.subject = "CN=R3".into();
            let outcome = check.outcome(&first, now);
            let message = format!("certificate of x.example:443 {message}");
            assert_eq!((outcome.status(), outcome.message()), (status, &*message));
            assert_eq!(outcome.details()["expires_first"], "CN=R3");
        }
    }

    #[test]
    fn a_certificate_of_the_future_is_unhealthy() {
        let (certificate, now) = certificate_for(100);
        let now = now - Duration::from_secs(1);
        let outcome = CertificateCheck::new("x.example:443").outcome(&certificate, now);
        assert_eq!(outcome.status(), Status::Unhealthy);
        assert!(
            outcome.message().contains("not valid before 2030-10-26"),
            "{}",
            outcome.message()
        );
    }

    #[test]
    fn invalid_options_are_refused() {
        let check = || CertificateCheck::new("x:443");
        assert!(problem(CertificateCheck::new("https://user:hunter2@x")).is_some());
        assert!(problem(check().server_name("")).is_some());
        for (degraded, unhealthy) in [(3.0, 21.0), (f64::NAN, 1.0), (1.0, -1.0), (1e9, 1.0)] {
            assert!(problem(check().lower_limits(degraded, unhealthy)).is_some());
        }
    }
}

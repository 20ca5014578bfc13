//! The check of a certificate, on a server or in a file.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use async_trait::async_trait;
use health_connection::limits::StatusLimits;
use health_connection::{Resolver, require};
use health_core::integration::text::trim;
use health_core::{BoxError, Check, CheckContext, CheckExt, Outcome, Registration, Status};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{CertificateError, Error as TlsError};

use super::certificate::{Certificate, date, days_between, unix_time};
use super::certificate_file::CertificateFile;
use super::tls_server::TlsServer;
use super::{chain, handshake};
use crate::clock;
use crate::endpoint::{Quoted, is_name};
use crate::net::connect::{connect, deadline, failed};
use crate::tls::{self, Tls};

const NAME: &str = "certificate";
/// Ten years.
const MAX_DAYS: f64 = 3650.0;

/// Checks how many days a certificate remains valid, on a server or [in a file](Self::from_file).
///
/// Use it to notice a failed renewal before clients do.
///
/// The check is degraded below 21 days and unhealthy below 3. For a short-lived certificate, these
/// limits are at most a quarter and a tenth of its lifetime. The check is also unhealthy if a
/// server's certificate is not valid for the name or the time. With [`Tls::not_verified`] it is at
/// best degraded. Revocation is not checked.
///
/// If a certificate is renewed with fewer than 21 days left, lower the
/// [limits](Self::lower_limits). `CloudNativePG` renews with 7 of 90 days left, so use
/// `lower_limits(5.0, 3.0)` there.
///
/// The whole chain counts: the server's certificate, the intermediate ones that it needs, and the
/// trusted root. With [`Tls::with_config`] and [`Tls::not_verified`], the roots are not known; then
/// only the server's certificate and that of its issuer count.
///
/// The check needs no client certificate, even for a server that requires one. In a TLS handshake
/// the server presents its certificate first, so the check can evaluate it although the server then
/// refuses the client.
///
/// The check is registered as `certificate`, and runs every hour with a timeout of 10 s. Its
/// details are `days_left` (negative if expired), `not_after`, and `expires_first`: the subject of
/// the certificate to which these two belong. That is the first to expire of those with the worst
/// status. For a server, the check also has `remote_address`, `latency_ms`, and `tls` (`verified`,
/// `not verified`, `as configured`).
///
/// # Examples
///
/// ```
/// use health_checks::http::CertificateCheck;
///
/// let check = CertificateCheck::new("example.com:443").lower_limits(14.0, 7.0);
/// let database = CertificateCheck::new("postgres://db.example.com/shop");
/// let mail = CertificateCheck::new("smtp://mail.example.com:587");
/// let file = CertificateCheck::from_file("/etc/letsencrypt/live/example.com/fullchain.pem");
/// ```
#[derive(Debug)]
#[must_use = "a check does nothing until it is registered"]
pub struct CertificateCheck {
    // For an invalid source or name, only the error is kept, because the input may be a key, or a
    // URL with a password.
    source: Result<Source, String>,
    server_name: Option<Result<String, String>>,
    tls: Tls,
    /// `None` stands for the defaults, which depend on the certificate.
    limits: Option<StatusLimits>,
    resolver: Resolver,
}

/// Where the certificates come from.
#[derive(Debug)]
enum Source {
    Server(TlsServer),
    File(CertificateFile),
}

impl CertificateCheck {
    /// Creates a check of the certificate that the server at `address` presents.
    ///
    /// | address | the handshake begins | default port |
    /// |---|---|---|
    /// | `host:port` | at once, as in HTTPS or SMTPS | none |
    /// | `postgres://host:port`, `postgresql://…` | after PostgreSQL's `SSLRequest` | 5432 |
    /// | `smtp://host:port` | after `STARTTLS` | 25; as in lettre, 587 with `?tls=…` |
    ///
    /// A server that declines TLS is unhealthy. The check never logs in, and keeps only the host
    /// and the port of a URL. For a private authority, use [`tls`](Self::tls) in place of
    /// `sslrootcert`.
    ///
    /// Registration fails unless `address` has one of these forms, with one host, and there is a
    /// [crypto provider](Tls).
    pub fn new(address: &str) -> Self {
        Self::with_source(TlsServer::parse(address).map(Source::Server))
    }

    /// Creates a check of the certificate in a PEM file, such as cert-manager's `tls.crt` or
    /// certbot's `fullchain.pem`. Each run reads the file again, and follows symbolic links.
    ///
    /// The file may also have the certificate's issuers and its key, in any order. The key is
    /// ignored. Of several unrelated certificates, the first counts. If that is an authority, the
    /// first leaf counts too. The check is unhealthy if the file is missing, damaged or larger
    /// than 4 MiB.
    ///
    /// Only the dates are checked: those of the certificate, of its issuers in the file, and of its
    /// root if [`tls`](Self::tls) trusts that. A server may keep presenting its old certificate
    /// after a renewal, which only a check of [its address](Self::new) notices.
    ///
    /// Registration fails if `path` is empty or malformed.
    pub fn from_file(path: impl Into<PathBuf>) -> Self {
        Self::with_source(CertificateFile::new(path.into()).map(Source::File))
    }

    fn with_source(source: Result<Source, String>) -> Self {
        Self {
            source,
            server_name: None,
            tls: Tls::default(),
            limits: None,
            resolver: Resolver::default(),
        }
    }

    /// Sets the name whose certificate is requested and verified. The default is the address's
    /// host. Set it to check one server behind a load balancer by its IP address.
    ///
    /// Registration fails unless `name` is a host name, and for the check of a file.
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
    /// and 3, but at most a quarter and a tenth of each certificate's lifetime. Limits that you set
    /// apply to every certificate of the chain, whatever its lifetime.
    ///
    /// Registration fails unless 0 ≤ `unhealthy` ≤ `degraded` ≤ 3650.
    pub fn lower_limits(mut self, degraded: f64, unhealthy: f64) -> Self {
        self.limits = Some(StatusLimits::falling(degraded, unhealthy));
        self
    }

    fn label(&self) -> String {
        match (&self.source, &self.server_name) {
            (Ok(Source::Server(server)), Some(Ok(name))) => {
                format!("certificate of {name} at {}", server.endpoint)
            }
            (Ok(Source::Server(server)), _) => format!("certificate of {}", server.endpoint),
            (Ok(Source::File(file)), _) => format!("certificate in {}", file.path().display()),
            (Err(_), _) => "certificate".to_owned(),
        }
    }

    async fn check_file(&self, file: &CertificateFile, deadline: Instant) -> Outcome {
        let certificates = match file.read(deadline).await {
            Ok(certificates) => certificates,
            Err(error) => return failed(&self.label(), &error),
        };

        let now = clock::wall();
        let roots = self.tls.roots().unwrap_or_default();
        match chain::most_urgent_of_file(&certificates, roots, self.limits, now) {
            Some(first) => self.outcome(&first, now),
            None => self.unparsable(),
        }
    }

    async fn check_server(&self, server: &TlsServer, deadline: Instant) -> Outcome {
        let begin = clock::now();
        let (presented, remote) = match self.handshake(server, &self.tls, deadline).await {
            Ok(handshake) => handshake,
            Err(error) => return self.failure(server, &error, deadline).await,
        };
        let latency = clock::since_ms(begin);

        let now = clock::wall();
        let roots = self.tls.roots();
        let outcome = match chain::most_urgent_of_server(&presented, roots, self.limits, now) {
            Some(first) => self.server_outcome(&first, now),
            None => self.unparsable(),
        };
        outcome
            .detail("latency_ms", latency)
            .detail("remote_address", remote.to_string())
    }

    /// The certificates that the server presents, its own first, and its address.
    async fn handshake(
        &self,
        server: &TlsServer,
        tls: &Tls,
        deadline: Instant,
    ) -> io::Result<(Vec<CertificateDer<'static>>, SocketAddr)> {
        let config = tls.probe_config()?;
        let name = match &self.server_name {
            Some(name) => name.clone().map_err(io::Error::other)?,
            None => server.endpoint.host().to_owned(),
        };
        let name = ServerName::try_from(name).map_err(io::Error::other)?;

        let (stream, remote) = connect(&self.resolver, &server.endpoint, |_| {}, deadline).await?;
        let presented = handshake::certificates(config, name, stream, server.protocol, deadline);
        Ok((presented.await?, remote))
    }

    /// The outcome of a failed handshake. rustls does not say which certificate has invalid dates,
    /// so the chain is then read again without verification.
    async fn failure(&self, server: &TlsServer, error: &io::Error, deadline: Instant) -> Outcome {
        let unverified = self.tls.unverified();
        if is_about_dates(error)
            && let Ok((presented, _)) = self.handshake(server, &unverified, deadline).await
            && let now = clock::wall()
            && let Some(invalid) = chain::first_invalid(&presented, now)
        {
            return self.server_outcome(&invalid, now);
        }
        failed(&format!("cannot verify the {}", self.label()), error)
    }

    fn unparsable(&self) -> Outcome {
        Outcome::unhealthy(format!("{} cannot be parsed", self.label()))
    }

    /// Like [`outcome`](Self::outcome), and says whether the server was verified.
    fn server_outcome(&self, certificate: &Certificate, now: SystemTime) -> Outcome {
        let outcome = self.outcome(certificate, now);
        let outcome = outcome.detail("tls", self.tls.detail());
        if self.tls.is_verified() {
            return outcome;
        }

        let status = outcome.status().max(Status::Degraded);
        let message = format!("{}, and is not verified", outcome.message());
        outcome.with_status(status).with_message(message)
    }

    /// `certificate` is the most urgent one of its chain.
    fn outcome(&self, certificate: &Certificate, now: SystemTime) -> Outcome {
        let label = self.label();
        let subject = &certificate.subject;
        let days = days_between(now, certificate.not_after);
        let (mut status, threshold) = certificate.judge(self.limits, now);
        let threshold = (threshold * 1000.0).round() / 1000.0;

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

        let message = if certificate.is_leaf {
            format!("{label} {validity}")
        } else {
            format!("{label} depends on `{subject}`, which {validity}")
        };
        Outcome::new(status, message)
            .detail("days_left", days)
            .detail_if_known("not_after", date(certificate.not_after))
            .detail("expires_first", subject.clone())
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
        match &self.source {
            Ok(Source::Server(server)) => self.check_server(server, deadline(cx)).await,
            Ok(Source::File(file)) => self.check_file(file, deadline(cx)).await,
            Err(problem) => Outcome::unhealthy(problem.clone()),
        }
    }

    fn validate(&self) -> Result<(), BoxError> {
        match self.source.as_ref().map_err(String::clone)? {
            Source::Server(_) => {
                tls::provider().map_err(|error| error.problem)?;
            }
            Source::File(_) => require(
                self.server_name.is_none(),
                "server_name applies to a server, not to a file",
            )?,
        }
        self.server_name.clone().transpose()?;
        if let Some(limits) = self.limits {
            limits.validate("lower_limits", 0.0..=MAX_DAYS)?;
        }
        Ok(())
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
            is_authority: false,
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
            let outcome = check.server_outcome(&certificate, now);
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

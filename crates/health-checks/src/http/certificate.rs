//! Reads certificates.

use std::time::{Duration, SystemTime};

use health_connection::limits::StatusLimits;
use health_core::Status;
use x509_cert::Version;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::BasicConstraints;
use x509_cert::time::Time;

const DAY: f64 = 86_400.0;

/// A certificate and its place in the chain.
#[derive(Clone, Debug)]
pub(super) struct Certificate {
    /// Both dates are durations since the Unix epoch.
    pub(super) not_before: Duration,
    pub(super) not_after: Duration,
    /// As in `CN=R3,O=Let's Encrypt,C=US`. It may be empty.
    pub(super) subject: String,
    pub(super) issuer: String,
    /// Whether this is the server's own certificate.
    pub(super) is_leaf: bool,
    pub(super) is_authority: bool,
}

impl Certificate {
    /// Accepts certificates that violate RFC 5280 in other parts.
    pub(super) fn parse(der: &[u8], is_leaf: bool) -> Option<Self> {
        let certificate = CertificateInner::<Raw>::from_der(der).ok()?;
        let content = certificate.tbs_certificate();
        let is_authority = match content.get_extension::<BasicConstraints>() {
            Ok(Some((_, constraints))) => constraints.ca,
            // Version 1 has no extensions.
            _ => content.version() == Version::V1 && content.subject() == content.issuer(),
        };
        Some(Self {
            not_before: content.validity().not_before.to_unix_duration(),
            not_after: content.validity().not_after.to_unix_duration(),
            subject: content.subject().to_string(),
            issuer: content.issuer().to_string(),
            is_leaf,
            is_authority,
        })
    }

    pub(super) fn is_valid_at(&self, now: SystemTime) -> bool {
        (self.not_before..=self.not_after).contains(&unix_time(now))
    }

    /// The status by the days that are left, and the limit that they have passed or will pass next.
    pub(super) fn judge(&self, limits: Option<StatusLimits>, now: SystemTime) -> (Status, f64) {
        let limits = limits.unwrap_or_else(|| self.default_limits());
        limits.judge(exact_days_between(now, self.not_after))
    }

    /// Certificates are usually renewed with a third of their lifetime left. With 21 of 90 days
    /// left, the renewal has failed for more than a week.
    fn default_limits(&self) -> StatusLimits {
        let lifetime = self.not_after.saturating_sub(self.not_before).as_secs_f64() / DAY;
        StatusLimits::falling((lifetime / 4.0).min(21.0), (lifetime / 10.0).min(3.0))
    }
}

pub(super) fn unix_time(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default()
}

/// Formats a Unix time as in RFC 3339.
pub(super) fn date(unix_time: Duration) -> Option<String> {
    let time = SystemTime::UNIX_EPOCH.checked_add(unix_time)?;
    Some(Time::try_from(time).ok()?.to_string())
}

/// The days from `now` until the Unix time `end`, rounded down to a tenth.
pub(super) fn days_between(now: SystemTime, end: Duration) -> f64 {
    (exact_days_between(now, end) * 10.0).floor() / 10.0
}

fn exact_days_between(now: SystemTime, end: Duration) -> f64 {
    (end.as_secs_f64() - unix_time(now).as_secs_f64()) / DAY
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_are_rounded_down() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_hours(2400);
        for (seconds, days) in [
            (86_400 * 103, 3.0),
            (86_400 * 103 - 1, 2.9),
            (86_400 * 100, 0.0),
            (86_400 * 100 - 1, -0.1),
            (0, -100.0),
        ] {
            let left = days_between(now, Duration::from_secs(seconds));
            assert!((left - days).abs() < 1e-9, "{seconds}: {left}");
        }
    }

    #[test]
    fn a_certificate_is_read() {
        let key = rcgen::KeyPair::generate().unwrap();
        let mut params = rcgen::CertificateParams::new(["x.example".to_owned()]).unwrap();
        params.not_after = rcgen::date_time_ymd(2031, 2, 3);
        let own = params.self_signed(&key).unwrap();
        let read = Certificate::parse(own.der(), true).unwrap();
        assert_eq!(read.issuer, read.subject);
        assert_eq!(read.subject, "CN=rcgen self signed cert");
        assert_eq!(date(read.not_after).unwrap(), "2031-02-03T00:00:00Z");
        for length in [0, 1, own.der().len() - 1] {
            assert!(Certificate::parse(&own.der()[..length], true).is_none());
        }
    }
}

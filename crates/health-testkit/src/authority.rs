//! Issues certificates: valid, expired or self-signed.

use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

const DAY: Duration = Duration::from_hours(24);

/// A certificate and its key, in PEM.
pub struct Identity {
    pub certificate: String,
    pub key: String,
}

/// A certificate authority, with its root certificate in PEM.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub root: String,
}

impl Authority {
    pub fn new() -> Self {
        Self::named("Test Root")
    }

    pub fn named(name: &str) -> Self {
        let mut params = params(name, 3650);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let root = params.self_signed(&key).unwrap().pem();
        Self {
            issuer: Issuer::new(params, key),
            root,
        }
    }

    /// A certificate for `name` that expires in `days`, or expired `-days` ago.
    pub fn issue(&self, name: &str, days: i32) -> Identity {
        let key = KeyPair::generate().unwrap();
        let certificate = params(name, days).signed_by(&key, &self.issuer).unwrap();
        Identity {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        }
    }
}

/// A self-signed certificate for `name`.
pub fn self_signed(name: &str) -> Identity {
    let key = KeyPair::generate().unwrap();
    Identity {
        certificate: params(name, 60).self_signed(&key).unwrap().pem(),
        key: key.serialize_pem(),
    }
}

fn params(name: &str, days: i32) -> CertificateParams {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params
        .distinguished_name
        .push(rcgen::DnType::CommonName, name);
    let now = SystemTime::now();
    // An hour more, so that the days stay whole during a test.
    let validity = DAY * days.unsigned_abs();
    params.not_before = (now - DAY * 1000).into();
    params.not_after = if days < 0 {
        (now - validity).into()
    } else {
        (now + validity + Duration::from_hours(1)).into()
    };
    params
}

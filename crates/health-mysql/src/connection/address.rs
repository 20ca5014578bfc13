//! Reads the parameters of a URL that `mysql_async` does not know: those of TLS, and those of other
//! clients.

use std::path::{Path, PathBuf};
use std::{env, fs};

use health_checks::InvalidSettings;
use health_checks::tls::rustls::RootCertStore;
use health_checks::tls::{Tls, system_certificates};
use health_connection::describe_parameter;
use health_core::integration::text::trim;
use health_core::integration::{login, pem};
use mysql_async::{Opts, SslOpts, UrlError};
use url::Url;

use crate::NAME;

/// Parameters that hosting providers and other clients use. None of them adds security or selects a
/// server.
const IGNORED: [&str; 10] = [
    "charset",
    "collation",
    "connectionlimit",
    "connecttimeout",
    "parsetime",
    "pooltimeout",
    "reconnect",
    "servertimezone",
    "statementcachecapacity",
    "timezone",
];

/// `mysql_async` skips the host name by searching the text of rustls's error for `NotValidForName`,
/// which rustls no longer writes. But the text quotes the expected name. rustls verifies the
/// authority before the name.
const ANY_HOST_NAME: &str = "NotValidForName.invalid";

/// The `ssl-mode` of the `mysql` client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

#[derive(Default)]
#[cfg_attr(not(any(feature = "aws-lc-rs", feature = "ring")), allow(dead_code))]
struct TlsParameters {
    mode: Option<Mode>,
    root: Option<PathBuf>,
    certificate: Option<PathBuf>,
    key: Option<PathBuf>,
}

/// The TLS that a URL demands.
pub(super) struct TlsSettings {
    pub(super) mode: Mode,
    parameters: TlsParameters,
}

impl TlsSettings {
    /// Reads the files. They may have been renewed since the last connection.
    pub(super) fn ssl_opts(&self) -> Result<Option<SslOpts>, InvalidSettings> {
        (self.mode != Mode::Disabled)
            .then(|| self.parameters.ssl_opts(self.mode))
            .transpose()
    }
}

/// Parses a URL, and validates the files that it names. Errors quote no value, because any may be a
/// password.
pub(super) fn parse(text: &str) -> Result<(Opts, TlsSettings), InvalidSettings> {
    let text = trim(text);
    let url = Url::parse(text).map_err(|_| malformed())?;
    let is_outside_query =
        url.path().contains('@') || url.fragment().is_some_and(|text| text.contains('@'));

    // A query that is part of a password has an unknown parameter, which the error must not name.
    let parsed = parse_url(url);
    if login::is_ambiguous(text) && (is_outside_query || parsed.is_err()) {
        return Err(invalid(login::AMBIGUOUS));
    }
    parsed
}

fn parse_url(mut url: Url) -> Result<(Opts, TlsSettings), InvalidSettings> {
    let tls = take_parameters(&mut url)?;
    let opts = Opts::from_url(url.as_str()).map_err(|error| match error {
        UrlError::UnknownParameter { param }
        | UrlError::InvalidParamValue { param, .. }
        | UrlError::FeatureRequired { param, .. } => invalid(format!(
            "cannot use the URL: {} is unknown, or has an unsupported value",
            describe_parameter(&param)
        )),
        _ => malformed(),
    })?;

    let mode = match tls.mode {
        _ if opts.socket().is_some() => Mode::Disabled,
        Some(mode) => mode,
        None if tls.root.is_some() => Mode::VerifyCa,
        None => Mode::Preferred,
    };
    let tls = TlsSettings {
        mode,
        parameters: tls,
    };
    tls.ssl_opts()?;
    Ok((opts, tls))
}

/// Leaves only the parameters for `mysql_async` in `url`.
fn take_parameters(url: &mut Url) -> Result<TlsParameters, InvalidSettings> {
    let parameters: Vec<_> = url.query_pairs().into_owned().collect();
    let mut for_client = url.query_pairs_mut();
    // Otherwise the client moves to a local socket with the path that the server reports, which has
    // no TLS.
    for_client.clear().append_pair("prefer_socket", "false");

    let mut tls = TlsParameters::default();
    let mut requires_ssl = false;
    let mut verification = Mode::VerifyIdentity;
    let mut needs_root = false;
    for (name, value) in parameters {
        let key = normalize(&name);
        let word = normalize(&value);
        match (key.as_str(), word.as_str()) {
            ("sslca", _) => tls.root = Some(value.into()),
            ("sslcert", _) => tls.certificate = Some(value.into()),
            ("sslkey", _) => tls.key = Some(value.into()),
            ("sslmode" | "ssl" | "sslaccept" | "tls" | "usessl", _) => {
                tls.mode = tls.mode.max(Some(parse_mode(&name, &key, &word)?));
            }
            // The parameters of `mysql_async`, which verifies everything unless they say otherwise.
            ("requiressl", "true") => requires_ssl = true,
            ("verifyca", "false") => verification = Mode::Required,
            ("verifyidentity", "false") => verification = verification.min(Mode::VerifyCa),
            ("verifyca", "true") => tls.mode = tls.mode.max(Some(Mode::VerifyCa)),
            ("verifyidentity", "true") => tls.mode = Some(Mode::VerifyIdentity),
            ("builtinroots", "true") | ("requiressl", "false") => {}
            ("builtinroots", "false") => needs_root = true,
            (key, _) if IGNORED.contains(&key) => {}
            _ => _ = for_client.append_pair(&name, &value),
        }
    }

    if needs_root && tls.root.is_none() && verification > Mode::Required {
        return Err(invalid("built_in_roots=false needs ssl-ca"));
    }
    tls.mode = tls.mode.max(requires_ssl.then_some(verification));
    Ok(tls)
}

/// Removes case, hyphens and underscores, because clients spell the same names in several ways.
fn normalize(text: &str) -> String {
    text.to_lowercase().replace(['-', '_'], "")
}

/// Parses `ssl-mode`, or its equivalent in the Go, Java, Node.js and Prisma clients.
fn parse_mode(name: &str, key: &str, word: &str) -> Result<Mode, InvalidSettings> {
    Ok(match (key, word) {
        (_, "disabled" | "disable" | "false") => Mode::Disabled,
        (_, "preferred" | "prefer") => Mode::Preferred,
        ("usessl", "true")
        | (
            _,
            "required"
            | "require"
            | "skipverify"
            | "acceptinvalidcerts"
            | r#"{"rejectunauthorized":false}"#,
        ) => Mode::Required,
        (_, "verifyca") => Mode::VerifyCa,
        (
            _,
            "verifyidentity" | "verifyfull" | "true" | "strict" | r#"{"rejectunauthorized":true}"#,
        ) => Mode::VerifyIdentity,
        _ => {
            return Err(invalid(format!(
                "{} must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY",
                describe_parameter(name)
            )));
        }
    })
}

impl TlsParameters {
    fn ssl_opts(&self, mode: Mode) -> Result<SslOpts, InvalidSettings> {
        let opts = self.with_identity()?;
        let Some(root) = &self.root else {
            if mode < Mode::VerifyCa {
                return Ok(opts.with_danger_accept_invalid_certs(true));
            }
            // Anyone can get a certificate from a public authority, so only the host name proves
            // something.
            return with_system_roots(opts);
        };

        let root = read("ssl-ca", root)?;
        Tls::with_roots_pem(&root)?;
        let is_any_host = mode != Mode::VerifyIdentity;
        Ok(opts
            .with_root_certs(vec![root.into()])
            .with_disable_built_in_roots(true)
            .with_danger_skip_domain_validation(is_any_host)
            .with_danger_tls_hostname_override(is_any_host.then_some(ANY_HOST_NAME)))
    }

    #[cfg(any(feature = "aws-lc-rs", feature = "ring"))]
    fn with_identity(&self) -> Result<SslOpts, InvalidSettings> {
        let Some(certificate) = &self.certificate else {
            return Ok(SslOpts::default());
        };
        let key = self.key.as_ref().unwrap_or(certificate);
        let certificate = read("ssl-cert", certificate)?;
        let key = read("ssl-key", key)?;
        health_checks::tls::ClientCertificate::from_pem(&certificate, &key)?;

        let identity = mysql_async::ClientIdentity::new(certificate.into(), key.into());
        Ok(SslOpts::default().with_client_identity(Some(identity)))
    }

    /// Without these features, `mysql_async` may have no TLS, and would then panic.
    #[cfg(not(any(feature = "aws-lc-rs", feature = "ring")))]
    #[allow(clippy::unused_self, reason = "the signature is the same with TLS")]
    fn with_identity(&self) -> Result<SslOpts, InvalidSettings> {
        Err(health_checks::tls::missing_provider())
    }
}

/// If the system has no root certificates and the user has named none, the built-in roots of
/// `mysql_async` are used.
fn with_system_roots(opts: SslOpts) -> Result<SslOpts, InvalidSettings> {
    let mut roots = system_certificates()?.to_vec();
    // The client fails on a root that rustls cannot parse.
    roots.retain(|root| RootCertStore::empty().add(root.clone()).is_ok());

    let named = env::var_os("SSL_CERT_FILE").filter(|path| !path.is_empty());
    if let Some(path) = named
        && roots.is_empty()
    {
        read("SSL_CERT_FILE", Path::new(&path))?;
    }
    Ok(opts
        .with_disable_built_in_roots(!roots.is_empty())
        .with_root_certs(roots.iter().map(|root| root.to_vec().into()).collect()))
}

/// Reads a PEM file in the form in which the client finds all of its sections.
fn read(parameter: &str, path: &Path) -> Result<Vec<u8>, InvalidSettings> {
    let file =
        fs::read(path).map_err(|error| invalid(format!("cannot read {parameter}: {error}")))?;
    Ok(pem::normalize(&file).into_bytes())
}

fn invalid(problem: impl Into<String>) -> InvalidSettings {
    InvalidSettings::new(NAME, problem)
}

fn malformed() -> InvalidSettings {
    invalid(
        "cannot use the URL: it is malformed; expected mysql://user:password@host:port/database",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_parameter_is_named() {
        for name in ["ssl-crl", "pool_min", "tls"] {
            let text = parse(&format!("mysql://db?{name}=swordfish"))
                .err()
                .unwrap()
                .to_string();
            assert!(
                text.contains(&format!("`{name}`")) && !text.contains("swordfish"),
                "{text}"
            );
        }
    }

    #[test]
    fn parameters_select_the_mode_or_are_refused() {
        for (query, expected) in [
            ("", Some(Mode::Preferred)),
            (
                "reconnect=true&charset=utf8mb4&tcp_nodelay=true",
                Some(Mode::Preferred),
            ),
            ("ssl-mode=DISABLED", Some(Mode::Disabled)),
            ("ssl-mode=REQUIRED", Some(Mode::Required)),
            ("ssl-mode=REQUIRED&socket=/run/mysql", Some(Mode::Disabled)),
            ("sslmode=verify_ca", Some(Mode::VerifyCa)),
            (
                "sslMode=VERIFY_IDENTITY&useSSL=true",
                Some(Mode::VerifyIdentity),
            ),
            ("sslaccept=strict", Some(Mode::VerifyIdentity)),
            (
                r#"ssl={"rejectUnauthorized":true}"#,
                Some(Mode::VerifyIdentity),
            ),
            ("tls=skip-verify", Some(Mode::Required)),
            ("require_ssl=true", Some(Mode::VerifyIdentity)),
            ("verify_ca=false&require_ssl=true", Some(Mode::Required)),
            (
                "ssl-mode=REQUIRED&verify_identity=true",
                Some(Mode::VerifyIdentity),
            ),
            ("verify_ca=true", Some(Mode::VerifyCa)),
            ("require_ssl=true&built_in_roots=false", None),
            ("ssl-mode=on", None),
            ("ssl-mod=REQUIRED", None),
            ("ssl-crl=revoked.pem", None),
            ("ssl-ca=/missing", None),
        ] {
            let parsed = parse(&format!("mysql://alice@db/shop?{query}")).ok();
            assert_eq!(parsed.map(|(_, tls)| tls.mode), expected, "{query}");
        }
    }
}

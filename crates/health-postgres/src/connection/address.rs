//! Reads the parameters of an address that `tokio-postgres` does not know: those of TLS, and those of other clients.

use std::fs;

use health_checks::InvalidCheck;
use health_checks::tls::Tls;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use tokio_postgres::Config;
use tokio_postgres::config::SslNegotiation;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::NAME;

/// Parameters that hosting providers and other clients use. None of them adds security or selects a server.
const IGNORED: [&str; 17] = [
    "client_encoding",
    "connection_limit",
    "fallback_application_name",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "pgbouncer",
    "pool_mode",
    "pool_timeout",
    "schema",
    "socket_timeout",
    "sslcompression",
    "statement-cache-capacity",
    "statement_cache_size",
    "supa",
    "uselibpqcompat",
    "workaround",
];

/// The environment variables of libpq that concern security, and the parameters whose defaults they are.
const VARIABLES: [(&str, &str); 8] = [
    ("PGCHANNELBINDING", "channel_binding"),
    ("PGREQUIREAUTH", "require_auth"),
    ("PGREQUIRESSL", "requiressl"),
    ("PGSSLCERT", "sslcert"),
    ("PGSSLCRL", "sslcrl"),
    ("PGSSLKEY", "sslkey"),
    ("PGSSLMODE", "sslmode"),
    ("PGSSLROOTCERT", "sslrootcert"),
];

/// libpq's `sslmode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) struct TlsSettings {
    pub(super) mode: Mode,
    /// `None` stands for the system's roots.
    root: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
    sends_host_name: bool,
}

impl TlsSettings {
    /// Reads the files. They may have been renewed since the last connection.
    pub(super) fn connector(&self) -> Result<MakeRustlsConnect, InvalidCheck> {
        let tls = match (&self.root, self.mode) {
            (_, Mode::Disable) | (None, Mode::Allow | Mode::Prefer | Mode::Require) => {
                Tls::not_verified()
            }
            // Anyone can get a certificate from a public authority, so only the host name proves something.
            (None, _) => Tls::default(),
            (Some(root), Mode::VerifyFull) => Tls::with_roots_pem(read("sslrootcert", root)?)?,
            (Some(root), _) => Tls::with_roots_pem(read("sslrootcert", root)?)?.any_host_name(),
        };
        let tls = match &self.certificate {
            Some(certificate) if self.mode != Mode::Disable => {
                let key = self.key.as_ref().unwrap_or(certificate);
                tls.client_certificate_pem(read("sslcert", certificate)?, read("sslkey", key)?)?
            }
            _ => tls,
        };
        let mut config = tls.client_config()?;
        config.enable_sni = self.sends_host_name;
        // `sslnegotiation=direct` requires it.
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        Ok(MakeRustlsConnect::new(config))
    }
}

fn read(parameter: &str, path: &str) -> Result<Vec<u8>, InvalidCheck> {
    fs::read(path).map_err(|error| invalid(format!("cannot read {parameter}: {error}")))
}

/// Parses an address. `variable` reads the environment. Errors quote nothing, because any part may be a password.
pub(super) fn parse(
    address: &str,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(Config, TlsSettings), InvalidCheck> {
    let (url, parameters) = split(address).ok_or_else(malformed)?;
    let defaults = VARIABLES.iter().filter_map(|(variable_name, name)| {
        let value = variable(variable_name).filter(|it| !it.is_empty())?;
        Some(((*name).to_owned(), value))
    });
    let (mut mode, mut root, mut certificate, mut key) = (None, None, None, None);
    let (mut requires_tls, mut sends_host_name) = (false, true);
    let mut for_client = Vec::new();
    for (name, value) in defaults.chain(parameters) {
        // The names with a hyphen are those of sqlx.
        match (name.as_str(), value.as_str()) {
            ("sslmode" | "ssl-mode", _) => mode = Some(value),
            ("sslrootcert" | "ssl-root-cert" | "ssl-ca", _) => root = Some(value),
            ("sslcert" | "ssl-cert", _) => certificate = Some(value),
            ("sslkey" | "ssl-key", _) => key = Some(value),
            ("sslsni", _) => sends_host_name = value == "1",
            ("ssl", "true") | ("requiressl", "1") => requires_tls = true,
            ("keepalives_count", _) => for_client.push(("keepalives_retries".into(), value)),
            // These values demand nothing that is missing here.
            ("ssl", "false")
            | ("requiressl", "0")
            | ("gssencmode", "disable" | "prefer")
            | ("sslcertmode", "allow")
            | ("ssl_min_protocol_version", "TLSv1" | "TLSv1.1" | "TLSv1.2")
            | ("ssl_max_protocol_version", "TLSv1.3") => {}
            (
                "gssencmode"
                | "require_auth"
                | "requirepeer"
                | "sslcertmode"
                | "sslcrl"
                | "sslcrldir"
                | "sslpassword"
                | "ssl_min_protocol_version"
                | "ssl_max_protocol_version",
                _,
            ) => {
                return Err(invalid(format!(
                    "the address sets {name} to a value that is not supported"
                )));
            }
            // The client would skip the rest of the address.
            ("", _) => return Err(malformed()),
            (name, _) if IGNORED.contains(&name) => {}
            _ => for_client.push((name, value)),
        }
    }
    let mut config: Config = join(url, &for_client).parse().map_err(|_| malformed())?;
    complete_login(&mut config, variable);
    let [root, certificate, key] =
        [root, certificate, key].map(|it| it.filter(|it| !it.is_empty()));
    let has_system_roots = root.as_deref() == Some("system");
    let mode = parse_mode(mode.as_deref(), has_system_roots)?;
    let mode = if requires_tls {
        mode.max(Mode::Require)
    } else {
        mode
    };
    if config.get_ssl_negotiation() == SslNegotiation::Direct && mode < Mode::Require {
        return Err(invalid(
            "sslnegotiation=direct needs sslmode=require, verify-ca or verify-full",
        ));
    }
    let tls = TlsSettings {
        mode,
        root: root.filter(|_| !has_system_roots),
        certificate,
        key,
        sends_host_name,
    };
    Ok((config, tls))
}

fn complete_login(config: &mut Config, variable: impl Fn(&str) -> Option<String>) {
    if let (None, Some(user)) = (config.get_user(), variable("PGUSER")) {
        config.user(user);
    }
    if let (None, Some(password)) = (config.get_password(), variable("PGPASSWORD")) {
        config.password(password);
    }
    if let (None, Some(database)) = (config.get_dbname(), variable("PGDATABASE")) {
        config.dbname(database);
    }
}

fn parse_mode(mode: Option<&str>, has_system_roots: bool) -> Result<Mode, InvalidCheck> {
    Ok(match (mode, has_system_roots) {
        (Some("verify-full"), _) | (None, true) => Mode::VerifyFull,
        (Some(_), true) => return Err(invalid("sslrootcert=system needs sslmode=verify-full")),
        (Some("disable"), _) => Mode::Disable,
        (Some("allow"), _) => Mode::Allow,
        (Some("prefer") | None, _) => Mode::Prefer,
        // The second name is that of node-postgres.
        (Some("require" | "no-verify"), _) => Mode::Require,
        (Some("verify-ca"), _) => Mode::VerifyCa,
        (Some(_), _) => {
            return Err(invalid(
                "sslmode must be disable, allow, prefer, require, verify-ca or verify-full",
            ));
        }
    })
}

/// A name and its decoded value.
type Parameter = (String, String);

/// Splits an address into the URL without its query, if it is a URL, and the parameters.
fn split(address: &str) -> Option<(Option<&str>, Vec<Parameter>)> {
    let Some(("postgres" | "postgresql", rest)) = address.split_once("://") else {
        return Some((None, split_keywords(address)?));
    };
    // A password may contain `?`.
    let host = rest.split('/').next()?.find('@').unwrap_or(0);
    let (_, query) = rest.get(host..)?.split_once('?').unwrap_or_default();
    let url = address.strip_suffix(query)?.trim_end_matches('?');
    let decode = |text| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
    let parameters = query.split_terminator('&').map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        Some((decode(name)?, decode(value)?))
    });
    Some((Some(url), parameters.collect::<Option<_>>()?))
}

/// Parses `name=value name = 'a value'`. A backslash escapes the next character.
fn split_keywords(mut rest: &str) -> Option<Vec<Parameter>> {
    let mut parameters = Vec::new();
    while !rest.trim().is_empty() {
        let (name, after) = rest.split_once('=')?;
        let after = after.trim_start();
        let quoted = after.strip_prefix('\'');
        let mut characters = quoted.unwrap_or(after).chars();
        let mut value = String::new();
        loop {
            match (characters.next(), quoted.is_some()) {
                (Some('\\'), _) => value.push(characters.next()?),
                (Some('\''), true) | (None, false) => break,
                (Some(character), false) if character.is_whitespace() => break,
                (character, _) => value.push(character?),
            }
        }
        parameters.push((name.trim().to_owned(), value));
        rest = characters.as_str();
    }
    Some(parameters)
}

/// The inverse of [`split`].
fn join(url: Option<&str>, parameters: &[Parameter]) -> String {
    let encode = |text| utf8_percent_encode(text, NON_ALPHANUMERIC);
    let quote = |text: &str| text.replace('\\', r"\\").replace('\'', r"\'");
    let parameters = parameters.iter().map(|(name, value)| match url {
        Some(_) => format!("{}={}&", encode(name), encode(value)),
        None => format!("{name}='{}' ", quote(value)),
    });
    let start = url.map(|url| format!("{url}?"));
    start.into_iter().chain(parameters).collect()
}

fn invalid(problem: impl Into<String>) -> InvalidCheck {
    InvalidCheck::new(NAME, problem)
}

fn malformed() -> InvalidCheck {
    invalid(
        "cannot use the address: it is malformed, or has an unknown parameter; \
         give postgres://user:password@host:port/database, or host=… user=… dbname=…; \
         in a URL, write special characters of a password as %XX",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_select_the_mode_or_are_refused() {
        for (query, expected) in [
            ("", Ok(Mode::Prefer)),
            ("sslmode=allow", Ok(Mode::Allow)),
            (
                "sslmode=require&channel_binding=require&options=endpoint%3Dep-1",
                Ok(Mode::Require),
            ),
            (
                "sslmode=require&pgbouncer=true&supa=base-pooler.x",
                Ok(Mode::Require),
            ),
            (
                "sslmode=require&sslnegotiation=direct&sslsni=0&gssencmode=disable",
                Ok(Mode::Require),
            ),
            ("ssl=true", Ok(Mode::Require)),
            ("sslmode=verify-full&ssl=true", Ok(Mode::VerifyFull)),
            (
                "ssl-mode=verify-ca&ssl-root-cert=ca.pem",
                Ok(Mode::VerifyCa),
            ),
            ("sslrootcert=system", Ok(Mode::VerifyFull)),
            ("sslrootcert=system&sslmode=require", Err("needs sslmode")),
            ("sslnegotiation=direct", Err("needs sslmode")),
            ("sslmode=sw0rdfish", Err("sslmode must be")),
            ("sslmod=require", Err("unknown parameter")),
            ("gssencmode=require", Err("gssencmode")),
            ("sslcrl=revoked.pem", Err("sslcrl")),
            ("require_auth=scram-sha-256", Err("require_auth")),
            (
                "ssl_min_protocol_version=TLSv1.3",
                Err("ssl_min_protocol_version"),
            ),
        ] {
            let keywords = query.replace('&', " ");
            for address in [
                format!("postgres://a:sw0rdfish@db1,db2/shop?{query}"),
                format!("host=db {keywords}"),
            ] {
                match (parse(&address, |_| None), expected) {
                    (Ok((_, tls)), _) => assert_eq!(Ok(tls.mode), expected, "{address}"),
                    (Err(error), Err(words)) => {
                        let error = error.to_string();
                        assert!(
                            error.contains(words) && !error.contains("sw0rdfish"),
                            "{error}"
                        );
                    }
                    (Err(error), Ok(_)) => panic!("{address}: {error}"),
                }
            }
        }
    }

    #[test]
    fn other_parameters_reach_the_client_unchanged() {
        let expected: Config = r"host=db port=5432 user=a@b password='?\' \\&'"
            .parse()
            .unwrap();
        for address in [
            r"host = db sslmode=allow port=5432 user=a@b password='?\' \\&' sslrootcert='a b'",
            r"postgres://a%40b:?'%20\&@db?sslmode=allow&sslrootcert=a%20b",
            r"postgresql://db/?user=a@b&password=?'%20\%26&sslmode=allow&sslrootcert=a%20b",
        ] {
            let (config, tls) = parse(address, |_| None).unwrap();
            assert_eq!(config, expected, "{address}");
            assert_eq!((tls.mode, tls.root.as_deref()), (Mode::Allow, Some("a b")));
        }
    }

    #[test]
    fn the_environment_gives_the_default() {
        let variable = |name: &str| (name == "PGSSLMODE").then(|| "verify-full".to_owned());
        let mode = |address| parse(address, variable).unwrap().1.mode;
        assert_eq!(mode("host=db"), Mode::VerifyFull);
        assert_eq!(mode("host=db sslmode=disable"), Mode::Disable);
        assert!(parse("postgres://db?sslmode=", variable).is_err());

        let variable = |name: &str| (name == "PGCHANNELBINDING").then(|| "require".to_owned());
        let (config, _) = parse("postgres://db", variable).unwrap();
        let required = tokio_postgres::config::ChannelBinding::Require;
        assert_eq!(config.get_channel_binding(), required);

        let variable = |name: &str| (name == "PGPASSWORD").then(|| "secret".to_owned());
        let (config, _) = parse("postgres://alice@db", variable).unwrap();
        assert_eq!(config.get_password(), Some(&b"secret"[..]));
    }
}

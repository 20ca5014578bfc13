//! Parses the endpoints of a cluster, with their credentials and TLS files.

use std::sync::Arc;

use health_checks::InvalidSettings;
use health_checks::tls::{ClientCertificate, Tls};
use health_connection::{Credentials, describe_parameter, split_urls};
use health_core::integration::text::trim;
use http::uri::Authority;
use percent_encoding::percent_decode_str;
use tokio_rustls::TlsConnector;

use crate::NAME;

const HTTP: &str = "http://";
const HTTPS: &str = "https://";

/// The members of a cluster, and the settings that they share.
pub(crate) struct Endpoints {
    /// Never empty.
    pub(crate) addresses: Vec<Address>,
    pub(crate) credentials: Option<Credentials>,
    tls: Option<TlsConnector>,
}

#[derive(Clone)]
pub(crate) struct Address {
    /// Empty if the endpoint has no scheme.
    scheme: &'static str,
    pub(crate) authority: Authority,
}

impl Endpoints {
    /// Parses `[http[s]://][user:password@]host:port`, or several of these separated by commas, and
    /// then an optional query. The error does not repeat the text, which may contain a password.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidSettings> {
        let (list, query) = trim(text).split_once('?').unwrap_or((text, ""));

        let mut addresses = Vec::new();
        let mut credentials = None;
        for endpoint in split_urls(list).ok_or_else(malformed)? {
            let (address, login) = parse(endpoint).ok_or_else(malformed)?;
            addresses.push(address);
            if credentials.is_some() && login.is_some() && credentials != login {
                return Err(invalid(
                    "cannot log in as several users; all endpoints need the same credentials",
                ));
            }
            credentials = credentials.or(login);
        }

        let has_http = addresses.iter().any(|address| address.scheme == HTTP);
        let has_https = addresses.iter().any(|address| address.scheme == HTTPS);
        let has_tls_files = !query.is_empty();
        if has_http && has_tls_files {
            return Err(invalid("cannot use TLS files with an http:// endpoint"));
        }
        let tls = if has_https || has_tls_files {
            Some(tls_connector(query)?)
        } else {
            None
        };

        Ok(Self {
            addresses,
            credentials,
            tls,
        })
    }

    /// The TLS of one endpoint. An endpoint without a scheme uses TLS if another one does.
    pub(crate) fn tls(&self, address: &Address) -> Option<TlsConnector> {
        if address.scheme == HTTP {
            return None;
        }
        self.tls.clone()
    }
}

impl Address {
    /// The URL without credentials.
    pub(crate) fn url(&self) -> String {
        format!("{}{}", self.scheme, self.authority)
    }
}

pub(crate) fn invalid(problem: impl Into<String>) -> InvalidSettings {
    InvalidSettings::new(NAME, problem)
}

fn malformed() -> InvalidSettings {
    invalid(
        "cannot use the endpoints; expected http[s]://[user:password@]host:port, or several separated by commas; write special characters in a password as %XX",
    )
}

fn parse(endpoint: &str) -> Option<(Address, Option<Credentials>)> {
    let scheme = [HTTP, HTTPS]
        .into_iter()
        .find(|scheme| endpoint.starts_with(scheme));
    let scheme = scheme.unwrap_or_default();
    let rest = endpoint.strip_prefix(scheme)?;
    let rest = rest.trim_suffix('/');

    let (credentials, authority) = match rest.rsplit_once('@') {
        Some((userinfo, _)) if userinfo.contains(['/', '#', ' ']) => return None,
        Some((userinfo, authority)) => {
            let (user, password) = userinfo.split_once(':')?;
            (Some(Credentials::decode(user, Some(password))?), authority)
        }
        None => (None, rest),
    };

    let authority: Authority = authority.parse().ok()?;
    if authority.host().is_empty() || authority.port_u16()? == 0 {
        return None;
    }
    Some((Address { scheme, authority }, credentials))
}

/// Reads the files of `cacert=FILE&cert=FILE&key=FILE`.
fn tls_connector(query: &str) -> Result<TlsConnector, InvalidSettings> {
    let mut roots = None;
    let mut certificate = None;
    let mut key = None;
    for parameter in query.split_terminator('&') {
        let (name, path) = parameter.split_once('=').unwrap_or_default();
        let content = match name {
            "cacert" => &mut roots,
            "cert" => &mut certificate,
            "key" => &mut key,
            // The name may be a part of a password.
            _ if query.contains('@') => return Err(malformed()),
            _ => {
                let parameter = describe_parameter(name);
                return Err(invalid(format!(
                    "cannot use {parameter}; expected cacert, cert and key"
                )));
            }
        };
        let read = std::fs::read(&*percent_decode_str(path).decode_utf8_lossy());
        *content = Some(read.map_err(|error| invalid(format!("cannot read `{name}`: {error}")))?);
    }

    let tls = roots.map_or_else(|| Ok(Tls::default()), Tls::with_roots_pem)?;
    let tls = match (certificate, key) {
        (None, None) => tls,
        (Some(certificate), Some(key)) => {
            tls.client_certificate(ClientCertificate::from_pem(certificate, key)?)
        }
        _ => return Err(invalid("cannot use only one of `cert` and `key`")),
    };

    let mut config = tls.client_config()?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_and_credentials_are_separated() {
        for (text, urls, hosts, login) in [
            (
                "localhost:2379",
                &["localhost:2379"][..],
                &["localhost"][..],
                None,
            ),
            (
                "https://db01.example.org:2379/",
                &["https://db01.example.org:2379"],
                &["db01.example.org"],
                None,
            ),
            (
                "http://[::1]:2379",
                &["http://[::1]:2379"],
                &["[::1]"],
                None,
            ),
            (
                "http://root:sw%3A0rd@a:1,b:2",
                &["http://a:1", "b:2"],
                &["a", "b"],
                Some(("root", "sw:0rd")),
            ),
            ("root:a:b@a:1", &["a:1"], &["a"], Some(("root", "a:b"))),
            (
                "root:sw0rdfish@a:1,https://root:sw0rdfish@a:2",
                &["a:1", "https://a:2"],
                &["a"],
                Some(("root", "sw0rdfish")),
            ),
        ] {
            let read = Endpoints::parse(text).unwrap();
            let addresses = || read.addresses.iter();
            assert!(
                addresses().map(Address::url).eq(urls.iter().copied()),
                "{text}"
            );
            assert!(
                addresses().all(|address| hosts.contains(&address.authority.host())),
                "{text}"
            );

            let parsed = read.credentials.as_ref();
            let parsed = parsed.map(|read| (&*read.user, read.password.as_deref().unwrap()));
            assert_eq!(parsed, login, "{text}");
        }
    }

    #[test]
    fn a_refused_parameter_is_named() {
        let refused = tls_connector("password=swordfish").err().unwrap();
        assert!(refused.to_string().contains("`password`"), "{refused}");
    }

    #[test]
    fn invalid_endpoints_are_refused_and_not_repeated() {
        for text in [
            "",
            ",",
            "localhost",
            "http://",
            "http://:2379",
            "http://localhost:0",
            "http://localhost:65536",
            "http://localhost:2379/path",
            "ftp://localhost:2379",
            "http://local host:2379",
            "http://swordfish@localhost:2379",
            "http://:swordfish@localhost:2379",
            "http://root:swordfish%ff@localhost:2379",
            "http://root:swordfish/@localhost:2379",
            "http://root:swordfish@",
            "http://root:swordfish@a:1,http://root:swordfish2@b:1",
            "http://root:swordfish@a:1,b",
            "https://root:1?swordfish@a:1",
            "https://a:1?password=swordfish",
            "https://a:1?cacert=/missing/swordfish",
            "https://a:1?cert=Cargo.toml",
            "http://a:1?cacert=Cargo.toml",
        ] {
            let refused = Endpoints::parse(text).err().unwrap();
            let refused = format!("{refused} {refused:?}");
            assert!(refused.starts_with("etcd: cannot "), "{text:?}: {refused}");
            assert!(!refused.contains("swordfish"), "{refused}");
        }
    }
}

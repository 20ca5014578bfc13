//! Parses the endpoints of a cluster and the credentials in them.

use std::collections::BTreeSet;

use health_checks::InvalidCheck;
use health_checks::server::Credentials;
use http::uri::Authority;

use crate::NAME;

const SCHEMES: [&str; 2] = ["http://", "https://"];

/// The members of a cluster, and the credentials.
#[derive(Debug, Default)]
pub(crate) struct Endpoints {
    /// The URLs without credentials.
    pub(crate) urls: Vec<String>,
    /// The hosts, as the client names them.
    pub(crate) hosts: BTreeSet<String>,
    pub(crate) credentials: Option<Credentials>,
}

impl Endpoints {
    /// Parses `[http[s]://][user:password@]host:port`, or several of these separated by commas.
    /// They must have the same credentials.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidCheck> {
        // The error must not repeat the text, which may contain a password.
        let refused = |problem| InvalidCheck::new(NAME, problem);
        let mut endpoints = Self::default();
        for endpoint in text.split(',') {
            let (url, host, credentials) = parse(endpoint).ok_or_else(|| {
                refused(
                    "cannot use the endpoints; give http://[user:password@]host:port, or several separated by commas; write special characters in a password as %XX",
                )
            })?;
            endpoints.urls.push(url);
            endpoints.hosts.insert(host);
            match (&endpoints.credentials, credentials) {
                (Some(known), Some(other)) if *known != other => {
                    return Err(refused(
                        "cannot log in as several users; give all endpoints the same credentials",
                    ));
                }
                (None, credentials) => endpoints.credentials = credentials,
                _ => {}
            }
        }
        Ok(endpoints)
    }
}

/// The URL without credentials, its host, and the credentials.
fn parse(endpoint: &str) -> Option<(String, String, Option<Credentials>)> {
    let scheme = SCHEMES.iter().find(|scheme| endpoint.starts_with(**scheme));
    let scheme = scheme.copied().unwrap_or_default();
    let rest = endpoint.strip_prefix(scheme)?;
    let rest = rest.strip_suffix('/').unwrap_or(rest);
    let (credentials, authority) = match rest.rsplit_once('@') {
        Some((userinfo, _)) if userinfo.contains(['/', '?', '#', ' ']) => return None,
        Some((userinfo, authority)) => {
            let credentials = Credentials::parse(userinfo)?;
            credentials.password.as_ref()?;
            (Some(credentials), authority)
        }
        None => (None, rest),
    };
    let authority: Authority = authority.parse().ok()?;
    authority.port_u16().filter(|port| *port > 0)?;
    let host = Some(authority.host()).filter(|host| !host.is_empty())?;
    Some((format!("{scheme}{authority}"), host.to_owned(), credentials))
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
            (
                "root:sw0rdfish@a:1,https://root:sw0rdfish@a:2",
                &["a:1", "https://a:2"],
                &["a"],
                Some(("root", "sw0rdfish")),
            ),
        ] {
            let read = Endpoints::parse(text).unwrap();
            assert_eq!(read.urls, urls, "{text}");
            assert_eq!(Vec::from_iter(&read.hosts), hosts, "{text}");
            let parsed = read.credentials.as_ref();
            let parsed = parsed.map(|read| (&*read.user, read.password.as_deref().unwrap()));
            assert_eq!(parsed, login, "{text}");
            assert!(!format!("{read:?}").contains("sw"), "{read:?}");
        }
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
        ] {
            let refused = Endpoints::parse(text).unwrap_err();
            let refused = format!("{refused} {refused:?}");
            assert!(refused.starts_with("etcd: cannot "), "{text:?}: {refused}");
            assert!(!refused.contains("swordfish"), "{refused}");
        }
    }
}

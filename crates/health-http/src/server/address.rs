//! The address to bind, and the address that was bound.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use super::bind_error::BindError;

/// An address to bind: `HOST:PORT`, `[IPV6]:PORT`, or `unix:PATH`.
///
/// # Examples
///
/// ```
/// use health_http::server::Address;
///
/// let tcp: Address = "127.0.0.1:8080".parse()?;
/// let unix: Address = "unix:/run/node/health.sock".parse()?;
/// assert_eq!(tcp.to_string(), "127.0.0.1:8080");
/// assert_eq!(unix.to_string(), "unix:/run/node/health.sock");
/// # Ok::<(), health_http::server::BindError>(())
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address(AddressKind);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum AddressKind {
    Tcp(SocketAddr),
    /// A host name and port, looked up when it is bound.
    Named(String),
    Unix(PathBuf),
}

impl Address {
    /// A Unix socket at a path.
    pub fn unix(path: impl Into<PathBuf>) -> Self {
        Self(AddressKind::Unix(path.into()))
    }

    pub(crate) fn kind(&self) -> &AddressKind {
        &self.0
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self(AddressKind::Tcp(address))
    }
}

impl FromStr for Address {
    type Err = BindError;

    fn from_str(text: &str) -> Result<Self, BindError> {
        let invalid = || BindError::Invalid {
            address: text.to_owned(),
        };
        if let Some(path) = text.strip_prefix("unix:") {
            return if path.is_empty() {
                Err(invalid())
            } else {
                Ok(Self::unix(path))
            };
        }
        if let Ok(address) = text.parse() {
            return Ok(Self(AddressKind::Tcp(address)));
        }
        match text.rsplit_once(':') {
            Some((host, port))
                if !host.is_empty() && !host.contains(':') && port.parse::<u16>().is_ok() =>
            {
                Ok(Self(AddressKind::Named(text.to_owned())))
            }
            _ => Err(invalid()),
        }
    }
}

impl TryFrom<&str> for Address {
    type Error = BindError;

    fn try_from(text: &str) -> Result<Self, BindError> {
        text.parse()
    }
}

impl TryFrom<String> for Address {
    type Error = BindError;

    fn try_from(text: String) -> Result<Self, BindError> {
        text.parse()
    }
}

impl TryFrom<&String> for Address {
    type Error = BindError;

    fn try_from(text: &String) -> Result<Self, BindError> {
        text.parse()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            AddressKind::Tcp(address) => address.fmt(f),
            AddressKind::Named(name) => name.fmt(f),
            AddressKind::Unix(path) => write!(f, "unix:{}", path.display()),
        }
    }
}

/// The distinct addresses of `HOST:PORT`.
///
/// `localhost` is not looked up, because many systems have only its IPv4 address.
pub(crate) fn resolve(name: &str) -> Result<Vec<SocketAddr>, BindError> {
    if let Some((host, port)) = name.rsplit_once(':')
        && host.eq_ignore_ascii_case("localhost")
        && let Ok(port) = port.parse()
    {
        return Ok(vec![
            (Ipv4Addr::LOCALHOST, port).into(),
            (Ipv6Addr::LOCALHOST, port).into(),
        ]);
    }
    let distinct = |addresses: std::vec::IntoIter<SocketAddr>| {
        let mut found = Vec::new();
        for address in addresses {
            if !found.contains(&address) {
                found.push(address);
            }
        }
        found
    };
    match name.to_socket_addrs().map(distinct) {
        Ok(addresses) if !addresses.is_empty() => Ok(addresses),
        Ok(_) => Err(BindError::Unresolved {
            address: name.to_owned(),
            source: std::io::ErrorKind::NotFound.into(),
        }),
        Err(source) => Err(BindError::Unresolved {
            address: name.to_owned(),
            source,
        }),
    }
}

/// The address that a server is bound to, with the real port if port 0 was given.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LocalAddr {
    /// A TCP address.
    Tcp(SocketAddr),
    /// The path of a Unix socket; `None` for an adopted socket without a path.
    Unix(Option<PathBuf>),
}

impl LocalAddr {
    /// The TCP address, if it is one.
    pub fn tcp(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(address) => Some(*address),
            Self::Unix(_) => None,
        }
    }

    /// The path of the Unix socket, if it is one.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Tcp(_) => None,
            Self::Unix(path) => path.as_deref(),
        }
    }
}

impl fmt::Display for LocalAddr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(Some(path)) => write!(f, "unix:{}", path.display()),
            Self::Unix(None) => f.write_str("unix:(unnamed)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_and_displayed() {
        let good = [
            (
                "127.0.0.1:8080",
                AddressKind::Tcp(([127, 0, 0, 1], 8080).into()),
            ),
            ("0.0.0.0:0", AddressKind::Tcp(([0, 0, 0, 0], 0).into())),
            ("[::1]:80", AddressKind::Tcp("[::1]:80".parse().unwrap())),
            (
                "localhost:80",
                AddressKind::Named("localhost:80".to_owned()),
            ),
            ("unix:/run/x", AddressKind::Unix("/run/x".into())),
            ("unix:x", AddressKind::Unix("x".into())),
        ];
        for (text, kind) in good {
            let address: Address = text.parse().unwrap();
            assert_eq!(address.kind(), &kind, "{text}");
            assert_eq!(address.to_string(), text);
        }
        for text in [
            "",
            "8080",
            ":8080",
            "localhost",
            "::1:80:x",
            "a:99999",
            "a:http",
            "unix:",
            "http://a:80",
        ] {
            let error = text.parse::<Address>().unwrap_err();
            assert!(error.to_string().contains("HOST:PORT"), "{text}: {error}");
        }
    }
}

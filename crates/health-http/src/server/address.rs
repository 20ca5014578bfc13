//! The address of a server.

use std::collections::HashSet;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::str::FromStr;

use health_core::integration::login;
use health_core::integration::text::trim;

use super::error::BindError;

/// The address of a server: `HOST:PORT`, `[IPV6]:PORT` or `unix:PATH`.
///
/// Parse one to validate a setting early; white space around it is ignored. A server's `local_addr`
/// returns the address that it has bound.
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
#[non_exhaustive]
pub enum Address {
    /// An IP address and a port.
    Tcp(SocketAddr),
    /// A host name and a port. Binding resolves the name, so `local_addr` never returns this
    /// variant.
    Named(String),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl Address {
    /// Returns the IP address and port, or `None` for a host name or a Unix socket.
    pub fn tcp(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(address) => Some(*address),
            _ => None,
        }
    }
}

/// A value that a server can bind: an [`Address`], a [`SocketAddr`], a string such as
/// `"127.0.0.1:8080"`, or a tuple of a host and a port as for [`ToSocketAddrs`], such as
/// `(Ipv6Addr::LOCALHOST, 8080)` or `("localhost", 8080)`.
///
/// A port alone is not an address, because it does not say which network may connect:
///
/// ```compile_fail,E0277
/// health_http::HealthServer::builder(&health_core::Health::new()).bind(8080);
/// ```
///
/// This trait is sealed: it cannot be implemented outside this crate.
pub trait ToAddress: sealed::Sealed {}

impl ToAddress for Address {}
impl ToAddress for SocketAddr {}
impl ToAddress for String {}
impl ToAddress for str {}
impl ToAddress for (IpAddr, u16) {}
impl ToAddress for (Ipv4Addr, u16) {}
impl ToAddress for (Ipv6Addr, u16) {}
impl ToAddress for (&str, u16) {}
impl ToAddress for (String, u16) {}
impl<T: ToAddress + ?Sized> ToAddress for &T {}

mod sealed {
    use super::{Address, BindError, IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, login, trim};

    pub trait Sealed {
        fn to_address(&self) -> Result<Address, BindError>;
    }

    impl Sealed for Address {
        fn to_address(&self) -> Result<Address, BindError> {
            Ok(self.clone())
        }
    }

    impl Sealed for SocketAddr {
        fn to_address(&self) -> Result<Address, BindError> {
            Ok(Address::Tcp(*self))
        }
    }

    impl Sealed for String {
        fn to_address(&self) -> Result<Address, BindError> {
            self.parse()
        }
    }

    impl Sealed for str {
        fn to_address(&self) -> Result<Address, BindError> {
            self.parse()
        }
    }

    impl Sealed for (IpAddr, u16) {
        fn to_address(&self) -> Result<Address, BindError> {
            Ok(Address::Tcp((*self).into()))
        }
    }

    impl Sealed for (Ipv4Addr, u16) {
        fn to_address(&self) -> Result<Address, BindError> {
            Ok(Address::Tcp((*self).into()))
        }
    }

    impl Sealed for (Ipv6Addr, u16) {
        fn to_address(&self) -> Result<Address, BindError> {
            Ok(Address::Tcp((*self).into()))
        }
    }

    impl Sealed for (&str, u16) {
        fn to_address(&self) -> Result<Address, BindError> {
            let (host, port) = *self;
            let host = trim(host);
            match host.parse::<IpAddr>() {
                Ok(ip) => (ip, port).to_address(),
                Err(_) => Ok(Address::Named(format!("{}:{port}", login::mask(host)))),
            }
        }
    }

    impl Sealed for (String, u16) {
        fn to_address(&self) -> Result<Address, BindError> {
            (self.0.as_str(), self.1).to_address()
        }
    }

    impl<T: Sealed + ?Sized> Sealed for &T {
        fn to_address(&self) -> Result<Address, BindError> {
            (**self).to_address()
        }
    }
}

impl FromStr for Address {
    type Err = BindError;

    fn from_str(text: &str) -> Result<Self, BindError> {
        let text = trim(text);
        match text.strip_prefix("unix:") {
            Some("") => {}
            Some(path) => return Ok(Self::Unix(path.into())),
            None => {
                if let Ok(address) = text.parse() {
                    return Ok(Self::Tcp(address));
                }
                if is_host_and_port(text) {
                    return Ok(Self::Named(text.to_owned()));
                }
            }
        }
        Err(BindError::Invalid {
            address: login::mask(text),
        })
    }
}

fn is_host_and_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else {
        return false;
    };
    let is_allowed = |c: char| c.is_alphanumeric() || matches!(c, '.' | '-' | '_');
    !host.is_empty() && host.chars().all(is_allowed) && port.parse::<u16>().is_ok()
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Named(name) => name.fmt(f),
            Self::Unix(path) => write!(f, "unix:{}", path.display()),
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
    look_up(name).map_err(|source| BindError::Unresolved {
        address: name.to_owned(),
        source,
    })
}

/// Queries the system's resolver. A name without addresses is an error.
fn look_up(name: &str) -> io::Result<Vec<SocketAddr>> {
    let mut addresses: Vec<_> = name.to_socket_addrs()?.collect();
    let mut seen = HashSet::new();
    addresses.retain(|address| seen.insert(*address));
    if addresses.is_empty() {
        return Err(io::ErrorKind::NotFound.into());
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_and_displayed() {
        let good = [
            (
                "127.0.0.1:8080",
                Address::Tcp(([127, 0, 0, 1], 8080).into()),
            ),
            ("0.0.0.0:0", Address::Tcp(([0, 0, 0, 0], 0).into())),
            ("[::1]:80", Address::Tcp("[::1]:80".parse().unwrap())),
            ("localhost:80", Address::Named("localhost:80".to_owned())),
            ("a-1.b_c:80", Address::Named("a-1.b_c:80".to_owned())),
            ("unix:/run/x", Address::Unix("/run/x".into())),
            ("unix:x", Address::Unix("x".into())),
        ];
        for (text, kind) in good {
            let address: Address = text.parse().unwrap();
            assert_eq!(address, kind, "{text}");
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
            "hunter2",
            "redis://a?password=hunter2",
            "password=hunter2 host=db:5432",
        ] {
            let error = text.parse::<Address>().unwrap_err().to_string();
            assert!(error.contains("HOST:PORT"), "{text}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}

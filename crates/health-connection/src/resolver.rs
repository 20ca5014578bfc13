//! Resolves names with the system's resolver, outside the runtime's blocking pool.
//!
//! If the resolver hangs, each run would take one more thread of that pool, and the runtime could
//! not shut down.

use std::collections::HashSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use tokio::sync::Mutex;

use crate::in_flight::InFlight;

/// Resolves the names of one check, one at a time, each on a dedicated thread.
#[derive(Debug, Default)]
pub struct Resolver(Mutex<InFlight<Resolution>>);

#[derive(Debug)]
struct Resolution {
    host: String,
    port: u16,
    addresses: io::Result<Vec<SocketAddr>>,
}

impl Resolver {
    /// The addresses in the system's order of preference, without duplicates. Cancel safe: the next
    /// run waits for a lookup that hangs, and starts no other.
    ///
    /// # Errors
    ///
    /// Fails if the name cannot be resolved.
    pub async fn addresses(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }
        if is_localhost(host) {
            // `/etc/hosts` often has only one of them. IPv4 is last, because callers report the
            // last error, and IPv6 may be disabled.
            return Ok(vec![
                (Ipv6Addr::LOCALHOST, port).into(),
                (Ipv4Addr::LOCALHOST, port).into(),
            ]);
        }

        let mut lookup = self.0.lock().await;
        loop {
            // The result of a lookup that has finished between two runs is out of date.
            if !lookup.is_running() {
                let name = host.to_owned();
                lookup.start_blocking(move || resolve(name, port))?;
            }
            let resolution = lookup.finish().await.map_err(io::Error::other)?;
            // This may be the result for another name, from an earlier run that was cancelled.
            if resolution.host == host && resolution.port == port {
                return resolution.addresses;
            }
        }
    }
}

/// Whether `host` is `localhost` or a name below it. Both are always on loopback (RFC 6761).
fn is_localhost(host: &str) -> bool {
    let name = host.trim_end_matches('.').to_ascii_lowercase();
    name == "localhost" || name.ends_with(".localhost")
}

fn resolve(host: String, port: u16) -> Resolution {
    let found = (host.as_str(), port).to_socket_addrs();
    let mut seen = HashSet::new();
    let addresses = found.map(|found| found.filter(|address| seen.insert(*address)).collect());
    Resolution {
        host,
        port,
        addresses,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn literals_need_no_resolver_and_names_do() {
        let resolver = Resolver::default();
        for (host, expected) in [
            ("127.0.0.1", &["127.0.0.1:80"][..]),
            ("::1", &["[::1]:80"]),
            ("localhost", &["[::1]:80", "127.0.0.1:80"]),
            ("App.LocalHost.", &["[::1]:80", "127.0.0.1:80"]),
            ("no-such-host.invalid", &[]),
        ] {
            let addresses = resolver.addresses(host, 80).await.unwrap_or_default();
            let addresses: Vec<_> = addresses.iter().map(ToString::to_string).collect();
            assert_eq!(addresses, expected, "{host}");
        }
    }

    #[tokio::test]
    async fn only_a_running_lookup_of_the_same_name_is_taken_for_the_result() {
        const NAME: &str = "no-such-host.invalid";
        for (host, is_running, is_taken) in [
            (NAME, true, true),
            (NAME, false, false),
            ("other.example", true, false),
        ] {
            let mut resolver = Resolver::default();
            let (finish, gate) = std::sync::mpsc::channel::<()>();
            let finish = is_running.then_some(finish);
            let lookup = resolver.0.get_mut();
            let earlier = lookup.start_blocking(move || {
                let _ = gate.recv_timeout(Duration::from_secs(u64::from(is_running) * 60));
                Resolution {
                    host: host.to_owned(),
                    port: 80,
                    addresses: Ok(vec![(Ipv4Addr::LOCALHOST, 80).into()]),
                }
            });
            earlier.unwrap();
            while lookup.is_running() != is_running {
                tokio::task::yield_now().await;
            }

            let later = resolver.addresses(NAME, 80);
            let (later, ()) = tokio::join!(biased; later, async { drop(finish) });
            assert_eq!(later.is_ok(), is_taken, "{host} {is_running}");
        }
    }
}

//! Exchanges heartbeats with other members directly: one line of JSON in each direction, over
//! mutual TLS.

mod tls;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::integration::text::trim;
use health_core::integration::util::catch_panic;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsStream;

use crate::membership::member::{Heartbeat, MemberId};
use crate::membership::transport::{Responder, Transport};
pub(crate) use tls::PeerTls;

/// The longest heartbeat, in bytes.
const MAX_HEARTBEAT: u64 = 64 * 1024;
/// The most connections that the listener keeps.
const MAX_CONNECTIONS: usize = 128;
/// The longest life of an accepted connection.
const TIMEOUT: Duration = Duration::from_secs(5);

#[async_trait]
impl Transport for PeerTls {
    async fn exchange(&self, peer: &Heartbeat, me: &Heartbeat) -> io::Result<Heartbeat> {
        let (Some(address), Some(fingerprint)) = (&peer.member.address, &peer.fingerprint) else {
            return Err(io::Error::other("the member does not listen for peers"));
        };

        // The lookup of a host name panics if the system refuses a thread.
        let connected = catch_panic(|| TcpStream::connect(address)).await;
        let stream = connected.map_err(io::Error::other)??;
        stream.set_nodelay(true)?;
        let mut stream = self.connect(stream, fingerprint).await?;
        send(&mut stream, me).await?;
        receive(&mut stream, &peer.member.member_id()).await
    }
}

/// Responds to the other members, until the future is dropped.
pub(crate) async fn serve(listener: TcpListener, tls: PeerTls, member: Arc<dyn Responder>) {
    let mut tasks = JoinSet::new();
    let mut connections = VecDeque::<(IpAddr, AbortHandle)>::new();
    loop {
        let (stream, client) = crate::listener::accept(&listener).await;
        while tasks.try_join_next().is_some() {}
        connections.retain(|(_, task)| !task.is_finished());
        if connections.len() >= MAX_CONNECTIONS {
            evict(&mut connections);
        }
        let respond = respond(stream, tls.clone(), Arc::clone(&member));
        connections.push_back((client.ip(), tasks.spawn(timeout(TIMEOUT, respond))));
    }
}

/// Closes the oldest connection of the address that has the most, so that a flood displaces only
/// itself.
fn evict(connections: &mut VecDeque<(IpAddr, AbortHandle)>) {
    let mut counts = BTreeMap::<IpAddr, usize>::new();
    for (address, _) in &*connections {
        *counts.entry(*address).or_default() += 1;
    }
    let most = counts.values().max();
    let oldest = connections
        .iter()
        .position(|(address, _)| counts.get(address) == most);
    if let Some((_, task)) = oldest.and_then(|oldest| connections.remove(oldest)) {
        task.abort();
    }
}

async fn respond(stream: TcpStream, tls: PeerTls, member: Arc<dyn Responder>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (mut stream, id) = tls
        .accept(stream, |fingerprint| member.owner(fingerprint))
        .await?;
    let peer = receive(&mut stream, &id).await?;
    send(&mut stream, &member.respond(peer)).await
}

async fn send(stream: &mut TlsStream<TcpStream>, heartbeat: &Heartbeat) -> io::Result<()> {
    let line = serde_json::to_string(heartbeat)? + "\n";
    stream.write_all(line.as_bytes()).await?;
    stream.flush().await
}

/// Reads the heartbeat of `sender`. A member describes only itself.
async fn receive(stream: &mut TlsStream<TcpStream>, sender: &MemberId) -> io::Result<Heartbeat> {
    let mut line = String::new();
    BufReader::new(stream.take(MAX_HEARTBEAT))
        .read_line(&mut line)
        .await?;
    let heartbeat: Heartbeat = serde_json::from_str(&line)?;
    if heartbeat.member.member_id() != *sender {
        return Err(io::Error::other("the heartbeat belongs to another member"));
    }
    Ok(heartbeat)
}

/// The address at which other members can reach a listener that is bound to `bound`.
pub(crate) fn default_address(bound: SocketAddr) -> SocketAddr {
    let pod = std::env::var("POD_IP")
        .ok()
        .and_then(|ip| trim(&ip).parse().ok());
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default().into_iter();
    let usable =
        interfaces.filter(|interface| !interface.is_loopback() && !interface.is_link_local());
    let ip = choose_ip(bound.ip(), pod, usable.map(|interface| interface.ip()));
    SocketAddr::new(ip, bound.port())
}

fn choose_ip(
    bound: IpAddr,
    pod: Option<IpAddr>,
    interfaces: impl Iterator<Item = IpAddr>,
) -> IpAddr {
    if !bound.is_unspecified() {
        return bound;
    }
    let interface = interfaces
        .filter(|ip| ip.is_ipv4() || bound.is_ipv6())
        .min_by_key(IpAddr::is_ipv6);
    pod.or(interface).unwrap_or(Ipv4Addr::LOCALHOST.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::member::Member;

    /// A member that trusts one other.
    struct Trusting {
        me: Heartbeat,
        peer: Heartbeat,
    }

    impl Responder for Trusting {
        fn owner(&self, fingerprint: &str) -> Option<MemberId> {
            (self.peer.fingerprint.as_deref() == Some(fingerprint))
                .then(|| self.peer.member.member_id())
        }

        fn respond(&self, _: Heartbeat) -> Heartbeat {
            self.me.clone()
        }
    }

    #[tokio::test]
    async fn only_members_get_a_response_even_while_strangers_fill_the_listener() {
        let _files = health_testkit::open_files::reserve(3 * MAX_CONNECTIONS);
        let listener = crate::listener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let [(a_tls, a), (b_tls, b), (stranger_tls, stranger)] =
            ["a", "b", "stranger"].map(|name| {
                let tls = PeerTls::generate().unwrap();
                let member = Member {
                    address: Some(address.to_string()),
                    ..Member::missing(name.to_owned())
                };
                let fingerprint = Some(tls.fingerprint.clone());
                (
                    tls,
                    Heartbeat {
                        fingerprint,
                        member,
                        ..Heartbeat::default()
                    },
                )
            });
        let mut server = JoinSet::new();
        server.spawn(serve(
            listener,
            a_tls,
            Arc::new(Trusting {
                me: a.clone(),
                peer: b.clone(),
            }),
        ));
        let mut idle = Vec::new();
        for _ in 0..2 * MAX_CONNECTIONS {
            idle.push(TcpStream::connect(address).await.unwrap());
        }

        assert_eq!(b_tls.exchange(&a, &b).await.unwrap(), a);
        assert_eq!(idle[0].try_read(&mut [0]).unwrap(), 0, "evicted");
        assert!(
            stranger_tls.exchange(&a, &b).await.is_err(),
            "an unknown client"
        );
        assert!(
            b_tls.exchange(&a, &stranger).await.is_err(),
            "a member that describes another"
        );
        let dead = Heartbeat {
            fingerprint: stranger.fingerprint,
            ..a
        };
        assert!(
            b_tls.exchange(&dead, &b).await.is_err(),
            "another server at the address"
        );
    }

    #[test]
    fn the_default_address_is_that_of_the_pod() {
        for (bound, pod, interfaces, expected) in [
            ("127.0.0.2", "10.0.0.9", "10.0.0.1", "127.0.0.2"),
            ("::", "10.0.0.9", "10.0.0.1", "10.0.0.9"),
            ("::", "", "fd00::1 10.0.0.2 10.0.0.1", "10.0.0.2"),
            ("::", "", "fd00::1", "fd00::1"),
            ("0.0.0.0", "", "fd00::1", "127.0.0.1"),
        ] {
            let interfaces = interfaces.split(' ').map(|ip| ip.parse().unwrap());
            assert_eq!(
                choose_ip(bound.parse().unwrap(), pod.parse().ok(), interfaces).to_string(),
                expected
            );
        }
    }
}

//! Queries an NTP server by SNTP (RFC 4330, RFC 5905).
//!
//! The packet is written and read here because the crates that do it, `rsntp` 4.1 and `sntpc` 0.11,
//! accept the first datagram that arrives. So any host could answer instead of the server.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant, SystemTime};

use health_connection::Resolver;
use thiserror::Error;
use tokio::net::UdpSocket;
use tokio::time::timeout_at;

use crate::clock;
use crate::endpoint::Endpoint;

const LENGTH: usize = 48;
/// Version 4, from a client.
const CLIENT: u8 = 0b00_100_011;
const SERVER_MODE: u8 = 4;
/// The leap indicator of a clock that is not synchronized.
const ALARM: u8 = 3;
/// From this stratum, a clock is not synchronized.
const UNSYNCHRONIZED: u8 = 16;
/// Seconds from 1900, where NTP starts, to 1970.
const NTP_TO_UNIX: u64 = 2_208_988_800;
/// `MAXDIST` of RFC 5905: a server with a larger error is not used.
const MAX_DISTANCE_MS: f64 = 1000.0;
/// A server with a coarse clock may claim to have taken longer than the client waited.
const CLOCK_RESOLUTION_MS: f64 = 20.0;
/// How many addresses of a name are tried.
const MAX_ADDRESSES: usize = 2;

/// A measurement of a server's clock.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct ClockSample {
    /// The server's clock minus this machine's.
    pub(super) offset_ms: f64,
    /// The maximum error of the offset: half of the round trip, and the error that the server
    /// reports.
    pub(super) uncertainty_ms: f64,
}

#[derive(Debug, Error)]
pub(super) enum SntpError {
    #[error("its name cannot be resolved")]
    Name(#[source] io::Error),
    #[error("not reachable")]
    Unreachable(#[source] io::Error),
    #[error("no response in time")]
    Timeout,
    #[error("its response does not match the request")]
    UnrelatedPacket,
    #[error("it asks for fewer requests (kiss code RATE)")]
    TooManyRequests,
    #[error("it denies access (kiss code DENY or RSTR)")]
    Denied,
    #[error("not queried, because it denied or limited earlier requests")]
    Paused,
    #[error("its own clock is not synchronized")]
    Unsynchronized,
    #[error("it may be off by a second or more")]
    Inaccurate,
    #[error("its timestamps contradict each other")]
    Contradictory,
}

pub(super) async fn query(
    server: &Endpoint,
    resolver: &Resolver,
    deadline: Instant,
) -> Result<ClockSample, SntpError> {
    let addresses = timeout_at(
        deadline.into(),
        resolver.addresses(server.host(), server.port()),
    )
    .await
    .map_err(|_| SntpError::Name(io::ErrorKind::TimedOut.into()))?
    .map_err(SntpError::Name)?;

    let mut result = Err(SntpError::Name(io::ErrorKind::NotFound.into()));
    for (address, left) in addresses.iter().zip((1..=MAX_ADDRESSES).rev()) {
        // An address that does not answer leaves time for the next.
        let shares = u32::try_from(left.min(addresses.len())).unwrap_or(1);
        let now = clock::now();
        let share = deadline.saturating_duration_since(now) / shares;
        result = query_address(*address, now + share).await;
        if !matches!(
            result,
            Err(SntpError::Unreachable(_) | SntpError::Timeout | SntpError::UnrelatedPacket)
        ) {
            break;
        }
    }
    result
}

async fn query_address(address: SocketAddr, deadline: Instant) -> Result<ClockSample, SntpError> {
    let socket = connect(address).await.map_err(SntpError::Unreachable)?;
    // Sent instead of the client's time, which another host could guess.
    let cookie = getrandom::u64().map_err(|error| SntpError::Unreachable(error.into()))?;

    let wall = clock::wall();
    let begin = clock::now();
    let result = socket.send(&request(cookie)).await;
    result.map_err(SntpError::Unreachable)?;
    let sent = Timestamp::from_system_time(wall);

    let mut timeout = SntpError::Timeout;
    loop {
        let mut datagram = [0; LENGTH];
        let Ok(received) = timeout_at(deadline.into(), socket.recv(&mut datagram)).await else {
            return Err(timeout);
        };
        let length = received.map_err(SntpError::Unreachable)?;

        // Measured by the monotonic clock, because the wall clock may be set during the query.
        let now = wall + clock::now().saturating_duration_since(begin);
        let answer = if length == LENGTH {
            read(&datagram, cookie, sent, Timestamp::from_system_time(now))
        } else {
            Err(SntpError::UnrelatedPacket)
        };
        match answer {
            // The real answer may still arrive.
            Err(SntpError::UnrelatedPacket) => timeout = SntpError::UnrelatedPacket,
            answer => return answer,
        }
    }
}

/// A socket on which the kernel accepts datagrams from `address` only.
async fn connect(address: SocketAddr) -> io::Result<UdpSocket> {
    let any = match address {
        SocketAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        SocketAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = UdpSocket::bind(any).await?;
    socket.connect(address).await?;
    Ok(socket)
}

/// Seconds since 1900 in 32.32 fixed point. The value wraps in 2036, so timestamps are compared by
/// their difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Timestamp(u64);

impl Timestamp {
    fn from_system_time(time: SystemTime) -> Self {
        let unix = time
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or(Duration::ZERO);
        let fraction = (u64::from(unix.subsec_nanos()) << 32) / 1_000_000_000;
        Self((unix.as_secs().wrapping_add(NTP_TO_UNIX) << 32) | fraction)
    }

    #[expect(
        clippy::cast_precision_loss,
        reason = "microseconds remain for differences of many years"
    )]
    fn ms_since(self, earlier: Self) -> f64 {
        let difference = self.0.wrapping_sub(earlier.0).cast_signed();
        difference as f64 * 1000.0 / 4_294_967_296.0
    }
}

fn request(cookie: u64) -> [u8; LENGTH] {
    let mut packet = [0; LENGTH];
    packet[0] = CLIENT;
    packet[40..].copy_from_slice(&cookie.to_be_bytes());
    packet
}

/// Reads a big-endian integer of up to 8 bytes.
fn read_uint(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |value, byte| value << 8 | u64::from(*byte))
}

/// Reads NTP's short format, which is seconds in 16.16 fixed point, as milliseconds.
fn read_short_ms(bytes: &[u8]) -> f64 {
    Timestamp(read_uint(bytes) << 16).ms_since(Timestamp(0))
}

/// Reads the answer to the request that was `sent` with `cookie`.
fn read(
    packet: &[u8; LENGTH],
    cookie: u64,
    sent: Timestamp,
    received: Timestamp,
) -> Result<ClockSample, SntpError> {
    let leap = packet[0] >> 6;
    let version = packet[0] >> 3 & 0b111;
    let mode = packet[0] & 0b111;
    // Checked first, so that another host cannot forge a kiss code.
    if read_uint(&packet[24..32]) != cookie || mode != SERVER_MODE || !(3..=4).contains(&version) {
        return Err(SntpError::UnrelatedPacket);
    }

    let stratum = packet[1];
    if stratum == 0 {
        return Err(match &packet[12..16] {
            b"RATE" => SntpError::TooManyRequests,
            b"DENY" | b"RSTR" => SntpError::Denied,
            _ => SntpError::Unsynchronized,
        });
    }

    let receive = Timestamp(read_uint(&packet[32..40]));
    let transmit = Timestamp(read_uint(&packet[40..48]));
    if leap == ALARM || stratum >= UNSYNCHRONIZED || receive.0 == 0 || transmit.0 == 0 {
        return Err(SntpError::Unsynchronized);
    }

    let root_delay_ms = read_short_ms(&packet[4..8]);
    let root_dispersion_ms = read_short_ms(&packet[8..12]);
    let distance_ms = root_delay_ms / 2.0 + root_dispersion_ms;
    if distance_ms >= MAX_DISTANCE_MS {
        return Err(SntpError::Inaccurate);
    }

    let taken_ms = transmit.ms_since(receive);
    let round_trip_ms = received.ms_since(sent) - taken_ms;
    if taken_ms < 0.0 || round_trip_ms < -CLOCK_RESOLUTION_MS {
        return Err(SntpError::Contradictory);
    }

    Ok(ClockSample {
        offset_ms: f64::midpoint(receive.ms_since(sent), transmit.ms_since(received)),
        uncertainty_ms: round_trip_ms.max(0.0) / 2.0 + distance_ms,
    })
}

#[cfg(test)]
mod tests {
    use health_testkit::skip;

    use super::*;

    const COOKIE: u64 = 0x0123_4567_89ab_cdef;
    const SECOND: u64 = 1 << 32;
    const MS: u64 = SECOND / 1000;
    /// A moment of 2026.
    const NOW: u64 = 3_991_000_000 << 32;

    /// The answer of a server whose clock is `ahead`. It receives the request after 10 ms, and
    /// answers 2 ms later.
    fn answer(sent: u64, ahead: i64) -> [u8; LENGTH] {
        let receive = sent.wrapping_add(10 * MS).wrapping_add_signed(ahead);
        let mut packet = [0; LENGTH];
        packet[..4].copy_from_slice(&[0b00_100_100, 2, 6, 0xec]);
        packet[4..8].copy_from_slice(&655_u32.to_be_bytes());
        packet[8..12].copy_from_slice(&655_u32.to_be_bytes());
        packet[24..32].copy_from_slice(&COOKIE.to_be_bytes());
        packet[32..40].copy_from_slice(&receive.to_be_bytes());
        packet[40..48].copy_from_slice(&receive.wrapping_add(2 * MS).to_be_bytes());
        packet
    }

    fn read_at(packet: &[u8; LENGTH], sent: u64) -> Result<ClockSample, SntpError> {
        let received = Timestamp(sent.wrapping_add(22 * MS));
        read(packet, COOKIE, Timestamp(sent), received)
    }

    #[test]
    fn offsets_are_read_also_when_the_timestamps_overflow() {
        let before_2036 = u64::MAX - 5 * MS;
        for sent in [NOW, before_2036, 0] {
            for ahead_ms in [0_i32, 100, -100, 7_200_000, -7_200_000] {
                let ahead = i64::from(ahead_ms) * SECOND.cast_signed() / 1000;
                let answer = read_at(&answer(sent, ahead), sent).unwrap();
                let error = answer.offset_ms - f64::from(ahead_ms);
                assert!(error.abs() < 0.01, "{ahead_ms} at {sent:x}: {answer:?}");
                // Half of the round trip, half of the root delay, and the root dispersion.
                let error = answer.uncertainty_ms - (10.0 + 5.0 + 10.0);
                assert!(error.abs() < 0.1, "{answer:?}");
            }
        }
    }

    #[test]
    fn unusable_answers_are_refused() {
        let bytes = |at: usize, with: &[u8]| {
            let mut packet = answer(NOW, 0);
            packet[at..at + with.len()].copy_from_slice(with);
            packet
        };
        let kiss = |code: &[u8; 4]| {
            let mut packet = bytes(12, code);
            packet[1] = 0;
            packet
        };
        let mut forged_kiss = kiss(b"DENY");
        forged_kiss[24] ^= 1;

        for (what, packet, refused) in [
            ("wrong origin", bytes(24, &[0; 8]), "UnrelatedPacket"),
            ("a forged kiss code", forged_kiss, "UnrelatedPacket"),
            ("a request", bytes(0, &[CLIENT]), "UnrelatedPacket"),
            ("a broadcast", bytes(0, &[0b00_100_101]), "UnrelatedPacket"),
            ("version 7", bytes(0, &[0b00_111_100]), "UnrelatedPacket"),
            ("rate", kiss(b"RATE"), "TooManyRequests"),
            ("deny", kiss(b"DENY"), "Denied"),
            ("restrict", kiss(b"RSTR"), "Denied"),
            ("starting", kiss(b"INIT"), "Unsynchronized"),
            ("alarm", bytes(0, &[0b11_100_100]), "Unsynchronized"),
            ("stratum 16", bytes(1, &[16]), "Unsynchronized"),
            ("no receive time", bytes(32, &[0; 8]), "Unsynchronized"),
            ("no transmit time", bytes(40, &[0; 8]), "Unsynchronized"),
            ("dispersion", bytes(8, &[0, 1, 0, 0]), "Inaccurate"),
            ("delay", bytes(4, &[0, 2, 0, 0]), "Inaccurate"),
            ("all of both", bytes(4, &[0xff; 8]), "Inaccurate"),
            (
                "sent before received",
                bytes(40, &NOW.to_be_bytes()),
                "Contradictory",
            ),
            (
                "an hour of processing",
                bytes(40, &(NOW + 3600 * SECOND).to_be_bytes()),
                "Contradictory",
            ),
        ] {
            let result = read_at(&packet, NOW).unwrap_err();
            assert_eq!(format!("{result:?}"), refused, "{what}");
        }
    }

    /// `localhost` is `::1`, and then `127.0.0.1`. Neither responds.
    #[tokio::test(start_paused = true)]
    async fn a_silent_address_leaves_time_for_the_next() {
        if !skip::has_ipv6() {
            return;
        }

        let bind_both = |_| {
            let first = std::net::UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).ok()?;
            let port = first.local_addr().unwrap().port();
            let second = std::net::UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
            Some((first, second, port))
        };
        let (_first, second, port) = (0..10).find_map(bind_both).unwrap();

        let server = Endpoint::new("localhost", port).unwrap();
        let resolver = Resolver::default();
        let deadline = clock::now() + Duration::from_secs(4);
        let result =
            tokio::time::timeout(Duration::from_secs(3), query(&server, &resolver, deadline));
        assert!(result.await.is_err());

        second
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        assert_eq!(second.recv(&mut [0; LENGTH]).unwrap(), LENGTH);
    }
}

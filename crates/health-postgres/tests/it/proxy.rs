//! A TCP proxy that stands for an address that moves, and for a faulty network.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

use health_testkit::raw;

#[derive(Default)]
pub(crate) struct Proxy {
    upstream: AtomicU16,
    accepted: AtomicUsize,
    /// Connections with a lower number lose all data.
    blackholed: AtomicUsize,
    is_slow: AtomicBool,
}

impl Proxy {
    /// Returns the proxy and its port. It delays each new connection by `delay`.
    pub(crate) fn start(upstream: u16, delay: Duration) -> (Arc<Self>, u16) {
        let proxy = Arc::new(Self::default());
        proxy.move_to(upstream);
        let handle = Arc::clone(&proxy);
        let port = raw::serve(move |client| {
            let number = proxy.accepted.fetch_add(1, SeqCst);
            thread::sleep(delay);
            let server =
                TcpStream::connect((Ipv4Addr::LOCALHOST, proxy.upstream.load(SeqCst))).unwrap();
            thread::scope(|scope| {
                scope.spawn(|| proxy.forward(number, &client, &server));
                proxy.forward(number, &server, &client);
            });
        });
        (handle, port)
    }

    /// Existing connections stay on their server.
    pub(crate) fn move_to(&self, upstream: u16) {
        self.upstream.store(upstream, SeqCst);
    }

    pub(crate) fn accepted(&self) -> usize {
        self.accepted.load(SeqCst)
    }

    pub(crate) fn blackhole_existing(&self) {
        self.blackholed.store(self.accepted(), SeqCst);
    }

    /// A slow link carries 40 KiB/s.
    pub(crate) fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, SeqCst);
    }

    fn forward(&self, number: usize, mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = [0; 4_096];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if self.is_slow.load(SeqCst) {
                thread::sleep(Duration::from_millis(100));
            }
            if number >= self.blackholed.load(SeqCst) {
                let _ = to.write_all(&buffer[..length]);
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}

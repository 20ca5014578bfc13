//! A TCP proxy that stands for an address that moves, and for a faulty network.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::raw;

#[derive(Default)]
pub struct Proxy {
    upstream: AtomicU16,
    accepted: AtomicUsize,
    /// Connections with a lower number lose all data.
    blackholed: AtomicUsize,
    is_slow: AtomicBool,
    response_delay: Mutex<Duration>,
    /// The client's side of each open connection, by its number.
    clients: Mutex<BTreeMap<usize, TcpStream>>,
}

impl Proxy {
    /// Returns the proxy and its port. It delays each new connection by `delay`.
    pub fn start(upstream: u16, delay: Duration) -> (Arc<Self>, u16) {
        let proxy = Arc::new(Self::default());
        proxy.move_to(upstream);
        let handle = Arc::clone(&proxy);
        let port = raw::serve(move |client| {
            let number = proxy.accepted.fetch_add(1, SeqCst);
            thread::sleep(delay);
            let server =
                TcpStream::connect((Ipv4Addr::LOCALHOST, proxy.upstream.load(SeqCst))).unwrap();
            // Otherwise Nagle's algorithm delays a message that arrived in two parts.
            client.set_nodelay(true).unwrap();
            server.set_nodelay(true).unwrap();
            let handle = client.try_clone().unwrap();
            proxy.clients.lock().unwrap().insert(number, handle);
            thread::scope(|scope| {
                scope.spawn(|| proxy.forward(number, &client, &server, || Duration::ZERO));
                proxy.forward(number, &server, &client, || {
                    *proxy.response_delay.lock().unwrap()
                });
            });
            proxy.clients.lock().unwrap().remove(&number);
        });
        (handle, port)
    }

    /// Existing connections stay on their server.
    pub fn move_to(&self, upstream: u16) {
        self.upstream.store(upstream, SeqCst);
    }

    pub fn accepted(&self) -> usize {
        self.accepted.load(SeqCst)
    }

    pub fn blackhole_existing(&self) {
        self.blackholed.store(self.accepted(), SeqCst);
    }

    /// Closes the connections that lose their data, as TCP does when it gives up.
    pub fn close_blackholed(&self) {
        let clients = self.clients.lock().unwrap();
        for (_, client) in clients.range(..self.blackholed.load(SeqCst)) {
            let _ = client.shutdown(Shutdown::Both);
        }
    }

    /// A slow link carries 40 KiB/s.
    pub fn set_slow(&self, is_slow: bool) {
        self.is_slow.store(is_slow, SeqCst);
    }

    /// Makes each response of the server arrive this much later.
    pub fn delay_responses(&self, delay: Duration) {
        *self.response_delay.lock().unwrap() = delay;
    }

    fn forward(
        &self,
        number: usize,
        mut from: &TcpStream,
        mut to: &TcpStream,
        delay: impl Fn() -> Duration,
    ) {
        let mut buffer = vec![0; 65_536];
        while let Ok(1..) = from.peek(&mut [0]) {
            // The parts of a message that arrive meanwhile are not delayed again.
            thread::sleep(delay());
            let is_slow = self.is_slow.load(SeqCst);
            let limit = if is_slow { 4_096 } else { buffer.len() };
            let Ok(length) = from.read(&mut buffer[..limit]) else {
                break;
            };
            if is_slow {
                thread::sleep(Duration::from_millis(100));
            }
            if number >= self.blackholed.load(SeqCst) {
                let _ = to.write_all(&buffer[..length]);
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    }
}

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
                scope.spawn(|| proxy.forward(number, &client, &server));
                proxy.forward(number, &server, &client);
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

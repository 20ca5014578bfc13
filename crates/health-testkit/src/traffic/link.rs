//! The network between a service and its server.
//!
//! Unlike [`Proxy`](crate::proxy::Proxy), a link refuses connections while its server is down,
//! delays all replies by the same time, and needs no threads.

use std::io;
use std::mem;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_core::integration::util::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::server::free_port;

/// How late the replies of the server arrive.
#[derive(Clone, Copy)]
pub(super) struct Delay {
    pub(super) each: Duration,
    /// Added to the first reply on a connection.
    pub(super) first: Duration,
}

pub(super) struct Link {
    pub(super) port: u16,
    delay: Delay,
    listener: JoinSet<()>,
    /// The group that new connections join.
    current: Arc<Mutex<Group>>,
    silenced: Option<Group>,
}

/// Connections that fall silent together. Dropping the group closes them.
struct Group {
    silence: watch::Sender<()>,
    /// Has seen no change, so that its clones see a silence that has already begun.
    receiver: watch::Receiver<()>,
}

impl Group {
    fn new() -> Self {
        let (silence, receiver) = watch::channel(());
        Self { silence, receiver }
    }
}

impl Link {
    /// Starts a link to the `upstream` port, whose replies arrive after `delay`.
    pub(super) async fn start(upstream: u16, delay: Delay) -> Self {
        let mut link = Self {
            port: free_port(),
            delay,
            listener: JoinSet::new(),
            current: Arc::new(Mutex::new(Group::new())),
            silenced: None,
        };
        link.restore(upstream).await;
        link
    }

    /// Refuses new connections.
    pub(super) async fn refuse(&mut self) {
        self.listener.shutdown().await;
    }

    /// Makes open and new connections lose their data.
    pub(super) fn silence_all(&self) {
        lock(&self.current).silence.send_replace(());
    }

    /// Makes the open connections lose their data.
    pub(super) fn silence_open(&mut self) {
        self.silence_all();
        self.silenced = Some(mem::replace(&mut lock(&self.current), Group::new()));
    }

    /// Leads new connections to `upstream` again, and closes the silent ones, as TCP does when it
    /// gives up.
    pub(super) async fn restore(&mut self, upstream: u16) {
        if lock(&self.current).receiver.has_changed().unwrap() {
            *lock(&self.current) = Group::new();
        }
        self.silenced = None;

        if self.listener.is_empty() {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port)).await;
            let current = Arc::clone(&self.current);
            let accept = accept(listener.unwrap(), current, upstream, self.delay);
            self.listener.spawn(accept);
        }
    }
}

async fn accept(listener: TcpListener, current: Arc<Mutex<Group>>, upstream: u16, delay: Delay) {
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut silence = lock(&current).receiver.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                _ = silence.changed() => {}
                _ = forward(&mut client, upstream, delay) => return,
            }
            // The client's side stays open until the group is dropped.
            while silence.changed().await.is_ok() {}
        });
    }
}

async fn forward(client: &mut TcpStream, upstream: u16, delay: Delay) -> io::Result<()> {
    let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, upstream)).await?;
    // Otherwise Nagle's algorithm delays a message that arrived in two parts.
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let (mut from_client, to_client) = client.split();
    let (from_server, mut to_server) = server.split();
    tokio::select! {
        result = tokio::io::copy(&mut from_client, &mut to_server) => result.map(drop),
        result = copy_late(from_server, to_client, delay) => result,
    }
}

async fn copy_late(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Delay) -> io::Result<()> {
    sleep(delay.first).await;
    let (sender, mut in_transit) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 16_384];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            let _ = sender.send((Instant::now() + delay.each, buffer[..length].to_vec()));
        }
        Ok(())
    };
    let write = async {
        while let Some((arrival, bytes)) = in_transit.recv().await {
            sleep_until(arrival).await;
            to.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::try_join!(read, write).map(drop)
}

//! A TCP proxy that counts the payload in both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    bytes: Arc<AtomicUsize>,
}

impl Proxy {
    /// Forwards connections to `server` until `runtime` is dropped.
    pub(crate) fn start(runtime: &Runtime, server: SocketAddr) -> io::Result<Self> {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let proxy = Self {
            address: listener.local_addr()?,
            bytes: Arc::default(),
        };
        let (handle, bytes) = (runtime.handle().clone(), Arc::clone(&proxy.bytes));
        runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                handle.spawn(forward(client, server, Arc::clone(&bytes)));
            }
        });
        Ok(proxy)
    }

    /// The bytes since the last call.
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    pub(crate) fn take_bytes(&self) -> f64 {
        self.bytes.swap(0, Ordering::Relaxed) as f64
    }
}

async fn forward(
    mut client: TcpStream,
    server: SocketAddr,
    bytes: Arc<AtomicUsize>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::try_join!(
        copy(from_client, to_server, &bytes),
        copy(from_server, to_client, &bytes)
    )?;
    Ok(())
}

async fn copy(from: ReadHalf<'_>, mut to: WriteHalf<'_>, bytes: &AtomicUsize) -> io::Result<()> {
    to.as_ref().set_nodelay(true)?;
    let mut from = BufReader::with_capacity(64 * 1024, from);
    while let length @ 1.. = from.fill_buf().await?.len() {
        to.write_all(from.buffer()).await?;
        from.consume(length);
        bytes.fetch_add(length, Ordering::Relaxed);
    }
    to.shutdown().await
}

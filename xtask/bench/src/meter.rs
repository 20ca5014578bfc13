//! Counts the TCP payload that passes through proxies, in both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;

pub(crate) struct Meter {
    runtime: Runtime,
    bytes: Arc<AtomicUsize>,
}

impl Meter {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self {
            runtime: Runtime::new()?,
            bytes: Arc::default(),
        })
    }

    /// Returns an address that forwards to `server` until the meter is dropped.
    pub(crate) fn proxy(&self, server: SocketAddr) -> io::Result<SocketAddr> {
        let listener = self.runtime.block_on(TcpListener::bind("127.0.0.1:0"))?;
        let address = listener.local_addr()?;
        let (handle, bytes) = (self.runtime.handle().clone(), Arc::clone(&self.bytes));
        self.runtime.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                handle.spawn(forward(client, server, Arc::clone(&bytes)));
            }
        });
        Ok(address)
    }

    /// Measures for `duration`, and returns the bytes per second of all proxies together.
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    pub(crate) fn rate(&self, duration: Duration) -> f64 {
        self.bytes.store(0, Ordering::Relaxed);
        sleep(duration);
        self.bytes.load(Ordering::Relaxed) as f64 / duration.as_secs_f64()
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

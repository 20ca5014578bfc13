//! A TCP proxy that limits the bandwidth from the server to its client.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// The link makes up for a timer that is this late.
const BURST: Duration = Duration::from_millis(20);

/// Forwards one connection at a time. `bandwidth` is in bytes per second.
pub(crate) async fn serve(
    address: SocketAddr,
    server: SocketAddr,
    bandwidth: watch::Receiver<f64>,
) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut server = TcpStream::connect(server).await?;
        client.set_nodelay(true)?;
        server.set_nodelay(true)?;
        let (mut from_client, to_client) = client.split();
        let (from_server, mut to_server) = server.split();
        tokio::select! {
            _ = copy(&mut from_client, &mut to_server) => {}
            _ = copy_slowly(from_server, to_client, &bandwidth) => {}
        }
    }
}

async fn copy_slowly(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    bandwidth: &watch::Receiver<f64>,
) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(16 * 1024);
    let mut due = Instant::now();
    while from.read_buf(&mut buffer).await? > 0 {
        let transfer = Duration::from_secs_f64(buffer.len() as f64 / *bandwidth.borrow());
        due = due.max(Instant::now() - BURST) + transfer;
        sleep_until(due).await;
        to.write_all(&buffer).await?;
        buffer.clear();
    }
    Ok(())
}

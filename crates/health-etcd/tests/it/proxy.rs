//! A proxy that can close a connection between a request and its response.

#![allow(clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;

/// Forwards bytes in both directions until it is dropped.
pub(super) struct Proxy {
    pub(super) port: u16,
    cut: Arc<AtomicBool>,
    task: AbortHandle,
}

impl Proxy {
    pub(super) async fn start(port: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = listener.local_addr().unwrap().port();
        let cut = Arc::new(AtomicBool::new(false));
        let cutting = cut.clone();
        let task = tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                tokio::spawn(forward(client, port, cutting.clone()));
            }
        });
        Self {
            port: own,
            cut,
            task: task.abort_handle(),
        }
    }

    /// Closes the connection that gets the next response, and drops the response.
    pub(super) fn cut(&self) {
        self.cut.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_cut(&self) -> bool {
        !self.cut.load(Ordering::Relaxed)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn forward(mut client: TcpStream, port: u16, cut: Arc<AtomicBool>) {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let (mut request, mut response) = ([0; 4096], [0; 4096]);
    loop {
        tokio::select! {
            Ok(read @ 1..) = client.read(&mut request) => {
                server.write_all(&request[..read]).await.unwrap();
            }
            Ok(read @ 1..) = server.read(&mut response) => {
                // A response has data. Control frames of HTTP/2 are shorter.
                if read > 60 && cut.swap(false, Ordering::Relaxed) {
                    return;
                }
                client.write_all(&response[..read]).await.unwrap();
            }
            else => return,
        }
    }
}

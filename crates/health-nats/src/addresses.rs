//! Connects to a host name although some of its addresses are silent. By itself, the client would
//! wait 5 s for each.

use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use async_nats::{ConnectOptions, ServerAddr};
use futures_util::future::{Either, select};
use health_connection::{Login, ServerError, connect_to_any};
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::client::{Connection, is_connected};

/// The head start of the service's own timeout over the shorter ones.
const HEAD_START: Duration = Duration::from_millis(250);
/// The time for each address. The longer ones leave room for a slow login.
const SHORT_TIMEOUTS: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(2),
];

/// Connects to the first of `addresses` that accepts the login, and verifies a certificate against
/// the host of `server`. The options must either require TLS or make it optional.
pub(crate) async fn connect_by_address<C, F>(
    server: &ServerAddr,
    addresses: &[SocketAddr],
    options: ConnectOptions,
    connect: impl Fn(ServerAddr, ConnectOptions) -> F,
) -> Result<C, ServerError>
where
    F: Future<Output = Result<C, ServerError>>,
{
    let options = options.tls_server_name(server.host());
    connect_to_any(addresses, |address| {
        // A URL cannot hold the zone of an IPv6 address.
        let url = format!("{}://{address}", server.scheme()).parse();
        connect(url.unwrap_or_else(|_| server.clone()), options.clone())
    })
    .await
}

/// Connects with the service's options, and leaves the addresses to the client. Setting
/// `tls_server_name` would replace the service's, or turn TLS on, and the options are private.
#[derive(Default)]
pub(crate) struct NameConnector {
    /// The attempt with the service's own timeout. A silent address and a slow login can take
    /// longer than a run, so the attempt continues if its caller is dropped.
    first_attempt: Mutex<Login<Connection>>,
}

impl NameConnector {
    /// Connects to `server`. While the first attempt takes long, further ones give each address
    /// less time. Cancel safe: the next call awaits the first attempt.
    pub(crate) async fn connect<F>(
        &self,
        server: &ServerAddr,
        addresses: &[SocketAddr],
        options: ConnectOptions,
        connect: impl Fn(ServerAddr, ConnectOptions) -> F,
    ) -> Result<Connection, ServerError>
    where
        F: Future<Output = Result<Connection, ServerError>> + Send + 'static,
    {
        let login = connect(server.clone(), options.clone());
        if addresses.len() == 1 {
            return login.await;
        }

        let first = Box::pin(async {
            let mut attempt = self.first_attempt.lock().await;
            // The client's timeout ends the attempt.
            match attempt.resume(Duration::MAX).await {
                Some(Ok(connection)) if is_connected(&connection.client) => Ok(connection),
                // The server may have recovered since an earlier error.
                _ => attempt.start(login).await,
            }
        });
        let further = pin!(async {
            sleep(HEAD_START).await;
            connect_to_any(&SHORT_TIMEOUTS, |&timeout| {
                connect(server.clone(), options.clone().connection_timeout(timeout))
            })
            .await
        });
        // `first` is polled last, so that the timeouts of the others do not count as responses.
        let result = match select(further, first).await {
            // The first address may only be slow.
            Either::Left((Err(error), first)) if !error.kind().is_permanent() => first.await,
            Either::Left((result, _)) | Either::Right((result, _)) => result,
        };

        // This ends the first attempt if another has decided.
        self.abandon();
        result
    }

    /// Ends a first attempt that no call awaits, or closes the connection that it has opened.
    pub(crate) fn abandon(&self) {
        if let Ok(mut attempt) = self.first_attempt.try_lock() {
            *attempt = Login::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use health_connection::{ErrorKind, on_response};
    use tokio::time::timeout;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_responses_to_the_first_attempt_count() {
        let server = "nats://broker".parse().unwrap();
        let addresses = ["[::1]:1", "127.0.0.1:1"].map(|address| address.parse().unwrap());
        for expected in [0, 2] {
            let is_first = AtomicBool::new(true);
            let connect = |_, _| {
                let is_first = is_first.swap(false, Ordering::Relaxed);
                async move {
                    for _ in 0..if is_first { expected } else { 3 } {
                        sleep(Duration::from_millis(700)).await;
                    }
                    if is_first {
                        std::future::pending::<()>().await;
                    }
                    Err(ServerError::new(ErrorKind::Unreachable))
                }
            };

            let connector = NameConnector::default();
            let login = connector.connect(&server, &addresses, ConnectOptions::new(), connect);
            let login = pin!(login);
            let mut responses = 0;
            let watched = on_response(login, || responses += 1);
            assert!(timeout(Duration::from_secs(5), watched).await.is_err());
            assert_eq!(responses, expected);
        }
    }
}

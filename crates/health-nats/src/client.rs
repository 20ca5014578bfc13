//! One client of a server, and the requests that the checks send through it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_nats::connection::State;
use async_nats::{Client, ConnectError, ConnectErrorKind, ConnectOptions, Event, ServerAddr};
use futures_util::StreamExt;
use health_connection::{ServerError, timed};

use crate::error::{ClientError, server_error};

/// An address at which nothing can listen.
const UNREACHABLE_ADDRESS: &str = "nats://127.0.0.1:0";

/// A client, and whether its server has announced its shutdown.
#[derive(Clone)]
pub(crate) struct Connection {
    pub(crate) client: Client,
    lame_duck: Arc<AtomicBool>,
}

pub(crate) fn is_connected(client: &Client) -> bool {
    client.connection_state() == State::Connected
}

impl Connection {
    /// Wraps the service's client, whose events we cannot observe.
    pub(crate) fn shared(client: &Client) -> Self {
        Self {
            client: client.clone(),
            lame_duck: Arc::default(),
        }
    }

    pub(crate) async fn open(
        url: ServerAddr,
        options: ConnectOptions,
    ) -> Result<Self, ConnectError> {
        let lame_duck = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&lame_duck);
        let options = options
            .max_reconnects(1)
            .reconnect_delay_callback(|_| Duration::ZERO)
            .ignore_discovered_servers()
            .event_callback(move |event| {
                match event {
                    Event::LameDuckMode => flag.store(true, Ordering::Relaxed),
                    Event::Connected => flag.store(false, Ordering::Relaxed),
                    _ => {}
                }
                std::future::ready(())
            });

        let client = options.connect(url).await?;
        // The client's task would go on to reconnect after the client was dropped. With an address
        // at which nothing can listen it gives up, and the next run makes a new client.
        let result = client.set_server_pool(UNREACHABLE_ADDRESS).await;
        result.map_err(|error| ConnectError::with_source(ConnectErrorKind::Io, error))?;
        Ok(Self { client, lame_duck })
    }

    /// Sends an empty message to a new inbox; returns the milliseconds until it arrives.
    pub(crate) async fn echo(&self) -> Result<f64, ServerError> {
        let echo = async {
            let inbox = self.client.new_inbox();
            // Dropping the subscriber unsubscribes, also after a timeout.
            let mut messages = self.client.subscribe(inbox.clone()).await?;
            self.client.publish(inbox, Vec::new().into()).await?;
            messages.next().await.ok_or(ClientError::Lost)
        };
        let (_, latency_ms) = timed(echo).await.map_err(server_error)?;
        Ok(latency_ms)
    }

    pub(crate) fn lame_duck(&self) -> bool {
        self.lame_duck.load(Ordering::Relaxed) || self.client.server_info().lame_duck_mode
    }
}

//! Server-sent events and a WebSocket that end in a shutdown.
//!
//! - `/news` rarely sends an event, and needs no shutdown code. In a shutdown, `serve` cuts
//!   off an idle event stream that was requested with `GET`, and a browser then reconnects.
//! - `/ticks` is never idle, so it ends its own stream with the `Stop` extractor.
//! - `/echo` is a WebSocket. It sends a close frame, and handles messages until the client's.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::convert::Infallible;
use std::process::ExitCode;
use std::time::Duration;

use axum::Router;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use futures_util::{Stream, StreamExt, stream};
use health_core::Health;
use health_http::axum::Stop;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout_at};

#[tokio::main]
async fn main() -> Result<ExitCode, Box<dyn std::error::Error>> {
    tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .init();
    let address = std::env::args().nth(1);
    let address = address.as_deref().unwrap_or("127.0.0.1:8080");
    let health = Health::new();
    let shutdown = Shutdown::new(&health)?;

    let app = Router::new()
        .route("/news", get(news))
        .route("/ticks", get(ticks))
        // HTTP/2 opens a WebSocket with `CONNECT`, which `get` would reject.
        .route("/echo", any(echo));
    let listener = TcpListener::bind(address)
        .await
        .map_err(|error| format!("cannot listen: {error}"))?;
    let address = listener.local_addr()?;
    println!("listening on http://{address}");
    println!("try: curl -N http://{address}/ticks");
    let server = health_http::axum::serve(listener, app, &health);
    let report = shutdown.serve(server).await;
    Ok(report.exit_process())
}

async fn news() -> impl IntoResponse {
    Sse::new(every(Duration::from_mins(1))).keep_alive(KeepAlive::default())
}

async fn ticks(stop: Stop) -> impl IntoResponse {
    Sse::new(every(Duration::from_millis(500)).take_until(stop.requested()))
}

/// Numbered events with a pause between them.
fn every(pause: Duration) -> impl Stream<Item = Result<Event, Infallible>> {
    stream::iter(0_u64..).then(move |number| async move {
        if number > 0 {
            sleep(pause).await;
        }
        Ok(Event::default().data(number.to_string()))
    })
}

/// The shutdown waits for the socket until `stop` is dropped.
async fn echo(upgrade: WebSocketUpgrade, stop: Stop) -> Response {
    upgrade.on_upgrade(|mut socket| async move {
        // Only the wait for a message is cancelled, and never its handling.
        loop {
            tokio::select! {
                biased;
                () = stop.requested() => break,
                received = socket.recv() => match received {
                    Some(Ok(message)) => handle(message, &mut socket).await,
                    _ => return,
                },
            }
        }
        close(&mut socket).await;
    })
}

/// Tells the client to reconnect. The client keeps sending until it sees that, so its messages are
/// handled until its own close frame, for which it waits 2 s in all.
#[expect(clippy::disallowed_methods, reason = "a service may read the clock")]
async fn close(socket: &mut WebSocket) {
    let mut limit = Instant::now() + Duration::from_secs(2);
    let frame = CloseFrame {
        code: close_code::RESTART,
        reason: "shutting down".into(),
    };
    let _ = timeout_at(limit, socket.send(Message::Close(Some(frame)))).await;
    while let Ok(Some(Ok(message))) = timeout_at(limit, socket.recv()).await {
        let began = Instant::now();
        handle(message, socket).await;
        limit += began.elapsed();
    }
}

async fn handle(message: Message, socket: &mut WebSocket) {
    if let Message::Text(text) = &message {
        tracing::info!(text = ?text.as_str(), "received a message");
        // After the close frame, every reply fails.
        let _ = socket.send(message).await;
    }
}

//! Server-sent events and a WebSocket that end in a shutdown.
//!
//! - `/news` rarely sends an event, and needs no shutdown code. In a shutdown, `serve` cuts
//!   off an idle event stream that was requested with `GET`, and a browser then reconnects.
//! - `/ticks` is never idle, so it ends its own stream when `streams_closed` completes.
//! - `/echo` is a WebSocket. It sends a close frame, and the shutdown waits for that.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::convert::Infallible;
use std::process::ExitCode;
use std::time::Duration;

use axum::extract::State;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade, close_code};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::{Router, routing::get};
use futures_util::{Stream, StreamExt, stream};
use health_core::Health;
use health_http::axum::Stop;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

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
        .route("/echo", get(echo))
        .with_state(health.clone());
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

async fn ticks(State(health): State<Health>) -> impl IntoResponse {
    Sse::new(every(Duration::from_millis(500)).take_until(health.streams_closed()))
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
        // This also cancels a reply. If a message must not be lost, cancel only `recv`, as
        // `docs/axum.md` does.
        tokio::select! {
            () = echo_messages(&mut socket) => {}
            () = stop.requested() => close(&mut socket).await,
        }
    })
}

async fn echo_messages(socket: &mut WebSocket) {
    while let Some(Ok(message)) = socket.recv().await {
        if matches!(message, Message::Text(_)) && socket.send(message).await.is_err() {
            return;
        }
    }
}

/// Tells the client to reconnect, and waits up to a second for the client's close frame.
async fn close(socket: &mut WebSocket) {
    let frame = CloseFrame {
        code: close_code::RESTART,
        reason: "shutting down".into(),
    };
    let handshake = async {
        if socket.send(Message::Close(Some(frame))).await.is_ok() {
            while let Some(Ok(_)) = socket.recv().await {}
        }
    };
    let _ = timeout(Duration::from_secs(1), handshake).await;
}

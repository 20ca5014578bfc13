//! A service whose requests leave work behind when a shutdown ends them. Its worker uses
//! `Worker::recv`, and so rejects every record that is late.
//!
//! The first argument is the server, `axum` or `tonic`, and the second is the deadline in seconds.
//! A third one adds a slow part: `destructor` at the end of `main`, or `startup` in a startup task.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "written as a user would"
)]

use std::convert::Infallible;
use std::future::pending;
use std::mem::{self, DropGuard};
use std::process::ExitCode;
use std::thread;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::Response;
use axum::routing::{any, get};
use futures_util::stream::{self, SplitSink};
use futures_util::{SinkExt as _, StreamExt as _};
use health_core::{BoxError, Health};
use health_http::axum::Stop;
use health_shutdown::{Phase, Shutdown, Step};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{self, Sender};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::{Duration, sleep};

#[derive(Clone)]
struct App {
    shutdown: Shutdown,
    records: Sender<String>,
    listeners: Sender<SplitSink<WebSocket, Message>>,
}

#[tokio::main(worker_threads = 2)]
async fn main() -> Result<ExitCode, BoxError> {
    let argument = |number| std::env::args().nth(number).unwrap_or_default();
    let health = Health::new();
    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::ZERO)
        .deadline(Duration::from_secs(argument(2).parse()?))
        .install()?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    tracing_subscriber::fmt().with_ansi(false).init();

    let slow_part = argument(3);
    if slow_part == "destructor" {
        // Without workers and steps, the requests have the whole deadline.
        let _log_guard = DropGuard::new((), |()| {
            thread::sleep(Duration::from_millis(1_500));
            println!("flushed");
        });
        let app = Router::new().route("/", get(async || "done"));
        let server = health_http::axum::serve(listener, app, &health);
        return Ok(shutdown.serve(server).await.exit_process());
    }
    if slow_part == "startup" {
        let warm_up = || {
            println!("warming up");
            thread::sleep(Duration::from_mins(1));
        };
        shutdown.spawn_startup("warm-up", async move { Ok(spawn_blocking(warm_up).await?) })?;
    }

    let app = routes().with_state(start_workers(&shutdown)?);
    let flush = Step::new("flush", |_| async { println!("flushed") });
    shutdown.add_step(Phase::Flush, flush)?;
    if argument(1) == "tonic" {
        let server = health_http::tonic::serve(listener, &health, |server| {
            Ok(server.accept_http1(true).add_routes(app.into()))
        });
        shutdown.spawn_server("server", server)?;
    } else {
        shutdown.spawn_server("server", health_http::axum::serve(listener, app, &health))?;
    }
    Ok(shutdown.run().await.exit_process())
}

fn start_workers(shutdown: &Shutdown) -> Result<App, BoxError> {
    let timeout = Duration::from_mins(1);
    let (records, mut queue) = mpsc::channel(64);
    shutdown.spawn_worker("records", timeout, |worker| async move {
        while let Some(record) = worker.recv(&mut queue).await {
            println!("stored {record}");
        }
    })?;

    let (listeners, mut joined) = mpsc::channel::<SplitSink<_, _>>(64);
    shutdown.spawn_worker("room", timeout, |worker| async move {
        worker.stopped().await;
        while let Some(mut listener) = worker.recv(&mut joined).await {
            let _ = listener.send(Message::text("goodbye")).await;
        }
    })?;
    Ok(App {
        shutdown: shutdown.clone(),
        records,
        listeners,
    })
}

fn routes() -> Router<App> {
    Router::new()
        .route("/", any(async || "done"))
        .route("/handler", get(billed_handler))
        .route("/stream", get(billed_stream))
        .route("/task", get(billed_task))
        .route("/spawning", get(spawning))
        .route("/blocked", get(blocked))
        .route("/keep", get(async |stop: Stop| mem::forget(stop)))
        .route("/socket", any(socket_without_stop))
        .route("/room", any(join_room))
}

/// Sends a record when it is dropped. That takes a moment, as it can on a busy machine.
fn meter(app: App, name: &'static str) -> impl Send {
    println!("began {name}");
    DropGuard::new(app, move |app| {
        thread::sleep(Duration::from_millis(20));
        let _ = app.records.try_send(name.to_owned());
    })
}

async fn billed_handler(State(app): State<App>) {
    let _meter = meter(app, "handler");
    pending::<()>().await;
}

async fn billed_stream(State(app): State<App>) -> Body {
    let meter = meter(app, "stream");
    Body::from_stream(stream::once(async {
        let _meter = meter;
        pending::<Result<String, Infallible>>().await
    }))
}

/// The response ends when the task that feeds it is dropped.
async fn billed_task(State(app): State<App>) -> Body {
    let (tokens, mut response) = mpsc::channel::<Result<String, Infallible>>(1);
    app.shutdown.clone().spawn_task("model", async move {
        let _meter = meter(app, "task");
        let _tokens = tokens;
        pending::<()>().await;
    });
    Body::from_stream(stream::poll_fn(move |cx| response.poll_recv(cx)))
}

async fn spawning(State(app): State<App>) {
    println!("began spawning");
    let _meter = DropGuard::new(app, |app| {
        app.shutdown.spawn_task("usage", async move {
            sleep(Duration::from_millis(80)).await;
            let _ = app.records.send("spawning".to_owned()).await;
        });
    });
    pending::<()>().await;
}

async fn blocked() {
    println!("began blocked");
    block_in_place(|| thread::sleep(Duration::from_mins(1)));
}

/// The task gets only the future, and keeps handling messages after its close frame.
async fn socket_without_stop(
    State(app): State<App>,
    stop: Stop,
    upgrade: WebSocketUpgrade,
) -> Response {
    let requested = stop.requested();
    upgrade.on_upgrade(async move |mut socket| {
        requested.await;
        let _ = socket.send(Message::Close(None)).await;
        while let Some(Ok(Message::Text(text))) = socket.recv().await {
            let _ = app.records.send(text.to_string()).await;
        }
    })
}

/// The worker owns the sending half, so the socket stays open until the workers stop.
async fn join_room(State(app): State<App>, stop: Stop, upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async move |socket| {
        let _ = app.listeners.send(socket.split().0).await;
        stop.requested().await;
    })
}

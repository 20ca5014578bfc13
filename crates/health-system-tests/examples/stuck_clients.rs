//! A service whose worker stores its jobs only after the router is gone, so that any connection
//! which outlives the server loses them. Its argument is the server: `axum` or `tonic`.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "written as a user would"
)]

use std::future::pending;
use std::process::ExitCode;

use axum::Router;
use axum::body::Bytes;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{get, post};
use health_core::{BoxError, Health};
use health_http::axum::Stop;
use health_shutdown::{CancellationToken, Phase, Shutdown, Step, TaskTracker};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::time::{Duration, sleep};

const DONE: &str = "done";

#[derive(Clone)]
struct App {
    health: Health,
    jobs: UnboundedSender<()>,
    sockets: TaskTracker,
}

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<ExitCode, BoxError> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    tracing_subscriber::fmt().with_ansi(false).init();
    let health = Health::new();
    // Requests have 15.5 s.
    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::ZERO)
        .deadline(Duration::from_secs(20))
        .install()?;

    let (jobs, mut queue) = mpsc::unbounded_channel();
    shutdown.spawn_worker("batch", Duration::from_mins(1), |_| async move {
        let mut batch = Vec::new();
        while queue.recv_many(&mut batch, 100).await > 0 {}
        println!("stored {} jobs", batch.len());
    })?;
    let sockets = TaskTracker::new();
    let wait = Step::tasks("sockets", CancellationToken::new(), sockets.clone());
    shutdown.add_step(Phase::StopServices, wait)?;

    let app = Router::new()
        .route("/jobs", post(submit))
        .route("/upload", post(async |_: Bytes| DONE))
        .route("/megabytes/{count}", get(download))
        .route("/sleep/{seconds}", get(work))
        .route("/block", get(block))
        .route("/socket/{kind}", get(socket))
        .route("/socket/held/{kind}", get(held_socket))
        .with_state(App {
            health: health.clone(),
            jobs,
            sockets,
        });

    if std::env::args().nth(1).as_deref() == Some("tonic") {
        let server = health_http::tonic::serve(listener, &health, |server| {
            Ok(server.accept_http1(true).add_routes(app.into()))
        });
        shutdown.spawn_server("server", server)?;
    } else {
        shutdown.spawn_server("server", health_http::axum::serve(listener, app, &health))?;
    }
    Ok(shutdown.run().await.exit_process())
}

async fn submit(State(app): State<App>) -> &'static str {
    app.jobs.send(()).map_or("refused", |()| DONE)
}

async fn download(Path(megabytes): Path<usize>) -> Vec<u8> {
    let mut file = vec![0; (megabytes << 20) + DONE.len()];
    file.split_at_mut(megabytes << 20)
        .1
        .copy_from_slice(DONE.as_bytes());
    file
}

async fn work(State(_keeps_the_sender): State<App>, Path(seconds): Path<u64>) -> &'static str {
    sleep(Duration::from_secs(seconds)).await;
    DONE
}

/// Blocks the runtime during the drain, for longer than an idle connection is kept.
async fn block(State(app): State<App>) -> &'static str {
    app.health.streams_closed().await;
    sleep(Duration::from_millis(300)).await;
    std::thread::sleep(Duration::from_secs(5));
    DONE
}

/// A WebSocket without `Stop`. It keeps the sender of the jobs.
async fn socket(
    State(app): State<App>,
    Path(kind): Path<String>,
    upgrade: WebSocketUpgrade,
) -> Response {
    let tracked = (kind == "tracked").then(|| app.sockets.token());
    upgrade.on_upgrade(|mut socket| async move {
        match kind.as_str() {
            "tracked" => {
                app.health.streams_closed().await;
                finish(&mut socket).await;
            }
            "pushing" => {
                while socket.send(Message::text("news")).await.is_ok() {
                    sleep(Duration::from_millis(200)).await;
                }
            }
            _ => while let Some(Ok(_)) = socket.recv().await {},
        }
        drop((app, tracked));
    })
}

async fn held_socket(
    State(app): State<App>,
    Path(kind): Path<String>,
    stop: Stop,
    upgrade: WebSocketUpgrade,
) -> Response {
    upgrade.on_upgrade(|mut socket| async move {
        stop.requested().await;
        match kind.as_str() {
            "finishing" => finish(&mut socket).await,
            "reading" => while let Some(Ok(_)) = socket.recv().await {},
            _ => {
                drop(app);
                pending::<()>().await;
            }
        }
    })
}

/// Works for longer than an idle connection is kept, and then responds.
async fn finish(socket: &mut WebSocket) {
    sleep(Duration::from_secs(4)).await;
    let _ = socket.send(Message::text(DONE)).await;
}

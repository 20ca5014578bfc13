//! A service whose worker stores its jobs only after the router is gone, so that any connection
//! which keeps the router loses them.
//!
//! Its argument is the server: `axum`, `tonic`, `plain` for axum without the toolkit, or `admin`
//! for axum with the details behind a login.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "written as a user would"
)]

use std::convert::Infallible;
use std::error::Error;
use std::future::pending;
use std::process::ExitCode;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::rejection::BytesRejection;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::extract::{Path, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use axum::routing::{get, post};
use futures_util::{StreamExt as _, stream};
use health_core::{BoxError, Health};
use health_http::HealthService;
use health_http::axum::{RouterExt as _, Stop};
use health_shutdown::{CancellationToken, Phase, Shutdown, Step, TaskTracker};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{self, UnboundedSender};
use tokio::time::{Duration, sleep, timeout};
use tower_http::timeout::RequestBodyTimeoutLayer;

const DONE: &str = "done";
const DEADLINE: Duration = Duration::from_secs(20);
/// What the deadline leaves for requests.
const TIME_FOR_REQUESTS: Duration = Duration::from_millis(15_500);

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
    let (jobs, mut queue) = mpsc::unbounded_channel();
    let sockets = TaskTracker::new();
    let app = routes().with_state(App {
        health: health.clone(),
        jobs,
        sockets: sockets.clone(),
    });

    let server = std::env::args().nth(1).unwrap_or_default();
    if server == "plain" {
        return serve_plain(listener, app, health).await;
    }

    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::ZERO)
        .deadline(DEADLINE)
        .install()?;
    shutdown.spawn_worker("batch", Duration::from_mins(1), |_| async move {
        let mut batch = Vec::new();
        while queue.recv_many(&mut batch, 100).await > 0 {}
        println!("stored {} jobs", batch.len());
    })?;
    let wait = Step::tasks("sockets", CancellationToken::new(), sockets);
    shutdown.add_step(Phase::StopServices, wait)?;
    let flush = Step::new("flush", |_| async { println!("flushed") });
    shutdown.add_step(Phase::Flush, flush)?;

    if server == "tonic" {
        let server = health_http::tonic::serve(listener, &health, |server| {
            Ok(server.accept_http1(true).add_routes(app.into()))
        });
        shutdown.spawn_server("server", server)?;
    } else {
        let app = match server.as_str() {
            "admin" => app.nest("/admin", details_behind_login(&health)),
            _ => app,
        };
        shutdown.spawn_server("server", health_http::axum::serve(listener, app, &health))?;
    }
    Ok(shutdown.run().await.exit_process())
}

/// Gives the requests as much time as the toolkit does.
async fn serve_plain(
    listener: TcpListener,
    app: Router,
    health: Health,
) -> Result<ExitCode, BoxError> {
    let mut terminate = signal(SignalKind::terminate())?;
    let server = axum::serve(listener, app).with_graceful_shutdown(health.streams_closed());
    let server = tokio::spawn(server.into_future());

    terminate.recv().await;
    health.close_streams();
    timeout(TIME_FOR_REQUESTS, server).await???;
    Ok(ExitCode::SUCCESS)
}

fn routes() -> Router<App> {
    let limited = post(async |_: Result<Bytes, BytesRejection>| DONE)
        .layer(RequestBodyTimeoutLayer::new(Duration::from_secs(5)));
    Router::new()
        .route("/jobs", post(submit))
        .route("/upload", post(async |_: Bytes| DONE))
        .route("/upload/limited", limited)
        .route("/upload/cancelled", post(cancel_read))
        .route("/upload/inspected", post(inspect_error))
        .route("/upload/early", post(respond_early))
        .route("/upload/bidirectional", post(bidirectional))
        .route("/megabytes/{count}", get(download))
        .route("/sleep/{seconds}", get(work))
        .route("/block", get(block))
        .route("/socket/{kind}", get(socket))
        .route("/socket/held/{kind}", get(held_socket))
}

fn details_behind_login(health: &Health) -> Router {
    let login = from_fn(async |request: Request, next: Next| {
        if request.headers().contains_key("cookie") {
            Ok(next.run(request).await)
        } else {
            Err(StatusCode::UNAUTHORIZED)
        }
    });
    let details = HealthService::builder(health).details();
    Router::new().with_health(details).layer(login)
}

/// Gives up reading the body, and keeps working.
async fn cancel_read(body: Body) {
    let mut chunks = body.into_data_stream();
    let read = async { while chunks.next().await.is_some() {} };
    let _ = timeout(Duration::from_millis(100), read).await;
    pending::<()>().await;
}

async fn inspect_error(body: Body) -> String {
    let error = axum::body::to_bytes(body, usize::MAX).await.err();
    let causes = std::iter::successors(error.as_ref().and_then(Error::source), |e| (*e).source());
    let depth = causes.take_while(|cause| !cause.is::<hyper::Error>());
    format!("errors above hyper's: {}", depth.count())
}

/// Responds at once. A task reads the body, and keeps the sender of the jobs.
async fn respond_early(State(app): State<App>, body: Body) {
    tokio::spawn(async move {
        let _ = axum::body::to_bytes(body, usize::MAX).await;
        drop(app);
    });
}

/// Waits for the client's next message while it works on its own.
async fn bidirectional(app: State<App>, body: Body) -> Body {
    respond_early(app, body).await;
    Body::from_stream(stream::pending::<Result<Bytes, Infallible>>())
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

//! A chat service from the samples of the guides: both WebSocket handlers, an event stream, a
//! worker, and an internal port that keeps the application's state.
//!
//! It listens on `ADDRESS`, and prints each message that its worker has stored.
#![allow(
    clippy::disallowed_methods,
    clippy::needless_pass_by_value,
    clippy::print_stdout,
    clippy::unused_async,
    reason = "written as a user would, with the code of the guides"
)]

use std::process::ExitCode;

use axum::Router;
use axum::extract::State;
use axum::extract::ws::{Message, WebSocket, WebSocketUpgrade};
use axum::response::sse::Event;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, get};
use futures_util::{StreamExt as _, stream};
use health_core::{BoxError, Health};
use health_http::HealthService;
use health_http::axum::{RouterExt as _, Stop};
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::sync::{broadcast, mpsc};
use tokio::time::{Duration, sleep};

mod guide {
    include!(concat!(env!("OUT_DIR"), "/sockets.rs"));
}

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/chat.rs"));
}

mod events {
    include!(concat!(env!("OUT_DIR"), "/ticker.rs"));
}

mod worker {
    use health_shutdown::Worker;
    use tokio::sync::mpsc;
    use tokio::time::{Duration, sleep};

    include!(concat!(env!("OUT_DIR"), "/closing_ingest.rs"));
}

type Jobs = mpsc::Sender<String>;

#[derive(Clone)]
struct App {
    jobs: Jobs,
    room: broadcast::Sender<String>,
}

#[tokio::main]
async fn main() -> Result<ExitCode, BoxError> {
    tracing_subscriber::fmt::init();
    let listener = TcpListener::bind(std::env::var("ADDRESS")?).await?;
    let health = Health::new();
    let shutdown = Shutdown::builder(&health)
        .drain_delay(Duration::from_secs(1))
        .install()?;

    let (jobs, queue) = mpsc::channel(64);
    shutdown.spawn_worker("ingest", Duration::from_mins(1), |worker| {
        worker::ingest(worker, queue, Storage)
    })?;
    let room = broadcast::Sender::new(1 << 16);
    let state = App { jobs, room };

    let capacity = get(async |State(app): State<App>| app.jobs.capacity().to_string());
    let internal = Router::new()
        .route("/capacity", capacity)
        .with_state(state.clone())
        .with_health(HealthService::builder(&health).details());
    let internal = axum::serve(TcpListener::bind("127.0.0.1:0").await?, internal);
    tokio::spawn(internal.into_future());

    let app = Router::new()
        .route("/process", get(async || std::process::id().to_string()))
        .route("/events", get(events))
        .route("/ws/two-tasks", any(two_tasks))
        .route("/ws/pushing", any(pushing))
        .with_state(state.clone())
        .merge(guide::routes(state.jobs));
    let server = health_http::axum::serve(listener, app, &health);
    Ok(shutdown.serve(server).await.exit_process())
}

async fn events(stop: Stop) -> impl IntoResponse {
    let prices = stream::repeat(()).then(async |()| {
        sleep(Duration::from_millis(100)).await;
        Ok(Event::default().data("price"))
    });
    events::ticker(stop, prices)
}

async fn two_tasks(State(app): State<App>, upgrade: WebSocketUpgrade, stop: Stop) -> Response {
    upgrade.on_upgrade(|socket| recipe::chat(socket, stop, app.jobs, app.room))
}

/// Ignores the shutdown, and keeps the application's state.
async fn pushing(State(app): State<App>, upgrade: WebSocketUpgrade) -> Response {
    upgrade.on_upgrade(async move |mut socket| {
        while socket.send(Message::text("news")).await.is_ok() {
            sleep(Duration::from_millis(100)).await;
        }
        drop(app);
    })
}

async fn submit(jobs: &Jobs, text: &str, _: &mut WebSocket) {
    enqueue(jobs, text).await;
}

/// A message whose text begins with `slow` takes longer than a socket waits for its client.
async fn enqueue(jobs: &Jobs, text: &str) {
    if text.starts_with("slow") {
        sleep(Duration::from_secs(3)).await;
    }
    if jobs.send(text.to_owned()).await.is_err() {
        println!("refused {text}");
    }
}

struct Storage;

impl Storage {
    async fn store(&self, job: &str) -> anyhow::Result<()> {
        println!("stored {job}");
        Ok(())
    }
}

//! The routes of the service. A complete response ends with `done`.

use std::convert::Infallible;
use std::future::pending;
use std::hint::black_box;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::routing::{any, get, post};
use futures_util::{Stream, StreamExt, stream};
use rustix::time::{ClockId, clock_gettime};
use sqlx::PgPool;
use tokio::sync::Semaphore;
use tokio::sync::mpsc::Sender;
use tokio::task::spawn_blocking;
use tokio::time::{Duration, sleep};

const DONE: &str = "done";

/// The code of `docs/axum.md`.
mod guide {
    include!(concat!(env!("OUT_DIR"), "/keep_open.rs"));
}

/// `jobs` receives what is posted to `/jobs`.
pub(crate) fn routes(pool: PgPool, jobs: Option<Sender<String>>) -> Router {
    let locked = "SELECT pg_advisory_xact_lock(1)";
    Router::new()
        .route("/query", get(|pool| execute(pool, "SELECT pg_sleep(1)")))
        .route("/locked", get(move |pool| execute(pool, locked)))
        .route("/jobs", post(|| submit(jobs)))
        .route("/answer", any(async || Sse::new(answer())))
        .route("/answer/open", get(async || guide::keep_open(answer())))
        .route("/download", get(download))
        .route("/upload", post(async |_: Bytes| DONE))
        .route("/file", get(async || vec![0_u8; 32 << 20]))
        .route("/news", any(news))
        .route("/report", get(report))
        .route("/compute", get(async || compute()))
        .route("/compute/blocking", get(compute_on_a_blocking_thread))
        .route("/block", get(block))
        .route("/allocate", get(allocate))
        .route("/panic", get(panic))
        .route("/{page}", get(async || DONE))
        .with_state(pool)
}

async fn execute(State(pool): State<PgPool>, sql: &'static str) -> String {
    match sqlx::query(sql).execute(&pool).await {
        Ok(_) => DONE.to_owned(),
        Err(error) => error.to_string(),
    }
}

async fn submit(jobs: Option<Sender<String>>) -> &'static str {
    match jobs {
        Some(jobs) if jobs.send("job".into()).await.is_ok() => DONE,
        _ => "refused",
    }
}

/// 100 words in 15 s. The pause of 5 s comes after the drain delay, as that of a language model
/// which calls a tool.
fn words() -> impl Stream<Item = &'static str> {
    stream::iter(1..=100).then(async |number| {
        let pause = if number == 81 { 5_000 } else { 100 };
        sleep(Duration::from_millis(pause)).await;
        if number == 100 { DONE } else { "word" }
    })
}

fn answer() -> impl Stream<Item = Result<Event, Infallible>> {
    words().map(|word| Ok(Event::default().data(word)))
}

async fn download() -> Body {
    Body::from_stream(words().map(Ok::<_, Infallible>))
}

/// An endless stream without events.
async fn news() -> impl IntoResponse {
    Sse::new(stream::once(pending::<Result<Event, Infallible>>())).keep_alive(KeepAlive::default())
}

/// Takes longer than the deadline of the shutdown.
async fn report() -> Body {
    let end = async {
        sleep(Duration::from_secs(35)).await;
        Ok::<_, Infallible>(DONE)
    };
    Body::from_stream(stream::once(end))
}

/// Uses 5 ms of CPU time.
fn compute() -> &'static str {
    let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    let end = used() + Duration::from_millis(5);
    while used() < end {}
    DONE
}

async fn compute_on_a_blocking_thread() -> &'static str {
    // Without a limit, hundreds of threads would compete with the runtime for the CPU quota.
    static THREADS: Semaphore = Semaphore::const_new(1);
    let _permit = THREADS.acquire().await;
    spawn_blocking(compute).await.unwrap_or("panicked")
}

/// Blocks a thread of the runtime for longer than liveness tolerates.
async fn block() -> &'static str {
    std::thread::sleep(Duration::from_secs(12));
    DONE
}

/// Keeps 1 MiB, as a leak or a cache does.
async fn allocate() -> &'static str {
    black_box(vec![1_u8; 1 << 20].leak());
    DONE
}

#[expect(clippy::panic, reason = "a test requests it")]
async fn panic() -> &'static str {
    panic!("injected")
}

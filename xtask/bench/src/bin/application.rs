//! An axum application with trivial handlers, served by axum or by us.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::convert::Infallible;

use anyhow::Result;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Request};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use axum::response::sse::{Event, Sse};
use axum::{Router, routing::get};
use clap::Parser;
use futures_util::{StreamExt as _, stream};
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::task::yield_now;

#[derive(Parser)]
struct Flags {
    /// The number of routes, from /page/0 on
    #[arg(long)]
    routes: u32,
    /// The number of layers that only pass the request on
    #[arg(long, default_value_t = 0)]
    layers: u32,
    /// Add the routes for events, downloads and uploads
    #[arg(long)]
    streams: bool,
    /// Serve with the health endpoints and the shutdown
    #[arg(long)]
    with_health: bool,
    /// Prepare the routes once, instead of for each connection
    #[arg(long)]
    into_make_service: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let flags = Flags::parse();
    let health = Health::new();
    let mut app = Router::new();
    for number in 0..flags.routes {
        app = app.route(&format!("/page/{number}"), get(async || "hello"));
    }
    if flags.streams {
        app = app
            .route("/events/{count}", get(events))
            .route("/file/{megabytes}", get(download).put(upload));
    }
    for _ in 0..flags.layers {
        app = app.layer(from_fn(|request: Request, next: Next| next.run(request)));
    }
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);
    if flags.with_health {
        let server = health_http::axum::serve(listener, app, &health);
        let _ = Shutdown::new(&health)?.serve(server).await;
    } else if flags.into_make_service {
        axum::serve(listener, app.into_make_service()).await?;
    } else {
        axum::serve(listener, app).await?;
    }
    Ok(())
}

/// The stream waits before each event, as one does whose events come from another task.
async fn events(Path(count): Path<u32>) -> impl IntoResponse {
    Sse::new(stream::iter(0..count).then(async |_| {
        yield_now().await;
        Ok::<_, Infallible>(Event::default().data("hello"))
    }))
}

async fn download(Path(megabytes): Path<usize>) -> Body {
    let chunk = Ok::<_, Infallible>(Bytes::from(vec![0; 50_000]));
    Body::from_stream(stream::repeat(chunk).take(20 * megabytes))
}

async fn upload(body: Body) -> String {
    body.into_data_stream().count().await.to_string()
}

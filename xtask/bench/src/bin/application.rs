//! An axum application with trivial handlers, served by axum or by us.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use anyhow::Result;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::{Router, routing::get};
use clap::Parser;
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;

#[derive(Parser)]
struct Flags {
    /// The number of routes, from /page/0 on
    #[arg(long)]
    routes: u32,
    /// The number of layers that only pass the request on
    #[arg(long, default_value_t = 0)]
    layers: u32,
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

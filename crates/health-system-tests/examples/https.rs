//! A service with the listener of `docs/recipes/https.md`. Its arguments are the files of the chain
//! and of the key.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use std::path::PathBuf;
use std::process::ExitCode;

use axum::Router;
use health_core::{BoxError, Health};
use health_shutdown::Shutdown;
use tokio::net::TcpListener;

mod recipe {
    include!(concat!(env!("OUT_DIR"), "/with_tls.rs"));
}

#[tokio::main]
async fn main() -> Result<ExitCode, BoxError> {
    let files: Vec<_> = std::env::args().skip(1).map(PathBuf::from).collect();
    let [chain, key] = &files[..] else {
        return Err("expected the files of the chain and of the key".into());
    };
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on https://{}", listener.local_addr()?);
    tracing_subscriber::fmt().with_ansi(false).init();
    let listener = recipe::with_tls(listener, chain, key)?;

    let health = Health::new();
    let shutdown = Shutdown::new(&health)?;
    let server = health_http::axum::serve(listener, Router::new(), &health);
    Ok(shutdown.serve(server).await.exit_process())
}

//! A gRPC service with a trivial method, served by tonic or by us.
#![allow(clippy::print_stdout, reason = "it prints its address")]

use anyhow::Result;
use health_core::Health;
use health_shutdown::Shutdown;
use tokio::net::TcpListener;
use tonic::transport::server::{Server, TcpIncoming};

#[tokio::main]
async fn main() -> Result<()> {
    let health = Health::new();
    // tonic's own health service stands for that of an application.
    let (_reporter, service) = tonic_health::server::health_reporter();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on http://{}", listener.local_addr()?);

    if std::env::args().any(|flag| flag == "--with-health") {
        let server = health_http::tonic::serve(listener, &health, |mut server| {
            Ok(server.add_service(service))
        });
        let _ = Shutdown::new(&health)?.serve(server).await;
    } else {
        let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
        let router = Server::builder().add_service(service);
        router.serve_with_incoming(incoming).await?;
    }
    Ok(())
}

//! A minimal server for health, with one check. `node` shows more features.
#![expect(clippy::print_stdout, reason = "says where it listens")]

use health_checks::system::MemoryCheck;
use health_core::Health;
use health_http::HealthServer;
use health_shutdown::Shutdown;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let address = std::env::args().nth(1);
    let address = address.as_deref().unwrap_or("127.0.0.1:8080");

    let health = Health::builder().node_id("node-1").version("1.0.0").build();
    health.register(MemoryCheck::new(512.0)?.critical())?;
    let shutdown = Shutdown::of(&health).install()?;
    let server = HealthServer::bind(address, &health)?.serve()?;
    println!("listening on http://{}", server.local_addr());
    health.start()?;

    shutdown.requested().await;
    server.close().await;
    health.stop().await;
    Ok(())
}

//! A service that migrates its database before it is ready. Meanwhile `/readyz` is 503 and names the migration.
//!
//! The argument is how long the migration takes, 20 s by default. With a second argument, `fail`, the migration
//! fails, and the process exits with code 70. A stop signal abandons the migration.
#![expect(clippy::print_stdout, reason = "prints its address")]

use std::error::Error;
use std::time::Duration;
use std::{env, io};

use health_core::Health;
use health_http::HealthServer;
use health_shutdown::{Shutdown, ShutdownReport};

#[tokio::main]
async fn main() -> Result<ShutdownReport, Box<dyn Error>> {
    let time = humantime::parse_duration(env::args().nth(1).as_deref().unwrap_or("20s"))?;
    let fails = env::args().nth(2).is_some_and(|it| it == "fail");

    let health = Health::new();
    let shutdown = Shutdown::new(&health)?;
    shutdown.spawn_startup("migrations", async move {
        migrate(time, fails).await?;
        Ok(())
    })?;

    let server = HealthServer::builder(&health)
        .bind("127.0.0.1:0")?
        .serve()?;
    println!("listening on http://{}", server.local_addr());
    Ok(shutdown.run().await)
}

async fn migrate(time: Duration, fails: bool) -> io::Result<()> {
    tokio::time::sleep(time).await;
    if fails {
        return Err(io::Error::other("the column `email` exists already"));
    }
    Ok(())
}

//! Runs a job on one of several replicas. Start it in two terminals, and stop or kill the leader.
//! A leader that was killed is replaced after its lease of 15 s.
#![expect(clippy::print_stdout, reason = "printing is the job")]

use std::error::Error;
use std::time::Duration;

use health_cluster::Cluster;
use health_core::Health;
use health_shutdown::{Shutdown, ShutdownReport};
use health_sqlite::SqliteStore;

#[tokio::main]
async fn main() -> Result<ShutdownReport, Box<dyn Error>> {
    tracing_subscriber::fmt::init();
    // The default is the host name, which these replicas share.
    let id = format!("replica-{}", std::process::id());
    let health = Health::builder().node_id(id).build();
    let shutdown = Shutdown::new(&health)?;

    // Replicas on several machines use `PostgresStore` or `EtcdStore`.
    let file = std::env::temp_dir().join("health-leader.sqlite");
    let store = SqliteStore::open(file, "reminders").await?;
    let cluster = Cluster::join(&health, store).await?;
    // The job is cancelled when this replica stops leading. The epoch is a fencing token.
    cluster.while_leader(|epoch| async move {
        loop {
            println!("epoch {epoch}: sending reminders");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    });
    Ok(shutdown.run().await)
}

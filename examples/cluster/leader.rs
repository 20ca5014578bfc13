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
    // A round that takes more than 60 s counts as hung. The epoch is a fencing token. A job that writes to PostgreSQL
    // bounds its transaction, so that the locks of a dead leader do not block the next one:
    //
    //     SET LOCAL idle_in_transaction_session_timeout = '5s';
    //     SET LOCAL lock_timeout = '8s';
    //     UPDATE reminders SET sent = true, epoch = $1 WHERE id = $2 AND epoch <= $1;
    let timeout = Duration::from_mins(1);
    cluster.while_leader("reminders", timeout, |mut job, epoch| async move {
        let mut ticks = tokio::time::interval(Duration::from_secs(1));
        // `idle` returns `None` when another replica is to take over.
        while job.idle(ticks.tick()).await.is_some() {
            println!("epoch {epoch}: sending reminders");
        }
    })?;
    Ok(shutdown.run().await)
}

//! What follows a round that fails or kills its process. The replicas are processes of
//! `faulty_job`.

use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;
use std::time::Duration;

use health_testkit::postgres;
use health_testkit::server::{Server, free_port};
use serde_json::Value;
use tokio::time::sleep;

use super::jobs::delete_record;
use crate::examples::Example;
use crate::process::{binary, exchange, signal, until};

/// The exit code of `faulty_job` when a round kills it.
const CRASHED: i32 = 99;
const CHECK: &str = "/health/checks/cluster";
const REPAIR: &str = "UPDATE fault SET seconds = 0, crashes = false";

struct Replica {
    name: &'static str,
    port: u16,
    command: Command,
    process: Example,
}

impl Replica {
    /// The response to a GET. It is empty until the replica listens.
    fn get(&self, path: &str) -> String {
        let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, self.port));
        stream.map_or_else(|_| String::new(), |stream| exchange(stream, path).1)
    }

    fn is_leader(&self) -> bool {
        let state: Value = serde_json::from_str(&self.get("/health/cluster")).unwrap();
        state["leader"] == self.name
    }

    /// Whether the `cluster` check is degraded by `problem`, and says when the next attempt is due.
    fn reports(&self, problem: &str) -> bool {
        let check = self.get(CHECK);
        ["degraded", problem, ", and the next attempt is due at "]
            .iter()
            .all(|words| check.contains(words))
    }

    fn reports_the_job(&self) -> bool {
        self.get(CHECK).contains("the job `cleanup`")
    }
}

struct Replicas(Vec<Replica>);

impl Replicas {
    fn start(database: &Server, period: Duration, lease: Duration) -> Self {
        let replicas = ["a", "b", "c"].map(|name| {
            let port = free_port();
            let mut command = Command::new(binary("faulty_job"));
            command
                .env("DATABASE_URL", postgres::admin_address(database.port))
                .env("HOSTNAME", name)
                .env("PORT", port.to_string())
                .env("PERIOD", period.as_secs().to_string())
                .env("LEASE", lease.as_secs().to_string());
            let process = Example::start(&mut command);
            Replica {
                name,
                port,
                command,
                process,
            }
        });
        Self(replicas.into())
    }

    /// How often the running processes have logged `words`.
    fn count(&self, words: &str) -> usize {
        let logs = self.0.iter().map(|replica| replica.process.output());
        logs.map(|log| log.matches(words).count()).sum()
    }

    /// Restarts the replicas that have crashed, and returns their number.
    fn restart_crashed(&mut self) -> usize {
        let mut crashes = 0;
        for replica in &mut self.0 {
            if let Some(status) = replica.process.child.try_wait().unwrap() {
                assert_eq!(status.code(), Some(CRASHED), "{}", replica.process.output());
                replica.process = Example::start(&mut replica.command);
                crashes += 1;
            }
        }
        crashes
    }

    fn take_leader(&mut self) -> Replica {
        let mut leader = None;
        until("a leader", || {
            leader = self.0.iter().position(Replica::is_leader);
            leader.is_some()
        });
        self.0.remove(leader.unwrap())
    }

    fn wait_until_all_report(&self, problem: &str) {
        until(problem, || {
            self.0.iter().all(|replica| replica.reports(problem))
        });
    }

    /// Waits until a round has succeeded, and no replica reports the job any longer.
    fn wait_for_success(&self) {
        until("a success", || self.count("the job succeeded") > 0);
        until("the end of the reports", || {
            !self.0.iter().any(Replica::reports_the_job)
        });
    }
}

#[tokio::test]
async fn a_daily_round_is_repeated_soon_after_a_restart_of_the_database() {
    let mut database = postgres::start().await;
    let admin = postgres::admin(database.port).await;
    let fault = "CREATE TABLE fault AS SELECT 300 AS seconds, false AS crashes";
    admin.batch_execute(fault).await.unwrap();
    // The lease outlasts the restart, so the attempt fails instead of being lost.
    let replicas = Replicas::start(&database, Duration::from_hours(24), Duration::from_mins(1));
    until("the first attempt", || replicas.count("cleaning up") > 0);
    admin.batch_execute(REPAIR).await.unwrap();

    database.kill();
    database.restart();
    replicas.wait_until_all_report("the job `cleanup` returned an error on `");
    // The leader publishes the failure before it writes the log line.
    let logged_errors = || replicas.count("the job returned an error");
    until("the log line of the error", || logged_errors() > 0);
    assert_eq!(logged_errors(), 1);

    // The backoff is a minute, which is also the longest that `until` waits.
    sleep(Duration::from_secs(40)).await;
    replicas.wait_for_success();
    assert_eq!(replicas.count("cleaning up"), 2);
    drop((replicas, admin));
    postgres::end(database);
}

#[tokio::test]
async fn a_round_that_kills_its_process_pauses_after_three_crashes_until_the_recipe_runs_it() {
    let database = postgres::start().await;
    let admin = postgres::admin(database.port).await;
    let fault = "CREATE TABLE fault AS SELECT 0 AS seconds, true AS crashes";
    admin.batch_execute(fault).await.unwrap();
    let lease = Duration::from_secs(3);
    let mut replicas = Replicas::start(&database, Duration::from_mins(1), lease);
    let mut crashes = 0;
    until("three crashes", || {
        crashes += replicas.restart_crashed();
        crashes >= 3
    });
    replicas.wait_until_all_report("the job `cleanup` was interrupted 3 times");
    // Without the pause, each lease would bring another crash.
    sleep(lease * 2).await;
    assert_eq!(crashes + replicas.restart_crashed(), 3);

    admin.batch_execute(REPAIR).await.unwrap();
    assert_eq!(admin.execute(delete_record(), &[]).await.unwrap(), 1);
    let leader = replicas.take_leader();
    signal(&leader.process.child, "TERM");
    replicas.wait_for_success();
    drop((leader, replicas, admin));
    postgres::end(database);
}

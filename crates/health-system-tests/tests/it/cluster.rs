//! What happens to a cluster in production. The replicas are processes of `cluster_node`, seen from
//! outside.

mod bad_rounds;
mod failing_jobs;
mod guide;
mod incidents;
mod jobs;
mod pods;
pub(crate) mod replicas;
mod restarts;
mod shutdown;

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::process::Command;
use std::time::Duration;

use health_cluster::{Cluster, MemoryStore};
use health_core::Health;
use health_lag::{LagMonitor, Sample};
use health_testkit::harness::{eventually, until};
use health_testkit::postgres::{self, address};
use health_testkit::raw;
use health_testkit::server::PASSWORD;
use rustix::process::Signal;
use tempfile::{NamedTempFile, TempDir};

use replicas::{Replica, Replicas, are_ready};

/// Short, because the tests wait for its end.
const LEASE: &str = "1s";

#[tokio::test]
async fn the_leader_is_killed() {
    over_each_store(|store| {
        let mut replicas = Replicas::start(store, LEASE);
        let leader = replicas.leader_after(0);
        replicas.take(&leader).process.kill();
        replicas.leader_after(leader.epoch);
    })
    .await;
}

#[tokio::test]
async fn the_leader_is_stopped() {
    over_each_store(|store| {
        // Longer than the test waits: the leader hands over.
        let mut replicas = Replicas::start(store, "90s");
        let leader = replicas.leader_after(0);

        let old = replicas.take(&leader);
        old.process.signal(Signal::TERM);
        until("the phase of its shutdown on another replica", || {
            let state = replicas.0[0].get("/health/cluster").1;
            state.contains(r#""phase":"drain_delay""#)
        });
        assert_eq!(old.process.end(Signal::TERM).code(), Some(0));
        replicas.wait_for_work(1);
    })
    .await;
}

#[tokio::test]
async fn the_members_see_the_replication_lag_of_each_other() {
    let store = MemoryStore::new();
    let node = |id| {
        let health = Health::builder().node_id(id).build();
        health.start().unwrap();
        health
    };
    let (a, b) = (node("a"), node("b"));

    let monitor = LagMonitor::new(&a).unwrap();
    let standby = monitor.register_follower("standby").unwrap();
    standby.push(Sample::new(100, 100)).unwrap();

    let _a = Cluster::join(&a, store.clone()).await.unwrap();
    let b = Cluster::join(&b, store).await.unwrap();
    eventually("the lag of the other member", || {
        let members = b.members();
        (members.iter().all(|member| member.lag.is_none())).then_some(members)
    })
    .await;
}

#[tokio::test]
async fn the_leader_is_suspended() {
    over_each_store(|store| {
        let mut replicas = Replicas::start(store, LEASE);
        let leader = replicas.leader_after(0);

        // Work that has begun would go on after the suspension, so suspend it during its pause.
        replicas.wait_for_work(1);
        let old = replicas.take(&leader);
        old.suspend();
        let before = old.work().len();
        let next = replicas.leader_after(leader.epoch);
        // Then the next work of the old leader is due as well.
        replicas.wait_for_work(2);

        old.process.resume();
        replicas.0.push(old);
        replicas.leader_after(leader.epoch);
        replicas.wait_for_work(1);
        let after = replicas.0.last().unwrap().work().split_off(before);
        assert!(after.iter().all(|epoch| *epoch > next.epoch), "{after:?}");
    })
    .await;
}

#[tokio::test]
async fn the_database_is_down() {
    let mut server = postgres::start().await;
    let replicas = Replicas::start(&address("app", server.port), LEASE);
    let leader = replicas.leader_after(0);

    server.kill();
    replicas.wait_until_without_leader();
    server.restart();
    replicas.leader_after(leader.epoch);
    drop(replicas);
    postgres::end(server);
}

#[tokio::test]
async fn the_database_fails_over() {
    let mut primary = postgres::start().await;
    let standby = postgres::start_standby(&primary);

    // Without synchronous replication the standby may lack the latest epoch.
    let admin = postgres::admin(primary.port).await;
    for sql in [
        "ALTER SYSTEM SET synchronous_standby_names = '*'",
        "SELECT pg_reload_conf()",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }

    let (first, second) = (primary.port, standby.port);
    let both = format!(
        "postgres://app:{PASSWORD}@127.0.0.1:{first},127.0.0.1:{second}/service?target_session_attrs=read-write"
    );
    let replicas = Replicas::start(&both, LEASE);
    let leader = replicas.leader_after(0);

    primary.kill();
    replicas.wait_until_without_leader();

    let admin = postgres::admin(standby.port).await;
    admin.batch_execute("SELECT pg_promote()").await.unwrap();
    replicas.leader_after(leader.epoch);

    drop((admin, replicas));
    postgres::end(standby);
    // Its fast shutdown frees the shared memory.
    primary.restart();
    postgres::end(primary);
}

#[tokio::test]
async fn the_database_is_slow() {
    let server = postgres::start().await;
    let port = slow_proxy(server.port);
    let replicas = Replicas::start(&address("app", port), "5s");
    let leader = replicas.leader_after(0);
    // Longer than a lease.
    replicas.wait_for_work(7);
    assert_eq!(replicas.leader_after(0).epoch, leader.epoch);
    drop(replicas);
    postgres::end(server);
}

#[tokio::test]
async fn the_replicas_lose_a_dependency() {
    over_each_store(|store| {
        let replicas = Replicas::start(store, LEASE);
        replicas.wait_until_acquainted();
        lose_a_dependency(&replicas.0);
    })
    .await;
}

/// The replicas ask each other.
#[tokio::test]
async fn the_replicas_lose_the_database_in_which_they_meet() {
    let mut server = postgres::start().await;
    let replicas = Replicas::start(&address("app", server.port), LEASE);
    replicas.wait_until_acquainted();

    server.kill();
    replicas.wait_until_without_leader();
    lose_a_dependency(&replicas.0);

    server.restart();
    drop(replicas);
    postgres::end(server);
}

/// The wall clock of all replicas is put forward and back by a day. Leases do not depend on it.
#[tokio::test]
async fn the_clock_is_changed() {
    let directory = TempDir::new().unwrap();
    let store = format!("sqlite:{}", directory.path().join("cluster.db").display());

    let library = Command::new("faketime")
        .args(["-m", "-f", "+0", "printenv", "LD_PRELOAD"])
        .output()
        .unwrap();
    let library = String::from_utf8(library.stdout).unwrap();
    let clock = directory.path().join("clock");
    let set = |offset: &str| std::fs::write(&clock, offset).unwrap();
    set("+0");

    let environment = [
        ("LD_PRELOAD", library.trim().into()),
        ("FAKETIME_TIMESTAMP_FILE", clock.clone()),
        ("FAKETIME_NO_CACHE", "1".into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
    ];
    let replicas = Replicas::start_with(&store, "5s", move |node| {
        node.envs(environment.clone());
    });
    let leader = replicas.leader_after(0);

    let day = || {
        let report = replicas.0[0].get("/health").1;
        let report: serde_json::Value = serde_json::from_str(&report).unwrap();
        report["timestamp"].as_str().unwrap()[..10].to_owned()
    };

    for offset in ["+1d", "-1d"] {
        let before = day();
        set(offset);
        until("another day", || day() != before);
        // Longer than a lease.
        replicas.wait_for_work(7);
        assert_eq!(replicas.leader_after(0).epoch, leader.epoch, "{offset}");
    }
}

/// All of them fail and are configured to restart. While the first one restarts, the others wait.
#[tokio::test]
async fn the_replicas_restart_one_after_the_other() {
    let directory = TempDir::new().unwrap();
    let store = format!("sqlite:{}", directory.path().join("cluster.db").display());
    let disk = NamedTempFile::new().unwrap();
    let check = format!("disk={}:critical", disk.path().display());
    let replicas = Replicas::start_with(&store, LEASE, move |node| {
        // The check has no budget: a failure that a budget keeps ready starts no shutdown.
        node.args(["--restart-after", "1s", "--file-check", &check]);
    });
    replicas.wait_until_acquainted();

    disk.close().unwrap();
    let count = |line: &str| {
        let logs = replicas.0.iter().map(|replica| replica.process.log());
        logs.filter(|log| log.contains(line)).count()
    };
    let vetoed = "1 of 3 members are restarting; at most 1 may restart at a time";
    until("one restart and two vetoes", || {
        count("shutting down: ") == 1 && count(vetoed) == 2
    });
}

/// The first replica becomes unready. When all have the failure, all are ready.
fn lose_a_dependency(replicas: &[Replica]) {
    std::fs::remove_file(replicas[0].database.path()).unwrap();
    until("one replica leaves", || {
        are_ready(replicas) == [false, true, true]
    });

    for replica in &replicas[1..] {
        std::fs::remove_file(replica.database.path()).unwrap();
    }
    until("all replicas stay", || {
        replicas.iter().all(|replica| {
            let check = replica.get("/health/checks/db").1;
            check.contains("3 of 3 members fail")
        })
    });
    assert_eq!(are_ready(replicas), [true, true, true]);
}

/// Runs a situation over SQLite and over PostgreSQL. It is given the address for `--store`.
async fn over_each_store(situation: impl Fn(&str)) {
    let directory = TempDir::new().unwrap();
    let file = directory.path().join("cluster.db");
    situation(&format!("sqlite:{}", file.display()));
    let server = postgres::start().await;
    situation(&address("app", server.port));
    postgres::end(server);
}

/// A port on which a server answers 400 ms late.
fn slow_proxy(server: u16) -> u16 {
    fn forward(mut from: &TcpStream, mut to: &TcpStream) {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            std::thread::sleep(Duration::from_millis(200));
            if to.write_all(&buffer[..length]).is_err() {
                break;
            }
        }
        // Ends the other direction too.
        let _ = from.shutdown(Shutdown::Both);
        let _ = to.shutdown(Shutdown::Both);
    }

    raw::serve(move |client| {
        let server = TcpStream::connect((Ipv4Addr::LOCALHOST, server)).unwrap();
        std::thread::scope(|threads| {
            threads.spawn(|| forward(&client, &server));
            forward(&server, &client);
        });
    })
}

//! Starts the servers of a Sentinel set or of a cluster.

use std::process::Command;
use std::time::{Duration, Instant};

use health_testkit::harness::WAIT_LIMIT;
use health_testkit::server::{Server, free_port};
use redis::cluster::ClusterClientBuilder;
use redis::sentinel::{SentinelClient, SentinelServerType};

use crate::availability::run;
use crate::{command, connection, execute, program, try_connect, url};

/// The name under which the sentinel knows its primary.
pub(crate) const SERVICE: &str = "cache";

/// Waits until the response of `server` to `command` contains `words`.
pub(crate) async fn wait_for(server: &Server, command: &str, words: &str) {
    let begin = Instant::now();
    loop {
        let mut request = redis::Cmd::new();
        request.arg(command.split(' ').collect::<Vec<_>>());
        // A sentinel disconnects the clients of the server that it promotes.
        let response = match try_connect(server.port).await {
            Ok(mut connection) => request.query_async::<redis::Value>(&mut connection).await,
            Err(error) => Err(error),
        };
        let response = format!("{response:?}");
        if response.contains(words) {
            return;
        }
        assert!(begin.elapsed() < WAIT_LIMIT, "no {words} in {response}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// A primary, its replica, and a sentinel that can promote the replica on its own.
pub(crate) struct SentinelSet {
    pub(crate) primary: Server,
    pub(crate) replica: Server,
    pub(crate) sentinel: Server,
}

impl SentinelSet {
    /// Starts data servers that also have `arguments`. The sentinel waits 30 s before a failover,
    /// so that a busy machine causes none.
    pub(crate) async fn start(arguments: impl Fn() -> Vec<String>) -> Self {
        let primary = start_with(arguments());
        let replica = start_with(arguments());
        run(&replica, &format!("REPLICAOF 127.0.0.1 {}", primary.port)).await;
        // The sentinel looks for replicas when it starts, and then only every 10 s.
        wait_for(&replica, "INFO replication", "master_link_status:up").await;

        let sentinel = start_sentinel(primary.port);
        let replicas = format!("SENTINEL REPLICAS {SERVICE}");
        wait_for(&sentinel, &replicas, "\"ok\"").await;
        Self {
            primary,
            replica,
            sentinel,
        }
    }

    /// Makes the sentinel replace a primary that has been silent for `time`.
    pub(crate) async fn fail_over_after(&self, time: Duration) {
        let setting = format!("down-after-milliseconds {}", time.as_millis());
        run(&self.sentinel, &format!("SENTINEL SET {SERVICE} {setting}")).await;
    }

    pub(crate) fn client(&self, server_type: SentinelServerType) -> SentinelClient {
        let sentinels = vec![url(&self.sentinel)];
        SentinelClient::build(sentinels, SERVICE.to_owned(), None, server_type).unwrap()
    }

    pub(crate) fn pool_config(&self) -> deadpool_redis::sentinel::Config {
        deadpool_redis::sentinel::Config::from_urls(
            vec![url(&self.sentinel)],
            SERVICE.to_owned(),
            deadpool_redis::sentinel::SentinelServerType::Master,
        )
    }
}

fn start_with(arguments: Vec<String>) -> Server {
    Server::start(move |directory, port| {
        let mut command = command(directory, port, &[]);
        command.args(&arguments);
        command
    })
}

/// Starts a sentinel that monitors the server at the `primary` port.
pub(crate) fn start_sentinel(primary: u16) -> Server {
    Server::start(move |directory, port| {
        // A sentinel saves its state in this file, and reads it after a restart.
        let file = directory.join("sentinel.conf");
        if !file.exists() {
            let monitor = format!("sentinel monitor {SERVICE} 127.0.0.1 {primary} 1");
            let retry = format!("sentinel failover-timeout {SERVICE} 5000");
            std::fs::write(&file, format!("{monitor}\n{retry}\n")).unwrap();
        }

        let mut command = Command::new(program());
        command
            .arg(file)
            .args(["--sentinel", "--bind", "127.0.0.1", "--port"])
            .arg(port.to_string())
            .arg("--dir")
            .arg(directory);
        command
    })
}

/// A cluster of three shards, which gives up on a node after 1 s.
pub(crate) struct Cluster {
    /// The three primaries in the order of their slots, and then the replicas.
    pub(crate) nodes: Vec<Server>,
    /// The ports on which the nodes talk to each other.
    buses: Vec<u16>,
}

impl Cluster {
    /// Starts primaries that also have `arguments`, and waits until they serve all slots.
    pub(crate) async fn start(arguments: impl Fn() -> Vec<String>) -> Self {
        let mut cluster = Self {
            nodes: Vec::new(),
            buses: Vec::new(),
        };
        for slots in ["0 5460", "5461 10922", "10923 16383"] {
            let node = cluster.add_node(arguments()).await;
            run(node, &format!("CLUSTER ADDSLOTSRANGE {slots}")).await;
        }

        for node in &cluster.nodes {
            wait_for(node, "CLUSTER INFO", "cluster_slots_ok:16384").await;
            wait_for(node, "CLUSTER INFO", "cluster_state:ok").await;
        }
        cluster
    }

    /// Adds a replica of the node at the index `primary`, and waits until it could take over.
    pub(crate) async fn add_replica(&mut self, primary: usize, arguments: Vec<String>) {
        self.add_node(arguments).await;
        let primary = self.nodes.get(primary).unwrap();
        let replica = self.nodes.last().unwrap();
        let id: String = execute(&mut connection(primary).await, "CLUSTER MYID").await;
        wait_for(replica, &format!("CLUSTER REPLICATE {id}"), "Ok(ok)").await;
        wait_for(replica, "INFO replication", "master_link_status:up").await;

        // A replica that has received no data is neither listed nor promoted.
        run(primary, "FLUSHALL").await;
        for node in &self.nodes {
            wait_for(node, "CLUSTER SLOTS", &format!("int({})", replica.port)).await;
        }
    }

    async fn add_node(&mut self, arguments: Vec<String>) -> &Server {
        let bus = free_port();
        let node = Server::start(move |directory, port| {
            let mut command = command(directory, port, &["--cluster-enabled", "yes"]);
            command.args(["--cluster-node-timeout", "1000"]);
            command.args(["--cluster-port", &bus.to_string()]);
            command.args(&arguments);
            command
        });

        let epoch = self.nodes.len() + 1;
        run(&node, &format!("CLUSTER SET-CONFIG-EPOCH {epoch}")).await;
        for (other, bus) in self.nodes.iter().zip(&self.buses) {
            let meet = format!("CLUSTER MEET 127.0.0.1 {} {bus}", other.port);
            run(&node, &meet).await;
        }
        self.buses.push(bus);
        self.nodes.push_mut(node)
    }

    /// Changes a `setting`, such as `maxmemory 1`, on all nodes.
    pub(crate) async fn configure(&self, setting: &str) {
        for node in &self.nodes {
            run(node, &format!("CONFIG SET {setting}")).await;
        }
    }

    pub(crate) fn client(&self) -> ClusterClientBuilder {
        ClusterClientBuilder::new(self.nodes.iter().map(url))
    }
}

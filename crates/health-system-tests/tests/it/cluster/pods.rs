//! Runs the program of the budget guide as in pods: each replica has a network namespace, an
//! address and a host name.

use std::net::TcpStream;
use std::process::Command;

use health_testkit::harness::{alone_with_network_as_root, run_command, until};
use health_testkit::postgres;
use health_testkit::server::Server;
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::examples::Example;
use crate::process::{binary, exchange};

/// The address of the test on the bridge.
const GATEWAY: &str = "10.0.0.254";
/// Connects the `pod1` to `pod4` namespaces by a bridge. The mount hides their names from the host.
const NETWORK: &str = "
    mount -n -t tmpfs tmpfs /run
    ip link set lo up
    ip link add name br0 up type bridge
    ip address add $0/24 dev br0
    for n in 1 2 3 4; do
        ip netns add pod$n
        ip link add name veth$n up master br0 type veth peer name eth0 netns pod$n
        ip -n pod$n address add 10.0.0.$n/24 dev eth0
        ip -n pod$n link set eth0 up
        ip -n pod$n link set lo up
    done";

/// Runs the calling test in a private network, with PostgreSQL and three ready replicas.
pub(super) fn with_three_pods(test: impl AsyncFnOnce(&mut Server, Vec<Pod>)) {
    alone_with_network_as_root(std::thread::current().name().unwrap(), || {
        run_command(Command::new("sh").args(["-ec", NETWORK, GATEWAY]));
        Runtime::new().unwrap().block_on(async {
            let mut database = postgres::start().await;
            let url = postgres::admin_address(database.port);
            let mut pods = Vec::new();
            for number in 1..=3 {
                pods.push(Pod::start(number, &url).await);
            }
            until("healthy replicas", || pods.iter().all(Pod::is_healthy));
            // Each replica has read the others by the time of its next heartbeats.
            tokio::time::sleep(health_cluster::Timings::default().interval * 3).await;
            test(&mut database, pods).await;
            postgres::end(database);
        });
    });
}

pub(super) struct Pod {
    address: String,
    pub(super) process: Example,
    /// Forwards this replica's connections to the database.
    proxy: JoinSet<()>,
}

impl Pod {
    /// Starts a replica in the namespace with this `number`. `url` names a database on the test's
    /// loopback interface.
    pub(super) async fn start(number: u8, url: &str) -> Self {
        let mut url = url::Url::parse(url).unwrap();
        let database = url.port().unwrap();
        let listener = TcpListener::bind((GATEWAY, 0)).await.unwrap();
        url.set_host(Some(GATEWAY)).unwrap();
        url.set_port(Some(listener.local_addr().unwrap().port()))
            .unwrap();
        let mut proxy = JoinSet::new();
        proxy.spawn(forward(listener, database));

        let (name, address) = (format!("pod{number}"), format!("10.0.0.{number}:8080"));
        let process = Example::start(
            Command::new("nsenter")
                .arg(format!("--net=/run/netns/{name}"))
                .arg(binary("budget_guide"))
                .env("DATABASE_URL", url.as_str())
                .env("HOSTNAME", name)
                .env("NO_COLOR", "1")
                .env_remove("POD_IP"),
        );
        until("the replica's port", || {
            TcpStream::connect(&address).is_ok()
        });
        Self {
            address,
            process,
            proxy,
        }
    }

    pub(super) fn lose_database(&mut self) {
        self.proxy.abort_all();
    }

    pub(super) fn get(&self, path: &str) -> (u16, String) {
        exchange(TcpStream::connect(&self.address).unwrap(), path)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.get("/readyz").0 == 200
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.get("/health").1.contains(r#""status":"healthy""#)
    }

    /// The latest epoch in which this replica has led.
    pub(super) fn epoch(&self) -> Option<u64> {
        let output = self.process.output();
        let (_, rest) = output.rsplit_once("became the leader epoch=")?;
        rest.split_once('\n')?.0.parse().ok()
    }
}

async fn forward(listener: TcpListener, port: u16) {
    let mut connections = JoinSet::new();
    while let Ok((mut client, _)) = listener.accept().await {
        connections.spawn(async move {
            let mut server = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            copy_bidirectional(&mut client, &mut server).await
        });
    }
}

//! Tests against real servers: Debian's `redis-server`, unless `HEALTH_REDIS` is the path of
//! another server.
#![allow(
    clippy::panic,
    clippy::unwrap_used,
    reason = "a test fails by panicking"
)]
#![allow(
    clippy::disallowed_methods,
    reason = "tests read the real clock for their deadlines"
)]

mod adapters;
mod addresses;
mod availability;
mod check;
mod cluster;
mod conformance;
mod connection;
mod failover;
mod input;
mod lag;
mod refusals;
mod sentinel;
mod tls;
mod topology;
mod traffic;
mod warnings;

use std::path::{Path, PathBuf};
use std::process::Command;

use health_redis::RedisCheck;
use health_testkit::harness::WAIT_LIMIT;
use health_testkit::server::Server;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, FromRedisValue};

fn program() -> PathBuf {
    std::env::var_os("HEALTH_REDIS").map_or_else(|| "redis-server".into(), PathBuf::from)
}

/// The name that the server uses for itself in its errors.
fn product() -> &'static str {
    if program().ends_with("valkey-server") {
        "Valkey"
    } else {
        "Redis"
    }
}

fn start(arguments: &'static [&'static str]) -> Server {
    Server::start(move |directory, port| command(directory, port, arguments))
}

fn start_replica(primary: &Server) -> Server {
    let port = primary.port.to_string();
    Server::start(move |directory, own| {
        let mut command = command(directory, own, &[]);
        command.args(["--replicaof", "127.0.0.1", &port]);
        command
    })
}

fn command(directory: &Path, port: u16, arguments: &[&str]) -> Command {
    let mut command = Command::new(program());
    command
        .args(["--bind", "127.0.0.1", "--save", "", "--port"])
        .arg(port.to_string())
        .arg("--dir")
        .arg(directory)
        // A replica gets the data set at once.
        .args(["--repl-diskless-sync-delay", "0"])
        .args(arguments);
    command
}

fn url(server: &Server) -> String {
    format!("redis://127.0.0.1:{}", server.port)
}

/// A check with a connection of its own.
fn connect(server: &Server) -> RedisCheck {
    RedisCheck::connect(&url(server)).unwrap()
}

async fn connection(server: &Server) -> MultiplexedConnection {
    connection_to(server.port).await
}

async fn connection_to(port: u16) -> MultiplexedConnection {
    try_connect(port).await.unwrap()
}

async fn try_connect(port: u16) -> redis::RedisResult<MultiplexedConnection> {
    let client = Client::open(("127.0.0.1", port)).unwrap();
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(WAIT_LIMIT))
        .set_response_timeout(Some(WAIT_LIMIT));
    let connection = client.get_multiplexed_async_connection_with_config(&config);
    connection.await
}

/// Sends a command to the server, separately from what is tested.
async fn execute<T: FromRedisValue>(connection: &mut MultiplexedConnection, words: &str) -> T {
    let mut words = words.split(' ');
    let mut command = redis::cmd(words.next().unwrap());
    command.arg(words.collect::<Vec<_>>());
    command.query_async(connection).await.unwrap()
}

/// How many clients the server has, besides `connection`.
async fn clients(connection: &mut MultiplexedConnection) -> usize {
    let list: String = execute(connection, "CLIENT LIST TYPE normal").await;
    list.lines().count() - 1
}

//! Starts HAProxy, as a load balancer or as a link to a server.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use anyhow::Result;
use tempfile::NamedTempFile;

use crate::clock::wait_for;
use crate::server::{Server, free_address};

/// The file that the documents recommend.
const DOCUMENTED: &str = include_str!("../../../docs/operations/haproxy.cfg");

/// HAProxy's default checks: `inter 2s fall 3 rise 2`.
const USUAL: &str = "
defaults
    mode http
    timeout connect 2s
    timeout client 30s
    timeout server 30s
listen service
    bind 127.0.0.1:8000
    balance roundrobin
    option httpchk GET /ready
    server node-1 127.0.0.1:8080 check
    server node-2 127.0.0.1:8081 check
";

#[derive(Clone, Copy)]
pub(crate) enum Config {
    Usual,
    Documented,
}

/// Starts a load balancer for two nodes.
pub(crate) fn balance(config: Config, nodes: [SocketAddr; 2]) -> Result<Server> {
    let text = match config {
        Config::Usual => USUAL,
        // The `global` section needs root.
        Config::Documented => &DOCUMENTED[DOCUMENTED.find("\ndefaults").unwrap_or_default()..],
    };
    let address = free_address()?;
    let text = text
        .replace("127.0.0.1:8000", &address.to_string())
        .replace("127.0.0.1:8080", &nodes[0].to_string())
        .replace("127.0.0.1:8081", &nodes[1].to_string());
    start(&text, address)
}

/// Forwards the connections at `address` to `server`. SIGSTOP makes this link silent.
pub(crate) fn link(address: SocketAddr, server: SocketAddr) -> Result<Server> {
    let text = format!("listen link\n bind {address}\n server upstream {server}\n");
    start(&text, address)
}

fn start(config: &str, address: SocketAddr) -> Result<Server> {
    let mut file = NamedTempFile::new()?;
    file.write_all(config.as_bytes())?;

    let script = format!(r#"echo listening on http://{address}; exec haproxy -db -f "$0""#);
    let server = Server::start(Command::new("sh").args(["-c", &script]).arg(file.path()))?;
    wait_for("HAProxy", || TcpStream::connect(address).ok())?;
    Ok(server)
}

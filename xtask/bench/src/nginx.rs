//! Starts nginx as a load balancer.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::clock::wait_for;
use crate::server::{Server, free_address};

/// The file that the documents recommend.
const DOCUMENTED: &str = include_str!("../../../docs/operations/nginx.conf");

/// Starts a load balancer for two nodes, with its files in `folder`. Stop it with SIGTERM, or its
/// worker processes keep running.
pub(crate) fn balance(folder: &Path, nodes: [SocketAddr; 2]) -> Result<Server> {
    let address = free_address()?;
    let within = |name| folder.join(name).display().to_string();
    let text = DOCUMENTED
        .replace("127.0.0.1:8000", &address.to_string())
        .replace("127.0.0.1:8080", &nodes[0].to_string())
        .replace("127.0.0.1:8081", &nodes[1].to_string())
        .replace("/run/nginx.pid", &within("nginx.pid"))
        .replace("/var/log/nginx/error.log", &within("error.log"));
    let file = within("nginx.conf");
    fs::write(&file, text)?;

    let script = format!(
        r#"echo listening on http://{address}; exec nginx -c "$0" -e stderr -g 'daemon off;'"#
    );
    let server = Server::start(Command::new("sh").args(["-c", &script, &file]))?;
    wait_for("nginx", || TcpStream::connect(address).ok())?;
    Ok(server)
}

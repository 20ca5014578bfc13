//! Starts an etcd cluster of three.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::build;
use crate::clock::wait_for;
use crate::server::{Server, free_address};

/// Takes a name, the client's and the peers' address, and the list of all members.
const SCRIPT: &str = r#"
echo "listening on http://$2"
exec etcd --name "$1" --listen-client-urls "http://$2" --advertise-client-urls "http://$2" \
    --listen-peer-urls "http://$3" --initial-advertise-peer-urls "http://$3" --initial-cluster "$4"
"#;

/// Starts the servers with their data in `directory`. The leader is the last one.
pub(crate) fn start(directory: &Path) -> Result<Vec<Server>> {
    let peers = [
        ("a", free_address()?),
        ("b", free_address()?),
        ("c", free_address()?),
    ];
    let all = peers
        .map(|(name, peer)| format!("{name}=http://{peer}"))
        .join(",");
    let mut servers = Vec::new();
    for (name, peer) in peers {
        let mut command = Command::new("sh");
        command
            .args(["-c", SCRIPT, "sh", name])
            .current_dir(directory);
        command.args([&free_address()?.to_string(), &peer.to_string(), &all]);
        servers.push(Server::start(&mut command)?);
    }
    let leader = wait_for("the leader of etcd", || servers.iter().position(is_leader))?;
    servers.rotate_left(leader + 1);
    Ok(servers)
}

fn is_leader(server: &Server) -> bool {
    let url = format!("http://{}/metrics", server.address);
    let metrics =
        build::run(Command::new("curl").args(["--noproxy", "*", "--max-time", "5", &url]));
    metrics.is_ok_and(|metrics| metrics.contains("\netcd_server_is_leader 1"))
}

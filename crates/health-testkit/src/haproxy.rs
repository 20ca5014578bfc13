//! Starts HAProxy in front of a database server.

use std::process::Command;

use crate::server::Server;

/// Starts a TCP proxy to the `upstream` port, with the retries and timeouts of Patroni's sample.
///
/// It accepts a connection even if the server is dead, and closes it only after its retries.
pub fn start(upstream: u16) -> Server {
    Server::start(move |directory, port| {
        let settings = format!(
            "global
                 maxconn 100
                 nbthread 1
             listen database
                 bind 127.0.0.1:{port}
                 mode tcp
                 retries 2
                 timeout client 30m
                 timeout connect 4s
                 timeout server 30m
                 timeout check 5s
                 default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
                 server primary 127.0.0.1:{upstream} check\n"
        );
        let path = directory.join("haproxy.cfg");
        std::fs::write(&path, settings).unwrap();

        let mut command = Command::new("haproxy");
        command.args(["-db", "-f"]).arg(path);
        command
    })
}

//! Starts a PostgreSQL server with its default durability.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::server::{Server, free_address};

/// Takes a directory and a port; for a standby also the ports to copy and to replicate from.
/// PostgreSQL refuses to run as root.
const SCRIPT: &str = r#"
set -e
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
user=
if [ "$(id -u)" = 0 ]; then
    chown postgres "$1"
    user="setpriv --reuid=postgres --regid=postgres --clear-groups"
fi
cd /
if [ -e "$1/PG_VERSION" ]; then
    echo "the server has run before"
elif [ $# = 2 ]; then
    $user "$bin/initdb" --username=postgres --auth=trust --pgdata="$1" > /dev/null
else
    chmod 700 "$1"
    until "$bin/pg_isready" --quiet --host=127.0.0.1 --port="$3"; do sleep 0.1; done
    $user "$bin/pg_basebackup" --username=postgres --host=127.0.0.1 --port="$3" --pgdata="$1" \
        --checkpoint=fast --write-recovery-conf --create-slot --slot=standby
    echo "primary_conninfo = 'user=postgres host=127.0.0.1 port=$4'" >> "$1/postgresql.auto.conf"
fi
echo "listening on http://127.0.0.1:$2"
exec $user "$bin/postgres" -D "$1" -p "$2" -h 127.0.0.1 -k "" -c max_connections=1600
"#;

pub(crate) fn url(address: SocketAddr) -> String {
    format!("postgres://postgres@{address}/postgres")
}

/// Starts a server with its data in the empty `directory`. The `postgres` user needs no password.
pub(crate) fn start(directory: &Path) -> Result<Server> {
    run_script(directory, &[free_address()?.port()])
}

/// Starts a server again that has stopped.
pub(crate) fn restart(directory: &Path, stopped: &Server) -> Result<Server> {
    run_script(directory, &[stopped.address.port()])
}

/// Starts a standby of `primary` that replicates through the proxy at `link`.
pub(crate) fn start_standby(
    directory: &Path,
    primary: &Server,
    link: SocketAddr,
) -> Result<Server> {
    let port = free_address()?.port();
    run_script(directory, &[port, primary.address.port(), link.port()])
}

fn run_script(directory: &Path, ports: &[u16]) -> Result<Server> {
    let mut command = Command::new("sh");
    command.args(["-c", SCRIPT, "sh"]).arg(directory);
    Server::start(command.args(ports.iter().map(u16::to_string)))
}

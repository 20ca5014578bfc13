//! Starts a PostgreSQL server with its default durability.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::server::{Server, free_address};

/// Takes a directory and a port. PostgreSQL refuses to run as root.
const SCRIPT: &str = r#"
set -e
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
user=
if [ "$(id -u)" = 0 ]; then
    chown postgres "$1"
    user="setpriv --reuid=postgres --regid=postgres --clear-groups"
fi
cd /
$user "$bin/initdb" --username=postgres --auth=trust --pgdata="$1" > /dev/null
echo "listening on http://127.0.0.1:$2"
exec $user "$bin/postgres" -D "$1" -p "$2" -h 127.0.0.1 -k "" -c max_connections=1600
"#;

/// Starts a server with its data in the empty `directory`. The user `postgres` needs no password.
pub(crate) fn start(directory: &Path) -> Result<Server> {
    let port = free_address()?.port().to_string();
    let mut command = Command::new("sh");
    command.args(["-c", SCRIPT, "sh"]).arg(directory).arg(port);
    Server::start(&mut command)
}

//! Starts PostgreSQL servers and standbys of them: Debian's, unless `HEALTH_POSTGRES` is the path
//! of another `postgres`.
//!
//! PostgreSQL refuses to run as root. Root runs it as the `postgres` or `nobody` user.

use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use tokio_postgres::{Client, NoTls};

use crate::authority::Identity;
use crate::harness::{START_LIMIT, run_command};
use crate::server::{PASSWORD, Server};
use crate::template::DataTemplate;

/// The SCRAM verifier of [`PASSWORD`] (RFC 5803), with one iteration. With the default of 4,096,
/// each login takes a debug build of sqlx about 0.2 s of CPU time, and on a busy machine many
/// logins at once outlast the timeout of a check.
const VERIFIER: &str = "SCRAM-SHA-256$1:aGVhbHRo$Nn/NcWE4DD6FioYvThQ/QbACtLCO2O3Ui1/O2Hrc1W4=:\
                        c21IL23UD7jBPHsXy4VLtQfZKbLkQvUCxouCuzBtm+s=";

static TEMPLATE: DataTemplate = DataTemplate::new();

/// A server with the `service` database, and the `app` user without privileges.
pub async fn start() -> Server {
    start_with(None, None).await
}

/// Like [`start`], with this `max_connections` instead of 30.
pub async fn start_with_connections(limit: u32) -> Server {
    start_with(None, Some(limit)).await
}

/// Like [`start`], with TLS for clients that request it, and a Unix socket in its directory.
pub async fn start_with_tls(identity: Identity) -> Server {
    start_with(Some(identity), None).await
}

async fn start_with(identity: Option<Identity>, connections: Option<u32>) -> Server {
    let server = Server::start(move |directory, port| {
        let data = directory.join("data");
        if !data.exists() {
            chown_to_server_user(directory);
            TEMPLATE.create(directory, || {
                let password = directory.join("password");
                std::fs::write(&password, VERIFIER).unwrap();
                chown_to_server_user(&password);
                run_command(
                    program("initdb")
                        .args(["--username=postgres", "--auth=scram-sha-256", "--no-sync"])
                        .args(["--encoding=UTF8", "--locale=C"])
                        .arg(format!("--pwfile={}", password.display()))
                        .arg(format!("--pgdata={}", data.display())),
                );
            });
        }

        let mut command = serve(&data, port);
        if let Some(limit) = connections {
            command.args(["-c", &format!("max_connections={limit}")]);
        }
        if let Some(identity) = &identity {
            for (option, name, pem) in [
                ("ssl_cert_file", "server.crt", &identity.certificate),
                ("ssl_key_file", "server.key", &identity.key),
            ] {
                let path = directory.join(name);
                std::fs::write(&path, pem).unwrap();
                std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
                chown_to_server_user(&path);
                command.args(["-c", &format!("{option}={}", path.display())]);
            }
            command.args(["-c", "ssl=on", "-k"]).arg(directory);
        }
        command
    });

    let admin = admin(server.port).await;
    for sql in [
        &format!("CREATE ROLE app LOGIN PASSWORD '{VERIFIER}'") as &str,
        "CREATE DATABASE service OWNER app",
    ] {
        admin.batch_execute(sql).await.unwrap();
    }
    server
}

/// A standby of `primary`.
pub fn start_standby(primary: &Server) -> Server {
    let primary = primary.port;
    Server::start(move |directory, port| {
        let data = directory.join("data");
        if !data.exists() {
            chown_to_server_user(directory);
            run_command(
                program("pg_basebackup")
                    .args(["--host=127.0.0.1", "--username=postgres", "--no-sync"])
                    .args(["--write-recovery-conf", "--checkpoint=fast"])
                    .arg(format!("--port={primary}"))
                    .arg(format!("--pgdata={}", data.display()))
                    .env("PGPASSWORD", PASSWORD),
            );
        }
        serve(&data, port)
    })
}

/// A `PgBouncer` in transaction mode in front of the `service` database of `server`. It asks for no
/// password, and `app` may use its console, which is the `pgbouncer` database.
pub fn start_pooler(server: &Server) -> Server {
    start_pooler_for(server.port)
}

/// Like [`start_pooler`], in front of whatever listens on the `upstream` port.
pub fn start_pooler_for(upstream: u16) -> Server {
    start_pooler_with(upstream, "app", "")
}

/// Like [`start_pooler_for`], with only `user` in its `auth_file`, and with further `settings`.
pub fn start_pooler_with(upstream: u16, user: &str, settings: &str) -> Server {
    let login = format!("\"{user}\" \"{PASSWORD}\"\n");
    let settings = settings.to_owned();
    Server::start(move |directory, port| {
        let users = directory.join("users");
        std::fs::write(&users, &login).unwrap();
        let settings = format!(
            "[databases]\n\
             service = host=127.0.0.1 port={upstream}\n\
             [pgbouncer]\n\
             listen_addr = 127.0.0.1\n\
             listen_port = {port}\n\
             unix_socket_dir =\n\
             auth_type = trust\n\
             auth_file = {}\n\
             admin_users = app\n\
             pool_mode = transaction\n\
             ignore_startup_parameters = extra_float_digits\n\
             {settings}\n",
            users.display()
        );
        let path = directory.join("pgbouncer.ini");
        std::fs::write(&path, settings).unwrap();

        let mut command = as_server_user(Path::new("pgbouncer"));
        command.arg(path);
        command
    })
}

/// The address of the `service` database.
pub fn address(user: &str, port: u16) -> String {
    format!("postgres://{user}:{PASSWORD}@127.0.0.1:{port}/service")
}

/// The address of a superuser.
pub fn admin_address(port: u16) -> String {
    format!("postgres://postgres:{PASSWORD}@127.0.0.1:{port}/postgres")
}

/// A client of a superuser, as soon as the server accepts it.
pub async fn admin(port: u16) -> Client {
    let address = admin_address(port);
    let begin = std::time::Instant::now();
    loop {
        match open(&address).await {
            Ok(client) => return client,
            Err(error) => assert!(begin.elapsed() < START_LIMIT, "no admin: {error:?}"),
        }
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
}

/// A client of the `app` user.
pub async fn client(port: u16) -> Arc<Client> {
    Arc::new(open(&address("app", port)).await.unwrap())
}

pub async fn open(address: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = tokio_postgres::connect(address, NoTls).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// How many connections checks have open on the server.
pub async fn connections(admin: &Client) -> i64 {
    let sql = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'health-check'";
    admin.query_one(sql, &[]).await.unwrap().get(0)
}

fn serve(data: &Path, port: u16) -> Command {
    let mut command = program("postgres");
    command
        .arg("-D")
        .arg(data)
        .args(["-p", &port.to_string(), "-h", "127.0.0.1", "-k", ""])
        .args(["-c", "fsync=off", "-c", "max_connections=30"]);
    command
}

/// Debian does not have the programs of the server in `PATH`.
fn debian_program(name: &str) -> PathBuf {
    let mut versions: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
        .map_or_default(|entries| entries.map(|entry| entry.unwrap().path()).collect());
    versions.sort();
    versions
        .iter()
        .rev()
        .map(|version| version.join("bin").join(name))
        .find(|path| path.exists())
        .unwrap_or_else(|| name.into())
}

fn program(name: &str) -> Command {
    let path = match std::env::var_os("HEALTH_POSTGRES") {
        Some(server) => Path::new(&server).with_file_name(name),
        None => debian_program(name),
    };
    as_server_user(&path)
}

fn as_server_user(program: &Path) -> Command {
    let mut command = Command::new(program);
    if let Some((uid, gid)) = server_user() {
        command.uid(uid).gid(gid);
    }
    // The user may not be allowed to read the directory in which the tests run.
    command.current_dir("/");
    command
}

fn chown_to_server_user(path: &Path) {
    if let Some((uid, gid)) = server_user() {
        chown(path, Some(uid), Some(gid)).unwrap();
    }
}

/// The user and group that run the server; `None` unless this process is run by root.
fn server_user() -> Option<(u32, u32)> {
    if !rustix::process::getuid().is_root() {
        return None;
    }
    let users = std::fs::read_to_string("/etc/passwd").unwrap();
    ["postgres", "nobody"].into_iter().find_map(|name| {
        let line = users
            .lines()
            .find(|line| line.split(':').next() == Some(name))?;
        let mut ids = line.split(':').skip(2).map(|id| id.parse().unwrap());
        ids.next().zip(ids.next())
    })
}

/// Connects to a `pgoutput` slot with `pg_recvlogical`, confirms the log up to `end`, and
/// disconnects.
pub fn read_slot(port: u16, slot: &str, publication: &str, end: &str) {
    run_command(
        program("pg_recvlogical")
            .args(["--start", "--no-loop", "--file=/dev/null"])
            .args(["--dbname", &admin_address(port), "--slot", slot])
            .args(["--endpos", end, "--option=proto_version=1"])
            .arg(format!("--option=publication_names={publication}")),
    );
}

/// Ends a server by a fast shutdown, which frees its shared memory.
pub fn end(server: Server) {
    server.end(rustix::process::Signal::INT);
}

/// Shuts a primary down cleanly, and starts it as a standby of its `primary_conninfo`.
pub fn restart_as_standby(server: &mut Server) {
    server.stop(rustix::process::Signal::INT);
    let signal = server.directory().join("data/standby.signal");
    std::fs::write(&signal, "").unwrap();
    chown_to_server_user(&signal);
    server.restart();
}

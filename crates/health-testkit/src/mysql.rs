//! Starts MariaDB servers and replicas of them, or MySQL servers if `HEALTH_MYSQL` is the path of a
//! `mysqld`.
//!
//! Both refuse to run as root. Root runs them as the `mysql` user.

use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts};

use crate::authority::Identity;
use crate::harness::{START_LIMIT, run_command};
use crate::server::{PASSWORD, Server};
use crate::template::DataTemplate;

static TEMPLATE: DataTemplate = DataTemplate::new();

const SKIP_NAME_RESOLVE: &str = "--skip-name-resolve";

fn mysql_program() -> Option<OsString> {
    std::env::var_os("HEALTH_MYSQL")
}

pub fn is_mariadb() -> bool {
    mysql_program().is_none()
}

/// Selects the value for the server under test.
pub fn mariadb_or_mysql<T>(mariadb: T, mysql: T) -> T {
    if is_mariadb() { mariadb } else { mysql }
}

/// The privilege to read the replication status.
pub fn monitor_privilege() -> &'static str {
    mariadb_or_mysql("SLAVE MONITOR", "REPLICATION CLIENT")
}

/// A server with the database and the users of [`create_users`].
pub async fn start() -> Server {
    let server = start_with(1, &[]);
    create_users(server.port).await;
    server
}

/// Creates the `service` database, the `app` user without special privileges, and the `watcher`
/// user, who may read the replication status.
pub async fn create_users(port: u16) {
    let mut admin = admin(port).await;
    admin.query_drop("CREATE DATABASE service").await.unwrap();

    let monitor = monitor_privilege();
    // MySQL counts the connections of a user only while the user has a limit.
    let limit = mariadb_or_mysql("", "WITH MAX_USER_CONNECTIONS 1000");
    // A connection over the socket comes from `localhost`, for which `%` is not enough.
    for host in ["%", "localhost"] {
        for sql in [
            format!("CREATE USER app@'{host}' IDENTIFIED BY '{PASSWORD}' {limit}"),
            format!("CREATE USER watcher@'{host}' IDENTIFIED BY '{PASSWORD}'"),
            format!("GRANT ALL ON service.* TO app@'{host}', watcher@'{host}'"),
            format!("GRANT {monitor}, REPLICATION SLAVE ON *.* TO watcher@'{host}'"),
        ] {
            admin.query_drop(sql).await.unwrap();
        }
    }
    admin.disconnect().await.unwrap();
}

/// Makes the server refuse further logins of `app`, who must have an open connection. Open
/// connections keep working.
pub async fn refuse_further_logins(admin: &mut Conn) {
    // MariaDB refuses every login at its limit of -1.
    let limit = mariadb_or_mysql(-1, 1);
    let sql = format!("ALTER USER app@'%' WITH MAX_USER_CONNECTIONS {limit}");
    admin.query_drop(sql).await.unwrap();
}

/// Closes the connections of `app`, and refuses its logins until [`end_lockout`].
pub async fn start_lockout(admin: &mut Conn) {
    let sql = mariadb_or_mysql(
        "ALTER USER app@'%' WITH MAX_USER_CONNECTIONS -1; KILL USER app",
        "SET GLOBAL offline_mode = ON",
    );
    admin.query_drop(sql).await.unwrap();
    admin.ping().await.unwrap();
}

pub async fn end_lockout(admin: &mut Conn) {
    let sql = mariadb_or_mysql(
        "ALTER USER app@'%' WITH MAX_USER_CONNECTIONS 0",
        "SET GLOBAL offline_mode = OFF",
    );
    admin.query_drop(sql).await.unwrap();
}

/// Makes a primary wait up to an hour for a semi-synchronous replica.
pub async fn enable_semi_sync_on_primary(admin: &mut Conn) {
    let sql = mariadb_or_mysql(
        "SET GLOBAL rpl_semi_sync_master_timeout = 3600000, GLOBAL rpl_semi_sync_master_enabled = ON",
        "INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'; \
         SET GLOBAL rpl_semi_sync_source_timeout = 3600000, GLOBAL rpl_semi_sync_source_enabled = ON",
    );
    run_each(admin, sql).await;
}

pub async fn enable_semi_sync_on_replica(admin: &mut Conn) {
    let enable = mariadb_or_mysql(
        "SET GLOBAL rpl_semi_sync_slave_enabled = ON",
        "INSTALL PLUGIN rpl_semi_sync_replica SONAME 'semisync_replica.so'; \
         SET GLOBAL rpl_semi_sync_replica_enabled = ON",
    );
    reconfigure_replication(admin, enable).await;
}

/// Makes a replica apply each transaction an hour late.
pub async fn delay_replication(admin: &mut Conn) {
    let delay = mariadb_or_mysql(
        "CHANGE MASTER TO master_delay = 3600",
        "CHANGE REPLICATION SOURCE TO source_delay = 3600",
    );
    reconfigure_replication(admin, delay).await;
}

/// Makes a replica follow its primary by file and offset.
pub async fn replicate_without_gtids(admin: &mut Conn) {
    let by_file = mariadb_or_mysql(
        "CHANGE MASTER TO master_use_gtid = no",
        "CHANGE REPLICATION SOURCE TO source_auto_position = 0; SET GLOBAL gtid_mode = ON_PERMISSIVE",
    );
    reconfigure_replication(admin, by_file).await;
}

async fn reconfigure_replication(admin: &mut Conn, statements: &str) {
    run_each(admin, &format!("STOP REPLICA; {statements}; START REPLICA")).await;
}

/// Sends the statements one by one, so that each error is reported.
async fn run_each(admin: &mut Conn, statements: &str) {
    for sql in statements.split(';') {
        admin.query_drop(sql).await.unwrap();
    }
}

/// Makes a server follow `primary` as the superuser. MariaDB starts after its own transactions, by
/// `current_pos`.
pub async fn follow(replica: &Server, primary: &Server, channel: &str) {
    let options = mariadb_or_mysql(
        "master_user='root', master_use_gtid=current_pos",
        "source_user='root'",
    );
    start_channel(replica, primary, channel, options).await;
}

/// Makes a former primary follow its successor as `watcher`.
pub async fn demote(former: &Server, successor: &Server) {
    let demotion = mariadb_or_mysql(", master_demote_to_slave=1", "");
    let options = watcher_options() + demotion;
    start_channel(former, successor, "", &options).await;
}

fn watcher_options() -> String {
    mariadb_or_mysql(
        format!("master_user='watcher', master_password='{PASSWORD}', master_use_gtid=slave_pos"),
        format!("source_user='watcher', source_password='{PASSWORD}', get_source_public_key=1"),
    )
}

async fn start_channel(replica: &Server, primary: &Server, channel: &str, options: &str) {
    let port = primary.port;
    let statements = mariadb_or_mysql(
        format!(
            "CHANGE MASTER '{channel}' TO master_host='127.0.0.1', master_port={port}, {options}; \
             START REPLICA '{channel}'"
        ),
        format!(
            "CHANGE REPLICATION SOURCE TO source_host='127.0.0.1', source_port={port}, {options}, \
             source_auto_position=1 FOR CHANNEL '{channel}'; START REPLICA FOR CHANNEL '{channel}'"
        ),
    );

    let mut admin = admin(replica.port).await;
    run_each(&mut admin, &statements).await;
    admin.disconnect().await.unwrap();
}

/// A replica of `primary` that has caught up.
pub async fn start_replica(primary: &Server) -> Server {
    let replica = start_with(2, &[]);
    start_channel(&replica, primary, "", &watcher_options()).await;

    let mut admin = admin(replica.port).await;
    let mut source = self::admin(primary.port).await;
    let written = mariadb_or_mysql("SELECT @@gtid_binlog_pos", "SELECT @@gtid_executed");
    let position: Option<String> = source.query_first(written).await.unwrap();
    let function = mariadb_or_mysql("MASTER_GTID_WAIT", "WAIT_FOR_EXECUTED_GTID_SET");
    let wait = format!("SELECT {function}('{}', 60)", position.unwrap());
    let reached: Option<i32> = admin.query_first(wait).await.unwrap();
    assert_eq!(reached, Some(0), "the replica does not catch up");

    for conn in [admin, source] {
        conn.disconnect().await.unwrap();
    }
    replica
}

/// A server with only the superuser, and with additional arguments.
pub fn start_with(id: u32, arguments: &'static [&'static str]) -> Server {
    start_with_files(id, [&[SKIP_NAME_RESOLVE], arguments].concat(), Vec::new())
}

/// Like [`start_with`], but the server looks up the names of its clients. `--skip-name-resolve=0`
/// is not enough: MySQL counts no errors of hosts once that option is given.
pub fn start_with_name_resolution(arguments: &'static [&'static str]) -> Server {
    start_with_files(1, arguments.to_vec(), Vec::new())
}

/// A server with only the superuser. Unlike a default MySQL, it offers no TLS.
pub fn start_without_tls() -> Server {
    start_with(1, mariadb_or_mysql(&["--skip-ssl"], &["--tls-version="]))
}

/// A server with only the superuser. It offers TLS, and accepts client certificates that are issued
/// under `root`.
pub fn start_with_tls(identity: Identity, root: &str) -> Server {
    let files = vec![
        ("ssl-cert", identity.certificate),
        ("ssl-key", identity.key),
        ("ssl-ca", root.to_owned()),
    ];
    start_with_files(1, vec![SKIP_NAME_RESOLVE], files)
}

/// `files` has options, and the contents of the files that they name.
fn start_with_files(
    id: u32,
    arguments: Vec<&'static str>,
    files: Vec<(&'static str, String)>,
) -> Server {
    Server::start(move |directory, port| {
        let data = directory.join("data");
        if !data.exists() {
            let temporary = directory.join("tmp");
            std::fs::create_dir(&temporary).unwrap();
            std::fs::set_permissions(&temporary, PermissionsExt::from_mode(0o777)).unwrap();
            TEMPLATE.create(directory, || match mysql_program() {
                Some(program) => initialize_mysql(program, &data),
                None => initialize_mariadb(&data),
            });
        }

        let mut serve = Command::new(mysql_program().unwrap_or_else(|| "mariadbd".into()));
        serve
            .args(["--no-defaults", "--skip-networking=0"])
            .args([
                "--bind-address=127.0.0.1",
                "--max-connections=10",
                "--log-bin",
            ])
            // Commits survive `Server::kill` without a sync. A MySQL replica that lost its position
            // could look for a relay log that it has deleted, and not resume replication.
            .arg("--innodb-flush-log-at-trx-commit=2")
            .arg("--performance-schema=off")
            .arg(format!("--server-id={id}"))
            .arg(format!("--port={port}"))
            .arg(format!("--socket={}", data.join("socket").display()));
        if !is_mariadb() {
            serve.args(["--gtid-mode=ON", "--enforce-gtid-consistency"]);
            // The X plugin would listen on a fixed port.
            serve.args(["--sync-binlog=0", "--loose-mysqlx=0"]);
        }

        add_common_options(&mut serve, &data).args(&arguments);
        for (option, contents) in &files {
            let path = directory.join(option);
            std::fs::write(&path, contents).unwrap();
            serve.arg(format!("--{option}={}", path.display()));
        }
        serve
    })
}

fn initialize_mariadb(data: &Path) {
    let mut install = Command::new("mariadb-install-db");
    install
        .args(["--no-defaults", "--auth-root-authentication-method=normal"])
        .args(["--skip-test-db", SKIP_NAME_RESOLVE]);
    run_command(add_common_options(&mut install, data));
}

fn initialize_mysql(program: OsString, data: &Path) {
    // By default the superuser may connect only through the socket.
    let script = data.with_file_name("init.sql");
    let root = "CREATE USER root;\nGRANT ALL ON *.* TO root WITH GRANT OPTION;\n";
    std::fs::write(&script, root).unwrap();

    let mut install = Command::new(program);
    install
        .args(["--no-defaults", "--initialize-insecure", SKIP_NAME_RESOLVE])
        .arg(format!("--init-file={}", script.display()));
    run_command(add_common_options(&mut install, data));

    // This file has the server's UUID, which the copies must not share.
    std::fs::remove_file(data.join("auto.cnf")).unwrap();
}

fn add_common_options<'a>(command: &'a mut Command, data: &Path) -> &'a mut Command {
    if rustix::process::getuid().is_root() {
        // A test in a user namespace has no other user.
        let users = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
        let is_only_user = users.split_whitespace().last() == Some("1");
        command.arg(if is_only_user {
            "--user=root"
        } else {
            "--user=mysql"
        });
    }

    // The default log of 96 MiB is slow to create and to copy.
    command.arg(mariadb_or_mysql(
        "--innodb-log-file-size=4M",
        "--innodb-redo-log-capacity=8M",
    ));
    // Servers that share this directory remove each other's files.
    let temporary = data.with_file_name("tmp");
    command.arg(format!("--tmpdir={}", temporary.display()));
    command.arg(format!("--datadir={}", data.display()))
}

/// The URL with which a user connects.
pub fn address(user: &str, port: u16) -> String {
    format!("mysql://{user}:{PASSWORD}@127.0.0.1:{port}/service")
}

/// A connection of the superuser, as soon as the server accepts it.
pub async fn admin(port: u16) -> Conn {
    let address = format!("mysql://root@127.0.0.1:{port}");
    let begin = Instant::now();
    loop {
        match Conn::new(Opts::from_url(&address).unwrap()).await {
            Ok(conn) => return conn,
            Err(error) => assert!(begin.elapsed() < START_LIMIT, "cannot connect: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub fn end(server: Server) {
    server.end(rustix::process::Signal::TERM);
}

/// Shuts a server down cleanly, so that it can be restarted.
pub fn stop(server: &mut Server) {
    server.stop(rustix::process::Signal::TERM);
}

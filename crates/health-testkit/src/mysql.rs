//! Starts MariaDB servers and replicas of them.
//!
//! MariaDB refuses to run as root. Root runs it as the user `mysql`.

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

/// A server with the database and the users of [`create_users`].
pub async fn start() -> Server {
    let server = start_with(1, &[]);
    create_users(server.port).await;
    server
}

/// Creates the database `service`, the user `app` without special privileges, and the user `watcher`, who may read the
/// replication status.
pub async fn create_users(port: u16) {
    let mut admin = admin(port).await;
    admin.query_drop("CREATE DATABASE service").await.unwrap();
    // A connection over the socket comes from `localhost`, for which `%` is not enough.
    for host in ["%", "localhost"] {
        for sql in [
            format!("CREATE USER app@'{host}' IDENTIFIED BY '{PASSWORD}'"),
            format!("CREATE USER watcher@'{host}' IDENTIFIED BY '{PASSWORD}'"),
            format!("GRANT ALL ON service.* TO app@'{host}', watcher@'{host}'"),
            format!("GRANT SLAVE MONITOR, REPLICATION SLAVE ON *.* TO watcher@'{host}'"),
        ] {
            admin.query_drop(sql).await.unwrap();
        }
    }
    admin.disconnect().await.unwrap();
}

/// A replica of `primary` that has caught up.
pub async fn start_replica(primary: &Server) -> Server {
    let replica = start_with(2, &[]);
    let mut admin = admin(replica.port).await;
    let follow = format!(
        "CHANGE MASTER TO master_host='127.0.0.1', master_port={}, master_user='watcher', \
         master_password='{PASSWORD}', master_use_gtid=slave_pos",
        primary.port
    );
    for sql in [&follow as &str, "START SLAVE"] {
        admin.query_drop(sql).await.unwrap();
    }
    let mut source = self::admin(primary.port).await;
    let position: Option<String> = source
        .query_first("SELECT @@gtid_binlog_pos")
        .await
        .unwrap();
    let wait = format!("SELECT MASTER_GTID_WAIT('{}', 60)", position.unwrap());
    let reached: Option<i32> = admin.query_first(wait).await.unwrap();
    assert_eq!(reached, Some(0), "the replica does not catch up");
    for conn in [admin, source] {
        conn.disconnect().await.unwrap();
    }
    replica
}

/// A server with only the superuser, and with additional arguments.
pub fn start_with(id: u32, arguments: &'static [&'static str]) -> Server {
    start_with_files(id, arguments, Vec::new())
}

/// A server with only the superuser. It offers TLS, and accepts client certificates that are issued under `root`.
pub fn start_with_tls(identity: Identity, root: &str) -> Server {
    let files = vec![
        ("ssl-cert", identity.certificate),
        ("ssl-key", identity.key),
        ("ssl-ca", root.to_owned()),
    ];
    start_with_files(1, &[], files)
}

/// `files` has options, and the contents of the files that they name.
fn start_with_files(
    id: u32,
    arguments: &'static [&'static str],
    files: Vec<(&'static str, String)>,
) -> Server {
    Server::start(move |directory, port| {
        let data = directory.join("data");
        if !data.exists() {
            let temporary = directory.join("tmp");
            std::fs::create_dir(&temporary).unwrap();
            std::fs::set_permissions(&temporary, PermissionsExt::from_mode(0o777)).unwrap();
            TEMPLATE.create(directory, || {
                let mut install = Command::new("mariadb-install-db");
                install
                    .args(["--no-defaults", "--auth-root-authentication-method=normal"])
                    .args(["--skip-test-db", "--skip-name-resolve"]);
                run_command(add_common_options(&mut install, &data));
            });
        }
        let mut serve = Command::new("mariadbd");
        serve
            .args([
                "--no-defaults",
                "--skip-networking=0",
                "--skip-name-resolve",
            ])
            .args([
                "--bind-address=127.0.0.1",
                "--max-connections=10",
                "--log-bin",
            ])
            .args([
                "--innodb-flush-log-at-trx-commit=0",
                "--performance-schema=off",
            ])
            .arg(format!("--server-id={id}"))
            .arg(format!("--port={port}"))
            .arg(format!("--socket={}", data.join("socket").display()));
        add_common_options(&mut serve, &data).args(arguments);
        for (option, contents) in &files {
            let path = directory.join(option);
            std::fs::write(&path, contents).unwrap();
            serve.arg(format!("--{option}={}", path.display()));
        }
        serve
    })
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
    command.arg("--innodb-log-file-size=4M");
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

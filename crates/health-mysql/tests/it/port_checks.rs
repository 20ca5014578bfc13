//! Port checks do not count as failed logins, after which MariaDB would block the host.

use std::io::Read as _;
use std::net::TcpStream;
use std::process::Command;

use health_checks::net::TcpCheck;
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Opts};

use health_testkit::harness::{Monitored, alone_with_network, block_on, run_command, until};
use health_testkit::mysql;

/// MariaDB never locks out 127.0.0.1.
const HOST: &str = "10.1.2.3";
const PROBES: usize = 100;

async fn aborted_connects(admin: &mut Conn) -> u64 {
    let row: Option<(String, u64)> = admin
        .query_first("SHOW GLOBAL STATUS LIKE 'Aborted_connects'")
        .await
        .unwrap();
    row.unwrap().1
}

#[test]
fn port_checks_do_not_lock_the_host_out() {
    alone_with_network("port_checks::port_checks_do_not_lock_the_host_out", || {
        let address = format!("{HOST}/32");
        run_command(Command::new("ip").args(["address", "add", &address, "dev", "lo"]));
        // The server counts errors only of hosts whose name it knows.
        let directory = tempfile::tempdir().unwrap();
        let hosts = directory.path().join("hosts");
        std::fs::write(&hosts, format!("127.0.0.1 localhost\n{HOST} prober\n")).unwrap();
        run_command(
            Command::new("mount")
                .arg("--bind")
                .arg(&hosts)
                .arg("/etc/hosts"),
        );
        block_on(probe());
    });
}

async fn probe() {
    let server =
        mysql::start_with_name_resolution(&["--bind-address=0.0.0.0", "--max-connect-errors=30"]);
    let mut admin = mysql::admin(server.port).await;
    admin.query_drop("CREATE USER app@'%'").await.unwrap();
    let endpoint = format!("{HOST}:{}", server.port);
    let login = || Conn::new(Opts::from_url(&format!("mysql://app@{endpoint}")).unwrap());
    login().await.unwrap().disconnect().await.unwrap();

    let before = aborted_connects(&mut admin).await;
    let monitored = Monitored::start(TcpCheck::new(&endpoint));
    for _ in 0..PROBES {
        let state = monitored.run_now().await;
        assert!(state.is_healthy(), "{state:?}");
    }
    monitored.stop().await;
    // A few connections may be aborted if a busy machine stalls for 200 ms.
    assert!(aborted_connects(&mut admin).await < before + 10);
    login().await.unwrap().disconnect().await.unwrap();

    // As a control: the server does lock out a client that connects and closes.
    until("the failed logins to be counted", || {
        drop(TcpStream::connect(&endpoint).unwrap());
        let mut greeting = Vec::new();
        let connection = TcpStream::connect(&endpoint).unwrap();
        let _ = connection.take(60).read_to_end(&mut greeting);
        String::from_utf8_lossy(&greeting).contains("blocked")
    });
    assert!(login().await.is_err());
    mysql::end(server);
}

//! Early warnings leave a node ready: rejected logins, and a server that is full.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{io, thread};

use health_core::{CheckExt, CheckState, CheckStatus, Registration};
use health_mysql::lag::MysqlReplica;
use health_mysql::{ConnectionSource, MysqlCheck};
use health_testkit::assertions::assert_failed_with;
use health_testkit::authority::Authority;
use health_testkit::harness::{Monitored, WAIT_LIMIT};
use health_testkit::lag::as_check;
use health_testkit::mysql::{self, address, mariadb_or_mysql};
use health_testkit::proxy::Proxy;
use health_testkit::raw;
use health_testkit::server::PASSWORD;
use health_testkit::warnings::{
    a_full_server_only_degrades, pools_degrade_only_while_they_respond,
    rejected_logins_only_degrade, take_all, works_while_logins_are_rejected,
};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder, Row};

use crate::check::{connect, pool, sqlx};
use crate::lag::run;

/// Runs `sql` as the superuser.
async fn execute(port: u16, sql: &str) {
    let mut admin = mysql::admin(port).await;
    run(&mut admin, sql).await;
    admin.disconnect().await.unwrap();
}

async fn end_connections(port: u16) {
    let mut admin = mysql::admin(port).await;
    let sql = "SELECT id FROM information_schema.processlist WHERE user = 'app'";
    for id in admin.query::<u64, _>(sql).await.unwrap() {
        // The connection may have ended meanwhile.
        let _ = admin.query_drop(format!("KILL {id}")).await;
    }
    admin.disconnect().await.unwrap();
}

#[tokio::test]
async fn a_changed_password_only_degrades() {
    let server = mysql::start().await;
    let port = server.port;

    rejected_logins_only_degrade(
        || connect(port).into(),
        execute(port, "ALTER USER app IDENTIFIED BY 'rotated'"),
        end_connections(port),
        "Access denied",
    )
    .await;

    mysql::end(server);
}

#[tokio::test]
async fn a_revoked_grant_only_degrades_and_a_dropped_database_does_not() {
    let server = mysql::start().await;
    let port = server.port;

    rejected_logins_only_degrade(
        || connect(port).into(),
        execute(port, "REVOKE ALL ON service.* FROM app, app@localhost"),
        end_connections(port),
        "Access denied",
    )
    .await;

    execute(port, "GRANT ALL ON service.* TO app, app@localhost").await;
    let check = connect(port).interval(Duration::from_hours(1));
    let check = Monitored::start(check.thresholds(1, 1));
    check.run_until("a response", CheckState::is_healthy).await;

    execute(port, "DROP DATABASE service").await;
    let state = check.run_after_a_minute().await;
    assert_failed_with(&state, "Unknown database");
    assert_eq!(state.status(), CheckStatus::Unhealthy);

    // Without the grant, only the open connection learns that the database is gone.
    execute(port, "CREATE DATABASE service").await;
    check.run_until("a response", CheckState::is_healthy).await;
    execute(port, "REVOKE ALL ON service.* FROM app, app@localhost").await;
    execute(port, "DROP DATABASE service").await;
    let state = check.run_after_a_minute().await;
    assert_failed_with(&state, "has no such database");
    assert_eq!(state.status(), CheckStatus::Unhealthy);

    check.stop().await;
    mysql::end(server);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_that_can_grow_survives_a_revoked_grant_but_not_a_dropped_database() {
    let server = mysql::start().await;
    let port = server.port;
    execute(port, "SET GLOBAL max_connections = 50").await;
    let native = pool(&address("app", port), 10);
    let sqlx = sqlx(&address("app", port), 10);

    let checks = || -> [Registration; 2] {
        [
            MysqlCheck::new(native.clone()).into(),
            MysqlCheck::new(sqlx.clone()).into(),
        ]
    };
    let revoke = execute(port, "REVOKE ALL ON service.* FROM app");
    let size = || native.metrics().connection_count.load(Ordering::Relaxed);
    let take = async || {
        (
            take_all(async || native.get_conn().await, size).await,
            take_all(async || sqlx.acquire().await, || sqlx.size() as usize).await,
        )
    };
    pools_degrade_only_while_they_respond(checks(), revoke, &take, "Access denied").await;

    // Only a user with the grant learns from a login that the database is gone.
    execute(port, "GRANT ALL ON service.* TO app").await;
    let checks = checks()
        .map(|check| Monitored::start(check.interval(Duration::from_hours(1)).thresholds(1, 1)));
    for check in &checks {
        check.run_until("a response", CheckState::is_healthy).await;
    }

    // The checks have just had a response, so only the missing database can fail the next run.
    let _connections = take().await;
    execute(port, "DROP DATABASE service").await;
    for check in checks {
        let state = check.run_now().await;
        assert_failed_with(&state, "Unknown database");
        assert_eq!(state.status(), CheckStatus::Unhealthy);
        check.stop().await;
    }

    mysql::end(server);
}

#[tokio::test]
async fn the_search_for_the_database_neither_begins_nor_ends_a_transaction() {
    let server = mysql::start().await;
    let port = server.port;
    let mut admin = mysql::admin(port).await;
    run(&mut admin, "CREATE TABLE service.orders (id INT)").await;

    for (session, transactions) in [
        ("SET autocommit = 0", 0),
        ("SET autocommit = 0; INSERT INTO orders VALUES (1)", 1),
    ] {
        run(&mut admin, "GRANT ALL ON service.* TO app").await;
        let opts = Opts::from_url(&(address("app", port) + "?prefer_socket=false")).unwrap();
        let opts = Opts::from(OptsBuilder::from_opts(opts).init(vec![session]));
        let check = Monitored::start(MysqlCheck::new(opts).interval(Duration::from_hours(1)));
        check.run_until("a response", CheckState::is_healthy).await;
        run(&mut admin, "REVOKE ALL ON service.* FROM app").await;

        let before = searches(&mut admin).await;
        let begin = Instant::now();
        while searches(&mut admin).await == before {
            assert!(begin.elapsed() < WAIT_LIMIT, "no search was sent");
            check.run_after_a_minute().await;
        }

        // The server refreshes this table only after 100 ms without a reader.
        tokio::time::sleep(Duration::from_millis(200)).await;
        let open = admin.query_first(
            "SELECT count(*) FROM information_schema.innodb_trx WHERE trx_mysql_thread_id > 0",
        );
        assert_eq!(open.await.unwrap(), Some(transactions), "{session}");
        let committed = admin.query_first("SELECT count(*) FROM service.orders");
        assert_eq!(committed.await.unwrap(), Some(0), "{session}");
        check.stop().await;
    }
    mysql::end(server);
}

/// The number of `SHOW TABLES` that the server has executed.
async fn searches(admin: &mut Conn) -> u64 {
    let sql = "SHOW GLOBAL STATUS WHERE Variable_name = 'Com_show_tables'";
    let row: Row = admin.query_first(sql).await.unwrap().unwrap();
    row.get(1).unwrap()
}

/// Starts a proxy through which the server has the name of a replication group, as MariaDB cannot.
fn pretend_group(port: u16) -> u16 {
    raw::serve(move |mut client| {
        let mut server = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let mut responses = server.try_clone().unwrap();
        let mut receiver = client.try_clone().unwrap();
        thread::spawn(move || {
            let _ = io::copy(&mut responses, &mut receiver);
            let _ = receiver.shutdown(Shutdown::Both);
        });

        let mut buffer = [0; 4_096];
        while let Ok(length @ 1..) = client.read(&mut buffer) {
            let (packet, _) = buffer.split_at_mut(length);
            // A query follows the header of its packet and the command.
            if let Some(mut sql) = packet.get_mut(5..)
                && sql.starts_with(b"SHOW GLOBAL VARIABLES")
            {
                let name = b"SELECT 'group_replication_group_name', 'shop'";
                sql.fill(b' ');
                sql.write_all(name).unwrap();
            }
            let _ = server.write_all(packet);
        }
    })
}

#[tokio::test]
async fn a_group_whose_members_are_hidden_survives_a_changed_password() {
    let server = mysql::start().await;
    let port = server.port;
    let url = address("app", pretend_group(port)) + "?ssl-mode=DISABLED&prefer_socket=false";

    rejected_logins_only_degrade(
        || MysqlCheck::connect(&url).unwrap().into(),
        execute(port, "ALTER USER app IDENTIFIED BY 'rotated'"),
        end_connections(port),
        "Access denied",
    )
    .await;

    mysql::end(server);
}

/// The check's own logins with the old password block the account.
#[tokio::test]
async fn a_blocked_account_only_degrades() {
    let server = mysql::start().await;
    let port = server.port;
    let block = mariadb_or_mysql(
        "ALTER USER app IDENTIFIED BY 'rotated'; SET GLOBAL max_password_errors = 1",
        "ALTER USER app IDENTIFIED BY 'rotated' FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1",
    );

    rejected_logins_only_degrade(
        || connect(port).into(),
        execute(port, block),
        end_connections(port),
        "is blocked",
    )
    .await;

    mysql::end(server);
}

/// MySQL refuses to reload an expired certificate. So new logins go to a second server, which has
/// started with one.
#[tokio::test]
async fn an_expired_certificate_only_degrades() {
    let authority = Authority::new();
    let valid = mysql::start_with_tls(authority.issue("localhost", 60), &authority.root);
    let expired = mysql::start_with_tls(authority.issue("localhost", -1), &authority.root);
    mysql::create_users(valid.port).await;
    let (proxy, port) = Proxy::start(valid.port, Duration::ZERO);
    let root = valid.directory().join("ssl-ca");
    let url = format!("{}?ssl-ca={}", address("app", port), root.display());

    rejected_logins_only_degrade(
        || MysqlCheck::connect(&url).unwrap().into(),
        async { proxy.move_to(expired.port) },
        end_connections(valid.port),
        "certificate expired",
    )
    .await;

    mysql::end(expired);
    mysql::end(valid);
}

#[tokio::test]
async fn a_lag_source_keeps_polling_after_a_changed_password() {
    let primary = mysql::start().await;
    let replica = mysql::start_replica(&primary).await;
    let connection = ConnectionSource::connect(&address("watcher", replica.port)).unwrap();
    let source = MysqlReplica::new("replica", connection);

    let change = execute(replica.port, "ALTER USER watcher IDENTIFIED BY 'rotated'");
    works_while_logins_are_rejected(as_check(source), change, "Access denied").await;

    mysql::end(replica);
    mysql::end(primary);
}

#[tokio::test]
async fn a_full_server_only_degrades_without_limits() {
    let server = mysql::start().await;
    let port = server.port;
    // The server stays above 95 % even if a connection of the setup ends late.
    execute(port, "SET GLOBAL max_connections = 60").await;
    let opts = Opts::from_url(&(address("app", port) + "?prefer_socket=false")).unwrap();

    let fill = async {
        let mut clients = Vec::new();
        while let Ok(client) = Conn::new(opts.clone()).await {
            clients.push(client);
        }
        clients
    };
    let watching = connect(port).watch_connections();
    let limited = connect(port).limits(0.8, 0.95);
    let clients = a_full_server_only_degrades(watching, limited, fill, "connections in use").await;

    for mut client in clients {
        run(&mut client, "SELECT 1").await;
    }
    mysql::end(server);
}

#[tokio::test]
async fn the_fullest_limit_of_connections_counts() {
    let server = mysql::start_with(1, &["--max-connections=20", "--max-user-connections=4"]);
    let mut admin = mysql::admin(server.port).await;
    let global_limit_of_admins = mariadb_or_mysql(20, 4);

    for (user, own_limit, privilege, used, status, limit) in [
        ("own", 5, "USAGE", 5, CheckStatus::Degraded, 5),
        ("roomy", 5, "USAGE", 3, CheckStatus::Healthy, 5),
        ("a@b", 0, "USAGE", 4, CheckStatus::Degraded, 4),
        // This user sees the connections of other users.
        ("watcher", 0, "PROCESS", 3, CheckStatus::Healthy, 4),
        ("large", 100, "USAGE", 6, CheckStatus::Healthy, 20),
        (
            "super",
            0,
            "SUPER",
            3,
            CheckStatus::Healthy,
            global_limit_of_admins,
        ),
    ] {
        let create = format!(
            "CREATE USER `{user}` IDENTIFIED BY '{PASSWORD}' WITH MAX_USER_CONNECTIONS {own_limit}"
        );
        run(&mut admin, &create).await;
        run(&mut admin, &format!("GRANT {privilege} ON *.* TO `{user}`")).await;

        let name = user.replace('@', "%40");
        let url = address(&name, server.port).replace("/service", "?prefer_socket=false");
        let mut clients = Vec::new();
        for _ in 1..used {
            clients.push(Conn::from_url(&url).await.unwrap());
        }

        let check = MysqlCheck::connect(&url).unwrap().watch_connections();
        let check = Monitored::start(check.thresholds(1, 1));
        let words = format!(" of {limit} connections in use");
        let is_expected =
            |state: &CheckState| state.status() == status && state.message().contains(&words);
        let state = check.run_until(user, is_expected).await;
        if limit < 20 {
            assert_eq!(state.details().unwrap()["connections_used"], used, "{user}");
        }

        check.stop().await;
        for client in clients {
            client.disconnect().await.unwrap();
        }
    }
    mysql::end(server);
}

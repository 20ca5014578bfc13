//! A check does not stay on a silent address or a read-only server.

use std::net::{Ipv6Addr, TcpListener};

use health_core::CheckState;
use health_mysql::{ConnectionSource, MysqlCheck};
use health_testkit::assertions::assert_failed_with;
use health_testkit::harness::{Monitored, connections, result, until_async};
use health_testkit::mysql::{address, admin, end, start};
use mysql_async::Pool;
use mysql_async::prelude::Queryable;

use crate::check::sqlx;

#[tokio::test]
async fn a_silent_address_of_a_name_is_skipped() {
    let server = start().await;
    // The first address of `localhost`. Without IPv6 it fails instead of being silent.
    let _silent = TcpListener::bind((Ipv6Addr::LOCALHOST, server.port));
    let url = address("app", server.port).replace("127.0.0.1", "localhost");
    let state = result(MysqlCheck::connect(&url).unwrap()).await;
    assert!(CheckState::is_healthy(&state), "{state:?}");
    end(server);
}

#[tokio::test]
async fn a_connection_to_a_read_only_server_is_closed() {
    let server = start().await;
    let mut admin = admin(server.port).await;
    admin.query_drop("SET GLOBAL read_only = 1").await.unwrap();
    admin.disconnect().await.unwrap();
    let url = address("app", server.port);
    let tcp = format!("{url}?prefer_socket=false&pool_min=1&pool_max=1");
    for source in [
        ConnectionSource::connect(&tcp).unwrap(),
        Pool::from_url(&tcp).unwrap().into(),
        sqlx(&url, 1).into(),
    ] {
        let check = Monitored::start(MysqlCheck::new(source).expect_writable());
        assert_failed_with(&*check.run_now().await, "read_only is on");
        until_async("no connection", || connections(server.port) == 0).await;
        check.stop().await;
    }
    end(server);
}

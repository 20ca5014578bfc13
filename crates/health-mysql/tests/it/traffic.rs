//! Readiness agrees with the requests that go through a pool.

use std::time::Duration;

use health_core::Registration;
use health_mysql::MysqlCheck;
use health_testkit::mysql::{self, address, admin};
use health_testkit::server::Server;
use health_testkit::traffic::{self, POOL_SIZE, PoolUnderTest};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Pool};

#[test]
fn readiness_agrees_with_requests_through_mysql_async() {
    traffic::run::<MysqlAsync>();
}

#[derive(Clone)]
struct MysqlAsync(Pool);

impl PoolUnderTest for MysqlAsync {
    type Connection = Conn;

    async fn start_server() -> Server {
        let server = mysql::start_with(1, &["--max-connections=50"]);
        mysql::create_users(server.port).await;
        server
    }

    async fn refuse_logins(port: u16) -> impl Future<Output = ()> {
        let mut admin = admin(port).await;
        mysql::start_lockout(&mut admin).await;
        async move { mysql::end_lockout(&mut admin).await }
    }

    fn new(port: u16) -> Self {
        let options = format!("pool_min={POOL_SIZE}&pool_max={POOL_SIZE}&prefer_socket=false");
        Self(Pool::from_url(format!("{}?{options}", address("app", port))).unwrap())
    }

    fn check(&self, progress_timeout: Duration) -> Registration {
        let check = MysqlCheck::new(self.0.clone());
        check.progress_timeout(progress_timeout).into()
    }

    async fn acquire(&self) -> Option<Conn> {
        self.0.get_conn().await.ok()
    }

    async fn query(connection: &mut Conn) -> bool {
        connection.query_drop("SELECT 2").await.is_ok()
    }
}

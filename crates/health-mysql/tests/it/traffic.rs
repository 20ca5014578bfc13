//! Readiness agrees with what the requests of a service experience.

use std::time::Duration;

use health_mysql::MysqlCheck;
use health_testkit::mysql::{self, address, admin, mariadb_or_mysql};
use health_testkit::server::{PASSWORD, Server};
use health_testkit::traffic::{
    self, Backend, Cell, Client, ClientKind, DedicatedCheck, Event, Failure, ServerKind, Setup,
    Subject, WithDedicatedCheck,
};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Pool};
use sqlx::Executor;
use sqlx::mysql::{MySqlPool, MySqlPoolOptions};
use sqlx::pool::PoolConnection;
use tokio::time::sleep;

const INSERT: &str = "INSERT INTO orders VALUES ('book')";

fn subjects() -> [Subject; 3] {
    [
        Subject::of::<Sqlx>(),
        Subject::of::<MysqlAsync>(),
        Subject::of::<WithDedicatedCheck<MysqlAsync>>(),
    ]
}

#[test]
#[ignore = "takes minutes; `cargo xtask soak` runs it"]
fn matrix_of_mysql() {
    traffic::run_matrix(&subjects());
}

#[test]
fn the_matrix_covers_each_pair() {
    traffic::assert_pairs_are_covered(&subjects());
}

#[test]
fn readiness_agrees_with_requests_through_mysql_async() {
    traffic::run_scaled(Subject::of::<MysqlAsync>());
}

struct Mysql {
    server: Server,
    replica: Option<Server>,
    admin: Conn,
}

impl Mysql {
    async fn run(&mut self, sql: &str) {
        self.admin.query_drop(sql).await.unwrap();
    }

    async fn set_password(&mut self, password: &str) {
        let sql = format!("ALTER USER app@'%' IDENTIFIED BY '{password}'");
        self.run(&sql).await;
    }
}

impl Backend for Mysql {
    const KIND: ServerKind = ServerKind::Mysql;

    type Check = MysqlCheck;

    async fn start(cell: Cell) -> Self {
        // So many servers would use up the kernel's slots for asynchronous I/O.
        let server = mysql::start_with(1, &["--innodb-use-native-aio=0"]);
        mysql::create_users(server.port).await;
        let mut backend = Self {
            admin: admin(server.port).await,
            server,
            replica: None,
        };
        let limit = format!("SET GLOBAL max_connections = {}", cell.pool_size() + 40);
        backend.run(&limit).await;
        backend.run("CREATE TABLE service.orders (item text)").await;

        if cell.event == Event::Failover {
            backend.replica = Some(mysql::start_replica(&backend.server).await);
        }
        backend
    }

    fn port(&self) -> u16 {
        self.server.port
    }

    fn servers(&mut self) -> &mut [Server] {
        std::slice::from_mut(&mut self.server)
    }

    async fn begin(&mut self, event: Event) {
        match event {
            Event::TableLock => self.run("LOCK TABLES service.orders WRITE").await,
            Event::ChangedPassword => self.set_password("changed").await,
            Event::ConnectionLimit => mysql::refuse_further_logins(&mut self.admin).await,
            Event::Lockout => mysql::start_lockout(&mut self.admin).await,
            // This kills the primary.
            Event::Failover => self.server = self.replica.take().unwrap(),
            _ => {}
        }
    }

    async fn end(&mut self, event: Event) {
        match event {
            Event::TableLock => self.run("UNLOCK TABLES").await,
            Event::ChangedPassword => self.set_password(PASSWORD).await,
            Event::ConnectionLimit => {
                let limit = mariadb_or_mysql(0, 1_000);
                let sql = format!("ALTER USER app@'%' WITH MAX_USER_CONNECTIONS {limit}");
                self.run(&sql).await;
            }
            Event::Lockout => mysql::end_lockout(&mut self.admin).await,
            Event::Failover => {
                self.admin = admin(self.port()).await;
                self.run("STOP REPLICA").await;
                self.run("RESET REPLICA ALL").await;
                self.run("SET GLOBAL max_connections = 50").await;
            }
            _ => {}
        }
    }

    fn stop(self) {
        drop(self.server);
    }

    fn set_progress_timeout(check: MysqlCheck, timeout: Duration) -> MysqlCheck {
        check.progress_timeout(timeout)
    }
}

impl DedicatedCheck for Mysql {
    fn dedicated_check(Setup { port, .. }: Setup) -> MysqlCheck {
        MysqlCheck::connect(&address("app", port)).unwrap()
    }
}

#[derive(Clone)]
struct Sqlx(MySqlPool);

impl Client for Sqlx {
    const NAME: &'static str = "sqlx";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Mysql;
    type Connection = PoolConnection<sqlx::MySql>;

    async fn connect(Setup { port, cell, clock }: Setup) -> Self {
        let options = MySqlPoolOptions::new()
            .max_connections(cell.pool_size())
            .acquire_timeout(clock.seconds(30.0));
        Self(options.connect_lazy(&address("app", port)).unwrap())
    }

    fn check(&self) -> MysqlCheck {
        MysqlCheck::new(self.0.clone())
    }

    async fn acquire(&self) -> Result<Self::Connection, Failure> {
        self.0.acquire().await.map_err(|error| match error {
            sqlx::Error::PoolTimedOut => Failure::Timeout,
            _ => Failure::Error,
        })
    }

    async fn write(
        &self,
        connection: &mut Self::Connection,
        work: Duration,
    ) -> Result<(), Failure> {
        sleep(work).await;
        let result = connection.execute(INSERT).await;
        result.map(drop).map_err(|_| Failure::Error)
    }
}

#[derive(Clone)]
struct MysqlAsync(Pool);

impl Client for MysqlAsync {
    const NAME: &'static str = "mysql_async";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Mysql;
    type Connection = Conn;

    async fn connect(Setup { port, cell, .. }: Setup) -> Self {
        let size = cell.pool_size();
        let options = format!("pool_min={size}&pool_max={size}&prefer_socket=false");
        Self(Pool::from_url(format!("{}?{options}", address("app", port))).unwrap())
    }

    fn check(&self) -> MysqlCheck {
        MysqlCheck::new(self.0.clone())
    }

    async fn acquire(&self) -> Result<Conn, Failure> {
        self.0.get_conn().await.map_err(|_| Failure::Error)
    }

    async fn write(&self, connection: &mut Conn, work: Duration) -> Result<(), Failure> {
        sleep(work).await;
        let result = connection.query_drop(INSERT).await;
        result.map_err(|_| Failure::Error)
    }
}

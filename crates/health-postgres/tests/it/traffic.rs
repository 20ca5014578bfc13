//! Readiness agrees with what the requests of a service experience.

use std::time::Duration;

use health_postgres::PostgresCheck;
use health_testkit::postgres::{self, address, admin};
use health_testkit::server::Server;
use health_testkit::traffic::{
    self, Backend, Cell, Client, ClientKind, DedicatedCheck, Event, Failure, Path, ServerKind,
    Setup, Subject, WithDedicatedCheck,
};
use rustix::process::Signal;
use sqlx::pool::PoolConnection;
use sqlx::postgres::{PgPool, PgPoolOptions};
use sqlx::{AssertSqlSafe, Executor};

use crate::{deadpool, run};

fn subjects() -> [Subject; 3] {
    [
        Subject::of::<Sqlx>(),
        Subject::of::<Deadpool>(),
        Subject::of::<WithDedicatedCheck<Sqlx>>(),
    ]
}

#[test]
#[ignore = "takes minutes; `cargo xtask soak` runs it"]
fn matrix_of_postgres() {
    traffic::run_matrix(&subjects());
}

#[test]
fn the_matrix_covers_each_pair() {
    traffic::assert_pairs_are_covered(&subjects());
}

#[test]
fn readiness_agrees_with_requests_through_sqlx() {
    traffic::run_scaled(Subject::of::<Sqlx>());
}

#[test]
fn readiness_agrees_with_requests_through_deadpool() {
    traffic::run_scaled(Subject::of::<Deadpool>());
}

struct Postgres {
    server: Server,
    standby: Option<Server>,
    /// A superuser's connection to the `service` database.
    admin: tokio_postgres::Client,
}

impl Postgres {
    /// Changes the password by replacing the salt of its verifier. A new verifier would have more
    /// iterations, and make each login expensive.
    async fn replace_salt(&self, old: &str, new: &str) {
        let sql = "SELECT rolpassword FROM pg_authid WHERE rolname = 'app'";
        let verifier: String = self.admin.query_one(sql, &[]).await.unwrap().get(0);
        assert!(verifier.contains(old), "{verifier}");
        let verifier = verifier.replace(old, new);
        run(
            &self.admin,
            &format!("ALTER ROLE app PASSWORD '{verifier}'"),
        )
        .await;
    }
}

const SALT: &str = "aGVhbHRo";
const OTHER_SALT: &str = "Y2hhbmdl";

impl Backend for Postgres {
    const KIND: ServerKind = ServerKind::Postgres;

    type Check = PostgresCheck;

    async fn start(cell: Cell) -> Self {
        let server = postgres::start_with_connections(cell.pool_size() + 20).await;
        let admin = postgres::open(&address("postgres", server.port)).await;
        let admin = admin.unwrap();
        let create = "CREATE TABLE orders (item text); GRANT ALL ON orders TO app";
        run(&admin, create).await;

        let standby = (cell.event == Event::Failover).then(|| postgres::start_standby(&server));
        Self {
            server,
            standby,
            admin,
        }
    }

    fn port(&self) -> u16 {
        self.server.port
    }

    fn servers(&mut self) -> &mut [Server] {
        std::slice::from_mut(&mut self.server)
    }

    fn start_pooler(port: u16) -> Option<Server> {
        Some(postgres::start_pooler_for(port))
    }

    async fn begin(&mut self, event: Event) {
        match event {
            Event::TableLock => run(&self.admin, "BEGIN; LOCK TABLE orders").await,
            Event::ChangedPassword => self.replace_salt(SALT, OTHER_SALT).await,
            Event::ConnectionLimit => run(&self.admin, "ALTER ROLE app CONNECTION LIMIT 0").await,
            Event::Lockout => {
                run(&self.admin, "ALTER ROLE app CONNECTION LIMIT 0").await;
                let terminate =
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";
                run(&self.admin, terminate).await;
            }
            Event::Failover => {
                let standby = self.standby.take().unwrap();
                std::mem::replace(&mut self.server, standby).end(Signal::QUIT);
            }
            _ => {}
        }
    }

    async fn end(&mut self, event: Event) {
        match event {
            Event::TableLock => run(&self.admin, "COMMIT").await,
            Event::ChangedPassword => self.replace_salt(OTHER_SALT, SALT).await,
            Event::ConnectionLimit | Event::Lockout => {
                run(&self.admin, "ALTER ROLE app CONNECTION LIMIT -1").await;
            }
            Event::Failover => run(&admin(self.port()).await, "SELECT pg_promote()").await,
            _ => {}
        }
    }

    fn stop(self) {
        postgres::end(self.server);
    }

    fn set_progress_timeout(check: PostgresCheck, timeout: Duration) -> PostgresCheck {
        check.progress_timeout(timeout)
    }
}

impl DedicatedCheck for Postgres {
    fn dedicated_check(setup: Setup) -> PostgresCheck {
        let check = PostgresCheck::connect(&address_on_path(setup)).unwrap();
        match setup.cell.path {
            Path::TwoHostPgBouncer => check.expect_writable(),
            _ => check,
        }
    }
}

/// The address for the clients of `tokio-postgres`.
fn address_on_path(Setup { port, cell, .. }: Setup) -> String {
    let address = address("app", port);
    match cell.path {
        Path::ReadWritePgBouncer | Path::DeclaredPgBouncer => {
            address + "?target_session_attrs=read-write"
        }
        // The second host refuses the connection.
        Path::TwoHostPgBouncer => {
            address.replace("/service", &format!(",127.0.0.2:{port}/service"))
        }
        _ => address,
    }
}

/// The work happens on the server, so that it also holds a pooler's connection.
fn insert(work: Duration) -> String {
    let seconds = work.as_secs_f64();
    format!("INSERT INTO orders SELECT 'book' FROM pg_sleep({seconds})")
}

#[derive(Clone)]
struct Sqlx(PgPool);

impl Client for Sqlx {
    const NAME: &'static str = "sqlx";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Postgres;
    type Connection = PoolConnection<sqlx::Postgres>;

    async fn connect(Setup { port, cell, clock }: Setup) -> Self {
        let options = PgPoolOptions::new()
            .max_connections(cell.pool_size())
            .acquire_timeout(clock.seconds(30.0));
        Self(options.connect_lazy(&address("app", port)).unwrap())
    }

    fn check(&self) -> PostgresCheck {
        PostgresCheck::new(self.0.clone())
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
        let result = connection.execute(AssertSqlSafe(insert(work))).await;
        result.map(drop).map_err(|_| Failure::Error)
    }
}

#[derive(Clone)]
struct Deadpool(deadpool_postgres::Pool, Path);

impl Client for Deadpool {
    const NAME: &'static str = "deadpool";
    const KIND: ClientKind = ClientKind::Pool;

    type Backend = Postgres;
    type Connection = deadpool_postgres::Object;

    async fn connect(setup: Setup) -> Self {
        let size = setup.cell.pool_size() as usize;
        Self(deadpool(&address_on_path(setup), size), setup.cell.path)
    }

    fn check(&self) -> PostgresCheck {
        let check = PostgresCheck::new(self.0.clone());
        match self.1 {
            Path::DeclaredPgBouncer => check.behind_pooler(),
            _ => check,
        }
    }

    async fn acquire(&self) -> Result<Self::Connection, Failure> {
        self.0.get().await.map_err(|_| Failure::Error)
    }

    async fn write(
        &self,
        connection: &mut Self::Connection,
        work: Duration,
    ) -> Result<(), Failure> {
        let result = connection.batch_execute(&insert(work)).await;
        result.map_err(|_| Failure::Error)
    }
}

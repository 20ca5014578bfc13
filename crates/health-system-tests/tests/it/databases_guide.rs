//! Runs the code and the settings of `docs/databases.md` with real servers.

use std::process::Command;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use health_core::{CheckExt as _, CheckState, CheckStatus, NodeStatus};
use health_postgres::PostgresCheck;
use health_testkit::harness::{Monitored, WAIT_LIMIT, until_async};
use health_testkit::postgres;
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;
use rustix::process::Signal;
use sqlx::PgPool;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_postgres::NoTls;

include!(concat!(env!("OUT_DIR"), "/after_release.rs"));
include!(concat!(env!("OUT_DIR"), "/cache.rs"));

const GUIDE: &str = include_str!("../../../../docs/databases.md");
/// The `default_pool_size` of `PgBouncer`.
const POOLER_SIZE: i64 = 20;
const POOL_SIZE: usize = 10;

/// Silences all connections but one while requests use them. Returns how many requests then succeed
/// at the same time.
async fn capacity_after_failover(options: PgPoolOptions, server_port: u16) -> usize {
    let (proxy, port) = Proxy::start(server_port, Duration::ZERO);
    let pool = options
        .connect_lazy(&postgres::address("app", port))
        .unwrap();
    let connections = join_all((1..POOL_SIZE).map(|_| pool.acquire())).await;
    proxy.blackhole_existing();
    let give_up = connections.into_iter().map(async |connection| {
        let mut connection = connection.unwrap();
        let query = sqlx::query("SELECT 1").execute(&mut *connection);
        timeout(Duration::from_secs(1), query).await.unwrap_err();
    });
    join_all(give_up).await;
    // A request waits 30 s for its connection, and keeps it until all requests have ended.
    let served = join_all((0..POOL_SIZE).map(|_| request(&pool))).await;
    served.iter().flatten().count()
}

async fn request(pool: &PgPool) -> sqlx::Result<impl Sized> {
    let mut connection = pool.acquire().await?;
    sqlx::query("SELECT 1").execute(&mut *connection).await?;
    Ok(connection)
}

#[tokio::test]
async fn only_a_pool_that_pings_with_a_timeout_recovers_from_a_failover() {
    let server = postgres::start().await;
    let capacities = tokio::join!(
        capacity_after_failover(PgPoolOptions::new(), server.port),
        capacity_after_failover(pool_options(), server.port),
    );
    assert_eq!(capacities, (1, POOL_SIZE));
    postgres::end(server);
}

/// The settings that `text` has in the form `` `name = value` ``.
fn settings(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let spans = text.split('`').skip(1).step_by(2);
    spans.filter_map(|span| span.split_once(" = "))
}

/// The TCP settings for `PgBouncer`, with a tenth of each time.
fn fast_tcp_settings() -> Vec<String> {
    let settings = GUIDE.lines().flat_map(settings);
    let tcp = settings.filter(|(name, _)| name.starts_with("tcp_"));
    tcp.map(|(name, value)| match name {
        "tcp_keepcnt" => format!("{name} = {value}"),
        _ => format!("{name} = {}", value.parse::<u32>().unwrap().div_ceil(10)),
    })
    .collect()
}

/// The settings also apply to the pooler's clients.
#[tokio::test]
async fn the_tcp_settings_of_pgbouncer_spare_a_client_that_reads_slowly() {
    const ROWS: usize = 300;
    let settings = fast_tcp_settings();
    assert_ne!(settings.len(), 0);
    let server = postgres::start().await;
    let pooler = postgres::start_pooler_with(server.port, "app", &settings.join("\n"));
    let pool = PgPool::connect_lazy(&postgres::address("app", pooler.port)).unwrap();

    // The result is larger than the buffers of the sockets.
    let sql = format!("SELECT repeat('x', 100000) FROM generate_series(1, {ROWS})");
    let mut rows = sqlx::raw_sql(sqlx::AssertSqlSafe(sql)).fetch(&pool);
    rows.next().await.unwrap().unwrap();
    // For the guide's settings, this is a minute.
    sleep(Duration::from_secs(6)).await;
    for _ in 1..ROWS {
        rows.next().await.unwrap().unwrap();
    }
    postgres::end(server);
}

/// Makes all of the pooler's server connections for `user` wait for the lock on `orders`.
async fn fill_pooler(server: &Server, pooler: &Server, user: &str) -> JoinSet<()> {
    let mut requests = JoinSet::new();
    for _ in 0..POOLER_SIZE {
        let client = postgres::open(&postgres::address(user, pooler.port)).await;
        let client = client.unwrap();
        requests.spawn(async move { client.batch_execute("SELECT FROM orders").await.unwrap() });
    }

    let admin = postgres::admin(server.port).await;
    let sql =
        "SELECT count(*) FROM pg_stat_activity WHERE usename = $1 AND wait_event = 'relation'";
    let waiting = async || {
        admin
            .query_one(sql, &[&user])
            .await
            .unwrap()
            .get::<_, i64>(0)
    };
    let all_wait = async {
        while waiting().await < POOLER_SIZE {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(WAIT_LIMIT, all_wait).await.unwrap();
    requests
}

/// Asserts that in a lock, a check needs `behind_pooler` exactly if the guide's `row` says so.
async fn assert_logins_wait_as_in(row: &str, server: &Server) {
    let (_, auth_user) = settings(row).next().unwrap();
    let lines: Vec<_> = settings(row)
        .map(|pair| <[_; 2]>::from(pair).join(" = "))
        .collect();
    let pooler = postgres::start_pooler_with(server.port, auth_user, &lines.join("\n"));
    let new_check = || {
        let config = postgres::address("app", pooler.port).parse().unwrap();
        let pool = deadpool_postgres::Pool::builder(deadpool_postgres::Manager::new(config, NoTls));
        PostgresCheck::new(pool.build().unwrap()).progress_timeout(Duration::from_hours(1))
    };
    let [plain, declared] = [new_check(), new_check().behind_pooler()]
        .map(|check| Monitored::start(check.timeout(Duration::from_secs(2)).thresholds(1, 1)));
    for check in [&plain, &declared] {
        check.run_until(row, CheckState::is_healthy).await;
    }

    let migration = postgres::client(server.port).await;
    migration.batch_execute("BEGIN; LOCK orders").await.unwrap();
    let mut requests = vec![fill_pooler(server, &pooler, "app").await];
    if auth_user == "reports" {
        requests.push(fill_pooler(server, &pooler, auth_user).await);
    }
    let expected = if row.ends_with("| yes |") {
        CheckStatus::Unhealthy
    } else {
        CheckStatus::Degraded
    };
    tokio::join!(
        plain.run_until(row, |state| state.status() == expected),
        declared.run_until(row, |state| state.status() == CheckStatus::Degraded),
    );

    migration.batch_execute("COMMIT").await.unwrap();
    join_all(requests.into_iter().map(JoinSet::join_all)).await;
    join_all([plain, declared].map(Monitored::stop)).await;
}

#[tokio::test]
async fn logins_with_auth_query_wait_where_the_guide_says_so() {
    let server = postgres::start_with_connections(100).await;
    let rules = server.directory().join("data/pg_hba.conf");
    std::fs::write(rules, "host all all 127.0.0.1/32 trust").unwrap();
    let admin = postgres::open(&postgres::address("postgres", server.port)).await;
    let setup = "CREATE ROLE lookup SUPERUSER LOGIN; CREATE ROLE reports SUPERUSER LOGIN;
                 CREATE TABLE orders (); ALTER TABLE orders OWNER TO app; SELECT pg_reload_conf()";
    admin.unwrap().batch_execute(setup).await.unwrap();

    let is_case = |line: &&str| line.starts_with("| `auth_user = ");
    let rows: Vec<_> = GUIDE.lines().filter(is_case).collect();
    assert_ne!(rows.len(), 0);
    for row in rows {
        assert_logins_wait_as_in(row, &server).await;
    }
    postgres::end(server);
}

#[tokio::test]
async fn a_service_starts_while_redis_is_down_but_not_after_a_refused_login() {
    let mut server = Server::start(|directory, port| {
        let mut command = Command::new("redis-server");
        command.args(["--bind", "127.0.0.1", "--save", "", "--port"]);
        command.arg(port.to_string()).current_dir(directory);
        command
    });
    let health = Health::new();
    let refused = format!("redis://app:wrong@127.0.0.1:{}", server.port);
    assert!(connect_cache(&health, &refused).await.is_err());

    server.stop(Signal::TERM);
    let url = format!("redis://127.0.0.1:{}", server.port);
    let mut cache = connect_cache(&health, &url).await.unwrap();
    health.start().unwrap();
    // The manager gives up its first series of attempts.
    let mut ping = async || redis::cmd("PING").exec_async(&mut cache).await;
    ping().await.unwrap_err();
    let has_status = |status| health.report().status == status;
    until_async("a degraded node", || has_status(NodeStatus::Degraded)).await;

    server.restart();
    until_async("a healthy node", || has_status(NodeStatus::Healthy)).await;
    ping().await.unwrap();
    health.stop().await;
}

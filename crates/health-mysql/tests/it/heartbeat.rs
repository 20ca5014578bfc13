//! When a heartbeat is written, and that it is committed.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use health_lag::LagSource;
use health_mysql::ConnectionSource;
use health_mysql::lag::MysqlHeartbeat;
use health_testkit::lag::Polled;
use health_testkit::mysql::{admin, follow, is_mariadb, mariadb_or_mysql, stop};
use health_testkit::proxy::Proxy;
use health_testkit::server::Server;
use mysql_async::prelude::Queryable;
use mysql_async::{Pool, Row};

use crate::check::sqlx;
use crate::lag::{by_gtid, heartbeat, root};
use crate::topology::{on, pair, server};

async fn gtids(server: &Server) -> String {
    let sql = mariadb_or_mysql("SELECT @@gtid_binlog_pos", "SELECT @@gtid_executed");
    let gtids = admin(server.port).await.query_first(sql).await;
    gtids.unwrap().unwrap()
}

fn writer(replica: &Server, primary: &Server) -> Polled {
    Polled::new("r", heartbeat(replica, primary).enable_writes())
}

/// Waits until the replica has a heartbeat that is written from now on.
async fn assert_beats(source: &Polled) {
    let first = source.caught_up().await;
    source
        .sample("a heartbeat", |sample| sample.applied > first.leader)
        .await;
}

#[tokio::test]
async fn a_heartbeat_is_written_only_while_the_replica_follows() {
    let (mut former, successor) = pair().await;
    let leaf = server(3);
    follow(&leaf, &successor, "").await;
    let direct = writer(&successor, &former);
    let cascaded = writer(&leaf, &former);

    // A primary that only restarts gets its heartbeats again.
    stop(&mut former);
    former.restart();
    admin(former.port).await.disconnect().await.unwrap();
    on(&successor, "STOP REPLICA; START REPLICA").await;
    assert_beats(&direct).await;
    assert_beats(&cascaded).await;
    by_gtid(&successor, &former).caught_up().await;

    // The promoted replica keeps its stopped channel at first.
    stop(&mut former);
    on(&successor, "STOP REPLICA; CREATE DATABASE promoted").await;
    former.restart();
    let before = gtids(&former).await;
    for source in [&direct, &writer(&successor, &former)] {
        let first = source.remarked("replication is stopped").await;
        let second = source.remarked("replication is stopped").await;
        assert_eq!(gtids(&former).await, before);
        assert!(second.stopped && second.behind() > first.behind());
    }
    cascaded.unknown("which does not follow the primary").await;
    on(&successor, "RESET REPLICA ALL").await;
    direct.unknown("is not a replica").await;
    assert_eq!(gtids(&former).await, before);

    follow(&former, &successor, "").await;
    assert_beats(&writer(&former, &successor)).await;

    // A target that another tool feeds has no channel.
    on(&leaf, "STOP REPLICA; RESET REPLICA ALL").await;
    let before = gtids(&successor).await;
    writer(&leaf, &successor).unknown("is not a replica").await;
    assert_eq!(gtids(&successor).await, before);
    let fed = heartbeat(&leaf, &successor).enable_writes();
    fed.indirect_replication().poll().await.unwrap();
    assert_ne!(gtids(&successor).await, before);
}

#[tokio::test]
async fn a_missing_table_or_database_costs_no_login() {
    let (primary, replica) = pair().await;
    for table in ["mysql.missing", "missing.heartbeat"] {
        let [(to_replica, replica), (to_primary, primary)] = [&replica, &primary].map(|server| {
            let (proxy, port) = Proxy::start(server.port, Duration::ZERO);
            let url =
                format!("mysql://root@127.0.0.1:{port}?ssl-mode=DISABLED&prefer_socket=false");
            (proxy, ConnectionSource::connect(&url).unwrap())
        });
        let source = MysqlHeartbeat::new("r", replica, primary, table).unwrap();

        for _ in 0..3 {
            let error = source.poll().await.unwrap_err();
            assert!(error.to_string().contains("has no heartbeat"), "{error}");
        }
        let logins = (to_replica.accepted(), to_primary.accepted());
        assert_eq!(logins, (1, 1), "{table}");
    }
}

fn text_row(row: &Row) -> health_mysql::Row {
    let columns = row.columns_ref().iter().enumerate();
    columns
        .map(|(at, column)| (column.name_str().into(), row.get(at).flatten()))
        .collect()
}

/// A client without a feature, which sends its queries through `pools` in turn.
fn custom(pools: &[&Pool]) -> ConnectionSource {
    let pools: Vec<_> = pools.iter().copied().cloned().collect();
    let turns = Arc::new(Mutex::new(pools.into_iter().cycle()));
    ConnectionSource::from_fn(turns, |turns, sql| async move {
        let pool = turns.lock().unwrap().next().unwrap();
        let mut connection = pool.get_conn().await?;
        let mut result = connection.query_iter(sql).await?;
        let mut rows = Vec::new();
        while !result.is_empty() {
            rows.extend(result.map(|row| text_row(&row)).await?);
        }
        result.drop_result().await?;
        Ok(rows)
    })
}

/// A client that returns only the rows of the first statement of a query.
fn first_result_only(pool: &Pool) -> ConnectionSource {
    ConnectionSource::from_fn(pool.clone(), async |pool: Pool, sql: String| {
        Ok(pool
            .get_conn()
            .await?
            .query_map(sql, |row| text_row(&row))
            .await?)
    })
}

/// Each kind of pool, with a single connection whose session is never reset.
struct Pools {
    sqlx: ::sqlx::MySqlPool,
    mysql_async: Pool,
}

impl Pools {
    fn new(server: &Server) -> Self {
        let url = format!("mysql://root@127.0.0.1:{}/service", server.port);
        let options = "pool_min=1&pool_max=1&reset_connection=false";
        Self {
            sqlx: sqlx(&url, 1),
            mysql_async: Pool::from_url(format!("{url}?{options}")).unwrap(),
        }
    }

    fn sources(&self) -> [ConnectionSource; 3] {
        [
            self.sqlx.clone().into(),
            self.mysql_async.clone().into(),
            custom(&[&self.mysql_async]),
        ]
    }

    async fn run(&self, sql: &'static str) {
        ::sqlx::raw_sql(sql).execute(&self.sqlx).await.unwrap();
        let mut connection = self.mysql_async.get_conn().await.unwrap();
        connection.query_drop(sql).await.unwrap();
    }

    async fn assert_idle_without_autocommit(&self) {
        // This fails in a transaction.
        self.run("SET TRANSACTION READ WRITE").await;

        let sql = "SELECT @@autocommit = 0";
        let query = ::sqlx::query_scalar::<_, bool>(sql);
        assert!(query.fetch_one(&self.sqlx).await.unwrap());
        let mut connection = self.mysql_async.get_conn().await.unwrap();
        assert_eq!(connection.query_first(sql).await.unwrap(), Some(true));
    }
}

#[tokio::test]
async fn a_heartbeat_commits_without_autocommit_and_leaves_the_session_as_it_was() {
    let (primary, replica) = pair().await;
    on(&primary, "CREATE TABLE service.pending (id int)").await;
    for server in [&primary, &replica] {
        on(
            server,
            "SET GLOBAL autocommit = 0, GLOBAL completion_type = 'CHAIN'",
        )
        .await;
    }
    let writer = |replica, primary| {
        let source = MysqlHeartbeat::new("r", replica, primary, "service.heartbeat");
        Polled::new("r", source.unwrap().enable_writes())
    };

    let dedicated = writer(root(&replica), root(&primary));
    assert_beats(&dedicated).await;

    let of_replica = Pools::new(&replica);
    let of_primary = Pools::new(&primary);
    for (replica, primary) in of_replica.sources().into_iter().zip(of_primary.sources()) {
        assert_beats(&writer(replica, primary)).await;
        of_replica.assert_idle_without_autocommit().await;
        of_primary.assert_idle_without_autocommit().await;
    }

    let limited = writer(root(&replica), first_result_only(&of_primary.mysql_async));
    if is_mariadb() {
        assert_beats(&limited).await;
    } else {
        limited.unknown("the rows of every statement").await;
    }
    of_primary.assert_idle_without_autocommit().await;

    // A transaction that the service has left open is neither committed nor rolled back.
    let mut operator = admin(primary.port).await;
    let mut committed = async || {
        let rows = operator.query_first("SELECT COUNT(*) FROM service.pending");
        let rows: Option<u32> = rows.await.unwrap();
        operator.query_drop("COMMIT").await.unwrap();
        rows.unwrap()
    };
    for (before, autocommit) in [(0, "SET autocommit = 0"), (2, "SET autocommit = 1; BEGIN")] {
        of_primary.run(autocommit).await;
        of_primary.run("INSERT INTO pending VALUES (1)").await;
        let [sqlx, mysql_async, single] = of_primary.sources();
        for pool in [sqlx, mysql_async] {
            assert_beats(&writer(root(&replica), pool)).await;
        }
        // MySQL cannot look for a transaction within the single statement that it gets here.
        if before == 0 || is_mariadb() {
            let refused = writer(root(&replica), single);
            refused.unknown("a transaction is in progress").await;

            // The transaction is open on only one of several connections, whichever query it gets.
            let idle = Pools::new(&primary);
            idle.run(autocommit.trim_end_matches("; BEGIN")).await;
            for turn in 0..8 {
                let mut pools = [&idle.mysql_async; 8];
                pools[turn] = &of_primary.mysql_async;
                let _ = writer(root(&replica), custom(&pools)).reading().await;
            }
        }

        assert_eq!(committed().await, before);
        of_primary.run("COMMIT AND NO CHAIN").await;
        assert_eq!(committed().await, before + 2);
    }
}

//! The check and the lag sources through an implementation of `Query`.

use health_mysql::lag::{MysqlHeartbeat, MysqlReplica};
use health_mysql::{ConnectionSource, DatabaseRole, MysqlCheck, Query, QueryResult, Row};
use health_testkit::harness::result;
use health_testkit::lag::Polled;
use health_testkit::mysql::{end, start, start_replica};
use health_testkit::server::Server;
use mysql_async::Pool;
use mysql_async::prelude::Queryable;

struct Database(Pool);

impl Query for Database {
    type Row = Row;

    async fn query(&self, sql: &str) -> QueryResult<Row> {
        assert!(!sql.contains(';'), "several statements: {sql}");
        let convert = |row: mysql_async::Row| {
            let columns = row.columns_ref().iter().enumerate();
            columns
                .map(|(at, column)| (column.name_str().into(), row.get(at).flatten()))
                .collect()
        };
        Ok(self.0.get_conn().await?.query_map(sql, convert).await?)
    }
}

fn source(server: &Server) -> ConnectionSource {
    let pool = Pool::from_url(format!("mysql://root@127.0.0.1:{}", server.port));
    ConnectionSource::new(Database(pool.unwrap()))
}

#[tokio::test]
async fn any_client_gets_the_check_and_the_lag_sources() {
    let primary = start().await;
    let replica = start_replica(&primary).await;
    let check = MysqlCheck::new(source(&replica)).watch_connections();
    let state = result(check.expect_role(DatabaseRole::Replica)).await;
    assert!(state.is_healthy(), "{state:?}");

    let by_gtid = MysqlReplica::new("r", source(&replica)).primary(source(&primary));
    Polled::new("r", by_gtid).caught_up().await;
    let heartbeat = MysqlHeartbeat::new("r", source(&replica), source(&primary), "service.new");
    Polled::new("r", heartbeat.unwrap().enable_writes())
        .sample("a heartbeat", |sample| sample.applied > 0)
        .await;
    end(replica);
    end(primary);
}

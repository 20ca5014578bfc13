//! Queries through a pool of `deadpool-postgres`.

use std::time::Instant;

use async_trait::async_trait;
use deadpool_postgres::{Object, Pool, PoolError, TimeoutType};
use health_checks::server::{ErrorKind, ServerError, Stage, timed, with_connection, within};
use tokio::time::timeout_at;

use super::client::{rows, server_error};
use super::{ConnectionSource, Executor, ResultSet};

impl From<Pool> for ConnectionSource {
    fn from(pool: Pool) -> Self {
        Self(Box::new(pool))
    }
}

#[async_trait]
impl Executor for Pool {
    async fn query(&self, sql: &str, deadline: Instant) -> Result<ResultSet, ServerError> {
        let Ok(connection) = timeout_at(deadline.into(), self.get()).await else {
            let pool = self.status();
            let is_full = pool.size >= pool.max_size;
            let stage = if is_full { Stage::Pool } else { Stage::Connect };
            return Err(ServerError::new(ErrorKind::TimedOut(stage)));
        };
        let query = with_connection(
            connection.map_err(pool_error)?,
            |connection| drop(Object::take(connection)),
            async |connection: &mut Object| connection.simple_query(sql).await,
        );
        let (messages, latency_ms) = timed(within(deadline, Stage::Query, query)).await?;
        Ok(ResultSet {
            rows: rows(&messages.map_err(server_error)?),
            latency_ms,
            tls: None,
        })
    }
}

fn pool_error(error: PoolError) -> ServerError {
    let kind = match error {
        PoolError::Backend(error) => return server_error(error),
        PoolError::Closed => ErrorKind::PoolClosed,
        PoolError::Timeout(TimeoutType::Wait) => ErrorKind::TimedOut(Stage::Pool),
        PoolError::Timeout(_) => ErrorKind::TimedOut(Stage::Connect),
        _ => ErrorKind::Pool,
    };
    ServerError::with_error(kind, error)
}

//! Queries through a `deadpool-postgres` pool.

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use deadpool::managed::Manager as _;
use deadpool_postgres::{ClientWrapper, Object, Pool, PoolError, TimeoutType};
use health_connection::{
    ErrorKind, SeparateLogin, ServerError, Stage, now, query_after_wait, with_connection, within,
};
use tokio_postgres::Client;

use super::client::{server_error, simple_query};
use super::{ConnectionSource, Executor, PING, Response, Target};

impl From<Pool> for ConnectionSource {
    fn from(pool: Pool) -> Self {
        Self(Box::new(pool))
    }
}

#[async_trait]
impl Executor for Pool {
    async fn query(&self, sql: &str, target: Target, deadline: Instant) -> Response {
        let start = now();
        let connection = within(deadline, Stage::Connect, self.get()).await;
        let connection = connection.map_err(|error| {
            let pool = self.status();
            if pool.size >= pool.max_size {
                error.with_kind(ErrorKind::TimedOut(Stage::Pool))
            } else {
                error
            }
        })?;
        let connection = connection.map_err(pool_error)?;

        let sql = sql.to_owned();
        let query = async move |end| query_on(connection, &sql, target, end).await;
        query_after_wait(start, deadline, query).await
    }

    fn pool(&self) -> Option<Arc<dyn health_connection::Pool>> {
        Some(Arc::new(SharedPool(self.clone())))
    }
}

struct SharedPool(Pool);

#[async_trait]
impl health_connection::Pool for SharedPool {
    fn has_connections(&self) -> bool {
        self.0.status().size > 0
    }

    fn has_idle_connection(&self) -> bool {
        self.0.status().available > 0
    }

    async fn ping(&self, timeout: Duration) -> Result<(), ServerError> {
        let connection = self.0.get().await.map_err(pool_error)?;
        let query = query_on(connection, PING, Target::Any, now() + timeout);
        query.await.map(drop)
    }

    fn login(&self) -> Option<SeparateLogin> {
        let pool = self.0.clone();
        let connect = async move { open(&pool).await };
        let query = async |client: ClientWrapper| send(&client, PING).await.map(drop);
        Some(SeparateLogin::new(connect, query))
    }
}

/// Sends `sql`. Closes the connection if there is no response by `deadline`, or if the response
/// misses `target`.
async fn query_on(connection: Object, sql: &str, target: Target, deadline: Instant) -> Response {
    let close = |connection| drop(Object::take(connection));
    let query = async |connection: &mut Object| send(connection, sql).await;
    let keep = |response: &Response| !target.is_missed(response);
    with_connection(connection, close, deadline, query, keep).await
}

/// Opens a connection that does not belong to the pool.
async fn open(pool: &Pool) -> Result<ClientWrapper, ServerError> {
    let mut client = pool.manager().create().await.map_err(server_error)?;
    pool.manager().detach(&mut client);
    Ok(client)
}

async fn send(client: &Client, sql: &str) -> Response {
    simple_query(client, sql).await.map_err(server_error)
}

fn pool_error(error: PoolError) -> ServerError {
    let kind = match error {
        PoolError::Backend(error) => return server_error(error).of_login(),
        PoolError::Closed => ErrorKind::PoolClosed,
        PoolError::Timeout(TimeoutType::Wait) => ErrorKind::TimedOut(Stage::Pool),
        PoolError::Timeout(_) => ErrorKind::TimedOut(Stage::Connect),
        _ => return ServerError::new(ErrorKind::Pool).quoting(error),
    };
    ServerError::new(kind).with_error(error)
}

#[cfg(feature = "cluster")]
mod connector {
    use std::sync::Arc;

    use deadpool_postgres::ClientWrapper;

    use super::{Pool, Response, ServerError, Target, async_trait, open, send};
    use crate::connection::dedicated::{Connect, PostgresConnector, Session};

    impl From<Pool> for PostgresConnector {
        fn from(pool: Pool) -> Self {
            Self(Arc::new(pool))
        }
    }

    #[async_trait]
    impl Connect for Pool {
        async fn connect(&self, _: Target) -> Result<Box<dyn Session>, ServerError> {
            Ok(Box::new(open(self).await?))
        }
    }

    #[async_trait]
    impl Session for ClientWrapper {
        async fn send(&mut self, sql: &str) -> Response {
            send(self, sql).await
        }

        fn has_ended(&self) -> bool {
            self.is_closed()
        }
    }
}

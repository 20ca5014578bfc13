//! The service's `deadpool-redis` pool, for one server or for the server that sentinels name.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use deadpool::managed::{self, Manager, Object};
use health_connection::{Pool, SeparateLogin, ServerError, now, timed, with_connection};
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{Cmd, RedisError, Value};

use crate::error::{pool_error, pool_login_error, server_error};

/// A pool of either kind.
#[async_trait]
pub(crate) trait CommandPool: Pool {
    /// Waits for a connection.
    async fn lease(&self) -> Result<Lease, ServerError>;
}

/// A connection that returns to its pool when it is dropped.
pub(crate) struct Lease(Box<dyn AsRef<MultiplexedConnection> + Send + Sync>);

impl Lease {
    /// Sends a command, and returns its response and its latency in milliseconds.
    ///
    /// Cancel safe. The client discards a late response, and the pool sends a `PING` before the
    /// connection is used again.
    pub(crate) async fn send(&self, command: &Cmd) -> Result<(Value, f64), ServerError> {
        let mut connection = (*self.0).as_ref().clone();
        let response = timed(connection.req_packed_command(command)).await;
        response.map_err(server_error)
    }
}

pub(crate) fn direct(pool: deadpool_redis::Pool) -> Arc<dyn CommandPool> {
    Arc::new(SharedPool {
        pool,
        close: |connection| drop(deadpool_redis::Connection::take(connection)),
        convert_login_error: server_error,
    })
}

#[cfg(feature = "sentinel")]
pub(crate) fn through_sentinels(pool: deadpool_redis::sentinel::Pool) -> Arc<dyn CommandPool> {
    Arc::new(SharedPool {
        pool,
        close: |connection| drop(deadpool_redis::sentinel::Connection::take(connection)),
        convert_login_error: |error| crate::error::lookup_error(server_error(error)),
    })
}

struct SharedPool<M: Manager, C: From<Object<M>>> {
    pool: managed::Pool<M, C>,
    /// Removes a connection from the pool.
    close: fn(C),
    convert_login_error: fn(RedisError) -> ServerError,
}

impl<M: Manager<Error = RedisError>, C: From<Object<M>>> SharedPool<M, C> {
    async fn acquire(&self) -> Result<C, ServerError> {
        self.pool.get().await.map_err(|error| {
            let has_connections = self.pool.status().size > 0;
            pool_error(error, self.convert_login_error, has_connections).of_login()
        })
    }
}

#[async_trait]
impl<M, C> CommandPool for SharedPool<M, C>
where
    M: Manager<Type = MultiplexedConnection, Error = RedisError> + 'static,
    C: From<Object<M>> + ConnectionLike + AsRef<MultiplexedConnection> + Send + Sync + 'static,
{
    async fn lease(&self) -> Result<Lease, ServerError> {
        Ok(Lease(Box::new(self.acquire().await?)))
    }
}

#[async_trait]
impl<M, C> Pool for SharedPool<M, C>
where
    M: Manager<Type = MultiplexedConnection, Error = RedisError> + 'static,
    C: From<Object<M>> + ConnectionLike + Send + 'static,
{
    fn has_connections(&self) -> bool {
        self.pool.status().size > 0
    }

    fn has_idle_connection(&self) -> bool {
        self.pool.status().available > 0
    }

    async fn ping(&self, timeout: Duration) -> Result<(), ServerError> {
        let connection = self.acquire().await?;
        let ping = async |connection: &mut C| {
            let response = redis::cmd("PING").exec_async(connection).await;
            response.map_err(server_error)
        };
        with_connection(connection, self.close, now() + timeout, ping, Result::is_ok).await
    }

    /// Redis has no pooler that queues commands, so the `PING` counts as a part of the login.
    fn login(&self) -> Option<SeparateLogin> {
        let pool = self.pool.clone();
        let convert_error = self.convert_login_error;
        let login = async move {
            let mut connection = pool.manager().create().await.map_err(convert_error)?;
            let response = redis::cmd("PING").exec_async(&mut connection).await;
            response.map_err(server_error)
        };
        let login = async { login.await.map_err(pool_login_error) };
        Some(SeparateLogin::new(login, async |()| Ok(())))
    }
}

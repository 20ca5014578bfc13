//! The service's `deadpool-redis` pool.

use std::time::Duration;

use async_trait::async_trait;
use deadpool::managed::Manager as _;
use deadpool_redis::Connection;
use health_connection::{Pool, SeparateLogin, ServerError, now, with_connection};

use crate::error::{pool_error, pool_login_error, server_error};

#[derive(Clone)]
pub(crate) struct SharedPool(pub(crate) deadpool_redis::Pool);

impl SharedPool {
    pub(crate) async fn acquire(&self) -> Result<Connection, ServerError> {
        let connection = self.0.get().await;
        connection.map_err(|error| pool_error(error, self.has_connections()).of_login())
    }

    /// Whether the pool has connections, and all are in use.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.has_connections() && !self.has_idle_connection()
    }
}

#[async_trait]
impl Pool for SharedPool {
    fn has_connections(&self) -> bool {
        self.0.status().size > 0
    }

    fn has_idle_connection(&self) -> bool {
        self.0.status().available > 0
    }

    async fn ping(&self, timeout: Duration) -> Result<(), ServerError> {
        let connection = self.acquire().await?;
        let close = |connection| drop(Connection::take(connection));
        let ping = async |connection: &mut Connection| {
            let response = redis::cmd("PING").exec_async(connection).await;
            response.map_err(server_error)
        };
        with_connection(connection, close, now() + timeout, ping, Result::is_ok).await
    }

    /// Redis has no pooler that queues commands, so the `PING` counts as a part of the login.
    fn login(&self) -> Option<SeparateLogin> {
        let pool = self.0.clone();
        let connect = async move {
            let mut connection = pool.manager().create().await.map_err(pool_login_error)?;
            let response = redis::cmd("PING").exec_async(&mut connection).await;
            response.map_err(pool_login_error)
        };
        Some(SeparateLogin::new(connect, async |()| Ok(())))
    }
}

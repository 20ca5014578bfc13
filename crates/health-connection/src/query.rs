//! Runs the queries of a check or a lag source through any SQL client.

use std::error::Error;
use std::sync::Arc;
use std::time::Instant;
use std::{fmt, io, iter};

use futures_util::future::select_all;
use health_core::BoxError;
use health_core::integration::util::error_chain;
use tokio::sync::Mutex;

use crate::error::{ErrorKind, ServerError, Stage, within};
use crate::in_flight::{InFlight, Interrupted};
use crate::shared::QueryFuture;

/// With a limit of one, a single dead connection would block the check until TCP gives up.
const MAX_IN_FLIGHT: usize = 2;

/// The result of a [`Query`]: the rows of the statement, or the client's error, which the check's
/// message quotes.
pub type QueryResult<Row> = Result<Vec<Row>, BoxError>;

/// An SQL client or pool that checks and lag sources can query.
///
/// Implement it for a client that `health-postgres` or `health-mysql` does not support, and pass it
/// to their `ConnectionSource::new`.
///
/// The check enforces its timeout. A query that is late keeps running, so that its connection does
/// not return to the pool with an unread response. A source has at most two queries in flight, and
/// cancels them only when it is dropped. A panic counts as an error.
///
/// Enable TCP keepalive in the client, so that a query to a vanished host ends.
pub trait Query: Send + Sync + 'static {
    /// The type of a row: `String` for PostgreSQL, and `health_mysql::Row` for MySQL.
    /// `ConnectionSource::new` has an example.
    type Row;

    /// Runs one statement without parameters, and returns its rows.
    ///
    /// # Errors
    ///
    /// Returns any error of the pool or the client, which the check's message quotes.
    fn query(&self, sql: &str) -> impl Future<Output = QueryResult<Self::Row>> + Send;
}

/// Runs a [`Query`] or a closure, with the guarantees that the trait describes.
pub struct CustomClient<Row> {
    query: Arc<dyn Fn(String) -> QueryFuture<QueryResult<Row>> + Send + Sync>,
    slots: [Mutex<InFlight<QueryResult<Row>>>; MAX_IN_FLIGHT],
}

impl<Row: Send + 'static> CustomClient<Row> {
    /// Queries through `client`.
    pub fn new(client: impl Query<Row = Row>) -> Self {
        Self::from_fn(Arc::new(client), |client, sql| async move {
            client.query(&sql).await
        })
    }

    /// Queries through an async closure.
    pub fn from_fn<P, F, Fut>(pool: P, query: F) -> Self
    where
        P: Clone + Send + Sync + 'static,
        F: Fn(P, String) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = QueryResult<Row>> + Send + 'static,
    {
        Self {
            query: Arc::new(move |sql| Box::pin(query(pool.clone(), sql))),
            slots: Default::default(),
        }
    }

    /// Queries through a blocking closure, on a thread for each call.
    pub fn from_blocking_fn<P, F>(pool: P, query: F) -> Self
    where
        P: Send + Sync + 'static,
        F: Fn(&P, &str) -> QueryResult<Row> + Send + Sync + 'static,
    {
        let query = Arc::new(move |sql: &str| query(&pool, sql));
        Self::from_fn(query, |query, sql| async move {
            let mut call = InFlight::default();
            call.start_blocking(move || query(&sql))?;
            call.finish().await?
        })
    }

    /// Runs `sql`. Cancel safe: the query keeps running.
    ///
    /// # Errors
    ///
    /// The client fails, or `deadline` passes. `classify` determines the kind of any error but a
    /// socket error.
    pub async fn rows(
        &self,
        sql: String,
        deadline: Instant,
        classify: fn(&(dyn Error + 'static)) -> ErrorKind,
    ) -> Result<Vec<Row>, ServerError> {
        let result = within(deadline, Stage::Answer, self.run(sql)).await?;
        result.map_err(|error| {
            // Unlike a client's error, the message of a panic is not served.
            if let Some(Interrupted::Panicked(message)) = error.downcast_ref() {
                return ServerError::new(ErrorKind::Other)
                    .quoting("the query panicked")
                    .with_error(message.clone());
            }
            let outermost: &(dyn Error + 'static) = &*error;
            let kind = iter::successors(Some(outermost), |error| (*error).source())
                .find_map(|error| error.downcast_ref::<io::Error>())
                .map_or_else(|| classify(outermost), ErrorKind::from_io);
            ServerError::new(kind).quoting(error_chain(outermost))
        })
    }

    /// Runs `sql` in the first slot that is free.
    async fn run(&self, sql: String) -> QueryResult<Row> {
        let slots = self.slots.iter().map(|slot| {
            Box::pin(async {
                let mut slot = slot.lock().await;
                slot.wait().await;
                slot
            })
        });
        let mut slot = select_all(slots).await.0;
        let query = Arc::clone(&self.query);
        slot.run(async move { query(sql).await }).await?
    }
}

impl<Row> fmt::Debug for CustomClient<Row> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomClient").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::sync::Semaphore;

    use super::*;
    use crate::clock;

    async fn run(client: &CustomClient<()>, sql: &str) -> Result<Vec<()>, ServerError> {
        let deadline = clock::now() + Duration::from_secs(90);
        client
            .rows(sql.into(), deadline, |_| ErrorKind::Other)
            .await
    }

    #[tokio::test(start_paused = true)]
    async fn hung_queries_hold_at_most_two_connections_until_the_client_is_dropped() {
        let pool = Arc::new(Semaphore::new(10));
        let client = CustomClient::from_fn(pool.clone(), |pool, sql| async move {
            let _connection = pool.acquire().await?;
            if sql == "hang" {
                pending().await
            } else {
                Ok(vec![])
            }
        });
        run(&client, "hang").await.unwrap_err();
        run(&client, "respond").await.unwrap();
        for _ in 0..5 {
            run(&client, "hang").await.unwrap_err();
        }
        assert_eq!(pool.available_permits(), 8);
        drop(client);
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert_eq!(pool.available_permits(), 10);
    }

    #[tokio::test]
    async fn a_panic_is_an_error() {
        for client in [
            CustomClient::from_fn((), |(), _| async { panic!("a bug") }),
            CustomClient::from_blocking_fn((), |(), _| panic!("a bug")),
        ] {
            for _ in 0..=MAX_IN_FLIGHT {
                let (message, error) = run(&client, "").await.unwrap_err().into_parts("db");
                assert_eq!(message, "db cannot be checked: the query panicked");
                assert_eq!(error.unwrap().to_string(), "a bug");
            }
        }
    }
}

//! Runs the queries of a check or a lag source through any SQL client.

use std::error::Error;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use std::{fmt, io, iter};

use futures_util::FutureExt as _;
use health_core::BoxError;
use health_core::integration::{catch_panic, error_chain, lock, spawn_thread};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;

use crate::error::{ErrorKind, ServerError, Stage, within};
use crate::shared::QueryFuture;

/// With a limit of one, a single dead connection would block the check until TCP gives up.
const MAX_IN_FLIGHT: usize = 2;
const STAGE: Stage = Stage::Answer;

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
    permits: Arc<Semaphore>,
    tasks: Mutex<JoinSet<()>>,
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
            permits: Arc::new(Semaphore::new(MAX_IN_FLIGHT)),
            tasks: Mutex::default(),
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
            let (sender, result) = oneshot::channel();
            let call = async move { sender.send(isolate(|| async { query(&sql) }).await) };
            // A runtime cannot shut down while a call hangs in its blocking pool.
            spawn_thread("health-blocking", || drop(call.now_or_never()))?;
            result.await?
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
        within(deadline, STAGE, self.run(sql))
            .await?
            .map_err(|error| {
                if error.is::<Panic>() {
                    return ServerError::new(ErrorKind::Other)
                        .quoting("the query panicked")
                        .with_error(error);
                }
                let outermost: &(dyn Error + 'static) = &*error;
                let kind = iter::successors(Some(outermost), |error| (*error).source())
                    .find_map(|error| error.downcast_ref::<io::Error>())
                    .map_or_else(|| classify(outermost), ErrorKind::from_io);
                ServerError::new(kind).quoting(error_chain(outermost))
            })
    }

    async fn run(&self, sql: String) -> QueryResult<Row> {
        let permit = Arc::clone(&self.permits).acquire_owned().await?;
        let query = Arc::clone(&self.query);
        let (sender, result) = oneshot::channel();
        self.spawn(async move {
            let _permit = permit;
            let _ = sender.send(isolate(|| query(sql)).await);
        });
        result.await?
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = lock(&self.tasks);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(task);
    }
}

impl<Row> fmt::Debug for CustomClient<Row> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomClient").finish_non_exhaustive()
    }
}

/// The message of a panic in a query. Unlike a client's error it is not served.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Panic(String);

/// Converts a panic of `query` into an error.
async fn isolate<Row, F>(query: impl FnOnce() -> F) -> QueryResult<Row>
where
    F: Future<Output = QueryResult<Row>>,
{
    catch_panic(query).await.map_err(Panic)?
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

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

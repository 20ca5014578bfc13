//! A pool of `sqlx`. Compiled once for each version.

use std::time::Instant;

use async_trait::async_trait;
use health_checks::server::{ErrorKind, Ping};

use super::version;
use super::version::sqlx::error::DatabaseError;
use super::version::sqlx::mysql::{MySqlDatabaseError, MySqlPool, MySqlRow};
use super::version::sqlx::{Column as _, Row as _};
use crate::connection::{
    ConnectionSource, Executor, Keep, Response, ResultSet, TextRow, classify_code,
};

impl From<MySqlPool> for ConnectionSource {
    fn from(pool: MySqlPool) -> Self {
        Self(Box::new(pool))
    }
}

#[async_trait]
impl Executor for MySqlPool {
    async fn query(&self, sql: &str, deadline: Instant, keep: Keep) -> Response {
        let parse = |rows: Vec<MySqlRow>, latency_ms| ResultSet {
            rows: rows.iter().map(row).collect(),
            latency_ms,
        };
        version::query_and_keep_if(self, sql, deadline, classify, parse, keep).await
    }

    fn ping(&self) -> Option<Ping> {
        version::ping(self, classify)
    }
}

fn classify(error: &dyn DatabaseError) -> ErrorKind {
    match error.try_downcast_ref::<MySqlDatabaseError>() {
        Some(error) => classify_code(error.number(), error.message()),
        None => ErrorKind::Other,
    }
}

fn row(row: &MySqlRow) -> TextRow {
    // Unchecked, as the answer to a query without parameters is text, whatever its type is.
    let text = |index| row.try_get_unchecked(index).ok();
    let columns = row.columns().iter();
    TextRow(
        columns
            .map(|column| (column.name().to_owned(), text(column.ordinal())))
            .collect(),
    )
}

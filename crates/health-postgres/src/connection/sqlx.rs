//! Queries through a pool of `sqlx`.

use std::time::Instant;

use async_trait::async_trait;
use health_checks::server::{ErrorKind, ServerError};
use sqlx::Row as _;
use sqlx::error::DatabaseError;
use sqlx::postgres::{PgPool, PgRow};

use super::{ConnectionSource, Executor, ResultSet, TextRow, classify_sqlstate};

impl From<PgPool> for ConnectionSource {
    fn from(pool: PgPool) -> Self {
        Self(Box::new(pool))
    }
}

#[async_trait]
impl Executor for PgPool {
    async fn query(&self, sql: &str, deadline: Instant) -> Result<ResultSet, ServerError> {
        let (rows, latency_ms) = health_sqlx::query(self, sql, deadline, classify).await?;
        Ok(ResultSet {
            rows: rows.iter().map(columns).collect(),
            latency_ms,
            tls: None,
        })
    }
}

fn classify(error: &dyn DatabaseError) -> ErrorKind {
    classify_sqlstate(&error.code().unwrap_or_default())
}

/// The simple protocol sends all values as text.
fn columns(row: &PgRow) -> TextRow {
    let text = |column| Some(row.try_get_raw(column).ok()?.as_str().ok()?.to_owned());
    (0..row.len()).map(text).collect()
}

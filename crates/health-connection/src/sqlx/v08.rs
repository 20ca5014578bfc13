//! Queries through `sqlx` 0.8.

#[path = "pool.rs"]
mod pool;

pub use pool::{Classify, SharedPool, server_error};
#[doc(no_inline)]
pub use sqlx08 as sqlx;

/// A query that is sent without a prepared statement.
pub fn raw_sql(sql: &str) -> sqlx::RawSql<'_> {
    sqlx::raw_sql(sql)
}

//! Queries through `sqlx` 0.9.

#[path = "pool.rs"]
mod pool;

#[doc(no_inline)]
pub use ::sqlx;
pub use pool::{Classify, SharedPool, server_error};

/// A query that is sent without a prepared statement.
pub fn raw_sql(sql: &str) -> sqlx::RawSql {
    sqlx::raw_sql(sqlx::AssertSqlSafe(sql.to_owned()))
}

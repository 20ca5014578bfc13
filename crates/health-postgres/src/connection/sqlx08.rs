//! Compiles `sqlx.rs` for `sqlx` 0.8.

#[allow(clippy::duplicate_mod, reason = "one source for two versions")]
#[path = "sqlx.rs"]
mod pool;

use health_connection::sqlx::v08 as version;

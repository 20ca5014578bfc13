//! Compiles `sqlx.rs` for `sqlx` 0.9.

#[allow(clippy::duplicate_mod, reason = "one source for two versions")]
#[path = "sqlx.rs"]
mod pool;

use health_connection::sqlx::v09 as version;

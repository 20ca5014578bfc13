//! Sources of replication lag for [`health-lag`](health_lag): a replica by its positions, or by a
//! heartbeat that is written on its primary.
//!
//! ```
//! # #[cfg(feature = "mysql_async")]
//! # fn watch() -> Result<(), Box<dyn std::error::Error>> {
//! use health_lag::LagMonitor;
//! use health_mysql::ConnectionSource;
//! use health_mysql::lag::MysqlReplica;
//!
//! let db1 = ConnectionSource::connect("mysql://watcher:secret@db1")?;
//! let db2 = ConnectionSource::connect("mysql://watcher:secret@db2")?;
//! # let health = health_core::Health::new();
//! let monitor = LagMonitor::new(&health)?;
//! monitor.poll("db1", MysqlReplica::new("db2", db2).primary(db1)).start()?;
//! # Ok(())
//! # }
//! ```
//!
//! A source also takes a pool. Prefer a separate one: a poll that times out behind the service's
//! queries counts as an outage of the source.
//!
//! | source | position | needs |
//! |---|---|---|
//! | [`MysqlReplica`] | number of transactions, by global transaction ids | its primary and, on MySQL, `gtid_mode=ON`; otherwise the lag is a lower bound |
//! | [`MysqlHeartbeat`] | microseconds of a time in a table | its primary, and something that writes the time: this source or `pt-heartbeat` |
//!
//! A replica with a stopped replication thread is stalled at once, even if it has applied
//! everything.
//!
//! Give a source an address for the primary that leads to the new primary after a failover. When
//! that address leads to the source's own replica, and the replica is writable and follows no other
//! server, the source treats it as promoted and stops monitoring it. The epoch is the server id of
//! the primary.
//!
//! After a switchover, an open connection may still lead to the former primary, which is now
//! read-only. So while `read_only` or `innodb_read_only` is on, a source closes its connection to
//! the primary and connects again, at most once a second. In a pool, that replaces one connection
//! each time.
//!
//! `Seconds_Behind_Source` is zero while the replica receives nothing, so a source uses it only as
//! a lower bound of the lag. The value also includes the time that a statement waited on the
//! primary. A sudden rise therefore counts only if the link has been slow, or if a second
//! transaction is also late.

mod channel_mark;
mod gtid_position;
mod gtid_set;
mod heartbeat;
mod heartbeat_age;
mod heartbeat_table;
mod link;
mod mariadb_gtids;
mod mysql_gtids;
mod primary;
mod query;
mod reading;
mod replica;
mod reported_lag;
mod reset;
mod snapshots;
mod topology;
mod transactions;
mod write_position;

pub use heartbeat::MysqlHeartbeat;
pub use replica::MysqlReplica;
pub use write_position::write_position;

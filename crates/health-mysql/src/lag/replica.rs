//! Measures the lag of a replica from its replication positions.

use std::sync::{Mutex, PoisonError};

use async_trait::async_trait;
use health_lag::{LagSource, Readings, SourceError};

use super::binlog::Binlogs;
use super::progress::{self, Primary, ReplicaProgress};
use super::{deadline, query, source_error, unexpected_answer, value};
use crate::connection::{ConnectionSource, TextRow};
use crate::replication::{Channel, is_mariadb};

/// The lag of one replica, under a name of your choice. Compares what the replica has applied with
/// its primary or, with GTID, with what the replica has received.
///
/// While replication is broken (one of its threads does not run), the lag is reported with a
/// remark. A broken replica that has applied everything is an error, not a lag of zero: it may miss
/// the next write. Without the primary there is data only while the IO thread runs. A replica that
/// follows another server than this primary is an error. Details: `receives`, `applies`, and
/// `seconds_behind` as the server computes it.
///
/// The user needs `REPLICATION CLIENT`, or with MariaDB `SLAVE MONITOR` on the replica and
/// `BINLOG MONITOR` on the primary.
#[derive(Debug)]
pub struct MysqlReplica {
    name: String,
    replica: ConnectionSource,
    channel: Option<String>,
    positions: PositionSource,
}

/// What the positions are read from.
#[derive(Debug)]
enum PositionSource {
    Gtid {
        primary: Option<ConnectionSource>,
    },
    File {
        primary: ConnectionSource,
        binlogs: Mutex<Binlogs>,
    },
}

impl MysqlReplica {
    /// Measures by global transaction ids: a position is a number of transactions.
    ///
    /// Without its [primary](Self::primary) the replica is compared with what it has received; MariaDB
    /// needs `MASTER_USE_GTID` for that. MySQL needs `gtid_mode=ON` on both servers. Transactions that
    /// only the replica has do not count.
    pub fn by_gtid(name: impl Into<String>, replica: impl Into<ConnectionSource>) -> Self {
        Self {
            name: name.into(),
            replica: replica.into(),
            channel: None,
            positions: PositionSource::Gtid { primary: None },
        }
    }

    /// Measures by the files of the binary log: a position is a number of bytes.
    pub fn by_file(
        name: impl Into<String>,
        replica: impl Into<ConnectionSource>,
        primary: impl Into<ConnectionSource>,
    ) -> Self {
        Self {
            name: name.into(),
            replica: replica.into(),
            channel: None,
            positions: PositionSource::File {
                primary: primary.into(),
                binlogs: Mutex::default(),
            },
        }
    }

    /// Compares the replica with this primary.
    pub fn primary(mut self, source: impl Into<ConnectionSource>) -> Self {
        match &mut self.positions {
            PositionSource::Gtid { primary } => *primary = Some(source.into()),
            PositionSource::File { primary, .. } => *primary = source.into(),
        }
        self
    }

    /// The replication channel, if the replica follows several primaries. MariaDB calls it the name of
    /// the connection.
    pub fn channel(mut self, name: impl Into<String>) -> Self {
        self.channel = Some(name.into());
        self
    }

    async fn progress(&self) -> Result<ReplicaProgress, SourceError> {
        let version: String = value(&query(&self.replica, "SELECT @@version").await?, 0)?;
        match &self.positions {
            PositionSource::Gtid { primary } if is_mariadb(&version) => {
                // The applied position is read first, so that it cannot exceed the received one.
                let applied = query(&self.replica, "SELECT @@global.gtid_slave_pos").await?;
                let channel = self.query_channel(&version).await?;
                let primary = match primary {
                    Some(primary) => {
                        Some(query_primary(primary, "@@global.gtid_binlog_pos").await?)
                    }
                    None => None,
                };
                progress::by_gtid_position(
                    channel,
                    &value::<String>(&applied, 0)?,
                    primary.as_ref(),
                )
            }
            PositionSource::Gtid { primary } => {
                require_gtid_mode(&self.replica, "replica").await?;
                let channel = self.query_channel(&version).await?;
                let primary = match primary {
                    Some(primary) => {
                        require_gtid_mode(primary, "primary").await?;
                        Some(query_primary(primary, "@@global.gtid_executed").await?)
                    }
                    None => None,
                };
                progress::by_gtid_set(channel, primary.as_ref())
            }
            PositionSource::File { primary, binlogs } => {
                let channel = self.query_channel(&version).await?;
                let state = query_primary(primary, "''").await?;
                progress::check_follows(&channel, &state)?;
                let files = query(primary, "SHOW BINARY LOGS").await?;
                let file = |row: &TextRow| Some((row.value(0)?, row.value(1)?));
                let files: Option<Vec<_>> = files.rows.iter().map(file).collect();
                let mut binlogs = binlogs.lock().unwrap_or_else(PoisonError::into_inner);
                progress::by_file(
                    channel,
                    &state,
                    &files.ok_or_else(unexpected_answer)?,
                    &mut binlogs,
                )
            }
        }
    }

    async fn query_channel(&self, version: &str) -> Result<Channel, SourceError> {
        let channels = Channel::query(&self.replica, version, deadline()).await;
        select_channel(channels.map_err(source_error)?, self.channel.as_deref())
    }
}

#[async_trait]
impl LagSource for MysqlReplica {
    async fn poll(&self) -> Result<Readings, SourceError> {
        Ok(self.progress().await?.readings(&self.name))
    }
}

/// `gtids` is the variable with the transactions that the primary has written.
async fn query_primary(source: &ConnectionSource, gtids: &str) -> Result<Primary, SourceError> {
    let sql = format!("SELECT @@global.server_id, @@global.log_bin, {gtids}");
    let answer = query(source, &sql).await?;
    Ok(Primary {
        id: value(&answer, 0)?,
        has_binlog: value::<u8>(&answer, 1)? != 0,
        gtids: value(&answer, 2)?,
    })
}

/// Requires `gtid_mode=ON`. In any other mode, transactions of MySQL may have no id.
async fn require_gtid_mode(source: &ConnectionSource, server: &str) -> Result<(), SourceError> {
    let answer = query(source, "SELECT @@global.gtid_mode").await?;
    if value::<String>(&answer, 0)?.eq_ignore_ascii_case("ON") {
        return Ok(());
    }
    Err(SourceError::new(format!(
        "not all transactions of the {server} have ids; set gtid_mode=ON, or use MysqlReplica::by_file, or a heartbeat"
    )))
}

/// The channel with this name, or the only one.
fn select_channel(channels: Vec<Channel>, name: Option<&str>) -> Result<Channel, SourceError> {
    let error = match (channels.len(), name) {
        (0, _) => "mysql is not a replica; check whether it failed over, or correct the address",
        (2.., None) => "the replica follows several primaries; name its channel",
        _ => "the replica has no channel of this name; correct the name",
    };
    let is_selected = |channel: &Channel| name.is_none_or(|name| channel.name == name);
    let mut selected = channels.into_iter().filter(is_selected);
    match (selected.next(), selected.next()) {
        (Some(channel), None) => Ok(channel),
        _ => Err(SourceError::new(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channels() {
        let channel = |name: &str| Channel {
            name: name.to_owned(),
            ..Channel::default()
        };
        let two = [channel("a"), channel("b")];
        for (channels, name, expected) in [
            (&two[..1], None, Ok("a")),
            (&two, Some("b"), Ok("b")),
            (&two, None, Err("name its channel")),
            (&two, Some("c"), Err("no channel of this name")),
            (&[], None, Err("is not a replica")),
        ] {
            match (select_channel(channels.to_vec(), name), expected) {
                (Ok(channel), Ok(name)) => assert_eq!(channel.name, name),
                (Err(error), Err(words)) => assert!(error.message().contains(words), "{error}"),
                other => panic!("{other:?}"),
            }
        }
    }
}

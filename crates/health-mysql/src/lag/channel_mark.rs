//! Notices that a replication channel was set up again between two polls.
//!
//! MySQL starts its relay log again only when it is repointed or reset. MariaDB with GTIDs also
//! does so at each `START SLAVE`, so its relay log shows nothing. There a `CHANGE MASTER` that is
//! accepted clears the count of received heartbeats, and `RESET SLAVE ALL` may clear that of
//! transactions.

use health_lag::SourceError;

use super::query::{explain, source_error};
use super::transactions::Gtids;
use crate::availability::optional_rows;
use crate::connection::ConnectionSource;
use crate::replication::Channel;

/// How far a channel has come since it was set up.
#[derive(Clone, Debug, Default)]
pub(super) struct ChannelMark {
    pub(super) name: String,
    /// See [`start_time`].
    server_start: Option<u64>,
    /// MySQL: the file number and the offset in the relay log. MariaDB: the counts of heartbeats
    /// and of transactions.
    position: (u64, u64),
}

impl ChannelMark {
    pub(super) fn new(channel: &Channel, server_start: Option<u64>) -> Self {
        let file = channel.relayed.file.rsplit('.').next();
        let file = file.and_then(|number| number.parse().ok());
        Self {
            name: channel.name.clone(),
            server_start,
            position: match channel.attempted_transactions {
                Some(count) => (channel.heartbeats, count),
                None => (file.unwrap_or(0), channel.relayed.offset),
            },
        }
    }

    /// Whether the channel was set up again. A restart of the server can also lower the position,
    /// but repairs nothing.
    pub(super) fn is_new_since(&self, earlier: &Self) -> bool {
        self.name == earlier.name
            && self.server_start.is_some()
            && self.server_start == earlier.server_start
            && self.position < earlier.position
    }

    pub(super) fn has_restarted_since(&self, earlier: &Self) -> bool {
        let starts = self.server_start.zip(earlier.server_start);
        starts.is_some_and(|(now, then)| now != then)
    }
}

/// When the server with these `gtids` started, in seconds since the Unix epoch; `None` if it does
/// not say.
pub(super) async fn start_time(
    server: &ConnectionSource,
    gtids: &Gtids,
) -> Result<Option<u64>, SourceError> {
    let schema = match gtids {
        Gtids::Mysql(_) => "performance_schema",
        Gtids::Mariadb(_) => "information_schema",
    };
    // Both values refer to the start of the statement, so their difference is exact.
    let sql = format!(
        "SELECT CAST(UNIX_TIMESTAMP() - VARIABLE_VALUE AS SIGNED) \
         FROM {schema}.global_status WHERE VARIABLE_NAME = 'Uptime'"
    );
    let rows = explain(server, |deadline| optional_rows(server, &sql, deadline)).await;
    let rows = rows.map_err(source_error)?;
    Ok(rows.first().and_then(|row| row.value(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replication::LogPosition;

    fn mark(counts: Option<(u64, u64)>, relayed: (u32, u64), start: Option<u64>) -> ChannelMark {
        let channel = Channel {
            heartbeats: counts.map_or(0, |counts| counts.0),
            attempted_transactions: counts.map(|counts| counts.1),
            relayed: LogPosition {
                file: format!("db.example-relay-bin.{:06}", relayed.0),
                offset: relayed.1,
            },
            ..Channel::default()
        };
        ChannelMark::new(&channel, start)
    }

    #[test]
    fn on_mysql_a_channel_is_new_if_its_relay_log_is() {
        let earlier = mark(None, (3, 700), Some(9));
        for (case, relayed, start, is_new) in [
            ("idle", (3, 700), 9, false),
            ("the threads restart", (4, 400), 9, false),
            ("repointed", (2, 900), 9, true),
            ("a crash", (3, 400), 50, false),
        ] {
            let later = mark(None, relayed, Some(start));
            assert_eq!(later.is_new_since(&earlier), is_new, "{case}");
        }
    }

    #[test]
    fn on_mariadb_a_channel_is_new_if_its_counts_have_fallen() {
        for (case, counts, start, is_new) in [
            ("the threads restart", (3, 5), Some(9), false),
            ("repointed", (0, 8), Some(9), true),
            ("removed and added", (3, 0), Some(9), true),
            ("a restart", (0, 0), Some(50), false),
            ("perhaps a restart", (0, 0), None, false),
        ] {
            let earlier = mark(Some((3, 5)), (3, 700), start.map(|_| 9));
            let later = mark(Some(counts), (2, 400), start);
            assert_eq!(later.is_new_since(&earlier), is_new, "{case}");
        }
    }
}

//! Notices that a MariaDB replication channel was removed and added again between two polls.
//!
//! `RESET SLAVE ALL` may clear the channel's count of transactions. The relay log and the count of
//! heartbeats prove nothing, because a mere change of settings also starts them again.

use health_lag::SourceError;

use super::query::{explain, source_error};
use crate::availability::optional_rows;
use crate::connection::ConnectionSource;
use crate::replication::Channel;

/// How far a channel has come since it was set up.
#[derive(Clone, Debug, Default)]
pub(super) struct ChannelMark {
    pub(super) name: String,
    /// See [`start_time`].
    server_start: Option<u64>,
    attempted_transactions: Option<u64>,
}

impl ChannelMark {
    pub(super) fn new(channel: &Channel, server_start: Option<u64>) -> Self {
        Self {
            name: channel.name.clone(),
            server_start,
            attempted_transactions: channel.attempted_transactions,
        }
    }

    /// Whether the channel was set up again. A restart of the server can also lower the count,
    /// but repairs nothing.
    pub(super) fn is_new_since(&self, earlier: &Self) -> bool {
        self.name == earlier.name
            && self.server_start.is_some()
            && self.server_start == earlier.server_start
            && self.attempted_transactions < earlier.attempted_transactions
    }

    pub(super) fn has_restarted_since(&self, earlier: &Self) -> bool {
        let starts = self.server_start.zip(earlier.server_start);
        starts.is_some_and(|(now, then)| now != then)
    }
}

/// When a MariaDB server started, in seconds since the Unix epoch; `None` if it does not say.
pub(super) async fn start_time(server: &ConnectionSource) -> Result<Option<u64>, SourceError> {
    // Both values refer to the start of the statement, so their difference is exact.
    let sql = "SELECT CAST(UNIX_TIMESTAMP() - VARIABLE_VALUE AS SIGNED) \
        FROM information_schema.global_status WHERE VARIABLE_NAME = 'Uptime'";
    let rows = explain(server, |deadline| optional_rows(server, sql, deadline)).await;
    let rows = rows.map_err(source_error)?;
    Ok(rows.first().and_then(|row| row.value(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(attempted_transactions: u64, start: Option<u64>) -> ChannelMark {
        let channel = Channel {
            attempted_transactions: Some(attempted_transactions),
            ..Channel::default()
        };
        ChannelMark::new(&channel, start)
    }

    #[test]
    fn a_channel_is_new_if_its_count_has_fallen() {
        for (case, count, start, is_new) in [
            ("the threads restart", 5, Some(9), false),
            ("a new password", 8, Some(9), false),
            ("removed and added", 0, Some(9), true),
            ("a restart", 0, Some(50), false),
            ("perhaps a restart", 0, None, false),
        ] {
            let earlier = mark(5, start.map(|_| 9));
            assert_eq!(mark(count, start).is_new_since(&earlier), is_new, "{case}");
        }
    }
}

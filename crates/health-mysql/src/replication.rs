//! The replication status of a server, under the column names of MariaDB and of all versions of
//! MySQL.

use std::str::FromStr;
use std::time::Instant;

use health_connection::ServerError;

use crate::connection::{ConnectionSource, TextRow, unexpected_answer};

/// A position in the binary log of a primary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogPosition {
    pub(crate) file: String,
    pub(crate) offset: u64,
}

/// The status of one replication channel of a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent columns")]
pub(crate) struct Channel {
    pub(crate) name: String,
    /// The IO thread runs.
    pub(crate) receives: bool,
    /// The SQL thread runs.
    pub(crate) applies: bool,
    pub(crate) primary_id: u64,
    /// How far the IO thread has read.
    pub(crate) received: LogPosition,
    /// The end of the last transaction that the SQL thread has applied.
    pub(crate) executed: LogPosition,
    /// What the replica has received: on MariaDB a GTID position, if it replicates by GTID; on
    /// MySQL the GTID set since its relay log began.
    pub(crate) received_gtids: Option<String>,
    /// MariaDB: replication started after the replica's own transactions.
    pub(crate) uses_current_pos: bool,
    /// MariaDB: how many transactions the SQL thread has begun to apply since the channel was
    /// loaded. A retried one counts again.
    pub(crate) attempted_transactions: Option<u64>,
    /// MariaDB: how many of those attempts were retries.
    pub(crate) retries: u64,
    /// The number of the error that stopped a thread.
    pub(crate) error: Option<u64>,
    /// The configured delay, in seconds.
    pub(crate) delay: u64,
    pub(crate) waits_for_lock: bool,
    /// MariaDB: the SQL thread has read all that was received, and so reports no lag.
    pub(crate) waits_for_events: bool,
    /// The lag as the server computes it; `None` while replication is broken.
    pub(crate) seconds_behind: Option<u64>,
}

impl Channel {
    /// Queries all channels of a server; there are none unless it is a replica.
    pub(crate) async fn query(
        source: &ConnectionSource,
        version: &str,
        deadline: Instant,
    ) -> Result<Vec<Self>, ServerError> {
        let answer = source.query(status_query(version), deadline).await?;
        let channels: Option<Vec<_>> = answer.rows.iter().map(Self::read).collect();
        channels.ok_or_else(unexpected_answer)
    }

    /// Whether both threads run.
    pub(crate) fn runs(&self) -> bool {
        self.receives && self.applies
    }

    fn read(row: &TextRow) -> Option<Self> {
        let name = renamed_column(row, "Channel_Name", "Connection_name");
        let io_thread: String = renamed_column(row, "Replica_IO_Running", "Slave_IO_Running")?;
        let sql_thread: String = renamed_column(row, "Replica_SQL_Running", "Slave_SQL_Running")?;
        let state: Option<String> =
            renamed_column(row, "Replica_SQL_Running_State", "Slave_SQL_Running_State");
        // Without GTID the column keeps its last value.
        let gtid_mode = row
            .named::<String>("Using_Gtid")
            .filter(|mode| mode != "No");
        Some(Self {
            name: name.unwrap_or_default(),
            receives: io_thread == "Yes",
            applies: sql_thread == "Yes",
            primary_id: renamed_column(row, "Source_Server_Id", "Master_Server_Id")?,
            received: LogPosition {
                file: renamed_column(row, "Source_Log_File", "Master_Log_File").unwrap_or_default(),
                offset: renamed_column(row, "Read_Source_Log_Pos", "Read_Master_Log_Pos")
                    .unwrap_or(0),
            },
            executed: LogPosition {
                file: renamed_column(row, "Relay_Source_Log_File", "Relay_Master_Log_File")
                    .unwrap_or_default(),
                offset: renamed_column(row, "Exec_Source_Log_Pos", "Exec_Master_Log_Pos")
                    .unwrap_or(0),
            },
            received_gtids: row.named(if gtid_mode.is_some() {
                "Gtid_IO_Pos"
            } else {
                "Retrieved_Gtid_Set"
            }),
            uses_current_pos: gtid_mode.is_some_and(|mode| mode == "Current_Pos"),
            attempted_transactions: attempted_transactions(row),
            retries: row.named("Retried_transactions").unwrap_or(0),
            error: error_number(row, "Last_SQL_Errno")
                .or_else(|| error_number(row, "Last_IO_Errno")),
            delay: row.named("SQL_Delay").unwrap_or(0),
            waits_for_events: state
                .as_ref()
                .is_some_and(|state| state.starts_with("Slave has read all relay log")),
            waits_for_lock: state
                .is_some_and(|state| state.starts_with("Waiting") && state.ends_with(" lock")),
            seconds_behind: renamed_column(row, "Seconds_Behind_Source", "Seconds_Behind_Master"),
        })
    }
}

/// The value of a column that has another name on MariaDB, or on older versions of MySQL.
fn renamed_column<T: FromStr>(row: &TextRow, name: &str, other_name: &str) -> Option<T> {
    row.named(name).or_else(|| row.named(other_name))
}

/// MariaDB counts transactions by their kind.
fn attempted_transactions(row: &TextRow) -> Option<u64> {
    let kinds = [
        "Slave_DDL_Groups",
        "Slave_Non_Transactional_Groups",
        "Slave_Transactional_Groups",
    ];
    kinds.iter().map(|name| row.named::<u64>(name)).sum()
}

/// The error number in a column; `None` if it is 0, which stands for no error.
fn error_number(row: &TextRow, name: &str) -> Option<u64> {
    row.named(name).filter(|number| *number != 0)
}

/// Whether a server of this version is MariaDB.
pub(crate) fn is_mariadb(version: &str) -> bool {
    version.to_ascii_lowercase().contains("mariadb")
}

/// Whether a server of this version is a MySQL whose statements say `REPLICA` instead of `SLAVE`.
pub(crate) fn has_replica_statements(version: &str) -> bool {
    let parts: Vec<u32> = version.splitn(3, '.').filter_map(leading_number).collect();
    !is_mariadb(version) && parts.as_slice() >= [8, 0, 22].as_slice()
}

/// The statement that lists all channels on a server of this version.
fn status_query(version: &str) -> &'static str {
    if is_mariadb(version) {
        "SHOW ALL SLAVES STATUS"
    } else if has_replica_statements(version) {
        "SHOW REPLICA STATUS"
    } else {
        "SHOW SLAVE STATUS"
    }
}

/// The number at the start of a part of a version, such as 36 in `36-log`.
fn leading_number(part: &str) -> Option<u32> {
    let digits = part.split(|c: char| !c.is_ascii_digit()).next()?;
    digits.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_by_version() {
        for (version, words) in [
            ("10.11.6-MariaDB-0+deb12u1", "ALL SLAVES"),
            ("5.5.5-10.5.1-MariaDB", "ALL SLAVES"),
            ("8.0.22", "REPLICA"),
            ("8.0.36-0ubuntu0.22.04.1", "REPLICA"),
            ("8.4.0", "REPLICA"),
            ("9.1.0-commercial", "REPLICA"),
            ("8.0.21-log", "SLAVE STATUS"),
            ("5.7.44", "SLAVE STATUS"),
            ("", "SLAVE STATUS"),
            ("so new", "SLAVE STATUS"),
        ] {
            assert!(status_query(version).contains(words), "{version}");
        }
    }

    fn read(columns: &[(&str, &str)]) -> Option<Channel> {
        let column = |(name, text): &(&str, &str)| ((*name).to_owned(), Some((*text).to_owned()));
        Channel::read(&TextRow(columns.iter().map(column).collect()))
    }

    #[test]
    fn columns_of_mariadb() {
        let columns = [
            ("Connection_name", "a"),
            ("Slave_IO_Running", "Yes"),
            ("Slave_SQL_Running", "No"),
            ("Master_Server_Id", "7"),
            ("Gtid_IO_Pos", "0-7-5"),
            ("Using_Gtid", "Slave_Pos"),
            (
                "Slave_SQL_Running_State",
                "Slave has read all relay log; waiting for more updates",
            ),
        ];
        let expected = Channel {
            name: "a".to_owned(),
            receives: true,
            applies: false,
            primary_id: 7,
            received_gtids: Some("0-7-5".to_owned()),
            waits_for_events: true,
            ..Channel::default()
        };
        assert_eq!(read(&columns), Some(expected));
        let mut by_file = columns;
        by_file[5].1 = "No";
        assert_eq!(read(&by_file).unwrap().received_gtids, None);
        for missing in 1..4 {
            let mut columns = columns.to_vec();
            columns.remove(missing);
            assert_eq!(read(&columns), None, "without {:?}", columns[missing]);
        }
    }

    #[test]
    fn columns_of_mysql() {
        let columns = [
            ("Channel_Name", ""),
            ("Replica_IO_Running", "Connecting"),
            ("Replica_SQL_Running", "Yes"),
            ("Source_Server_Id", "7"),
            ("Seconds_Behind_Source", "3"),
            ("Retrieved_Gtid_Set", "A:4-9"),
            ("Executed_Gtid_Set", "A:1-8,\nB:1"),
            ("Auto_Position", "1"),
        ];
        let expected = Channel {
            applies: true,
            primary_id: 7,
            received_gtids: Some("A:4-9".to_owned()),
            seconds_behind: Some(3),
            ..Channel::default()
        };
        assert_eq!(read(&columns), Some(expected));
    }
}

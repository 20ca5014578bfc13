//! Detects a server that responds to `SELECT 1`, but refuses queries or blocks writes.

use std::collections::HashMap;
use std::time::Instant;

use health_connection::{ErrorKind, Expectations, ServerError};

use crate::connection::{ConnectionSource, TextRow, is_off};

/// Unlike `SELECT @@name`, `SHOW` omits the variables that a server does not have.
const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('wsrep_on', 'wsrep_provider', \
     'wsrep_reject_queries', 'offline_mode', 'read_only', 'tx_read_only', 'transaction_read_only', \
     'innodb_read_only', 'group_replication_group_name') OR Variable_name LIKE 'rpl_semi_sync%'";
const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN ('wsrep_ready', 'wsrep_cluster_status', \
     'wsrep_flow_control_active', 'wsrep_last_committed', 'Threads_connected') \
     OR Variable_name LIKE 'Rpl_semi_sync%'";
const GROUP: &str = "SELECT COUNT(*) AS group_size, \
    SUM(MEMBER_STATE = 'UNREACHABLE') AS group_unreachable, \
    MAX(IF(MEMBER_ID IN (@@server_uuid, ''), MEMBER_STATE, '')) AS group_state \
    FROM performance_schema.replication_group_members";

/// After this time, by default, semi-synchronous replication stops waiting for replicas.
const DEFAULT_SEMI_SYNC_TIMEOUT_MS: u64 = 10_000;
const SEMI_SYNC: &str = "commits wait for a semi-synchronous replica";
const FLOW_CONTROL: &str = "Galera flow control pauses commits";

/// System and status variables, by their names in lower case.
#[derive(Clone, Debug, Default)]
pub(crate) struct Variables(HashMap<String, String>);

impl Variables {
    /// Each query is a round trip, so the status is queried only if something depends on it.
    pub(crate) async fn query(
        source: &ConnectionSource,
        expectations: Expectations,
        deadline: Instant,
    ) -> Result<Self, ServerError> {
        let mut variables = Self::default();
        variables.add(&optional_rows(source, VARIABLES, deadline).await?);
        let watches_semi_sync = expectations.writable && variables.has_semi_sync();
        if expectations.connections.is_some() || watches_semi_sync || variables.has_galera() {
            variables.add(&optional_rows(source, STATUS, deadline).await?);
        }
        if !variables.text("group_replication_group_name").is_empty() {
            for row in optional_rows(source, GROUP, deadline).await? {
                for name in ["group_size", "group_unreachable", "group_state"] {
                    variables
                        .0
                        .insert(name.to_owned(), row.named(name).unwrap_or_default());
                }
            }
        }
        Ok(variables)
    }

    /// Whether the server has refused the query.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn add(&mut self, rows: &[TextRow]) {
        for row in rows {
            // MySQL 8.0.26 renamed the variables of semi-synchronous replication.
            let name: String = row.value(0).unwrap_or_default();
            let name = name
                .to_ascii_lowercase()
                .replace("_master_", "_source_")
                .replace("_slave", "_replica");
            self.0.insert(name, row.value(1).unwrap_or_default());
        }
    }

    /// Why the server cannot serve.
    pub(crate) fn outage(&self) -> Option<&'static str> {
        if self.is_on("offline_mode") {
            return Some("refuses ordinary users: offline_mode is on");
        }
        self.galera_outage().or_else(|| self.group_outage())
    }

    /// Whether the server serves, and is in neither a Galera cluster nor a replication group.
    pub(crate) fn serves_alone(&self) -> bool {
        self.outage().is_none()
            && !self.has_galera()
            && self.text("group_replication_group_name").is_empty()
    }

    pub(crate) fn has_semi_sync(&self) -> bool {
        self.is_on("rpl_semi_sync_source_enabled")
    }

    fn has_galera(&self) -> bool {
        !matches!(self.text("wsrep_provider"), "" | "none") && !is_off(self.text("wsrep_on"))
    }

    fn galera_outage(&self) -> Option<&'static str> {
        // MariaDB without Galera also reports `wsrep_ready = OFF`.
        if !self.has_galera() {
            None
        } else if !matches!(self.text("wsrep_cluster_status"), "" | "Primary") {
            Some("is a Galera node without quorum")
        } else if is_off(self.text("wsrep_ready")) {
            Some("is a Galera node that is not ready")
        } else if self.text("wsrep_reject_queries").starts_with("ALL") {
            Some("rejects queries: wsrep_reject_queries is set")
        } else {
            None
        }
    }

    fn group_outage(&self) -> Option<&'static str> {
        let has_quorum = self.number("group_unreachable")? < self.number("group_size")?.div_ceil(2);
        match self.text("group_state") {
            "ONLINE" if has_quorum => None,
            "ONLINE" => Some("is in a replication group without quorum"),
            "RECOVERING" => Some("is still joining its replication group"),
            // A writable server outside of its group runs standalone.
            "OFFLINE" if !self.is_on("read_only") => None,
            _ => Some("has left its replication group"),
        }
    }

    /// Whether the server follows the primary of a replication group.
    pub(crate) fn is_group_secondary(&self) -> bool {
        self.text("group_state") == "ONLINE" && self.is_on("read_only")
    }

    /// Whether the server is read-only, and has a replication group whose members the user cannot
    /// read.
    pub(crate) fn may_be_group_secondary(&self) -> bool {
        !self.text("group_replication_group_name").is_empty()
            && self.is_on("read_only")
            && self.number("group_size").is_none()
    }

    /// Why writes fail or hang although `read_only` is off. `previous` is from the
    /// previous run: short waits are normal, so a wait counts only if nothing was committed since.
    pub(crate) fn write_blocker(&self, previous: &Self) -> Option<&'static str> {
        if self.is_on("transaction_read_only") || self.is_on("tx_read_only") {
            Some("transactions are read-only by default")
        } else if self.waits_for_semi_sync(previous) {
            Some(SEMI_SYNC)
        } else if self.is_stuck(
            previous,
            "wsrep_flow_control_active",
            "wsrep_last_committed",
        ) {
            Some(FLOW_CONTROL)
        } else {
            None
        }
    }

    /// Whether the `waiting` variable is on in both runs, and the `commits` counter has not moved
    /// between them.
    fn is_stuck(&self, previous: &Self, waiting: &str, commits: &str) -> bool {
        self.is_on(waiting)
            && previous.is_on(waiting)
            && self.text(commits) == previous.text(commits)
    }

    fn waits_for_semi_sync(&self, previous: &Self) -> bool {
        if !self.is_on("rpl_semi_sync_source_status") {
            return false;
        }
        self.lacks_semi_sync_replicas()
            || self.is_stuck(
                previous,
                "rpl_semi_sync_source_wait_sessions",
                "rpl_semi_sync_source_yes_tx",
            )
    }

    fn lacks_semi_sync_replicas(&self) -> bool {
        let connected = self.number("rpl_semi_sync_source_clients");
        let required = self
            .number("rpl_semi_sync_source_wait_for_replica_count")
            .unwrap_or(1);
        let timeout_ms = self.number("rpl_semi_sync_source_timeout");
        // With a short timeout the next write ends the wait. An unready service would never send
        // it.
        let blocks = timeout_ms > Some(DEFAULT_SEMI_SYNC_TIMEOUT_MS)
            && self.is_on("rpl_semi_sync_source_wait_no_replica");
        let is_waiting = self.number("rpl_semi_sync_source_wait_sessions") > Some(0);
        connected.is_some_and(|connected| connected < required) && (blocks || is_waiting)
    }

    pub(crate) fn number(&self, name: &str) -> Option<u64> {
        self.text(name).parse().ok()
    }

    pub(crate) fn is_on(&self, name: &str) -> bool {
        !matches!(self.text(name), "" | "0" | "OFF" | "false")
    }

    fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }
}

/// The rows of a query; none if the user may not send it, or a proxy does not support it.
pub(crate) async fn optional_rows(
    source: &ConnectionSource,
    sql: &str,
    deadline: Instant,
) -> Result<Vec<TextRow>, ServerError> {
    match source.query(sql, deadline).await {
        Ok(response) => Ok(response.rows),
        // The next query would repeat the login.
        Err(error) if error.is_of_login() => Err(error),
        Err(error) => match error.kind() {
            ErrorKind::Permission
            | ErrorKind::Unsupported
            | ErrorKind::Code(_)
            | ErrorKind::Other => Ok(Vec::new()),
            _ => Err(error),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Variables {
        /// Parses `name=value` pairs. `*` is the prefix of semi-synchronous replication.
        pub(crate) fn parse(text: &str) -> Self {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            let pairs = pairs.map(|(name, value)| {
                (name.replace('*', "rpl_semi_sync_source_"), value.to_owned())
            });
            Self(pairs.collect())
        }
    }

    #[test]
    fn a_member_of_a_cluster_does_not_serve_alone() {
        for (text, expected) in [
            ("wsrep_provider=none wsrep_ready=OFF", true),
            ("offline_mode=ON", false),
            ("wsrep_provider=g wsrep_ready=ON", false),
            ("group_replication_group_name=g", false),
        ] {
            assert_eq!(Variables::parse(text).serves_alone(), expected, "{text}");
        }
    }

    #[test]
    fn outages() {
        for (text, words) in [
            ("", "serves"),
            ("offline_mode=ON", "offline_mode"),
            ("wsrep_provider=none wsrep_ready=OFF", "serves"),
            ("wsrep_provider=g wsrep_on=OFF wsrep_ready=OFF", "serves"),
            ("wsrep_provider=g wsrep_ready=OFF", "not ready"),
            (
                "group_size=3 group_unreachable=1 group_state=ONLINE",
                "serves",
            ),
            (
                "group_size=2 group_unreachable=1 group_state=ONLINE",
                "without quorum",
            ),
            (
                "group_size=3 group_unreachable=0 group_state=RECOVERING",
                "joining",
            ),
            (
                "group_size=1 group_unreachable=0 group_state=ERROR",
                "has left",
            ),
            (
                "group_size=1 group_unreachable=0 group_state=OFFLINE",
                "serves",
            ),
            (
                "group_size=1 group_unreachable=0 group_state=OFFLINE read_only=ON",
                "has left",
            ),
        ] {
            let outage = Variables::parse(text).outage().unwrap_or("serves");
            assert!(outage.contains(words), "{text}: {outage}");
        }
    }

    #[test]
    fn blocked_writes() {
        let paused = "wsrep_flow_control_active=true wsrep_last_committed=7";
        let waiting = "*clients=1 *wait_sessions=2 *yes_tx=7";
        for (previous, text, expected) in [
            ("", "*clients=0 *timeout=10001", Some(SEMI_SYNC)),
            ("", "*clients=0 *timeout=10001 *status=OFF", None),
            ("", "*clients=0 *timeout=10000", None),
            ("", "*clients=0 *wait_sessions=1", Some(SEMI_SYNC)),
            (
                "",
                "*clients=1 *timeout=10001 *wait_for_replica_count=2",
                Some(SEMI_SYNC),
            ),
            ("*wait_sessions=0 *yes_tx=7", waiting, None),
            ("*wait_sessions=2 *yes_tx=6", waiting, None),
            (waiting, waiting, Some(SEMI_SYNC)),
            ("", paused, None),
            (paused, paused, Some(FLOW_CONTROL)),
        ] {
            let now = Variables::parse(&format!("*status=ON *wait_no_replica=ON {text}"));
            assert_eq!(
                now.write_blocker(&Variables::parse(previous)),
                expected,
                "{text}"
            );
        }
    }
}

//! The GTIDs of a MariaDB server, and what their sequence numbers prove.
//!
//! A sequence number stands for all earlier transactions of its domain only within one binary log,
//! and only while that log is in order. `RESET MASTER` starts the numbers again, and servers that
//! write in one domain assign them independently.

use health_lag::SourceError;

use super::gtid_position::{Gtid, GtidPosition};
use super::gtid_set::GtidSet;
use super::query::{query, unexpected_answer, value};
use super::topology::Server;
use crate::connection::ConnectionSource;

pub(super) struct MariadbGtids {
    /// The last transaction of each domain in the binary log.
    pub(super) last: GtidPosition,
    /// The last transaction of each server in each domain of the binary log.
    pub(super) logged: GtidPosition,
    /// The last replicated transaction of each domain.
    pub(super) replicated: GtidPosition,
    /// The last transaction of each server in each domain, logged or replicated.
    pub(super) history: GtidPosition,
    pub(super) server_id: u64,
    /// The domain in which the server writes.
    domain: u32,
    has_channels: bool,
}

impl MariadbGtids {
    pub(super) async fn query(
        source: &ConnectionSource,
        server: &Server,
    ) -> Result<Self, SourceError> {
        // The server reads the variables one by one. The position is later than the state, so a
        // commit between the two does not look like a log that is out of order.
        let sql = "SELECT @@global.gtid_binlog_state, @@global.gtid_binlog_pos, \
            @@global.gtid_slave_pos, @@global.server_id";
        let row = query(source, sql).await?;
        let column = |index| position(&value::<String>(&row, index)?);
        Ok(Self {
            server_id: value(&row, 3)?,
            ..Self::new(server, &column(0)?, column(1)?, column(2)?)
        })
    }

    pub(super) fn new(
        server: &Server,
        state: &GtidPosition,
        last: GtidPosition,
        replicated: GtidPosition,
    ) -> Self {
        let logged = state.join(&last);
        Self {
            history: logged.join(&replicated),
            last,
            logged,
            replicated,
            server_id: server.id,
            domain: server.domain.unwrap_or_default(),
            has_channels: !server.channels.is_empty(),
        }
    }

    /// The domains of `primary` in which this replica has replicated the last transaction.
    pub(super) fn finished_domains(&self, primary: &Self) -> GtidSet {
        let finished = primary.last.iter();
        let finished =
            finished.filter(|last| self.replicated.of_domain(last.domain) == Some(*last));
        GtidSet::of_domains(finished.map(|last| (last.domain, primary.logged.highest(last.domain))))
    }

    /// The transactions in the log of `primary` that this replica is proven to have.
    pub(super) fn proven(&self, primary: &Self) -> GtidSet {
        let domains = primary.last.iter();
        GtidSet::of_domains(domains.map(|last| (last.domain, self.proven_up_to(primary, last))))
    }

    /// Whether this replica is at the point from which `primary` will write. While that server has
    /// logged nothing in its domain, the log cannot show what the replica lacks.
    pub(super) fn shares_start_with(&self, primary: &Self) -> bool {
        let has_replicated_of = |server: &Self, other: &Self| {
            let last = other.replicated.of_domain(primary.domain);
            last.is_none_or(|last| server.history.covers(last))
        };
        primary.last.of_domain(primary.domain).is_some()
            || (has_replicated_of(self, primary) && has_replicated_of(primary, self))
    }

    /// Whether this replica has a transaction that `primary` wrote, with a higher sequence number
    /// than that server knows, or than its last write. A domain that the primary has deleted from
    /// its log does not count.
    pub(super) fn is_beyond(&self, primary: &Self) -> bool {
        let replicated = self.replicated.written_by(&[primary.server_id]);
        replicated.iter().any(|gtid| {
            let is_in_use =
                gtid.domain == primary.domain || primary.last.of_domain(gtid.domain).is_some();
            let is_unknown = is_in_use && gtid.sequence > primary.history.highest(gtid.domain);
            // In a ring the primary has replicated its own transactions, and a reset keeps that
            // position. Only its next write shows that the numbers have started again.
            let has_restarted = (1..gtid.sequence).contains(&primary.logged.last_like(&gtid));
            is_unknown || has_restarted
        })
    }

    /// The sequence number of this replica, if the log of `primary` has a single domain, lacks that
    /// transaction, and does not end with a higher number.
    pub(super) fn number_past_log_of(&self, primary: &Self) -> Option<u64> {
        let mut domains = primary.last.iter();
        let last = domains.next().filter(|_| domains.next().is_none())?;
        let replicated = self.replicated.of_domain(last.domain)?;
        let is_past = !primary.logged.covers(replicated) && replicated.sequence >= last.sequence;
        is_past.then_some(replicated.sequence)
    }

    /// The proven sequence number in the domain whose log ends with `last`.
    fn proven_up_to(&self, primary: &Self, last: Gtid) -> u64 {
        // The replica's own transaction may have returned through a ring, and overtaken others.
        let replicated = self.replicated.of_domain(last.domain);
        let replicated = replicated.filter(|gtid| gtid.server != self.server_id);
        let ends_with_own = last.server == self.server_id && !self.may_lack_others(primary, last);
        if replicated == Some(last) || (ends_with_own && self.history.covers(last)) {
            return primary.logged.highest(last.domain);
        }

        let others = primary.logged.not_written_by(last.server);
        if others.highest(last.domain) >= last.sequence {
            // The log is out of order.
            return 0;
        }

        let replicated = replicated.filter(|gtid| primary.logged.covers(*gtid));
        let own = ends_with_own.then(|| self.history.last_like(&last));
        let proven = replicated.map(|gtid| gtid.sequence).max(own);
        proven.unwrap_or(0)
    }

    /// Whether other servers may have written, before `last`, what this replica has not replicated.
    fn may_lack_others(&self, primary: &Self, last: Gtid) -> bool {
        let of_others = |gtids: &GtidPosition| {
            let others = gtids.not_written_by(self.server_id);
            others.highest(last.domain)
        };
        let replicated = of_others(&self.history);
        // A first primary never replicates what its successor wrote before it was promoted, such as
        // the accounts of its installation.
        let is_first_primary = replicated == 0 && !primary.has_channels;
        last.domain == primary.domain
            && !is_first_primary
            && replicated < of_others(&primary.logged)
    }
}

pub(super) fn position(text: &str) -> Result<GtidPosition, SourceError> {
    GtidPosition::parse(text).ok_or_else(unexpected_answer)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::replication::Channel;

    /// The last GTID of a domain in `state` ends its log.
    pub(in crate::lag) fn gtids(server: &Server, state: &str, replicated: &str) -> MariadbGtids {
        let mut last: Vec<_> = state.rsplit(',').collect();
        last.dedup_by_key(|gtid| gtid.split('-').next().map(str::to_owned));
        let [state, last, replicated] =
            [state, &last.join(","), replicated].map(|text| position(text).unwrap());
        MariadbGtids::new(server, &state, last, replicated)
    }

    fn server(id: u64, has_channel: bool) -> Server {
        Server {
            id,
            channels: Vec::from_iter(has_channel.then(Channel::default)),
            ..Server::default()
        }
    }

    /// Server 2 follows server 1.
    #[test]
    fn what_sequence_numbers_prove() {
        for (case, is_ring, log, (own_log, replicated), expected) in [
            ("a pair", false, "0-1-99", ("", "0-1-90"), 90),
            ("local writes", false, "0-1-99", ("0-2-120", "0-1-90"), 90),
            ("a failover", false, "0-3-90,0-1-99", ("", "0-3-90"), 90),
            ("a reset", false, "0-1-5", ("", "0-3-90"), 0),
            ("long after a reset", false, "0-1-120", ("", "0-3-90"), 0),
            ("replicated since", false, "0-1-5", ("0-2-90", "0-1-5"), 5),
            ("a switchover", false, "0-1-3,0-2-90", ("0-2-90", ""), 90),
            (
                "a switch back",
                true,
                "0-1-50,0-2-90",
                ("0-2-90", "0-1-50"),
                90,
            ),
            (
                "overtaken",
                true,
                "0-1-91,0-2-120",
                ("0-2-120", "0-1-90"),
                90,
            ),
            (
                "a former ring",
                false,
                "0-1-91,0-2-120",
                ("0-2-120", "0-1-90"),
                90,
            ),
            (
                "written since",
                true,
                "0-2-120,0-1-121",
                ("0-2-120", "0-1-90"),
                90,
            ),
            (
                "an early echo",
                true,
                "0-1-91,0-2-120",
                ("0-1-90,0-2-120", "0-2-120"),
                0,
            ),
            ("out of order", true, "0-1-121,0-3-100", ("", "0-1-110"), 0),
            (
                "the end of that log",
                true,
                "0-1-121,0-3-100",
                ("", "0-3-100"),
                121,
            ),
            (
                "one number twice",
                true,
                "0-1-100,0-3-100",
                ("", "0-1-100"),
                0,
            ),
            (
                "two domains",
                true,
                "0-1-99,2-2-50",
                ("2-2-49", "0-1-90"),
                139,
            ),
        ] {
            let primary = gtids(&server(1, is_ring), log, "");
            let replica = gtids(&server(2, true), own_log, replicated);
            assert_eq!(replica.proven(&primary).count(), expected, "{case}");
        }
    }

    #[test]
    fn a_replica_is_beyond_a_primary_whose_numbers_have_started_again() {
        for (case, log, of_primary, expected) in [
            ("a pair", "0-1-99", "", false),
            ("a reset", "", "", true),
            ("a ring", "0-1-90", "0-1-90", false),
            ("a reset in a ring", "0-1-5", "0-1-90", true),
            ("restored from a backup", "", "0-1-90", false),
            ("restored, and replicated since", "0-2-95", "0-2-95", false),
        ] {
            let primary = gtids(&server(1, true), log, of_primary);
            let replica = gtids(&server(2, true), "", "0-1-90");
            assert_eq!(replica.is_beyond(&primary), expected, "{case}");
        }
    }

    #[test]
    fn a_primary_without_a_log_is_compared_by_what_it_has_replicated() {
        for (case, of_primary, (own_log, replicated), expected) in [
            ("new servers", "", ("", ""), true),
            ("a failover", "0-3-90", ("", "0-3-90"), true),
            ("a former primary", "0-2-90", ("0-2-90", ""), true),
            ("the replica was behind", "0-3-90", ("", "0-3-80"), false),
            ("a reset", "", ("", "0-1-90"), false),
        ] {
            let primary = gtids(&server(1, false), "", of_primary);
            let replica = gtids(&server(2, true), own_log, replicated);
            assert_eq!(replica.shares_start_with(&primary), expected, "{case}");
        }
    }
}

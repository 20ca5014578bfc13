//! Finds the transactions of one channel, from the GTIDs of a replica and its primary.

use health_lag::SourceError;

use super::gtid_set::GtidSet;
use super::mariadb_gtids::{MariadbGtids, position};
use super::mysql_gtids::{MysqlGtids, set};
use super::topology::Server;
use crate::connection::ConnectionSource;
use crate::replication::{Channel, is_mariadb};

/// The errors with which MariaDB and MySQL report that the primary has refused their position.
const REFUSED: [u64; 2] = [1236, 13114];

/// The GTID variables of a server.
pub(super) enum Gtids {
    Mysql(MysqlGtids),
    Mariadb(MariadbGtids),
}

impl Gtids {
    /// `None` unless all transactions have ids.
    pub(super) async fn query(
        source: &ConnectionSource,
        server: &Server,
    ) -> Result<Option<Self>, SourceError> {
        if is_mariadb(&server.version) {
            let gtids = MariadbGtids::query(source, server).await?;
            return Ok(Some(Self::Mariadb(gtids)));
        }

        Ok(MysqlGtids::query(source).await?.map(Self::Mysql))
    }

    /// The id of the server that has these GTIDs. After a switchover, the previous query through
    /// the same pool may have reached another server.
    pub(super) fn server_id(&self) -> u64 {
        match self {
            Self::Mysql(gtids) => gtids.server_id,
            Self::Mariadb(gtids) => gtids.server_id,
        }
    }

    /// The transactions that the server offers to its replicas.
    pub(super) fn written(&self) -> GtidSet {
        match self {
            Self::Mysql(gtids) => gtids.executed.clone(),
            Self::Mariadb(gtids) => gtids.logged.transactions(),
        }
    }
}

/// The transactions of a replica. They may include some of other channels, and local ones.
#[derive(Debug)]
pub(super) struct Transactions {
    pub(super) applied: GtidSet,
    pub(super) received: Option<GtidSet>,
    /// The primary has all of them.
    pub(super) are_from_primary: bool,
    /// The GTIDs in `applied` are known to mean the same transactions as on the primary. Otherwise
    /// the replica may lack some of them.
    pub(super) are_proven: bool,
}

impl Transactions {
    pub(super) fn find(
        server: &Server,
        channel: &Channel,
        replica: &Gtids,
        primary: Option<&Gtids>,
    ) -> Result<Self, SourceError> {
        let mut found = match (replica, primary) {
            (Gtids::Mysql(replica), None) => Self::of_mysql(channel, &replica.executed, None),
            (Gtids::Mysql(replica), Some(Gtids::Mysql(primary))) => {
                Self::of_mysql(channel, &replica.executed, Some(&primary.executed))
            }
            (Gtids::Mariadb(replica), None) => Self::of_mariadb(server, channel, replica, None),
            (Gtids::Mariadb(replica), Some(Gtids::Mariadb(primary))) => {
                Self::of_mariadb(server, channel, replica, Some(primary))
            }
            _ => Err(SourceError::new(
                "the GTIDs of MySQL and MariaDB are not comparable; use MysqlHeartbeat",
            )
            .permanent(true)),
        }?;
        // A primary that was reset uses its GTIDs again.
        if channel.error.is_some_and(|error| REFUSED.contains(&error)) {
            found.are_proven = false;
        }
        Ok(found)
    }

    fn of_mysql(
        channel: &Channel,
        executed: &GtidSet,
        primary: Option<&GtidSet>,
    ) -> Result<Self, SourceError> {
        let received = set(channel.received_gtids.as_deref().unwrap_or_default())?;
        Ok(Self {
            are_from_primary: primary
                .is_some_and(|primary| primary.contains(executed) && primary.contains(&received)),
            // A connected replica can be ahead of a commit, but its primary has accepted its GTIDs.
            are_proven: primary
                .is_some_and(|primary| channel.receives || primary.contains(&received)),
            applied: executed.clone(),
            received: Some(received),
        })
    }

    fn of_mariadb(
        server: &Server,
        channel: &Channel,
        replica: &MariadbGtids,
        primary: Option<&MariadbGtids>,
    ) -> Result<Self, SourceError> {
        let received = position(channel.received_gtids.as_deref().unwrap_or_default())?;
        let (leader, history) = primary.map_or((&received, &received), |primary| {
            (&primary.last, &primary.history)
        });

        // Sequence numbers from another history would pass for progress.
        let foreign = replica.replicated.missing_in(history);
        let of_other_channels = foreign
            .written_by(&server.other_primaries(channel))
            .transactions();
        if of_other_channels.count_in(&leader.written_by(&[channel.primary_id]).transactions()) > 0
        {
            return Err(SourceError::new("two channels share a gtid_domain_id"));
        }
        if primary.is_some() && server.channels.len() == 1 && foreign.reaches(leader) {
            return Err(SourceError::new(
                "the replica has replicated transactions that this primary lacks",
            ));
        }

        let from_primary = replica.replicated.written_by(&[channel.primary_id]);
        let has_replicated = from_primary.transactions().count() > 0;
        // A former primary has its own transactions without having replicated them. Local writes
        // that the new primary lacks are not progress. With `current_pos` and without the primary,
        // the two look alike until the replica has applied a transaction of that primary.
        let mut own = replica.history.written_by(&[server.id]);
        if primary.is_some() || !channel.uses_current_pos || has_replicated {
            own = own.shared_with(history);
        }
        // After `RESET MASTER` the primary's numbers start again, but its history keeps what it has
        // replicated.
        if primary.is_some() && has_replicated {
            own = own.not_beyond(leader);
        }

        let mut applied = replica.replicated.transactions().union(&own.transactions());
        let are_proven = match primary {
            Some(primary) => {
                let proven = replica.proven(primary);
                applied = applied
                    .union(&proven)
                    .union(&replica.finished_domains(primary));
                let claimed = applied.count_in(&primary.logged.transactions());
                proven.count() == claimed && replica.shares_start_with(primary)
            }
            None => false,
        };

        let unknown = foreign
            .transactions()
            .union(&received.missing_in(history).transactions());
        Ok(Self {
            applied,
            are_proven,
            received: channel
                .received_gtids
                .is_some()
                .then(|| received.transactions()),
            are_from_primary: primary.is_some() && unknown.count() == 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lag::mariadb_gtids::tests::gtids;

    fn mariadb(id: u64, (logged, replicated): (&str, &str)) -> Gtids {
        let server = Server {
            id,
            ..Server::default()
        };
        Gtids::Mariadb(gtids(&server, logged, replicated))
    }

    /// Server 2 follows server 1 by `current_pos`.
    #[test]
    fn what_a_mariadb_replica_has_applied_without_its_primary() {
        for (received, replica, expected) in [
            // Local writes.
            ("0-1-99", ("0-2-120", "0-1-90"), 90),
            // A former primary, before its first transaction from its successor.
            ("0-2-99", ("0-2-99", ""), 99),
            ("0-1-100", ("0-2-99", ""), 99),
            // After a switch back.
            ("0-2-99", ("0-2-99", "0-1-50"), 99),
        ] {
            let channel = Channel {
                primary_id: 1,
                received_gtids: Some(received.to_owned()),
                uses_current_pos: true,
                ..Channel::default()
            };
            let server = Server {
                id: 2,
                channels: vec![channel.clone()],
                ..Server::default()
            };

            let found = Transactions::find(&server, &channel, &mariadb(2, replica), None).unwrap();
            assert_eq!(found.applied.count(), expected, "{received} {replica:?}");
        }
    }

    /// Server 2 follows server 1.
    #[test]
    fn what_a_mariadb_replica_has_of_its_primary() {
        for (follows, primary, replica, expected) in [
            (&[1][..], ("0-1-99", ""), ("", "0-1-90,7-3-500"), "90"),
            // Local writes.
            (&[1], ("0-1-99", ""), ("0-2-120", "0-1-90"), "90"),
            // After a switchover.
            (&[1], ("0-2-99", "0-2-99"), ("0-2-99", ""), "99"),
            (&[1], ("0-1-99", "0-2-90"), ("0-2-95", ""), "90"),
            (&[1], ("0-2-99", "0-2-99"), ("0-2-99", "0-1-50"), "99"),
            (&[1], ("0-1-99", "0-2-90"), ("0-2-90", "0-1-50"), "90"),
            (&[1], ("0-1-3", "0-2-90"), ("0-2-90", ""), "3"),
            // The primary was reset, or replaced.
            (&[1], ("0-1-20", "0-2-90"), ("0-2-90", "0-1-13"), "13"),
            (&[1], ("0-1-3", ""), ("", "0-1-90"), "primary lacks"),
            (&[1], ("0-1-90", ""), ("", "0-3-90"), "primary lacks"),
            (&[1, 3], ("0-1-99", ""), ("", "0-1-90,3-3-500"), "90"),
            (&[1, 3], ("0-1-99", ""), ("", "0-3-500"), "gtid_domain_id"),
        ] {
            let channel = |id: &u64| Channel {
                primary_id: *id,
                ..Channel::default()
            };
            let server = Server {
                id: 2,
                channels: follows.iter().map(channel).collect(),
                ..Server::default()
            };

            let primary = mariadb(1, primary);
            let found = match Transactions::find(
                &server,
                &channel(&1),
                &mariadb(2, replica),
                Some(&primary),
            ) {
                Ok(found) => found.applied.count_in(&primary.written()).to_string(),
                Err(error) => error.to_string(),
            };
            assert!(found.contains(expected), "{replica:?}: {found}");
        }
    }
}

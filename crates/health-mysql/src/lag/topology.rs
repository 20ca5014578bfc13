//! Which server follows which: channels, cascades and promotions.

use std::time::Instant;

use health_connection::ServerError;
use health_lag::SourceError;

use super::query::{explain, source_error};
use crate::connection::{ConnectionSource, READ_ONLY};
use crate::replication::{Channel, is_mariadb};

/// A server's place in replication.
#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    pub(super) id: u64,
    /// Host name and port. They distinguish servers that were left with the same id.
    pub(super) address: String,
    pub(super) version: String,
    pub(super) is_writable: bool,
    pub(super) has_binlog: bool,
    /// The `gtid_domain_id`, which only MariaDB has.
    pub(super) domain: Option<u32>,
    pub(super) channels: Vec<Channel>,
}

impl Server {
    pub(super) async fn query(source: &ConnectionSource) -> Result<Self, SourceError> {
        let server = explain(source, |deadline| Self::read(source, deadline)).await;
        server.map_err(source_error)
    }

    async fn read(source: &ConnectionSource, deadline: Instant) -> Result<Self, ServerError> {
        // Only MariaDB executes the comment.
        let sql = format!(
            "SELECT {READ_ONLY}, @@global.server_id, @@global.log_bin, @@version, \
             CONCAT(@@global.hostname, ':', @@global.port) /*M! , @@global.gtid_domain_id */"
        );
        let row = source.query(&sql, deadline).await?;
        let version: String = row.value(3)?;
        Ok(Self {
            is_writable: row.is_off(0)?,
            id: row.value(1)?,
            address: row.value(4)?,
            has_binlog: !row.is_off(2)?,
            domain: is_mariadb(&version).then(|| row.value(5)).transpose()?,
            channels: Channel::query(source, &version, deadline).await?,
            version,
        })
    }

    /// The channel with this name, or the only one.
    pub(super) fn channel(&self, name: Option<&str>) -> Result<&Channel, SourceError> {
        let channel = match (self.channels.as_slice(), name) {
            ([], _) => Err("mysql is not a replica"),
            ([only], None) => Ok(only),
            (_, None) => Err(
                "the replica follows several primaries; add a source for each, and name its channel",
            ),
            (all, Some(name)) => all
                .iter()
                .find(|channel| channel.name.eq_ignore_ascii_case(name))
                .ok_or("the replica has no channel of this name"),
        };
        // A server without channels may be in the middle of a failover.
        channel.map_err(|message| SourceError::new(message).permanent(!self.channels.is_empty()))
    }

    /// The ids of the servers that the other channels follow.
    pub(super) fn other_primaries(&self, channel: &Channel) -> Vec<u64> {
        let ids = self.channels.iter().map(|other| other.primary_id);
        ids.filter(|id| *id != channel.primary_id).collect()
    }

    /// The channel by which this server follows a server other than `replica`; a stopped one first.
    pub(super) fn upstream(&self, replica: &Self) -> Option<&Channel> {
        let channels = self.channels.iter();
        channels
            .filter(|channel| channel.primary_id != replica.id)
            .min_by_key(|channel| channel.runs())
    }

    /// Whether this replica and `primary` follow each other, and may both write in one domain. The
    /// sequence numbers of the replica's own transactions would then pass for progress.
    pub(super) fn shares_domain_with(&self, primary: &Self) -> bool {
        let mut channels = primary.channels.iter();
        self.is_writable
            && primary.is_writable
            && self.domain.is_some()
            && self.domain == primary.domain
            && channels.any(|channel| channel.primary_id == self.id)
    }

    pub(super) fn check_is_not(&self, primary: &Self) -> Result<(), SourceError> {
        if self.id == primary.id {
            return Err(SourceError::new(
                "the replica is its primary, or has its server_id",
            ));
        }
        Ok(())
    }

    /// Whether this server accepts writes, and follows no other.
    pub(super) fn is_primary(&self) -> bool {
        self.is_writable && !self.channels.iter().any(Channel::runs)
    }

    /// Whether this replica was promoted: the address of the primary leads to this very server.
    pub(super) fn has_become(&self, primary: &Self) -> bool {
        self.is_primary() && self.id == primary.id && self.address == primary.address
    }
}

//! Which server follows which: channels, cascades and promotions.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use health_checks::server::{self, ServerError};
use health_lag::SourceError;

use super::query::{deadline, source_error};
use crate::connection::{ConnectionSource, is_off};
use crate::replication::Channel;

/// After a promotion, a former primary that does not respond within this time counts as down.
const FORMER_PRIMARY_TIMEOUT: Duration = Duration::from_secs(1);

/// A server's place in replication.
#[derive(Clone, Debug, Default)]
pub(super) struct Server {
    pub(super) id: u64,
    pub(super) version: String,
    pub(super) is_writable: bool,
    pub(super) has_binlog: bool,
    pub(super) channels: Vec<Channel>,
}

impl Server {
    const SQL: &str = "SELECT @@global.read_only, @@global.server_id, @@global.log_bin, @@version";

    pub(super) async fn query(source: &ConnectionSource) -> Result<Self, SourceError> {
        Self::read(source, false, deadline())
            .await
            .map_err(source_error)
    }

    /// Also closes a connection to a read-only server, so that the next poll follows a failover.
    pub(super) async fn query_primary(source: &ConnectionSource) -> Result<Self, SourceError> {
        Self::read(source, true, deadline())
            .await
            .map_err(source_error)
    }

    async fn read(
        source: &ConnectionSource,
        is_primary: bool,
        deadline: Instant,
    ) -> Result<Self, ServerError> {
        let row = if is_primary {
            source.query_primary(Self::SQL, deadline).await?
        } else {
            source.query(Self::SQL, deadline).await?
        };
        let version: String = row.value(3)?;
        Ok(Self {
            is_writable: is_off(&row.value::<String>(0)?),
            id: row.value(1)?,
            has_binlog: !is_off(&row.value::<String>(2)?),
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
                .find(|it| it.name.eq_ignore_ascii_case(name))
                .ok_or("the replica has no channel of this name"),
        };
        // A server without channels may be in the middle of a failover.
        channel.map_err(|message| SourceError::new(message).permanent(!self.channels.is_empty()))
    }

    /// The ids of the servers that the other channels follow.
    pub(super) fn other_primaries(&self, channel: &Channel) -> Vec<u64> {
        let ids = self.channels.iter().map(|it| it.primary_id);
        ids.filter(|id| *id != channel.primary_id).collect()
    }

    /// The channel by which this server follows a server other than `replica`; a stopped one first.
    pub(super) fn upstream(&self, replica: &Self) -> Option<&Channel> {
        let channels = self.channels.iter();
        channels
            .filter(|it| it.primary_id != replica.id)
            .min_by_key(|it| it.runs())
    }

    pub(super) fn check_is_not(&self, primary: &Self) -> Result<(), SourceError> {
        if self.id == primary.id {
            return Err(SourceError::new(
                "the replica is its primary, or has its server_id",
            ));
        }
        Ok(())
    }

    fn is_primary(&self) -> bool {
        self.is_writable && self.channels.is_empty()
    }
}

/// Distinguishes a promoted replica from a wrong address and from a split brain.
#[derive(Debug, Default)]
pub(super) struct Promotion {
    was_replica: AtomicBool,
}

impl Promotion {
    /// Whether `replica` has replaced `primary`.
    pub(super) async fn detect(
        &self,
        replica: &Server,
        primary: Option<&ConnectionSource>,
    ) -> bool {
        let was_replica = self
            .was_replica
            .fetch_or(!replica.channels.is_empty(), Ordering::Relaxed);
        if !(was_replica && replica.is_primary()) {
            return false;
        }
        let Some(primary) = primary else { return true };
        match Server::read(primary, false, server::now() + FORMER_PRIMARY_TIMEOUT).await {
            Ok(former) => {
                let follows = former.channels.iter().any(|it| it.primary_id == replica.id);
                former.id == replica.id || !former.is_writable || follows
            }
            Err(error) => !error.kind().is_permanent(),
        }
    }
}

//! Finds out whether a write on a primary reaches a replica.

use health_lag::SourceError;

use super::query::{explain, query, source_error};
use super::topology::Server;
use crate::connection::ConnectionSource;
use crate::replication::{Channel, has_replica_statements};

const GALERA: &str = "SHOW GLOBAL STATUS WHERE Variable_name IN \
    ('wsrep_cluster_conf_id', 'wsrep_cluster_size', 'wsrep_cluster_state_uuid')";
const GROUP_NAME: &str =
    "SHOW GLOBAL VARIABLES WHERE Variable_name = 'group_replication_group_name' AND Value <> ''";
const GROUP_MEMBERS: &str = "MEMBER_ID FROM performance_schema.replication_group_members \
    WHERE MEMBER_STATE = 'ONLINE' ORDER BY MEMBER_ID";

/// What the channel of a replica shows of its link to a primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Direct,
    /// The replica receives nothing. It may be reconnecting, or have been promoted.
    Interrupted,
    /// The replica follows the server with this id: a relay, or the primary's successor.
    Through(u64),
    /// The replica is a member of a cluster, or it has been promoted.
    NoChannel,
}

impl Link {
    pub(super) fn new(channel: Option<&Channel>, primary_id: u64) -> Self {
        match channel {
            None => Self::NoChannel,
            Some(channel) if !channel.receives => Self::Interrupted,
            Some(channel) if channel.primary_id == primary_id => Self::Direct,
            Some(channel) => Self::Through(channel.primary_id),
        }
    }
}

/// Whether the server with this `id` is connected to `primary` as its replica.
pub(super) async fn has_replica(
    source: &ConnectionSource,
    primary: &Server,
    id: u64,
) -> Result<bool, SourceError> {
    let sql = if has_replica_statements(&primary.version) {
        "SHOW REPLICAS"
    } else {
        "SHOW SLAVE HOSTS"
    };
    let replicas = query(source, sql).await?.rows;
    Ok(replicas.iter().any(|row| row.value(0) == Some(id)))
}

/// A server's view of its Galera cluster or replication group. It is the same on all members that
/// replicate to each other, and `None` on a server that is alone.
pub(super) async fn cluster_view(
    source: &ConnectionSource,
) -> Result<Option<Vec<String>>, SourceError> {
    let galera = query(source, GALERA).await?.rows;
    let size = galera.iter().find(|row| {
        let name: Option<String> = row.value(0);
        name.is_some_and(|name| name == "wsrep_cluster_size")
    });
    if size.and_then(|row| row.value::<u64>(1)) > Some(1) {
        return Ok(galera.iter().map(|row| row.value(1)).collect());
    }

    // Only a member of a group needs the privilege to list the members.
    if query(source, GROUP_NAME).await?.rows.is_empty() {
        return Ok(None);
    }
    let members = explain(source, |deadline| source.select(GROUP_MEMBERS, deadline)).await;
    let members = members.map_err(source_error)?.rows;
    let ids: Option<Vec<_>> = members.iter().map(|row| row.value(0)).collect();
    Ok(ids.filter(|ids| ids.len() > 1))
}

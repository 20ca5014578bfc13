//! Detects a server that responds to `PING`, but refuses other commands.

use std::collections::HashMap;

use health_connection::{Assessment, DatabaseRole, ErrorKind, ServerError};
use health_core::Status;
use redis::{InfoDict, cmd};

use crate::connection::ConnectionSource;
use crate::refusals::{Refusal, Room, Sample, error_count};

/// The number of hash slots of every cluster.
const SLOTS: u64 = 16_384;
/// A value of 1 MB can take this much memory while it arrives.
const ROOM_FOR_A_VALUE: u64 = 4 << 20;

/// The status responses of a server. A response that the server refused is empty.
pub(crate) struct Availability {
    info: InfoDict,
    cluster: InfoDict,
    /// The `min-replicas-to-write` setting.
    min_replicas: Option<u64>,
}

impl Availability {
    /// Queries what `info`, the response to `INFO`, leaves open.
    pub(crate) async fn query(
        source: &ConnectionSource,
        info: Option<InfoDict>,
    ) -> Result<Self, ServerError> {
        let mut cluster = None;
        // The common `-@dangerous` ACL rule denies `INFO`, but allows `CLUSTER INFO`.
        if info.as_ref().is_none_or(is_cluster) {
            cluster = unless_refused(source.query(cmd("CLUSTER").arg("INFO")).await)?;
        }
        let info = info.unwrap_or_else(|| InfoDict::new(""));
        let cluster = cluster.unwrap_or_else(|| InfoDict::new(""));
        let mut settings: Option<HashMap<String, u64>> = None;
        if info.contains_key(&"min_slaves_good_slaves") {
            let get = ["GET", "min-replicas-to-write"];
            settings = unless_refused(source.query(cmd("CONFIG").arg(&get)).await)?;
        }
        Ok(Self {
            info,
            cluster,
            min_replicas: settings.and_then(|settings| settings.into_values().next()),
        })
    }

    pub(crate) fn sample(&self) -> Sample {
        Sample {
            run_id: self.info.get("run_id"),
            out_of_memory_errors: error_count(&self.info, "OOM"),
            read_only_errors: error_count(&self.info, "READONLY"),
            changes: self.info.get("rdb_changes_since_last_save").unwrap_or(0),
            is_replica: has(&self.info, "role", "slave"),
            max_memory: self.memory().map(|(_, limit)| limit),
            room: self.room(),
            can_evict: self.can_evict(),
        }
    }

    /// The most severe problem, given the `expected` role and the `recent` refusal of writes. A
    /// server that serves only reads is degraded, unless a primary is expected.
    pub(crate) fn problem(
        &self,
        expected: Option<DatabaseRole>,
        recent: Option<Refusal>,
    ) -> Option<Assessment> {
        let (status, text) = if has(&self.cluster, "cluster_state", "fail") {
            (Status::Unhealthy, "cluster is down (CLUSTERDOWN)")
        } else if let Some(reason) = self.write_refusal(recent) {
            let status = if expected == Some(DatabaseRole::Primary) {
                Status::Unhealthy
            } else {
                Status::Degraded
            };
            return Some((status, format!("redis does not accept writes: {reason}")));
        } else if expected.is_none() && recent == Some(Refusal::ReadOnly) {
            (
                Status::Degraded,
                "is a replica, and refuses the writes that clients send to it (READONLY)",
            )
        } else if self.has_unserved_slots() {
            (Status::Degraded, "cluster serves only some keys")
        } else if has(&self.info, "master_link_status", "down") {
            (
                Status::Degraded,
                "replica has no link to its primary, so its data is stale",
            )
        } else {
            return None;
        };
        Some((status, format!("redis {text}")))
    }

    /// Whether some hash slots of the cluster have failed, or are not assigned.
    fn has_unserved_slots(&self) -> bool {
        let failed = self.cluster.get::<u64>("cluster_slots_fail");
        let assigned = self.cluster.get::<u64>("cluster_slots_assigned");
        failed.is_some_and(|failed| failed > 0) || assigned.is_some_and(|assigned| assigned < SLOTS)
    }

    /// Why a primary refuses writes.
    fn write_refusal(&self, recent: Option<Refusal>) -> Option<&'static str> {
        // The field exists only if the minimum is at least 1.
        let replicas = self.info.get::<u64>("min_slaves_good_slaves");
        if !has(&self.info, "role", "master") {
            None
        } else if replicas.is_some_and(|replicas| replicas < self.min_replicas.unwrap_or(1)) {
            Some("it has fewer working replicas than min-replicas-to-write")
        } else if recent == Some(Refusal::OutOfMemory) {
            Some("it has reached maxmemory and cannot evict (OOM)")
        } else if self.is_over_maxmemory() && !self.can_evict() {
            Some("it is over maxmemory and cannot evict")
        } else if has(&self.info, "master_failover_state", "waiting-for-sync") {
            Some("a failover waits for a replica")
        } else {
            None
        }
    }

    /// The memory that counts towards `maxmemory`, and that limit. `None` without a limit.
    fn memory(&self) -> Option<(u64, u64)> {
        let limit: u64 = self.info.get("maxmemory").filter(|limit| *limit > 0)?;
        let used: u64 = self.info.get("used_memory").unwrap_or(0);
        let exempt: u64 = self.info.get("mem_not_counted_for_evict").unwrap_or(0);
        Some((used.saturating_sub(exempt), limit))
    }

    fn is_over_maxmemory(&self) -> bool {
        self.memory().is_some_and(|(used, limit)| used > limit)
    }

    /// A value can take twice its size while it arrives. So a server that is full of values of any
    /// one size, and holds at least two of them, uses more than half of its memory.
    fn room(&self) -> Room {
        let Some((used, limit)) = self.memory() else {
            return Room::Ample;
        };
        // The buffer of a client keeps the size of an oversized value for a while.
        let buffers = self.info.get("mem_clients_normal").unwrap_or(0);

        if self.policy().starts_with("allkeys") {
            Room::Ample
        } else if limit.saturating_sub(used) <= ROOM_FOR_A_VALUE.clamp(limit / 10, limit / 2) {
            Room::Scarce
        } else if used.saturating_sub(buffers) > limit / 2 {
            Room::Limited
        } else {
            Room::Ample
        }
    }

    fn policy(&self) -> String {
        self.info.get("maxmemory_policy").unwrap_or_default()
    }

    fn can_evict(&self) -> bool {
        let policy = self.policy();
        if !policy.starts_with("volatile") {
            return policy != "noeviction";
        }
        // These policies evict only keys that expire: `db0:keys=7,expires=0,avg_ttl=0`. Redis 8 has
        // other fields that begin with `db`, such as `db0_distrib_strings_sizes`.
        let databases = self.info.keys().filter(|name| name.starts_with("db"));
        databases
            .filter_map(|name| self.info.get::<String>(name))
            .any(|keys| keys.contains(",expires=") && !keys.contains(",expires=0"))
    }
}

fn is_cluster(info: &InfoDict) -> bool {
    info.get("cluster_enabled") == Some(1)
}

fn has(info: &InfoDict, field: &str, value: &str) -> bool {
    info.get::<String>(field)
        .is_some_and(|actual| actual == value)
}

/// `None` if the user may not send the command, or the server does not support it.
pub(crate) fn unless_refused<T>(
    response: Result<T, ServerError>,
) -> Result<Option<T>, ServerError> {
    match response.as_ref().map_err(ServerError::kind) {
        Err(ErrorKind::Permission | ErrorKind::Code(_)) => Ok(None),
        _ => response.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn availability(fields: &str) -> Availability {
        let info = InfoDict::new(&fields.replace(' ', "\r\n"));
        Availability {
            cluster: info.clone(),
            info,
            min_replicas: None,
        }
    }

    #[test]
    fn problems_by_status_fields() {
        const FULL: &str = "role:master maxmemory:10 used_memory:11 maxmemory_policy";
        let degraded = Some(Status::Degraded);
        for (fields, expected) in [
            ("", None),
            (
                "cluster_state:ok cluster_slots_assigned:16384 cluster_slots_fail:0",
                None,
            ),
            ("cluster_state:ok cluster_slots_fail:1", degraded),
            ("cluster_state:fail", Some(Status::Unhealthy)),
            ("role:master min_slaves_good_slaves:0", degraded),
            ("role:master min_slaves_good_slaves:1", None),
            ("role:slave min_slaves_good_slaves:0", None),
            (
                "role:master master_failover_state:waiting-for-sync",
                degraded,
            ),
            ("FULL:noeviction", degraded),
            ("FULL:noeviction mem_not_counted_for_evict:1", None),
            ("FULL:allkeys-lru", None),
            ("FULL:volatile-lru db0:keys=7,expires=0", degraded),
            ("FULL:volatile-lru db0:keys=7,expires=1,subexpiry=0", None),
            (
                "FULL:volatile-lru db0:keys=7,expires=0 db0_distrib_strings_sizes:2=7",
                degraded,
            ),
            (
                "FULL:volatile-lru db0:keys=7,expires=1 db0_distrib_strings_sizes:2=7",
                None,
            ),
        ] {
            let problem = availability(&fields.replace("FULL", FULL)).problem(None, None);
            assert_eq!(problem.map(|(status, _)| status), expected, "{fields}");
        }
    }

    #[test]
    fn room_by_memory_and_policy() {
        use Room::{Ample, Limited, Scarce};
        for (used_mib, limit_mib, policy, expected) in [
            (900, 1000, "noeviction", Scarce),
            (899, 1000, "noeviction", Limited),
            (500, 1000, "noeviction", Ample),
            (16, 20, "volatile-lru", Scarce),
            (15, 20, "noeviction", Limited),
            (15, 20, "noeviction mem_clients_normal:14000000", Ample),
            (2, 4, "noeviction", Scarce),
            (1, 4, "noeviction", Ample),
            (20, 20, "allkeys-lru", Ample),
            (20, 0, "noeviction", Ample),
        ] {
            let fields = format!(
                "used_memory:{} maxmemory:{} maxmemory_policy:{policy}",
                used_mib << 20,
                limit_mib << 20
            );
            let sample = availability(&fields).sample();
            assert_eq!(sample.room, expected, "{fields}");
        }
    }
}

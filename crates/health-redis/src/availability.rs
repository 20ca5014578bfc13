//! Detects a server that responds to `PING`, but refuses other commands.

use std::collections::HashMap;

use health_checks::server::{Assessment, ErrorKind, ServerError};
use health_core::Status;
use redis::{InfoDict, cmd};

use crate::connection::ConnectionSource;

/// The number of hash slots of every cluster.
const SLOTS: u64 = 16_384;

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

    /// The most severe problem. A primary that serves only reads is degraded, unless
    /// `needs_writes`.
    pub(crate) fn problem(&self, needs_writes: bool) -> Option<Assessment> {
        let (status, text) = if has(&self.cluster, "cluster_state", "fail") {
            (Status::Unhealthy, "cluster is down (CLUSTERDOWN)")
        } else if let Some(reason) = self.write_refusal() {
            let status = if needs_writes {
                Status::Unhealthy
            } else {
                Status::Degraded
            };
            return Some((status, format!("redis does not accept writes: {reason}")));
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
    fn write_refusal(&self) -> Option<&'static str> {
        // The field exists only if the minimum is at least 1.
        let replicas = self.info.get::<u64>("min_slaves_good_slaves");
        if !has(&self.info, "role", "master") {
            None
        } else if replicas.is_some_and(|replicas| replicas < self.min_replicas.unwrap_or(1)) {
            Some("it has fewer working replicas than min-replicas-to-write")
        } else if self.is_over_maxmemory() && !self.can_evict() {
            Some("it is over maxmemory and cannot evict")
        } else if has(&self.info, "master_failover_state", "waiting-for-sync") {
            Some("a failover waits for a replica")
        } else {
            None
        }
    }

    fn is_over_maxmemory(&self) -> bool {
        let limit: u64 = self.info.get("maxmemory").unwrap_or(0);
        let used: u64 = self.info.get("used_memory").unwrap_or(0);
        let exempt: u64 = self.info.get("mem_not_counted_for_evict").unwrap_or(0);
        limit > 0 && used.saturating_sub(exempt) > limit
    }

    fn can_evict(&self) -> bool {
        let policy: String = self.info.get("maxmemory_policy").unwrap_or_default();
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
            let info = InfoDict::new(&fields.replace("FULL", FULL).replace(' ', "\r\n"));
            let availability = Availability {
                cluster: info.clone(),
                info,
                min_replicas: None,
            };
            let status = availability.problem(false).map(|(status, _)| status);
            assert_eq!(status, expected, "{fields}");
        }
    }
}

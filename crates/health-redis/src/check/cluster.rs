//! Checks each shard of a cluster through the service's `ClusterConnection`.
//!
//! The client would send `PING` and `INFO` to all nodes, and fail if one does. So each shard is
//! checked like a single server, with commands that are routed by one of its slots. Routing by
//! address would harm the service: for a node without a connection, the client holds back all
//! requests while it reconnects to the whole cluster.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crc16::XMODEM;
use futures_util::future::{join, join_all, try_join};
use health_connection::{ErrorKind, ServerError, Stage, now, within};
use health_core::integration::emit;
use health_core::integration::util::lock;
use health_core::{Outcome, Status};
use redis::cluster_async::ClusterConnection;
use redis::cluster_routing::{Route, SingleNodeRoutingInfo, SlotAddr};
use redis::{Value, cmd, from_redis_value_ref};

use super::{RedisCheck, RedisState};
use crate::NAME;
use crate::availability::{SLOTS, cluster_info, cluster_problem};
use crate::connection::ConnectionSource;
use crate::error::unless_refused;
use crate::refusals::RefusedWrites;

/// How long a shard's key is not read after a denial. Each denial is an entry in the ACL log.
const DENIAL_PAUSE: Duration = Duration::from_mins(10);
const UNTESTED: &str = "redis shards are not tested by a key, so an unreachable one can go \
    unnoticed: the user lacks `+exists ~health:*`";

/// The first and the last slot of one of a shard's ranges. Messages name a shard by them, because
/// the client may use another node than the primary that the cluster lists.
type Slots = (u16, u16);

/// The shards of a cluster, as the latest run has found them.
pub(super) struct Cluster {
    connection: ClusterConnection,
    shards: Mutex<Vec<Arc<Shard>>>,
    has_logged_denial: AtomicBool,
}

struct Shard {
    slots: Slots,
    /// A key of this shard, which is never written.
    key: String,
    /// When the user was last denied that key, unless it has been read since.
    denied_at: Mutex<Option<Instant>>,
    /// Routes commands as the client routes a write of that key.
    source: ConnectionSource,
    refused_writes: Mutex<RefusedWrites>,
}

/// The result of a run for one shard.
struct Finding {
    slots: Slots,
    outcome: Outcome,
    /// `None` if the shard has not responded, and 0 unless the memory is watched.
    used_bytes: Option<u64>,
}

impl Cluster {
    pub(super) fn new(connection: ClusterConnection) -> Self {
        Self {
            connection,
            shards: Mutex::default(),
            has_logged_denial: AtomicBool::new(false),
        }
    }

    /// Runs `check` on all shards at once.
    pub(super) async fn check(&self, check: &RedisCheck, deadline: Instant) -> Outcome {
        let is_known = !lock(&self.shards).is_empty();
        if !is_known && let Err(error) = self.discover(deadline).await {
            return error.outcome(NAME);
        }

        let shards = lock(&self.shards).clone();
        let findings = join_all(shards.iter().map(|shard| shard.check(check, deadline)));
        // The node that lists the shards may hang, so the new list serves the next run. If there
        // is none, the findings show why.
        let (findings, _) = join(findings, self.discover(deadline)).await;

        let is_denied = shards.iter().any(|shard| lock(&shard.denied_at).is_some());
        if is_denied && !self.has_logged_denial.swap(true, Ordering::Relaxed) {
            emit::warn!("{UNTESTED}");
        }
        summarize(findings).detail_if_known("warning", is_denied.then_some(UNTESTED))
    }

    /// Updates the list of shards.
    async fn discover(&self, deadline: Instant) -> Result<(), ServerError> {
        let route = Some(SingleNodeRoutingInfo::RandomPrimary);
        let source = ConnectionSource::routed(self.connection.clone(), route);
        let command = cmd("CLUSTER").arg("SLOTS").to_owned();
        let ranges: Vec<Value> = within(deadline, Stage::Query, source.query(&command)).await??;
        let listed = parse_slots(&ranges).ok_or(ServerError::new(ErrorKind::UnexpectedAnswer))?;

        let mut shards = lock(&self.shards);
        let reuse_or_create = |slots| {
            let known = shards.iter().find(|shard| shard.slots == slots);
            known.map_or_else(|| Arc::new(self.shard(slots)), Arc::clone)
        };
        *shards = listed.into_iter().map(reuse_or_create).collect();
        Ok(())
    }

    fn shard(&self, slots: Slots) -> Shard {
        let key = key_within(slots);
        let route = SingleNodeRoutingInfo::SpecificNode(Route::new(slot(&key), SlotAddr::Master));
        Shard {
            slots,
            key,
            denied_at: Mutex::default(),
            source: ConnectionSource::routed(self.connection.clone(), Some(route)),
            refused_writes: Mutex::default(),
        }
    }
}

impl Shard {
    async fn check(&self, check: &RedisCheck, deadline: Instant) -> Finding {
        let mut state = RedisState::default();
        let status = check.query(&self.source, &self.refused_writes, &mut state);
        let queries = Box::pin(try_join(status, self.read_key()));

        let (outcome, used_bytes) = match within(deadline, Stage::Query, queries).await.flatten() {
            Ok(_) => {
                // Until it learns of a failover, the client sends commands to the former primary.
                state.replication = None;
                let used_bytes = state.memory.as_ref().map_or(0, |memory| memory.used_bytes);
                (check.outcome(&state), Some(used_bytes))
            }
            Err(error) => (error.outcome(NAME), None),
        };
        Finding {
            slots: self.slots,
            outcome,
            used_bytes,
        }
    }

    /// Tests that the client reaches the shard. Without a connection to the primary, the client
    /// sends a command to any other node, and only a command with a key is redirected from there.
    /// The redirection also tells an idle client of a failover.
    ///
    /// Skipped while the cluster reports a problem, because the client would only retry.
    async fn read_key(&self) -> Result<(), ServerError> {
        let is_paused = lock(&self.denied_at).is_some_and(|at| now() < at + DENIAL_PAUSE);
        if is_paused || cluster_problem(&cluster_info(&self.source).await?).is_some() {
            return Ok(());
        }

        let command = cmd("EXISTS").arg(&self.key).to_owned();
        let response = self.source.query::<Value>(&command).await;
        let is_denied = matches!(&response, Err(error) if *error.kind() == ErrorKind::Permission);
        unless_refused(response)?;
        *lock(&self.denied_at) = is_denied.then(now);
        Ok(())
    }
}

/// Returns the outcome of the worst shard. It is at most degraded while another shard works.
fn summarize(findings: Vec<Finding>) -> Outcome {
    let shards = findings.len();
    let count = |status| {
        let statuses = findings.iter().map(|finding| finding.outcome.status());
        statuses.filter(|found| *found == status).count()
    };
    let healthy = count(Status::Healthy);
    let is_down = count(Status::Unhealthy) == shards;

    // A response, such as that the cluster is down, explains more than a timeout.
    let severity = |finding: &Finding| (finding.outcome.status(), finding.used_bytes);
    let Some(worst) = findings.into_iter().max_by_key(severity) else {
        return Outcome::unhealthy("redis cluster has no shard with slots");
    };
    let outcome = worst.outcome.detail("shards", shards);

    let is_common = healthy == 0 && outcome.status() == Status::Degraded;
    if healthy == shards || is_down || is_common {
        return outcome;
    }
    let (first, last) = worst.slots;
    let message = format!(
        "{} (the shard with slots {first}-{last})",
        outcome.message()
    );
    outcome.with_status(Status::Degraded).with_message(message)
}

/// Parses ranges of the form `[first, last, [host, port, …], replicas…]`, and keeps the first range
/// of each primary.
fn parse_slots(ranges: &[Value]) -> Option<Vec<Slots>> {
    let mut shards = BTreeMap::new();
    for range in ranges {
        let [first, last, primary, ..] = range.as_sequence()? else {
            return None;
        };
        let [host, port, ..] = primary.as_sequence()? else {
            return None;
        };
        let number = |value| from_redis_value_ref::<u16>(value).ok();
        let (first, last) = (number(first)?, number(last)?);
        if first > last || last >= SLOTS {
            return None;
        }

        // A cluster behind a load balancer announces no hosts.
        let host: String = from_redis_value_ref(host).unwrap_or_default();
        shards.entry((host, number(port)?)).or_insert((first, last));
    }
    Some(shards.into_values().collect())
}

/// Returns a key whose slot is in this range.
fn key_within((first, last): Slots) -> String {
    let mut keys = (0..u32::MAX).map(|number| format!("health:{number}"));
    let key = keys.find(|key| (first..=last).contains(&slot(key)));
    key.unwrap_or_default()
}

/// The hash slot of a key without a hash tag.
fn slot(key: &str) -> u16 {
    crc16::State::<XMODEM>::calculate(key.as_bytes()) % SLOTS
}

/// Omits the connection, whose settings may contain a password.
impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_cluster_is_unhealthy_only_if_all_its_shards_are() {
        use Status::{Degraded, Healthy, Unhealthy};
        for (shards, status, message) in [
            ("fine fine", Healthy, "fine"),
            ("fine silent", Degraded, "silent (the shard with slots 0-4)"),
            ("full fine", Degraded, "full (the shard with slots 0-4)"),
            ("full silent", Degraded, "silent (the shard with slots 0-4)"),
            ("full full", Degraded, "full"),
            // One node is cut off from the others.
            ("down fine", Degraded, "down (the shard with slots 0-4)"),
            ("down silent", Unhealthy, "down"),
            ("silent silent", Unhealthy, "silent"),
        ] {
            let finding = |word: &'static str| {
                let status = match word {
                    "fine" => Healthy,
                    "full" => Degraded,
                    _ => Unhealthy,
                };
                Finding {
                    slots: (0, 4),
                    outcome: Outcome::new(status, word),
                    used_bytes: (word != "silent").then_some(0),
                }
            };

            let outcome = summarize(shards.split(' ').map(finding).collect());
            let found = (outcome.status(), outcome.message());
            assert_eq!(found, (status, message), "{shards}");
        }
        assert_eq!(summarize(Vec::new()).status(), Unhealthy);
    }

    #[test]
    fn each_primary_is_listed_once() {
        let range = |first, last, host: &Value| {
            let primary = Value::Array(vec![host.clone(), Value::Int(7000)]);
            Value::Array(vec![Value::Int(first), Value::Int(last), primary])
        };
        let db = Value::BulkString("db".into());

        let ranges = [range(0, 4, &db), range(5, 5, &Value::Nil), range(6, 9, &db)];
        assert_eq!(parse_slots(&ranges).unwrap(), [(5, 5), (0, 4)]);

        for malformed in [range(5, 4, &db), range(0, 16_384, &db), Value::Okay] {
            assert_eq!(parse_slots(&[malformed]), None);
        }
    }

    #[test]
    fn every_slot_has_a_key() {
        // The example of the cluster's specification.
        assert_eq!(slot("123456789"), 0x31C3);
        assert_eq!(slot(&key_within((7, 7))), 7);

        let keys = (0..400_000).map(|number| format!("health:{number}"));
        let slots: BTreeSet<u16> = keys.map(|key| slot(&key)).collect();
        assert_eq!(slots.len(), usize::from(SLOTS));
    }
}

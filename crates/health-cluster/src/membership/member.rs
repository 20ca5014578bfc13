//! The state that a member publishes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use health_core::integration::cluster::maintenance_end;
use health_core::integration::extensions::{Stopping, extension_state};
use health_core::integration::peek;
use health_core::model::{Cause, Lifecycle, Phase, ReadinessOverride};
use health_core::{CheckState, CheckStatus, Health, Impact, NodeStatus, Probe, Report, Status};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::clock;
use crate::incidents::digest::Digests;
use crate::leader::job_status::JobStates;
use crate::store::keys;

/// The maximum number of failing checks that a member names.
const MAX_FAILING: usize = 16;
/// The prefix of the checks that report on shared documents.
#[cfg(feature = "config")]
pub(crate) const CONFIG_CHECK: &str = "config:";

/// A process that is a member. After a restart it has another incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct MemberId {
    pub(crate) name: String,
    pub(crate) incarnation: String,
}

impl MemberId {
    /// The key of the member's heartbeat.
    pub(crate) fn key(&self) -> String {
        format!("{}{}/{}", keys::MEMBERS, self.name, self.incarnation)
    }
}

/// What a member writes to the store, and sends to its peers.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Heartbeat {
    /// Increases with each heartbeat of a process, so it orders them whichever way they arrive.
    pub(crate) beat: u64,
    /// The member's time between two heartbeats, by which the others judge its silence.
    pub(crate) interval_ms: u64,
    /// The highest epoch that the member has seen.
    pub(crate) epoch: u64,
    #[serde(flatten)]
    pub(crate) notices: Notices,
    /// The SHA-256 of the member's certificate, in hexadecimal.
    pub(crate) fingerprint: Option<String>,
    pub(crate) member: Member,
    /// The name and the epoch of the leader whose lease the member considers valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) leader: Option<(String, u64)>,
    /// The median latency, while the member has enough requests and a healthy error rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) latency: Option<Duration>,
    #[serde(skip_serializing_if = "Digests::is_empty")]
    pub(crate) digests: Digests,
}

impl Heartbeat {
    /// The heartbeat without the values that only the leader of a large cluster evaluates.
    pub(crate) fn summarize(self) -> Self {
        Self {
            leader: None,
            latency: None,
            digests: Digests::new(),
            ..self
        }
    }
}

/// Announces new records to the other members, so that they need not poll the store, and confirms
/// them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Notices {
    /// The latest revision of the desired state that the member has applied.
    pub(crate) revision: u64,
    /// The version of its maintenance setting that the member has applied.
    pub(crate) maintenance: u64,
    /// When this member last stored an audit entry, in Unix milliseconds, and the entry's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) audited: Option<(u64, u64)>,
}

/// What a member publishes about a document of the shared configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ConfigState {
    /// The latest revision of the record that the member has read.
    pub(crate) revision: u64,
    /// The version that the member has applied; `None` if it does not use the document.
    pub(crate) version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) vote: Option<Vote>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(crate) proposal: String,
    pub(crate) refusal: Option<String>,
}

/// How well a member could do the work of a leader, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fitness {
    Unready,
    /// Ready, although a critical check fails.
    KeptReady,
    Ready,
}

/// How well a member would lead; the greater the better. The order is total, so no two members
/// prefer each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    has_jobs: bool,
    fitness: Fitness,
    jobs: usize,
}

impl Rank {
    pub(crate) fn new(fitness: Fitness, jobs: usize) -> Self {
        Self {
            has_jobs: jobs > 0,
            fitness,
            jobs,
        }
    }
}

/// The last known state of a member, as listed by [`Cluster::members`](crate::Cluster::members).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
// Members of other releases may have fewer fields.
#[serde(default)]
#[non_exhaustive]
pub struct Member {
    /// The member's name, which is its node id. If two processes have the same name, both are
    /// listed.
    pub id: String,
    /// A random identifier of the process, which changes at each restart.
    pub incarnation: String,
    /// The node's status. It is `Unknown` if the member has never joined, or has not been seen for
    /// five [intervals](crate::ClusterBuilder::interval). An outage of the store can cause that
    /// too.
    #[serde(deserialize_with = "read_status")]
    pub status: CheckStatus,
    /// Whether the member is ready. It is false for an unknown member, and for one that is not yet
    /// known to be running.
    pub ready: bool,
    /// Whether the member's record says that it is ready, but a dead process may have left it.
    #[serde(skip)]
    pub(crate) may_be_ready: bool,
    /// The reason for the member's maintenance, or `None` if it is in service.
    pub maintenance: Option<String>,
    /// When the maintenance ends by itself, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) maintenance_until_ms: Option<u64>,
    /// The names of up to 16 failing checks.
    pub failing: Vec<String>,
    /// The names of the checks that are critical for readiness and whose latest result is
    /// unhealthy, even if they have not reached their threshold.
    pub critical: Vec<String>,
    /// The names of the checks that have a budget; `None` if the member does not publish them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) budgets: Option<Vec<String>>,
    /// The version of the service that the member runs.
    pub version: String,
    /// The advertised address of the member's peer listener, if it has one.
    pub address: Option<String>,
    /// The greatest replication lag that the member monitors, in seconds.
    pub lag: Option<f64>,
    /// The height of the member's latest [digest](crate::Cluster::set_digest), if it has set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub height: Option<u64>,
    /// The phase of the member's shutdown. It is `None` before a shutdown, and for a phase that
    /// only a later release knows.
    #[serde(deserialize_with = "read_phase")]
    pub phase: Option<Phase>,
    /// Why the member stops, and what it waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) stopping: Option<Stopping>,
    /// Whether a failure began its shutdown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_failed: bool,
    /// The time since the member's last update, or `None` if it has never joined. JSON uses
    /// seconds.
    #[serde(serialize_with = "seconds", skip_deserializing)]
    pub seen: Option<Duration>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) config: BTreeMap<String, ConfigState>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) jobs: JobStates,
}

impl Default for Member {
    fn default() -> Self {
        Self::missing(String::new())
    }
}

impl Member {
    /// The node of `health` at this moment.
    pub(crate) fn new(health: &Health, id: MemberId) -> Self {
        let report = peek::report(health);
        let mut failing = Vec::new();
        let mut critical = Vec::new();
        let mut budgets = Vec::new();
        for check in report.checks.iter().filter(|check| check.is_enabled()) {
            let is_informational = check.spec().impact() == Impact::Informational;
            // A wait for evidence uses up a readiness budget, but starts no incident or recovery
            // action.
            let is_fault = fails(check) && check.cause() != Cause::Pending;
            if is_fault && !is_informational && failing.len() < MAX_FAILING {
                failing.push(check.name().to_owned());
            }
            // The others see a shared outage before the thresholds of its members are reached.
            if is_critical(check) && (fails(check) || check.consecutive_failures() > 0) {
                critical.push(check.name().to_owned());
            }
            if check.spec().budget().is_some() {
                budgets.push(check.name().to_owned());
            }
        }

        let state = extension_state(health);
        Self {
            id: id.name,
            incarnation: id.incarnation,
            status: own_status(&report),
            ready: peek::verdict(health, Probe::Ready).passing,
            maintenance: match &report.readiness_override {
                Some(ReadinessOverride::Maintenance(reason)) => Some(reason.to_string()),
                _ => None,
            },
            maintenance_until_ms: maintenance_end(health)
                .and_then(|end| end.duration_since(SystemTime::UNIX_EPOCH).ok())
                .map(clock::millis),
            failing,
            critical,
            budgets: Some(budgets),
            version: report.version.to_string(),
            lag: state.lag.map(|lag| lag.as_secs_f64()),
            phase: state.shutdown_phase,
            stopping: state.stopping,
            has_failed: state.has_failed,
            seen: Some(Duration::ZERO),
            ..Self::default()
        }
    }

    /// A member that is expected, and has never joined.
    pub(crate) fn missing(id: String) -> Self {
        Self {
            id,
            incarnation: String::new(),
            status: CheckStatus::Unknown,
            ready: false,
            may_be_ready: false,
            maintenance: None,
            maintenance_until_ms: None,
            failing: Vec::new(),
            critical: Vec::new(),
            budgets: None,
            version: String::new(),
            address: None,
            lag: None,
            height: None,
            phase: None,
            stopping: None,
            has_failed: false,
            seen: None,
            config: BTreeMap::new(),
            jobs: JobStates::new(),
        }
    }

    /// Returns the version of the shared document called `name` that the member has applied, to
    /// follow the rollout of a change.
    ///
    /// The version is 0 for the default, and while the member has no value. It is `None` if the
    /// member does not use the document.
    ///
    /// Experimental, like the `config` feature: it may change in any minor release.
    pub fn config_version(&self, name: &str) -> Option<u64> {
        self.config.get(name)?.version
    }

    pub(crate) fn member_id(&self) -> MemberId {
        MemberId {
            name: self.id.clone(),
            incarnation: self.incarnation.clone(),
        }
    }

    /// Whether the check called `name` fails on this member.
    pub(crate) fn fails(&self, name: &str) -> bool {
        self.critical
            .iter()
            .chain(&self.failing)
            .any(|check| check == name)
    }

    /// Whether the member counts for the budget of the check called `name`.
    pub(crate) fn has_budget(&self, name: &str) -> bool {
        let budgets = self.budgets.as_ref();
        budgets.is_none_or(|budgets| budgets.iter().any(|check| check == name))
    }

    /// Whether the member is ready, as operators see it; `None` if that is unknown.
    pub(crate) fn readiness(&self) -> Option<bool> {
        (self.is_present() && !self.may_be_ready).then_some(self.ready)
    }

    /// When the member's maintenance ends by itself, if it does.
    pub(crate) fn maintenance_end(&self) -> Option<SystemTime> {
        self.maintenance_until_ms.map(clock::system_time)
    }

    pub(crate) fn fitness(&self) -> Fitness {
        if !self.ready {
            Fitness::Unready
        } else if self.critical.is_empty() {
            Fitness::Ready
        } else {
            Fitness::KeptReady
        }
    }

    /// Whether the member is neither starting nor stopping.
    pub(crate) fn is_running(&self) -> bool {
        !matches!(self.status, CheckStatus::Starting | CheckStatus::Stopping)
    }

    /// Whether the member runs, as far as is known.
    pub(crate) fn is_present(&self) -> bool {
        self.status != CheckStatus::Unknown
    }
}

/// Counts distinct names, because a member that was restarted has two records for a moment.
pub(crate) fn count<'a>(members: impl Iterator<Item = &'a Member>) -> usize {
    let names: BTreeSet<_> = members.map(|member| &member.id).collect();
    names.len()
}

/// Whether a check fails or gives no results. A check that waits for its first result does not
/// fail, but one whose result is a wait for evidence does.
pub(crate) fn fails(check: &CheckState) -> bool {
    use CheckStatus::{Panicked, Stopped, Stopping, Unhealthy, Unknown};
    match check.status() {
        Unhealthy | Panicked | Stopping | Stopped => true,
        Unknown => check.is_enabled() && check.cause() != Cause::Pending,
        _ => false,
    }
}

/// Whether a failure of the check makes the node unready, unless a budget keeps it ready.
pub(crate) fn is_critical(check: &CheckState) -> bool {
    check.spec().impact_for(Probe::Ready) == Some(Impact::Critical)
}

/// The status of this member. Maintenance has a separate field, so it does not hide the status of
/// the checks.
fn own_status(report: &Report) -> CheckStatus {
    if report.status != NodeStatus::Maintenance {
        return status(report.status.as_str());
    }
    if report.lifecycle == Lifecycle::Starting {
        return CheckStatus::Starting;
    }

    let worst = report
        .checks
        .iter()
        .filter_map(|check| effect_on_node(check))
        .max();
    Some(worst.unwrap_or(Status::Healthy)).into()
}

/// The status that `check` gives its node, or `None` if the check does not count.
fn effect_on_node(check: &CheckState) -> Option<Status> {
    let status = match check.status() {
        CheckStatus::Degraded => Status::Degraded,
        _ if fails(check) => Status::Unhealthy,
        _ => Status::Healthy,
    };
    Some(check.impact_for(Probe::Health)?.node_status(Some(status)))
}

/// Parses a status. A status that only a later release has becomes `Degraded`, because `Unknown`
/// means silence.
fn status(name: &str) -> CheckStatus {
    let found = CheckStatus::ALL
        .iter()
        .find(|status| status.as_str() == name);
    found.copied().unwrap_or(CheckStatus::Degraded)
}

fn read_status<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CheckStatus, D::Error> {
    Ok(status(&String::deserialize(deserializer)?))
}

fn read_phase<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Phase>, D::Error> {
    let value = serde_json::Value::deserialize(deserializer)?;
    Ok(Phase::deserialize(value).ok())
}

#[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
fn seconds<S: Serializer>(time: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| time.as_secs_f64()).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use health_core::{Outcome, ReporterSpec};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_member_publishes_the_state_of_its_checks_also_in_maintenance() {
        for (db, status, failing) in [
            (Status::Healthy, CheckStatus::Healthy, ""),
            (Status::Degraded, CheckStatus::Degraded, ""),
            (Status::Unhealthy, CheckStatus::Unhealthy, "db"),
        ] {
            let health = Health::builder().build();
            health.start().unwrap();
            let reporter = health
                .register_reporter(ReporterSpec::new("db").critical())
                .unwrap();
            reporter.set_healthy();
            reporter.report(Outcome::new(db, ""));
            let ignored = health
                .register_reporter(ReporterSpec::new("cache").informational())
                .unwrap();
            ignored.set_unhealthy("full");

            for _ in 0..2 {
                let member = Member::new(&health, Member::default().member_id());
                assert_eq!(member.status, status);
                assert_eq!(
                    [member.failing.concat(), member.critical.concat()],
                    [failing; 2]
                );
                health.begin_maintenance("disk");
            }
        }
    }

    #[test]
    fn a_job_counts_first_then_readiness_then_the_number_of_jobs() {
        use Fitness::{Ready, Unready};
        let ascending = [
            (Unready, 0),
            (Ready, 0),
            (Unready, 2),
            (Ready, 1),
            (Ready, 2),
        ];
        let ranks = ascending.map(|(fitness, jobs)| Rank::new(fitness, jobs));
        assert!(ranks.is_sorted_by(|a, b| a < b), "{ranks:?}");
    }

    #[test]
    fn a_summary_omits_the_values_that_keep_changing() {
        let heartbeat = Heartbeat {
            leader: Some(("a".to_owned(), 1)),
            latency: Some(Duration::ZERO),
            digests: [(1, 1)].into(),
            ..Heartbeat::default()
        };
        assert_eq!(heartbeat.summarize(), Heartbeat::default());
    }
}

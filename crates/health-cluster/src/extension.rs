//! Attaches a member to its node: JSON, metrics, sections of the page, and the restart guard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::CheckStatus;
use health_core::extension::{Extension, Guard, Metric, Section};
use health_core::integration::extensions::ExtensionState;
use serde_json::Value;

use crate::sections;
use crate::shared::{ClusterState, Shared};

/// `Health::stop` waits 5 s for an extension. The jobs get a part of that, and the rest is for
/// releasing the lease.
const STOP_JOBS_WITHIN: Duration = Duration::from_secs(3);

pub(crate) struct ClusterExtension(pub(crate) Arc<Shared>);

#[async_trait]
impl Extension for ClusterExtension {
    fn state(&self, state: &mut ExtensionState) {
        state.in_cluster = true;
    }

    fn json(&self) -> Option<Value> {
        let mut state = serde_json::to_value(self.0.cluster_state()).ok()?;
        for member in state.get_mut("members")?.as_array_mut()? {
            member.as_object_mut()?.remove("budgets");
            for field in ["jobs", "config"] {
                if let Some(by_name) = member.get_mut(field) {
                    *by_name = into_list(by_name.take())?;
                }
            }
        }
        Some(state)
    }

    fn metrics(&self) -> Vec<Metric> {
        let metrics = metrics(&self.0.cluster_state(), self.0.leadership.epoch().is_some());
        let metrics = metrics.into_iter().chain(job_metrics(&self.0));
        #[cfg(feature = "config")]
        let metrics = metrics.chain([crate::config::commands::metric(&self.0)]);
        metrics.collect()
    }

    fn sections(&self) -> Vec<Section> {
        sections::all(&self.0)
    }

    #[cfg(feature = "config")]
    fn commands(&self) -> Vec<health_core::extension::Command> {
        crate::config::commands::all(&self.0)
    }

    fn guard(&self) -> Option<Arc<dyn Guard>> {
        Some(self.0.clone())
    }

    fn drain_timeout(&self) -> Option<Duration> {
        self.0.context.jobs().values().map(|job| job.timeout).max()
    }

    async fn drain(&self, limit: Duration) -> Result<(), String> {
        self.0.context.drain(limit).await
    }

    async fn stop(&self) {
        // The runner has logged a job that was dropped.
        let _ = self.0.context.drain(STOP_JOBS_WITHIN).await;
        self.0.context.leave().await;
    }
}

/// Converts objects by name into a list of objects with a `name`. Redaction would take a key such
/// as `refresh-tokens` for that of a secret, and mask the whole entry.
fn into_list(by_name: Value) -> Option<Value> {
    let Value::Object(by_name) = by_name else {
        return None;
    };
    let entries = by_name.into_iter().map(|(name, mut entry)| {
        entry
            .as_object_mut()?
            .insert("name".to_owned(), name.into());
        Some(entry)
    });
    entries.collect()
}

#[allow(clippy::cast_precision_loss, reason = "exact up to 2^53")]
fn metrics(state: &ClusterState, is_leader: bool) -> Vec<Metric> {
    use CheckStatus::{Degraded, Healthy, Starting, Stopping, Unhealthy, Unknown};
    // A count of 0 has a series too, because some exporters cannot delete one.
    let all = [Starting, Healthy, Degraded, Unhealthy, Stopping, Unknown];
    let mut statuses = BTreeMap::from(all.map(|status| ([status.as_str()], 0.0)));
    for member in &state.members {
        *statuses.entry([member.status.as_str()]).or_default() += 1.0;
    }
    let ready = state.members.iter().filter(|member| member.ready).count();
    let incidents = state
        .incidents
        .iter()
        .map(|incident| ([&incident.check], incident.members.len() as f64));
    vec![
        Metric::gauge("health_cluster_members", "Members by status.").series(["status"], statuses),
        Metric::gauge("health_cluster_ready_members", "Members that are ready.")
            .value(ready as f64),
        Metric::gauge("health_cluster_is_leader", "1 on the member that leads.").value(is_leader),
        Metric::gauge("health_cluster_epoch", "The epoch of the leader.")
            .value(state.epoch.unwrap_or_default() as f64),
        Metric::gauge(
            "health_cluster_incident_members",
            "Members on which a check fails.",
        )
        .series(["check"], incidents),
    ]
}

/// The label is `job_name`, because Prometheus reserves `job`.
#[allow(clippy::cast_precision_loss, reason = "exact up to 2^53")]
fn job_metrics(shared: &Shared) -> [Metric; 4] {
    let statuses = shared.cluster_jobs();
    let failing = statuses
        .iter()
        .map(|(name, job)| ([name], f64::from(job.problem().is_some())));
    let successes = statuses.iter().filter_map(|(name, job)| {
        let succeeded_ms = job.state.rounds.as_ref()?.succeeded_ms?;
        Some(([name], succeeded_ms as f64 / 1000.0))
    });
    let attempts = attempts_metric(shared);
    let jobs = shared.context.jobs();
    let counts = jobs.iter().flat_map(|(name, job)| {
        let counts = job.round_counts.iter();
        counts.map(|(result, count)| ([name.as_str(), *result], *count as f64))
    });
    [
        Metric::counter(
            "health_cluster_job_rounds_total",
            "Rounds of a periodic job on this member, by result.",
        )
        .series(["job_name", "result"], counts),
        Metric::gauge(
            "health_cluster_job_last_success_timestamp_seconds",
            "When a round of a job last succeeded on any member.",
        )
        .series(["job_name"], successes),
        Metric::gauge(
            "health_cluster_job_failing",
            "1 while the check `cluster` reports a job.",
        )
        .series(["job_name"], failing),
        attempts,
    ]
}

fn attempts_metric(shared: &Shared) -> Metric {
    let jobs: Vec<_> = shared
        .context
        .jobs()
        .iter()
        .map(|(name, job)| (name.clone(), job.attempt_counts.clone()))
        .collect();
    let series = jobs.iter().flat_map(|(name, counts)| counts.series(name));
    Metric::counter(
        "health_cluster_job_attempts_total",
        "Attempts of an endless job on this member, by action and result.",
    )
    .series(["job_name", "action", "result"], series)
}

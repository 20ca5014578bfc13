//! Attaches a member to its node: JSON, metrics, a section of the page, and the restart guard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use health_core::CheckStatus;
use health_core::extension::{Extension, Field, Guard, Metric, Row, Section};
use health_core::integration::ExtensionState;
use serde_json::Value;

use crate::leader::job_status::JobStatus;
use crate::shared::{ClusterState, Shared};

/// `Health::stop` waits 5 s for an extension. The jobs get a part of that, and the rest is for releasing the lease.
const STOP_JOBS_WITHIN: Duration = Duration::from_secs(3);

pub(crate) struct ClusterExtension(pub(crate) Arc<Shared>);

#[async_trait]
impl Extension for ClusterExtension {
    fn state(&self, state: &mut ExtensionState) {
        state.in_cluster = true;
    }

    fn json(&self) -> Option<Value> {
        serde_json::to_value(self.0.cluster_state()).ok()
    }

    fn metrics(&self) -> Vec<Metric> {
        let metrics = metrics(&self.0.cluster_state(), self.0.leadership.epoch().is_some());
        let metrics = metrics.into_iter().chain(job_metrics(&self.0));
        #[cfg(feature = "config")]
        let metrics = metrics.chain([crate::config::commands::metric(&self.0)]);
        metrics.collect()
    }

    fn section(&self) -> Option<Section> {
        let jobs = self.0.cluster_jobs().into_iter().map(job_row);
        let rows = rows(self.0.cluster_state()).into_iter().chain(jobs);
        #[cfg(feature = "config")]
        let rows = crate::config::commands::rows(&self.0)
            .into_iter()
            .chain(rows);
        Some(Section::new("Cluster", rows))
    }

    #[cfg(feature = "config")]
    fn commands(&self) -> Vec<health_core::extension::Command> {
        crate::config::commands::all(&self.0)
    }

    fn guard(&self) -> Option<Arc<dyn Guard>> {
        Some(self.0.clone())
    }

    fn drain_timeout(&self) -> Option<Duration> {
        self.0.jobs().values().map(|job| job.timeout).max()
    }

    async fn drain(&self, limit: Duration) -> Result<(), String> {
        self.0.drain(limit).await
    }

    async fn stop(&self) {
        // The runner has logged a job that was dropped.
        let _ = self.0.drain(STOP_JOBS_WITHIN).await;
        self.0.leave().await;
    }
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
fn job_metrics(shared: &Shared) -> [Metric; 2] {
    let successes = shared
        .cluster_jobs()
        .into_iter()
        .filter_map(|(name, job)| Some(([name], job.state.rounds?.succeeded_ms? as f64 / 1000.0)));
    let jobs = shared.jobs();
    let counts = jobs.iter().flat_map(|(name, job)| {
        let counts = job.round_counts.iter();
        counts.map(|(result, count)| ([name.as_str(), *result], *count as f64))
    });
    [
        Metric::counter(
            "health_cluster_job_rounds_total",
            "Rounds of a job on this member, by result.",
        )
        .series(["job_name", "result"], counts),
        Metric::gauge(
            "health_cluster_job_last_success_timestamp_seconds",
            "When a round of a job last succeeded on any member.",
        )
        .series(["job_name"], successes),
    ]
}

fn job_row((name, job): (String, JobStatus)) -> Row {
    let problem = job.problem();
    let status = problem
        .as_ref()
        .map_or(CheckStatus::Healthy, |_| CheckStatus::Degraded);
    let rounds = job.state.rounds;
    // The text of the rounds includes their failure.
    let problem = problem.filter(|problem| {
        rounds
            .as_ref()
            .is_none_or(|rounds| rounds.failure.as_ref() != Some(problem))
    });
    let parts: Vec<_> = problem
        .into_iter()
        .chain(rounds.map(|rounds| rounds.to_string()))
        .collect();
    Row::new(format!("job {name}"))
        .status(status)
        .message(parts.join("; "))
}

/// A row for each incident, and one for each member.
fn rows(state: ClusterState) -> Vec<Row> {
    let ClusterState {
        leader,
        members,
        incidents,
        ..
    } = state;
    let incidents = incidents.into_iter().map(|incident| {
        Row::new(format!("check {}", incident.check))
            .status(CheckStatus::Unhealthy)
            .message(incident.message)
    });
    let members = members.into_iter().map(|member| {
        let role = if leader.as_ref() == Some(&member.id) {
            "leader"
        } else {
            "member"
        };
        let message = match member.failing.as_slice() {
            [] => String::new(),
            failing => format!("failing: {}", failing.join(", ")),
        };
        let seen = match member.seen {
            Some(seen) => Field::Seconds(seen.as_secs_f64()),
            None => Field::Text("never".to_owned()),
        };
        let lag = member
            .lag
            .map(|lag| ("lag".to_owned(), Field::Seconds(lag)));
        let phase = member
            .phase
            .map(|phase| ("phase".to_owned(), Field::Text(phase.to_string())));
        let maintenance = member
            .maintenance
            .map(|reason| ("maintenance".to_owned(), Field::Text(reason)));
        let height = member
            .height
            .map(|height| ("height".to_owned(), Field::Text(height.to_string())));
        let mut row = Row::new(member.id).status(member.status);
        if maintenance.is_some() && member.status == CheckStatus::Healthy {
            row = row
                .status(CheckStatus::Degraded)
                .field("state", Field::Text("maintenance".to_owned()));
        }
        let row = row
            .message(message)
            .field("role", Field::Text(role.to_owned()))
            .field(
                "ready",
                Field::Text(if member.ready { "yes" } else { "no" }.to_owned()),
            )
            .field("version", Field::Text(member.version))
            .field("seen", seen);
        let others = lag
            .into_iter()
            .chain(height)
            .chain(phase)
            .chain(maintenance);
        others.fold(row, |row, (name, field)| row.field(name, field))
    });
    incidents.chain(members).collect()
}

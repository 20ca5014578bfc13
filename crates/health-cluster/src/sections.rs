//! The tables of a cluster on the page: a missing leader, incidents, members, jobs and documents.

use health_core::extension::{Field, Row, Section};
use health_core::{CheckStatus, Status};

use crate::clock;
use crate::incidents::incident::Incident;
use crate::leader::context::NAME;
use crate::leader::job_status::JobStatus;
use crate::membership::member::Member;
use crate::shared::{ClusterState, Shared};

pub(crate) fn all(shared: &Shared) -> Vec<Section> {
    let jobs = shared.cluster_jobs();
    let state = shared.cluster_state();
    let leader = state.leader.as_ref();
    let doubt = doubt_about_jobs(&state);

    let incidents = state.incidents.iter().cloned().map(incident_row);
    let has_failing_job = jobs
        .values()
        .any(|job| job.state.describe_problem().is_some());
    let members = state.members.iter();
    let members =
        members.map(|member| member_row(member.clone(), state.leads(member), has_failing_job));
    let now_ms = shared.clock.unix_ms();
    let jobs = jobs
        .iter()
        .map(|(name, job)| job_row(name, job, doubt.as_deref(), now_ms));
    vec![
        Section::new("Leader", leader.is_none().then(|| no_leader_row(&state))),
        Section::new("Incidents", incidents),
        Section::new("Members", members),
        Section::new("Jobs", jobs),
        #[cfg(feature = "config")]
        Section::new(
            "Documents",
            crate::config::commands::rows(shared, &state.members),
        ),
    ]
}

const NO_LEADER: &str = "no leader is known";

fn no_leader_row(state: &ClusterState) -> Row {
    let row = Row::new("leader").status(CheckStatus::Unknown);
    match state.store {
        Status::Unhealthy => row.message(format!("{NO_LEADER}; the store is unavailable")),
        _ => row.message(NO_LEADER),
    }
}

/// Why this member cannot tell whether the jobs run. Only the leader reports on them.
fn doubt_about_jobs(state: &ClusterState) -> Option<String> {
    let Some(leader) = &state.leader else {
        return Some(NO_LEADER.to_owned());
    };
    let mut members = state.members.iter();
    let is_seen = members.any(|member| state.leads(member) && member.is_present());
    (!is_seen).then(|| format!("the status of the leader `{leader}` is unknown"))
}

fn incident_row(incident: Incident) -> Row {
    Row::new(incident.check)
        .status(CheckStatus::Unhealthy)
        .message(incident.message)
        .field("members", Field::Text(incident.members.join(", ")))
        .field("began", Field::Time(incident.since))
}

fn member_row(member: Member, is_leader: bool, has_failing_job: bool) -> Row {
    let mut row = Row::new(&member.id)
        .status(member.status)
        .message(member_message(&member, has_failing_job));
    if is_leader {
        row = row.highlight();
    }
    if member.status == CheckStatus::Stopping && member.has_failed {
        row = row
            .status(CheckStatus::Unhealthy)
            .field("state", text("stopping"));
    }
    if member.maintenance.is_some() && member.status == CheckStatus::Healthy {
        row = row
            .status(CheckStatus::Degraded)
            .field("state", text("maintenance"));
    }

    let ready = match member.readiness() {
        Some(true) => "yes",
        Some(false) => "no",
        None => "unknown",
    };
    let maintenance_end = member.maintenance_end();
    let seen = member.seen.and_then(|age| clock::wall().checked_sub(age));
    row = row
        .field("role", text(if is_leader { "leader" } else { "member" }))
        .field("ready", text(ready))
        .field("version", Field::Text(member.version))
        .field("seen", seen.map_or_else(|| text("never"), Field::Time));

    if let Some(lag) = member.lag {
        row = row.field("lag", Field::Seconds(lag));
    }
    if let Some(height) = member.height {
        row = row.field("height", Field::Text(height.to_string()));
    }
    if let Some(reason) = member.maintenance {
        row = row.field("maintenance", Field::Text(reason));
    }
    if let Some(end) = maintenance_end {
        row = row.field("maintenance ends", Field::Time(end));
    }
    row
}

/// Says why the member stops, and which of its checks fail.
fn member_message(member: &Member, has_failing_job: bool) -> String {
    let mut parts = Vec::new();
    if let Some(stopping) = &member.stopping {
        let reason = &stopping.reason;
        parts.push(match member.status {
            CheckStatus::Unknown => format!("last seen stopping: {reason}"),
            _ => format!("{reason}; waiting for {}", stopping.waiting_for),
        });
    }

    if !member.failing.is_empty() {
        let label = match member.status {
            CheckStatus::Unknown => "last seen failing",
            _ => "failing",
        };
        parts.push(format!("{label}: {}", member.failing.join(", ")));
    } else if !member.critical.is_empty() {
        let names = member.critical.join(", ");
        match member.status {
            // A check that waits for evidence makes its member unhealthy without failing.
            CheckStatus::Unhealthy => parts.push(format!("waiting for: {names}")),
            CheckStatus::Degraded => parts.push(format!("not passing: {names}")),
            _ => {}
        }
    }

    // A heartbeat names no degraded checks, but a failing job degrades this one on every member.
    if has_failing_job && member.status == CheckStatus::Degraded && !member.fails(NAME) {
        parts.push(format!("degraded: {NAME}"));
    }
    parts.join("; ")
}

fn job_row(name: &str, job: &JobStatus, doubt: Option<&str>, now_ms: u64) -> Row {
    let problem = job.problem();
    let mut row = match (&problem, doubt) {
        (Some(problem), _) => Row::new(name)
            .status(CheckStatus::Degraded)
            .message(problem),
        (None, Some(doubt)) => Row::new(name).status(CheckStatus::Unknown).message(doubt),
        (None, None) => Row::new(name).status(CheckStatus::Healthy),
    };

    let Some(rounds) = &job.state.rounds else {
        return row;
    };
    let succeeded = rounds.succeeded_ms.map(clock::system_time);
    row = row.field(
        "last success",
        succeeded.map_or_else(|| text("never"), Field::Time),
    );
    // Without a leader, or with a problem other than that of its rounds, the job does not follow
    // its schedule.
    if doubt.is_none() && problem == rounds.problem() {
        let next = match rounds.due_ms {
            Some(at) if at <= now_ms => text("due now"),
            Some(at) => Field::Time(clock::system_time(at)),
            None => text("running now"),
        };
        row = row.field("next attempt", next);
    }
    row
}

fn text(text: &str) -> Field {
    Field::Text(text.to_owned())
}

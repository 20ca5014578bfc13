//! The tables of a cluster on the page: incidents, members, jobs and documents.

use health_core::CheckStatus;
use health_core::extension::{Field, Row, Section};

use crate::clock;
use crate::incidents::incident::Incident;
use crate::leader::job_status::JobStatus;
use crate::membership::member::Member;
use crate::shared::Shared;

pub(crate) fn all(shared: &Shared) -> Vec<Section> {
    let jobs = shared.cluster_jobs();
    let state = shared.cluster_state();
    let leader = state.leader.as_ref();
    let members = state.members.into_iter();
    vec![
        Section::new("Incidents", state.incidents.into_iter().map(incident_row)),
        Section::new("Members", members.map(|member| member_row(member, leader))),
        Section::new("Jobs", jobs.iter().map(|(name, job)| job_row(name, job))),
        #[cfg(feature = "config")]
        Section::new("Documents", crate::config::commands::rows(shared)),
    ]
}

fn incident_row(incident: Incident) -> Row {
    Row::new(incident.check)
        .status(CheckStatus::Unhealthy)
        .message(incident.message)
        .field("members", Field::Text(incident.members.join(", ")))
        .field("began", Field::Time(incident.since))
}

fn member_row(member: Member, leader: Option<&String>) -> Row {
    let is_leader = leader == Some(&member.id);
    let mut row = Row::new(member.id).status(member.status);
    if !member.failing.is_empty() {
        row = row.message(format!("failing: {}", member.failing.join(", ")));
    } else if member.status == CheckStatus::Unhealthy && !member.critical.is_empty() {
        // A check that waits for evidence makes its member unhealthy without failing.
        row = row.message(format!("waiting for: {}", member.critical.join(", ")));
    }
    if member.maintenance.is_some() && member.status == CheckStatus::Healthy {
        row = row
            .status(CheckStatus::Degraded)
            .field("state", text("maintenance"));
    }

    let seen = member.seen.and_then(|age| clock::wall().checked_sub(age));
    row = row
        .field("role", text(if is_leader { "leader" } else { "member" }))
        .field("ready", text(if member.ready { "yes" } else { "no" }))
        .field("version", Field::Text(member.version))
        .field("seen", seen.map_or_else(|| text("never"), Field::Time));

    if let Some(lag) = member.lag {
        row = row.field("lag", Field::Seconds(lag));
    }
    if let Some(height) = member.height {
        row = row.field("height", Field::Text(height.to_string()));
    }
    if let Some(phase) = member.phase {
        row = row.field("phase", Field::Text(phase.to_string()));
    }
    if let Some(reason) = member.maintenance {
        row = row.field("maintenance", Field::Text(reason));
    }
    row
}

fn job_row(name: &str, job: &JobStatus) -> Row {
    let problem = job.problem();
    let mut row = match &problem {
        Some(problem) => Row::new(name)
            .status(CheckStatus::Degraded)
            .message(problem),
        None => Row::new(name).status(CheckStatus::Healthy),
    };

    let Some(rounds) = &job.state.rounds else {
        return row;
    };
    if let Some(at) = rounds.succeeded_ms {
        row = row.field("last success", Field::Time(clock::system_time(at)));
    }
    // With a problem other than that of its rounds, the job does not follow its schedule.
    if problem == rounds.problem() {
        let next = match rounds.due_ms {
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

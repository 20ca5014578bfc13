//! Opens and logs incidents, and sends the events of the membership.

use std::collections::BTreeSet;

use crate::clock;
use crate::incidents::incident::{ClusterFault, Incident, IncidentChange};
use crate::shared::Shared;

/// The leader logs incidents, so each is logged once. Without a leader the first member does.
pub(crate) fn observe(shared: &Shared) {
    let faults = find_faults(shared);
    let cluster = shared.cluster_state();
    let first = cluster.members.iter().find(|member| member.is_present());
    let is_logger = cluster.leader.as_ref().or(first.map(|member| &member.id)) == Some(&cluster.id);
    let mut state = shared.lock();
    state.incidents.faults = faults;
    let mut changes = state.incidents.observe(
        &cluster.members,
        is_logger,
        shared.clock.now(),
        clock::wall(),
    );
    // The check `cluster` logs a fault that changes its status.
    changes.retain(|change| {
        let (IncidentChange::Begun(Incident { check, .. }) | IncidentChange::Ended(check)) = change;
        !state.logged_reason.contains(&format!("({check})"))
    });
    let events = state
        .events
        .observe(&cluster.members, cluster.leader.zip(cluster.epoch));
    drop(state);
    for event in events {
        // There may be no subscriber.
        let _ = shared.events.send(event);
    }
    for change in changes {
        match change {
            IncidentChange::Begun(Incident {
                check,
                members,
                message,
                ..
            }) => {
                let members = members.join(", ");
                tracing::warn!(check, reason = message, members, "opened an incident");
            }
            IncidentChange::Ended(check) => {
                tracing::info!(check, "closed the incident");
            }
        }
    }
}

fn find_faults(shared: &Shared) -> Vec<ClusterFault> {
    let (state, now) = (&mut *shared.lock(), shared.clock.now());
    let mut faults = Vec::new();
    if let Some(size) = shared.size {
        let members = state.member_list.seen(state.source, now);
        if members.len() <= size / 2 {
            let message = format!(
                "sees {} of {size} members; a majority is {}",
                members.len(),
                size / 2 + 1
            );
            faults.push(ClusterFault {
                check: Incident::QUORUM,
                members,
                message,
            });
        }
    }
    let leader = state.live_leader(now);
    let rivals = state.split_brain.observe(
        leader.as_ref(),
        state.member_list.received(now),
        shared.timings,
        now,
    );
    if let Some(((ours, _), (peer, theirs))) = leader.zip(rivals.first_key_value()) {
        let message = format!("follows the leader `{ours}`, but `{peer}` follows `{theirs}`");
        let members = rivals.into_keys().chain([shared.me.name.clone()]).collect();
        faults.push(ClusterFault {
            check: Incident::SPLIT_BRAIN,
            members,
            message,
        });
    }
    if let Some(divergence) = &state.aggregates.divergence {
        let (members, height) = (divergence.members.clone(), divergence.height);
        let message = format!(
            "found diverged state on {} at height {height}",
            join(&members)
        );
        faults.push(ClusterFault {
            check: Incident::DIGEST,
            members,
            message,
        });
    }
    faults
}

fn join(names: &BTreeSet<String>) -> String {
    names
        .iter()
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ")
}

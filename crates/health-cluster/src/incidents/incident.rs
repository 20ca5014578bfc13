//! Recognizes that one check fails on several members: one incident instead of an alert for each.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use serde::{Serialize, Serializer};

use crate::membership::member::{Member, count};

/// A check that fails on this many members is an incident.
const MIN_MEMBERS: usize = 2;

/// A check that fails on several members, or a fault of the cluster itself.
///
/// [`ClusterState::incidents`](crate::ClusterState::incidents) lists the open incidents. Each ends
/// by itself when its cause is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Incident {
    /// The name of the failing check, or one of the constants of this type.
    pub check: String,
    /// The names of the affected members.
    pub members: Vec<String>,
    /// A description for operators. Its wording may change.
    pub message: String,
    /// The number of running members. In JSON this field is named `of`.
    #[serde(rename = "of")]
    pub running_members: usize,
    /// The time at which this member first observed the incident. JSON uses RFC 3339.
    #[serde(serialize_with = "rfc3339")]
    pub since: SystemTime,
}

impl Incident {
    /// The incident of a member that sees fewer than a majority of the
    /// [size](crate::ClusterBuilder::size). It names the members that are seen.
    pub const QUORUM: &str = "cluster:quorum";
    /// The incident of a member whose peers keep following another leader. It names those peers and
    /// this member.
    ///
    /// Members find their peers in the store, so members that have never shared a store do not
    /// detect each other.
    pub const SPLIT_BRAIN: &str = "cluster:split-brain";
    /// The incident of members whose [digests](crate::Cluster::set_digest) differ. It names the
    /// members outside the majority at that height.
    pub const DIGEST: &str = "cluster:digest";
}

/// The cause of an incident that is not a check.
#[derive(Debug)]
pub(crate) struct ClusterFault {
    pub(crate) check: &'static str,
    pub(crate) members: BTreeSet<String>,
    pub(crate) message: String,
}

/// A change to log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum IncidentChange {
    Begun(Incident),
    Ended(String),
}

/// The open incidents.
#[derive(Debug, Default)]
pub(crate) struct Incidents {
    /// How long an incident lasts before it is logged, so that the line names all affected members.
    log_delay: Duration,
    /// A member that becomes the logger within this time after the delay still logs the incident.
    takeover_window: Duration,
    open: BTreeMap<String, OpenIncident>,
    pub(crate) faults: Vec<ClusterFault>,
}

#[derive(Debug)]
struct OpenIncident {
    at: Duration,
    since: SystemTime,
    logged: bool,
}

impl Incidents {
    pub(crate) fn new(log_delay: Duration, takeover_window: Duration) -> Self {
        Self {
            log_delay,
            takeover_window,
            ..Self::default()
        }
    }

    /// The incidents that `members` show.
    pub(crate) fn list(&self, members: &[Member], wall: SystemTime) -> Vec<Incident> {
        let present = members.iter().filter(|member| member.is_present());
        let running_members = count(present.clone());
        let mut failing = BTreeMap::<&String, BTreeSet<&String>>::new();
        for member in present {
            for check in &member.failing {
                failing.entry(check).or_default().insert(&member.id);
            }
        }

        let incident = |check: &str, message, members| Incident {
            check: check.to_owned(),
            message,
            members,
            running_members,
            since: self.open.get(check).map_or(wall, |open| open.since),
        };
        let mut incidents = Vec::new();
        for (check, names) in failing {
            if names.len() >= MIN_MEMBERS {
                let message = format!("fails on {} of {running_members} members", names.len());
                let members = names.into_iter().cloned().collect();
                incidents.push(incident(check, message, members));
            }
        }
        for fault in &self.faults {
            let members = fault.members.iter().cloned().collect();
            incidents.push(incident(fault.check, fault.message.clone(), members));
        }
        incidents
    }

    /// Updates the incidents from `members`. Returns the changes to log if this member `is_logger`.
    /// If the logger crashes before it has logged an incident, its successor logs it.
    pub(crate) fn observe(
        &mut self,
        members: &[Member],
        is_logger: bool,
        now: Duration,
        wall: SystemTime,
    ) -> Vec<IncidentChange> {
        let incidents = self.list(members, wall);
        let mut changes = Vec::new();

        self.open.retain(|check, open| {
            let is_open = incidents.iter().any(|incident| incident.check == *check);
            if !is_open && open.logged && is_logger {
                changes.push(IncidentChange::Ended(check.clone()));
            }
            is_open
        });

        for incident in incidents {
            let open = self.open.entry(incident.check.clone());
            let open = open.or_insert(OpenIncident {
                at: now,
                since: wall,
                logged: false,
            });

            let due = open.at + self.log_delay;
            if open.logged || now < due {
                continue;
            }
            open.logged = is_logger || now >= due + self.takeover_window;
            if is_logger {
                changes.push(IncidentChange::Begun(incident));
            }
        }

        changes
    }
}

fn rfc3339<S: Serializer>(time: &SystemTime, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&humantime::format_rfc3339_seconds(*time))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incident_is_logged_once_after_a_delay() {
        let wall = SystemTime::UNIX_EPOCH;
        let log_delay = Duration::from_secs(2);
        let mut incidents = Incidents::new(log_delay, log_delay * 2);
        let members = |failing: usize| {
            let members = (0..5).map(|number| {
                let mut member = Member::missing(number.to_string());
                member.status = health_core::CheckStatus::Healthy;
                if number < failing {
                    member.failing.push("payments".to_owned());
                }
                member
            });
            members.collect::<Vec<_>>()
        };

        for (at, failing, expected) in [
            (0, 1, ""),
            (1, 2, ""),
            (2, 3, ""),
            (3, 4, "payments on 4 of 5"),
            (4, 5, ""),
            (5, 1, "payments has ended"),
            (6, 2, ""),
            (7, 0, ""),
        ] {
            let changes = incidents.observe(&members(failing), true, Duration::from_secs(at), wall);
            let changes = changes.into_iter().map(|change| match change {
                IncidentChange::Begun(incident) => {
                    format!(
                        "{} on {} of {}",
                        incident.check,
                        incident.members.len(),
                        incident.running_members
                    )
                }
                IncidentChange::Ended(check) => format!("{check} has ended"),
            });
            assert_eq!(changes.collect::<String>(), expected, "at {at}");
        }
    }

    #[test]
    fn an_incident_is_logged_although_the_leader_has_crashed() {
        let wall = SystemTime::UNIX_EPOCH;
        let failing = ["a", "b"].map(|name| Member {
            status: health_core::CheckStatus::Degraded,
            failing: vec!["payments".to_owned()],
            ..Member::missing(name.to_owned())
        });

        for (leads_from, expected) in [(5, 1), (7, 0)] {
            let mut incidents = Incidents::new(Duration::from_secs(2), Duration::from_secs(4));
            let logged = (0..20).flat_map(|at| {
                incidents.observe(&failing, at >= leads_from, Duration::from_secs(at), wall)
            });
            assert_eq!(
                logged.count(),
                expected,
                "the member leads from {leads_from} s on"
            );
        }
    }
}

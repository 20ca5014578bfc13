//! Turns the status of a member into an outcome.

use health_core::{Outcome, Status};

/// What one run reads from a member.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct MemberStatus {
    /// `None` if the user may not read the status.
    pub(crate) details: Option<MemberDetails>,
    /// Errors and alarms in etcd's words: `etcdserver: no leader`, `memberID:1 alarm:NOSPACE`, or
    /// only `NOSPACE`. `None` if the user may read neither the status nor the alarms.
    pub(crate) errors: Option<Vec<String>>,
    /// How long a read through the quorum took; `None` if it was not tried.
    pub(crate) latency_ms: Option<f64>,
}

/// What a member reports about itself.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct MemberDetails {
    pub(crate) version: String,
    /// 0 if the member knows no leader.
    pub(crate) leader: u64,
    pub(crate) is_leader: bool,
    pub(crate) db_size_bytes: i64,
    pub(crate) db_used_bytes: i64,
}

impl MemberStatus {
    /// Whether the member may have a leader. Without details, only a request that needs the quorum
    /// shows that it has none.
    pub(crate) fn has_leader(&self) -> bool {
        let leader = self.details.as_ref().map(|details| details.leader);
        leader != Some(0) && !self.mentions("no leader")
    }

    fn mentions(&self, words: &str) -> bool {
        let mut errors = self.errors.iter().flatten();
        errors.any(|error| error.contains(words))
    }

    /// The most severe problem, and all details.
    pub(crate) fn outcome(&self) -> Outcome {
        let alarms: Vec<&str> = ["CORRUPT", "NOSPACE"]
            .into_iter()
            .filter(|alarm| self.mentions(alarm))
            .collect();
        let (status, message) = if !self.has_leader() {
            (Status::Unhealthy, "has no leader")
        } else if alarms.contains(&"CORRUPT") {
            (Status::Unhealthy, "has found corrupt data (alarm CORRUPT)")
        } else if alarms.contains(&"NOSPACE") {
            (
                Status::Unhealthy,
                "has used its space quota (alarm NOSPACE) and refuses writes",
            )
        } else {
            (Status::Healthy, "responds, and has a leader and a quorum")
        };
        let outcome = Outcome::new(status, format!("etcd {message}"))
            .detail_if_known("alarms", self.errors.is_some().then_some(alarms))
            .detail_if_known("latency_ms", self.latency_ms);
        let Some(details) = &self.details else {
            return outcome;
        };
        outcome
            .detail("version", details.version.as_str())
            .detail("is_leader", details.is_leader)
            .detail("db_size_bytes", details.db_size_bytes)
            .detail("db_used_bytes", details.db_used_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(leader: u64, errors: &[&str]) -> MemberStatus {
        MemberStatus {
            details: Some(MemberDetails {
                version: "3.5.1".to_owned(),
                leader,
                is_leader: leader == 1,
                db_size_bytes: 20,
                db_used_bytes: 10,
            }),
            errors: Some(errors.iter().map(|&error| error.to_owned()).collect()),
            latency_ms: (leader > 0).then_some(0.5),
        }
    }

    #[test]
    fn the_outcome_for_each_state_of_a_member() {
        let space = "memberID:1 alarm:NOSPACE ";
        let corrupt = "memberID:1 alarm:CORRUPT ";
        for (leader, errors, status, words) in [
            (1, &[][..], Status::Healthy, "a leader and a quorum"),
            (2, &[], Status::Healthy, "a leader and a quorum"),
            // Unknown errors do not count; etcd's log explains them.
            (1, &["something new"], Status::Healthy, "a leader"),
            (0, &[], Status::Unhealthy, "no leader"),
            (
                1,
                &["etcdserver: no leader"],
                Status::Unhealthy,
                "no leader",
            ),
            (1, &[space], Status::Unhealthy, "space quota"),
            (1, &[corrupt], Status::Unhealthy, "corrupt data"),
            (1, &[space, corrupt], Status::Unhealthy, "corrupt data"),
            (0, &[space], Status::Unhealthy, "no leader"),
        ] {
            let outcome = member(leader, errors).outcome();
            assert_eq!(outcome.status(), status, "{leader} {errors:?}");
            assert!(outcome.message().contains(words), "{outcome:?}");
        }
    }

    #[test]
    fn without_the_status_only_what_was_read_is_shown() {
        for (errors, status, details) in [
            (None, Status::Healthy, 0),
            (Some(vec![]), Status::Healthy, 1),
            (Some(vec!["NOSPACE".to_owned()]), Status::Unhealthy, 1),
        ] {
            let member = MemberStatus {
                errors,
                ..MemberStatus::default()
            };
            let outcome = member.outcome();
            assert_eq!(outcome.status(), status, "{member:?}");
            assert_eq!(outcome.details().len(), details, "{member:?}");
        }
    }

    #[test]
    fn details() {
        let outcome = member(1, &["memberID:1 alarm:NOSPACE "]).outcome();
        for (name, value) in [
            ("version", "\"3.5.1\""),
            ("is_leader", "true"),
            ("db_size_bytes", "20"),
            ("db_used_bytes", "10"),
            ("alarms", "[\"NOSPACE\"]"),
            ("latency_ms", "0.5"),
        ] {
            assert_eq!(outcome.details()[name].to_string(), value, "{name}");
        }
        assert!(
            !member(0, &[])
                .outcome()
                .details()
                .contains_key("latency_ms")
        );
    }
}

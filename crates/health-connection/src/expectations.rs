//! Compares the state of a database with the expectations of a check: writability, role and
//! connections.

use std::fmt;

use health_core::integration::util::to_f64;
use health_core::{Outcome, Status};

use crate::limits::{StatusLimits, percent};
use crate::validation::Validation;

/// A full server still serves its open connections, so by default it is never unhealthy.
const CONNECTION_LIMITS: StatusLimits = StatusLimits::rising(0.8, f64::INFINITY);

/// What a check expects of a database, apart from an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Expectations {
    /// The database accepts writes.
    pub writable: bool,
    /// The database has this role.
    pub role: Option<DatabaseRole>,
    /// The limits on the fraction of connections in use.
    pub connections: Option<StatusLimits>,
}

impl Expectations {
    /// Degrades the check from 80 % of the connections, unless there are other limits already.
    pub fn watch_connections(&mut self) {
        self.connections.get_or_insert(CONNECTION_LIMITS);
    }

    /// Validates the limits on the connections.
    ///
    /// # Errors
    ///
    /// Fails unless 0 < degraded ≤ unhealthy ≤ 1, except that unhealthy may be infinite.
    pub fn validate(&self) -> Validation {
        self.connections
            .map_or(Ok(()), |limits| limits.validate_fractions("limits"))
    }
}

/// The state of a database. A field is `None` if it was not queried.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServerState {
    /// The latency of the query, in milliseconds.
    pub latency_ms: f64,
    /// Whether it accepts writes, or the reason why not.
    pub writable: Option<Result<(), &'static str>>,
    /// The role in replication.
    pub role: Option<DatabaseRole>,
    /// The state of a replica's replication.
    pub replication: Option<ReplicationState>,
    /// The connections in use under the fullest limit.
    pub connections: Option<ConnectionUsage>,
    /// Whether the connection uses TLS.
    pub tls: Option<&'static str>,
    /// Why a new login fails, although the check's connection works.
    pub rejected_login: Option<String>,
}

/// Whether a replica follows its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationState {
    /// The replica receives and applies changes.
    Running,
    /// The replica has stopped receiving or applying changes.
    Stopped,
}

/// The connections that count towards one limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionUsage {
    /// How many are in use.
    pub used: u64,
    /// How many ordinary users can have.
    pub limit: u64,
    /// Which connections count.
    pub scope: LimitScope,
}

impl ConnectionUsage {
    /// Returns the usage that is closer to its limit, or `self` if they are equally close.
    pub fn fuller(self, other: Self) -> Self {
        if used_fraction(other) > used_fraction(self) {
            other
        } else {
            self
        }
    }
}

/// What a limit of connections applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LimitScope {
    /// The whole server.
    Server,
    /// The user of the check.
    User,
    /// The database of the check.
    Database,
}

/// Compares the state with the expectations. An expectation without a state is not met.
pub fn judge(name: &str, expectations: Expectations, state: &ServerState) -> Outcome {
    let mut assessments = vec![(Status::Healthy, format!("{name} responds"))];
    if let Some(message) = &state.rejected_login {
        assessments.push((Status::Degraded, message.clone()));
    }
    if expectations.writable {
        assessments.push(judge_writable(name, state.writable));
    }
    if let Some(expected) = expectations.role {
        assessments.push(judge_replication(name, expected, state));
    }
    if let Some(limits) = expectations.connections {
        assessments.push(judge_connections(name, limits, state.connections));
    }
    details(state, worst(&assessments))
}

fn unknown(name: &str, what: &str) -> Assessment {
    (Status::Unhealthy, format!("{name} does not report {what}"))
}

fn judge_writable(name: &str, writable: Option<Result<(), &'static str>>) -> Assessment {
    match writable {
        Some(Ok(())) => (Status::Healthy, "accepts writes".to_owned()),
        Some(Err(reason)) => (
            Status::Unhealthy,
            format!("{name} does not accept writes: {reason}"),
        ),
        None => unknown(name, "whether it accepts writes"),
    }
}

fn judge_replication(name: &str, expected: DatabaseRole, state: &ServerState) -> Assessment {
    match (state.role, state.replication) {
        (Some(DatabaseRole::Replica), Some(ReplicationState::Stopped))
            if expected == DatabaseRole::Replica =>
        {
            (
                Status::Unhealthy,
                format!("{name} is a replica, but its replication has stopped"),
            )
        }
        (Some(role), _) => judge_role(name, expected, role),
        (None, _) => unknown(name, "its role"),
    }
}

/// Compares the role of the server called `name` with the expected one.
pub fn judge_role(name: &str, expected: DatabaseRole, role: DatabaseRole) -> Assessment {
    if role == expected {
        return (Status::Healthy, format!("is a {role}"));
    }
    let text = format!("{name} is a {role} where a {expected} is expected");
    (Status::Unhealthy, text)
}

fn judge_connections(
    name: &str,
    limits: StatusLimits,
    connections: Option<ConnectionUsage>,
) -> Assessment {
    let Some(connections) = connections else {
        return unknown(name, "its connections");
    };
    let fraction = used_fraction(connections);
    let (status, threshold) = limits.judge(fraction);
    let fraction = percent(fraction);
    let threshold = percent(threshold);
    let ConnectionUsage { used, limit, scope } = connections;
    let scope = match scope {
        LimitScope::Server => "",
        LimitScope::User => " by this user",
        LimitScope::Database => " in this database",
    };
    let text =
        format!("{used} of {limit} connections in use{scope}, {fraction} %, limit {threshold} %");
    match status {
        Status::Healthy => (status, text),
        _ => (status, format!("{name} has {text}")),
    }
}

fn details(state: &ServerState, outcome: Outcome) -> Outcome {
    let writable = state.writable.map(|writable| writable.is_ok());
    let role = state.role.map(|role| role.to_string());
    let replicating = state
        .replication
        .map(|replication| replication == ReplicationState::Running);
    let outcome = outcome
        .detail("latency_ms", state.latency_ms)
        .detail_if_known("writable", writable)
        .detail_if_known("role", role)
        .detail_if_known("tls", state.tls)
        .detail_if_known("replicating", replicating);
    let Some(connections) = state.connections else {
        return outcome;
    };
    let used = percent(used_fraction(connections));
    outcome
        .detail("connections_used", connections.used)
        .detail("connections_limit", connections.limit)
        .detail("connections_used_percent", used)
}

fn used_fraction(connections: ConnectionUsage) -> f64 {
    match connections {
        // Open connections outlive a limit of zero. Infinity would exceed any threshold.
        ConnectionUsage {
            used: 1..,
            limit: 0,
            ..
        } => 1.0,
        ConnectionUsage { used, limit, .. } => to_f64(used) / to_f64(limit),
    }
}

/// The role of a server in replication. Pass it to a check's `expect_role` to notice a failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DatabaseRole {
    /// The server follows no other. Redis calls it a master, and MySQL a source.
    Primary,
    /// The server follows another one. PostgreSQL calls it a standby.
    Replica,
}

impl fmt::Display for DatabaseRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Primary => "primary",
            Self::Replica => "replica",
        })
    }
}

/// A status, and the text that explains it.
pub type Assessment = (Status, String);

/// The worst status, with the texts of all assessments that have it.
pub fn worst(assessments: &[Assessment]) -> Outcome {
    let status = assessments.iter().map(|(status, _)| *status).max();
    let status = status.unwrap_or(Status::Unhealthy);
    let texts: Vec<&str> = assessments
        .iter()
        .filter(|(other, _)| *other == status)
        .map(|(_, text)| text.as_str())
        .collect();
    Outcome::new(status, texts.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    use DatabaseRole::{Primary, Replica};
    use ReplicationState::{Running, Stopped};
    use Status::{Degraded, Healthy, Unhealthy};

    fn expecting(writable: bool, role: Option<DatabaseRole>, connections: bool) -> Expectations {
        Expectations {
            writable,
            role,
            connections: connections.then_some(CONNECTION_LIMITS),
        }
    }

    fn usage(used: u64, limit: u64) -> ConnectionUsage {
        let scope = LimitScope::Server;
        ConnectionUsage { used, limit, scope }
    }

    #[test]
    fn expectations() {
        let bare = ServerState::default();
        let role = |role: DatabaseRole| ServerState {
            role: Some(role),
            ..bare.clone()
        };
        let follows = |replication: ReplicationState| ServerState {
            replication: Some(replication),
            ..role(Replica)
        };
        let writes = |writable: Result<(), &'static str>| ServerState {
            writable: Some(writable),
            ..bare.clone()
        };
        for (expectations, state, status, message) in [
            (
                expecting(false, None, false),
                bare.clone(),
                Healthy,
                "db responds",
            ),
            (
                expecting(false, None, false),
                writes(Err("x")),
                Healthy,
                "db responds",
            ),
            (
                expecting(true, None, false),
                writes(Ok(())),
                Healthy,
                "db responds, accepts writes",
            ),
            (
                expecting(true, None, false),
                writes(Err("x")),
                Unhealthy,
                "db does not accept writes: x",
            ),
            (
                expecting(true, None, false),
                bare.clone(),
                Unhealthy,
                "db does not report whether it accepts writes",
            ),
            (
                expecting(false, Some(Primary), false),
                role(Primary),
                Healthy,
                "db responds, is a primary",
            ),
            (
                expecting(false, Some(Replica), false),
                follows(Running),
                Healthy,
                "db responds, is a replica",
            ),
            (
                expecting(false, Some(Replica), false),
                role(Replica),
                Healthy,
                "db responds, is a replica",
            ),
            (
                expecting(false, Some(Replica), false),
                follows(Stopped),
                Unhealthy,
                "db is a replica, but its replication has stopped",
            ),
            (
                expecting(false, Some(Primary), false),
                follows(Stopped),
                Unhealthy,
                "db is a replica where a primary is expected",
            ),
            (
                expecting(false, Some(Replica), false),
                role(Primary),
                Unhealthy,
                "db is a primary where a replica is expected",
            ),
            (
                expecting(true, Some(Replica), true),
                bare.clone(),
                Unhealthy,
                "db does not report whether it accepts writes, db does not report its role, db does not report its connections",
            ),
        ] {
            let outcome = judge("db", expectations, &state);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
    }

    #[test]
    fn connections() {
        for (used, limit, status, message) in [
            (
                1,
                97,
                Healthy,
                "db responds, 1 of 97 connections in use, 1 %, limit 80 %",
            ),
            (
                79,
                100,
                Healthy,
                "db responds, 79 of 100 connections in use, 79 %, limit 80 %",
            ),
            (
                80,
                100,
                Degraded,
                "db has 80 of 100 connections in use, 80 %, limit 80 %",
            ),
            (
                2,
                0,
                Degraded,
                "db has 2 of 0 connections in use, 100 %, limit 80 %",
            ),
            // The reserved connections are in use too.
            (
                100,
                97,
                Degraded,
                "db has 100 of 97 connections in use, 103 %, limit 80 %",
            ),
        ] {
            let state = ServerState {
                connections: Some(usage(used, limit)),
                ..ServerState::default()
            };
            let outcome = judge("db", expecting(false, None, true), &state);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
            assert_eq!(outcome.details()["connections_used"], used);
            assert_eq!(outcome.details()["connections_limit"], limit);
        }
        let none = ServerState {
            connections: Some(usage(0, 0)),
            ..ServerState::default()
        };
        assert_eq!(
            judge("db", expecting(false, None, true), &none).status(),
            Unhealthy
        );
    }

    #[test]
    fn limits_of_connections() {
        for (degraded, unhealthy, is_valid) in [
            (0.5, 0.9, true),
            (0.9, 0.8, false),
            (0.0, 0.5, false),
            (0.5, 1.1, false),
            (0.7, f64::INFINITY, true),
            (1.1, f64::INFINITY, false),
            (f64::NAN, 0.5, false),
        ] {
            let mut expectations = expecting(false, None, false);
            expectations.connections = Some(StatusLimits::rising(degraded, unhealthy));
            assert_eq!(
                expectations.validate().is_ok(),
                is_valid,
                "{degraded} {unhealthy}"
            );
        }
        let mut expectations = expecting(false, None, false);
        expectations.connections = Some(StatusLimits::rising(0.1, 0.2));
        let limited = expectations;
        expectations.watch_connections();
        assert_eq!(expectations, limited);
    }

    #[test]
    fn the_message_has_the_worst_assessment() {
        let state = ServerState {
            latency_ms: 0.5,
            writable: Some(Err("it is a replica")),
            role: Some(Replica),
            replication: Some(Running),
            connections: Some(usage(85, 100)),
            tls: Some("none"),
            rejected_login: None,
        };
        let outcome = judge("db", expecting(true, Some(Replica), true), &state);
        assert_eq!(
            outcome.message(),
            "db does not accept writes: it is a replica"
        );
        for (key, value) in [
            ("latency_ms", "0.5"),
            ("writable", "false"),
            ("role", "\"replica\""),
            ("replicating", "true"),
            ("tls", "\"none\""),
            ("connections_used_percent", "85.0"),
        ] {
            assert_eq!(outcome.details()[key].to_string(), value, "{key}");
        }
    }

    #[test]
    fn the_worst_assessments_are_reported() {
        use Status::{Degraded, Healthy, Unhealthy};
        for (assessments, status, message) in [
            (&[][..], Unhealthy, ""),
            (&[(Healthy, "a"), (Healthy, "b")], Healthy, "a, b"),
            (&[(Healthy, "a"), (Degraded, "b")], Degraded, "b"),
            (
                &[(Unhealthy, "a"), (Degraded, "b"), (Unhealthy, "c")],
                Unhealthy,
                "a, c",
            ),
        ] {
            let assessments: Vec<Assessment> = assessments
                .iter()
                .map(|(status, text)| (*status, (*text).to_owned()))
                .collect();
            let outcome = worst(&assessments);
            assert_eq!((outcome.status(), outcome.message()), (status, message));
        }
    }
}

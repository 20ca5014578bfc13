//! The alerts of a monitor: their kinds, their events and their log.

pub(crate) mod events;
pub(crate) mod level;
pub(crate) mod log;
pub(crate) mod state;

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::alert::level::Level;
use crate::convert::seconds;

/// What an alert is about. A follower has at most one alert of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AlertKind {
    /// The lag is above a limit. The alert escalates from warning to critical.
    Lag,
    /// The follower is behind and makes no progress.
    Stalled,
    /// No samples arrive.
    NoData,
    /// The follower has applied more than its leader has.
    FollowerAhead,
    /// At the current pace the lag will soon be critical.
    PredictedBreach,
}

impl AlertKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [
        Self::Lag,
        Self::Stalled,
        Self::NoData,
        Self::FollowerAhead,
        Self::PredictedBreach,
    ];

    /// `lag`, `stalled`, `no_data`, `follower_ahead` or `predicted_breach`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lag => "lag",
            Self::Stalled => "stalled",
            Self::NoData => "no_data",
            Self::FollowerAhead => "follower_ahead",
            Self::PredictedBreach => "predicted_breach",
        }
    }
}

/// A change of an alert. Within the [cooldown](crate::LagPolicy::cooldown) only a worse alert is
/// reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AlertEvent {
    /// The condition holds, but not yet for long enough.
    Pending,
    /// The condition has held for long enough.
    Firing,
    /// A firing alert became worse.
    Escalated,
    /// The condition is over.
    Resolved,
}

impl AlertEvent {
    /// All events.
    pub const ALL: [Self; 4] = [Self::Pending, Self::Firing, Self::Escalated, Self::Resolved];

    /// `pending`, `firing`, `escalated` or `resolved`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Firing => "firing",
            Self::Escalated => "escalated",
            Self::Resolved => "resolved",
        }
    }
}

/// An alert that is pending or firing.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ActiveAlert {
    /// The name of the follower.
    pub follower: Arc<str>,
    /// What the alert is about.
    pub kind: AlertKind,
    /// Whether the alert fires. Otherwise it is pending.
    pub firing: bool,
    /// The severity of the alert.
    pub level: Level,
    /// For how long the condition has held.
    #[serde(serialize_with = "seconds", rename = "lasted_seconds")]
    pub lasted: Duration,
}

/// An entry of the log of alerts.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Alert {
    /// The number of the entry. Numbers are consecutive, from 1.
    pub sequence: u64,
    /// The name of the follower.
    pub follower: Arc<str>,
    /// What the alert is about.
    pub kind: AlertKind,
    /// What happened.
    pub event: AlertEvent,
    /// The severity of the alert.
    pub level: Level,
    /// When it happened, since the monitor was created.
    #[serde(serialize_with = "seconds", rename = "at_seconds")]
    pub at: Duration,
    /// A sentence for operators.
    pub message: String,
}

//! The alerts of a monitor: their kinds, their events and their list.

pub(crate) mod level;
pub(crate) mod list;
pub(crate) mod state;

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::alert::level::Level;
use crate::convert::{optional_seconds, unix_seconds};

/// What an alert is about. A follower has at most one alert of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum AlertKind {
    /// The lag is above a limit. A warning that becomes critical fires again.
    Lag,
    /// The follower is behind and makes no progress.
    Stalled,
    /// No samples arrive.
    NoData,
    /// The follower has applied more than its leader has.
    FollowerAhead,
    /// The lag has reached the warning limit, and at the current rate it will soon be critical.
    PredictedBreach,
    /// A source lists fewer followers than are [required](crate::Expected::AtLeast). The alert is about the leader.
    TooFewFollowers,
}

impl AlertKind {
    pub(crate) const ALL: [Self; 6] = [
        Self::Lag,
        Self::Stalled,
        Self::NoData,
        Self::FollowerAhead,
        Self::PredictedBreach,
        Self::TooFewFollowers,
    ];

    /// `lag`, `stalled`, `no_data`, `follower_ahead`, `predicted_breach` or `too_few_followers`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Lag => "lag",
            Self::Stalled => "stalled",
            Self::NoData => "no_data",
            Self::FollowerAhead => "follower_ahead",
            Self::PredictedBreach => "predicted_breach",
            Self::TooFewFollowers => "too_few_followers",
        }
    }
}

/// A change of an alert.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertEvent {
    /// The condition holds, or became worse. A critical lag, a stall and missing data fire at once; the others
    /// once samples have confirmed them for 2 s. Within the [cooldown](crate::LagOptions::cooldown) only a worse
    /// alert fires again.
    Firing,
    /// The condition has been over for 5 s (a prediction: for 1 s), or the follower has left the monitor.
    Resolved,
}

impl AlertEvent {
    pub(crate) const ALL: [Self; 2] = [Self::Firing, Self::Resolved];

    /// `firing` or `resolved`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Firing => "firing",
            Self::Resolved => "resolved",
        }
    }
}

/// An alert that fired or resolved.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Alert {
    /// The name of the follower, or that of the leader for [`AlertKind::TooFewFollowers`].
    pub follower: Arc<str>,
    /// What the alert is about.
    pub kind: AlertKind,
    /// What happened.
    pub event: AlertEvent,
    /// The severity of the alert.
    pub level: Level,
    /// The lag at that time, or its lower bound; `None` if it is unknown, as for a follower without data.
    #[serde(serialize_with = "optional_seconds", rename = "lag_seconds")]
    pub lag: Option<Duration>,
    /// The [backlog](crate::FollowerStatus::backlog) at that time; `None` if it is unknown.
    pub backlog: Option<u64>,
    /// When it happened.
    #[serde(serialize_with = "unix_seconds", rename = "at_unix_seconds")]
    pub at: SystemTime,
    /// A sentence for operators.
    pub message: String,
}

//! What the position of a follower proves, and what each use of it may rely on.
//!
//! | guarantee | alerts see | the throttle | routing | `wait_for` |
//! |---|---|---|---|---|
//! | `Nothing` | the lag | waits | leaves it out | waits |
//! | `Diverged` | a lower bound | waits | leaves it out | waits |
//! | `LowerBound` | a lower bound | fails | leaves it out, or fails | as [`Waitable`] says |
//! | `Copying` | a lower bound | waits | leaves it out | waits |
//! | `Log` | the lag | uses the lag | leaves it out, or fails | fails |
//! | `Data` | the lag | uses the lag | uses the lag | as [`Waitable`] says |

use std::time::Duration;

use serde::Serialize;

/// What [`Sample::applied`](crate::Sample::applied) proves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// The position may belong to another history than the leader's.
    Nothing,
    /// The follower has been ahead of its leader, so it has another history.
    Diverged,
    /// The position was not compared with that of the leader itself.
    LowerBound(Waitable),
    /// The follower has confirmed the log, but may still have to copy older data.
    Copying(Waitable),
    /// The follower has confirmed the log. The source cannot see its data.
    Log,
    /// The follower has the data. Its lag may be as large as the duration although the positions do
    /// not show it, such as the age of the last applied heartbeat.
    Data(Waitable, Duration),
}

/// The evidence on which a lag is based. Only the positions of the leader give an
/// [exact](crate::Lag::Exact) lag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Evidence {
    /// The lag follows from the positions of the leader, or was measured by the service.
    Leader,
    /// The lag comes from the server's [report](crate::Sample::reported_lag()) or from its records. The
    /// monitor cannot measure it yet, because the follower has not reached the first position that
    /// the monitor saw on the leader.
    Reported,
    /// The follower has not yet reached the first position that the monitor saw on the leader, and
    /// the server reports no plausible lag.
    Incomplete,
    /// The follower is not known to have copied its older data, like a PostgreSQL subscriber that
    /// is new or does not respond. The check is degraded meanwhile.
    Copying,
    /// The follower was [ahead](crate::Condition::FollowerAhead) of its leader, and the leader has
    /// only overtaken it since. The check is degraded meanwhile.
    Diverged,
    /// The source [cannot prove](crate::Sample::unproven()) the lag, however long it is polled.
    Unprovable,
}

/// The positions for which a waiting call may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waitable {
    /// None, because `applied` counts something other than writes.
    Never,
    /// Those up to `applied`.
    Applied,
    /// Those up to this one.
    UpTo(u64),
    /// Those up to this one that were read before the sample, because the leader reuses positions.
    ReadEarlier(u64),
}

/// Why a source can never prove a lag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unprovable {
    LowerBound,
    Log,
}

impl Guarantee {
    /// The evidence, if the lag is a lower bound whatever the positions show.
    pub(crate) fn for_alerts(self) -> Option<Evidence> {
        match self {
            Self::Diverged => Some(Evidence::Diverged),
            Self::LowerBound(_) => Some(Evidence::Unprovable),
            Self::Copying(_) => Some(Evidence::Copying),
            Self::Nothing | Self::Log | Self::Data(..) => None,
        }
    }

    /// How old the unconfirmed log may be although the positions do not show it.
    pub(crate) fn for_throttle(self) -> Result<Duration, Unprovable> {
        match self {
            Self::Nothing | Self::Diverged | Self::Copying(_) => Ok(Duration::MAX),
            Self::LowerBound(_) => Err(Unprovable::LowerBound),
            Self::Log => Ok(Duration::ZERO),
            Self::Data(_, possible_lag) => Ok(possible_lag),
        }
    }

    /// How old the missing data may be although the positions do not show it.
    pub(crate) fn for_routing(self) -> Result<Duration, Unprovable> {
        match self {
            Self::Log => Err(Unprovable::Log),
            _ => self.for_throttle(),
        }
    }

    /// The writes that a read sees; `None` while the follower may lack older data.
    pub(crate) fn for_reading(self) -> Result<Option<Waitable>, Unprovable> {
        match self {
            Self::Diverged | Self::Copying(_) => Ok(None),
            Self::Log => Err(Unprovable::Log),
            _ => Ok(Some(self.confirmed())),
        }
    }

    /// The positions that the follower has confirmed.
    pub(crate) fn confirmed(self) -> Waitable {
        match self {
            Self::Nothing | Self::Diverged => Waitable::UpTo(0),
            Self::Log => Waitable::Applied,
            Self::LowerBound(known) | Self::Copying(known) | Self::Data(known, _) => known,
        }
    }
}

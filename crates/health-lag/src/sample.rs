//! What is known of a follower at one moment, and the lag that follows from it.

use std::time::Duration;

use serde::Serialize;

use crate::convert::seconds;

/// The positions of a leader and its follower at one moment. Positions are whole numbers that grow:
/// bytes of a log, entries, transactions.
///
/// ```
/// use health_lag::Sample;
///
/// let sample = Sample::new(132_651_720, 132_650_000).received(132_651_000).epoch(3);
/// # assert_eq!(sample.behind(), 1_720);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Sample {
    /// How far the leader has written.
    pub leader: u64,
    /// How far the follower has applied.
    pub applied: u64,
    /// How far the follower has received.
    pub received: Option<u64>,
    /// How far the follower has written durably.
    pub flushed: Option<u64>,
    /// The lag as the server itself reports it. It is used only while the positions give no more than
    /// a lower bound.
    pub hint: Option<Duration>,
    /// The history that the positions belong to: a timeline, a term, a replication id. Positions of
    /// different epochs are not compared.
    pub epoch: u64,
}

impl Sample {
    /// A sample of both positions.
    pub fn new(leader: u64, applied: u64) -> Self {
        Self {
            leader,
            applied,
            received: None,
            flushed: None,
            hint: None,
            epoch: 0,
        }
    }

    /// How far the follower has received.
    pub fn received(mut self, position: u64) -> Self {
        self.received = Some(position);
        self
    }

    /// How far the follower has written durably.
    pub fn flushed(mut self, position: u64) -> Self {
        self.flushed = Some(position);
        self
    }

    /// The lag in seconds as the server itself reports it.
    ///
    /// # Errors
    ///
    /// [`SampleError::InvalidLag`] if it is negative or not finite.
    pub fn hint_seconds(mut self, seconds: f64) -> Result<Self, SampleError> {
        self.hint = Some(lag_from_seconds(seconds)?);
        Ok(self)
    }

    /// The history that the positions belong to.
    pub fn epoch(mut self, epoch: u64) -> Self {
        self.epoch = epoch;
        self
    }

    /// How much the leader has that the follower has not applied.
    pub fn behind(&self) -> u64 {
        self.leader.saturating_sub(self.applied)
    }
}

pub(crate) fn lag_from_seconds(seconds: f64) -> Result<Duration, SampleError> {
    Duration::try_from_secs_f64(seconds).map_err(|_| SampleError::InvalidLag(seconds))
}

/// Why a sample is refused. It is counted, and changes nothing else.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum SampleError {
    /// The lag is negative, infinite, NaN or too large.
    #[error("a lag of {0} s is not a finite time from zero on; leave it out if it is not known")]
    InvalidLag(f64),
    /// The sample is not later than the previous one.
    #[error("the sample is {0:?} older than the previous one, or as old; samples must be in order")]
    OutOfOrder(Duration),
    /// The follower is no longer registered.
    #[error("the follower is not registered any more; register it again")]
    Unregistered,
}

/// The age of the oldest entry that is not applied yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "seconds", rename_all = "snake_case")]
pub enum Lag {
    /// Interpolated between two known positions of the leader.
    Exact(#[serde(serialize_with = "seconds")] Duration),
    /// A lower bound: the entry is older than everything that is known of the leader.
    AtLeast(#[serde(serialize_with = "seconds")] Duration),
}

impl Lag {
    /// The lag, or its lower bound.
    pub fn duration(self) -> Duration {
        match self {
            Self::Exact(lag) | Self::AtLeast(lag) => lag,
        }
    }
}

//! What is known of a follower at one moment, and the lag that follows from it.

use std::time::{Duration, Instant};

use serde::Serialize;

use crate::convert::seconds;

/// The positions of a leader and its follower at one moment. Positions are whole numbers that grow:
/// bytes of a log, entries, transactions.
///
/// # Examples
///
/// ```
/// use health_lag::Sample;
///
/// let sample = Sample::new(132_651_720, 132_650_000).received(132_651_000).epoch(3);
/// # assert_eq!(sample.behind(), 1_720);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Sample {
    /// How far the leader has written.
    pub leader: u64,
    /// How far the follower has applied.
    pub applied: u64,
    /// How far the follower has received.
    pub received: Option<u64>,
    /// How far the follower has written durably.
    pub flushed: Option<u64>,
    /// How much of its log the leader keeps for the follower.
    pub retained: Option<u64>,
    /// The lag as the server reports it.
    pub reported_lag: Option<Duration>,
    /// The positions give only a lower bound of the lag.
    pub unproven: bool,
    /// The server reports that the follower does not receive, or does not apply.
    pub stopped: bool,
    /// Only the start of one entry lies between `applied` and `leader`.
    pub partial_entry: bool,
    /// A read from the follower sees each write whose position is at most `applied`.
    pub waitable: bool,
    /// How far the follower has applied without a hole, if it applies out of order.
    pub contiguous: Option<u64>,
    /// How large the lag may be although the positions do not show it.
    pub possible_lag: Duration,
    /// How often the follower reports its position; zero if the position is always current.
    pub report_interval: Duration,
    /// The follower still copies data from before its position.
    pub copying: bool,
    /// The history that the positions belong to: a timeline, a term, a replication id. Positions of
    /// different epochs are not compared.
    pub epoch: u64,
    #[serde(skip)]
    pub(crate) started: Option<Instant>,
}

impl Sample {
    /// A sample of both positions. Read `leader` from the leader itself, after `applied`; otherwise mark the
    /// sample as [unproven](Self::unproven()).
    pub fn new(leader: u64, applied: u64) -> Self {
        Self {
            leader,
            applied,
            received: None,
            flushed: None,
            retained: None,
            reported_lag: None,
            unproven: false,
            stopped: false,
            partial_entry: false,
            waitable: true,
            contiguous: None,
            possible_lag: Duration::ZERO,
            report_interval: Duration::ZERO,
            copying: false,
            epoch: 0,
            started: None,
        }
    }

    /// When the reading of the positions began. Set it on a pushed sample if you route reads or throttle writes.
    ///
    /// A response may arrive late, so without this time a sample proves only what held at the previous push, and the
    /// first sample proves nothing. That raises the [proven bound](crate::FollowerStatus::lag_at_most), but not the
    /// lag or its level. For a polled source the default is the start of the poll.
    pub fn started(mut self, at: Instant) -> Self {
        self.started = Some(at);
        self
    }

    /// How far the follower has received.
    pub fn received(mut self, position: impl Into<Option<u64>>) -> Self {
        self.received = position.into();
        self
    }

    /// How far the follower has written durably.
    pub fn flushed(mut self, position: impl Into<Option<u64>>) -> Self {
        self.flushed = position.into();
        self
    }

    /// How much of its log the leader keeps for the follower, in the unit of the positions. It counts for the
    /// [limits on the backlog](crate::LagOptions::warning_backlog).
    pub fn retained(mut self, size: impl Into<Option<u64>>) -> Self {
        self.retained = size.into();
        self
    }

    /// The lag as the server reports it. It raises a lower bound, and is ignored while the positions give the
    /// exact lag. The value must stay small while the leader is idle.
    pub fn reported_lag(mut self, lag: impl Into<Option<Duration>>) -> Self {
        self.reported_lag = lag.into();
        self
    }

    /// Whether the positions give only a lower bound of the lag, for example because `leader` is what the
    /// follower has received. The follower can then be healthy, but never "caught up".
    pub fn unproven(mut self, is_unproven: bool) -> Self {
        self.unproven = is_unproven;
        self
    }

    /// Whether the server reports that the follower does not receive, or does not apply. The follower is then
    /// [stalled](crate::Condition::Stalled) at once, even if it has nothing to apply.
    pub fn stopped(mut self, is_stopped: bool) -> Self {
        self.stopped = is_stopped;
        self
    }

    /// Whether only the start of one entry lies between `applied` and `leader`. The follower cannot apply that
    /// entry yet, so it is not behind.
    pub fn partial_entry(mut self, is_partial: bool) -> Self {
        self.partial_entry = is_partial;
        self
    }

    /// Whether a read from the follower sees each write whose position is at most `applied`; true by default.
    /// Otherwise, as for a heartbeat, [`Follower::wait_for`](crate::Follower::wait_for) returns an error.
    pub fn waitable(mut self, is_waitable: bool) -> Self {
        self.waitable = is_waitable;
        self
    }

    /// How far the follower has applied without a hole, if it applies out of order.
    /// [`Follower::wait_for`](crate::Follower::wait_for) then uses this position instead of `applied`.
    pub fn contiguous(mut self, position: u64) -> Self {
        self.contiguous = Some(position);
        self
    }

    /// How large the lag may be although the positions do not show it, such as the age of the last applied
    /// heartbeat. It raises no alarm, but counts as lag when reads are routed or writes are throttled.
    /// [`Duration::MAX`] means that there is no bound.
    pub fn possible_lag(mut self, lag: Duration) -> Self {
        self.possible_lag = lag;
        self
    }

    /// How often the follower reports its position, such as a consumer that confirms every 10 s; zero by default.
    ///
    /// The lag at the last report then holds for up to 1.5 intervals, and a stall takes at least 2 intervals.
    /// Routing and the throttle still count all that is not reported as not applied.
    pub fn report_interval(mut self, interval: Duration) -> Self {
        self.report_interval = interval;
        self
    }

    /// Whether the follower still copies data from before its position. That raises no alarm, but its lag is
    /// not proven, and [`Follower::wait_for`](crate::Follower::wait_for) waits.
    pub fn copying(mut self, is_copying: bool) -> Self {
        self.copying = is_copying;
        self
    }

    /// The history that the positions belong to.
    pub fn epoch(mut self, epoch: u64) -> Self {
        self.epoch = epoch;
        self
    }

    /// How much the leader has that the follower has not applied.
    pub fn behind(&self) -> u64 {
        if self.partial_entry {
            0
        } else {
            self.leader.saturating_sub(self.applied)
        }
    }

    pub(crate) fn backlog(&self) -> u64 {
        self.behind().max(self.retained.unwrap_or(0))
    }
}

/// What a lag is based on. Only the positions of the leader give an [exact](Lag::Exact) lag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Evidence {
    /// The positions of the leader, or a lag that the service measured.
    Leader,
    /// The server's [report](Sample::reported_lag()), until the follower reaches the first position that the
    /// monitor saw on the leader.
    Reported,
    /// The follower has not reached that position, and the server reports no plausible lag.
    Incomplete,
    /// The follower still [copies](Sample::copying()) older data.
    Copying,
    /// The source [cannot prove](Sample::unproven()) the lag, however long it is polled.
    Unprovable,
}

/// The age of the oldest entry that is not applied yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "seconds", rename_all = "snake_case")]
pub enum Lag {
    /// Interpolated between two known positions of the leader. It is accurate to about one interval between
    /// samples, or to a quarter of the lag if that is more.
    Exact(#[serde(serialize_with = "seconds")] Duration),
    /// The best estimate after slow or missed polls, or between two [reports](Sample::report_interval()).
    Estimated(#[serde(serialize_with = "seconds")] Duration),
    /// A lower bound; the [`Evidence`] says why.
    AtLeast(#[serde(serialize_with = "seconds")] Duration),
}

impl Lag {
    /// The lag, or its lower bound.
    pub fn duration(self) -> Duration {
        match self {
            Self::Exact(lag) | Self::Estimated(lag) | Self::AtLeast(lag) => lag,
        }
    }
}

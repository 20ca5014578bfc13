//! Predicts the end of a backlog that is older than the monitor.
//!
//! The age of that backlog is unknown, so there is no line of the lag. Its size is known, so the
//! regression runs on that instead. The line starts at the backlog's peak, because the outage
//! before it says nothing about the catch-up. Times are in seconds.

use health_core::integration::util::to_f64;

use crate::convert::duration;
use crate::measure::rates::{RateMeter, Rates};
use crate::measure::sample::Sample;
use crate::predict::drain::{FASTER, SLOWER};
use crate::predict::forecast::{Crossing, INTERVAL_HALF_WIDTH, StopDetector};
use crate::predict::regression::LinearRegression;

/// The weight of one second. The line then covers about ten minutes.
const WEIGHT_PER_SECOND: f64 = 0.1;
/// The scales of the [`RateMeter`] for a mean over the same ten minutes, and over one.
const LINE_SCALE: f64 = 60.0;
const RECENT_SCALE: f64 = 6.0;
/// A shorter line shows only the leader's noise.
const MIN_LENGTH: f64 = 10.0;
/// The line must be this many times as long as the longest one that has ended in a new peak.
const MIN_GAPS: f64 = 2.0;
/// No earlier line counts as longer than this.
const MAX_GAP: f64 = 300.0;
/// The backlog must shrink by this share of what the follower applies. That of a follower that only
/// keeps its distance also shrinks whenever the leader writes less.
const MIN_SHARE: f64 = 0.1;
/// The backlog must have had a new low within this time, which usually covers two checkpoints.
const MAX_PLATEAU: f64 = 600.0;
/// A shorter pause of the follower is not a stop.
const SHORTEST_STOP: f64 = 3.0;

/// A backlog from before the first sample.
#[derive(Clone, Debug)]
pub(crate) struct InheritedBacklog {
    /// The last sample.
    time: f64,
    applied: u64,
    backlog: u64,
    line: Line,
    /// The longest time from one peak to the next. After a shorter time, the leader's next batch
    /// may still follow.
    longest_gap: f64,
    stop: StopDetector,
}

/// The backlog since its peak.
#[derive(Clone, Debug)]
struct Line {
    start: f64,
    peak: u64,
    lowest: u64,
    lowest_at: f64,
    regression: LinearRegression,
    mean: RateMeter,
    recent: RateMeter,
}

impl Line {
    fn new(time: f64, sample: &Sample) -> Self {
        let backlog = sample.behind();
        let mut rates = RateMeter::default();
        rates.observe(duration(time), sample.leader, sample.applied);
        Self {
            start: time,
            peak: backlog,
            lowest: backlog,
            lowest_at: time,
            regression: LinearRegression::new(time, to_f64(backlog), WEIGHT_PER_SECOND),
            mean: rates,
            recent: rates,
        }
    }

    fn add(&mut self, time: f64, elapsed: f64, sample: &Sample) {
        let backlog = sample.behind();
        if backlog < self.lowest {
            self.lowest = backlog;
            self.lowest_at = time;
        }
        self.regression
            .add(time, to_f64(backlog), elapsed * WEIGHT_PER_SECOND);
        for (rates, scale) in [
            (&mut self.mean, LINE_SCALE),
            (&mut self.recent, RECENT_SCALE),
        ] {
            rates.observe_scaled(duration(time), sample.leader, sample.applied, scale);
        }
    }

    /// The mean rates, unless the follower has lately been slower than the leader's mean.
    fn rates(&self) -> Option<Rates> {
        let recent = self.recent.rates()?.applied_per_second;
        self.mean
            .rates()
            .filter(|mean| recent > mean.leader_per_second)
    }
}

impl InheritedBacklog {
    pub(crate) fn new(time: f64, sample: &Sample) -> Self {
        Self {
            time,
            applied: sample.applied,
            backlog: sample.behind(),
            line: Line::new(time, sample),
            longest_gap: 0.0,
            stop: StopDetector::default(),
        }
    }

    /// Adds a sample, which is later than the previous one.
    pub(crate) fn observe(&mut self, time: f64, sample: &Sample) {
        let is_still = sample.applied == self.applied && !sample.progressing;
        let still_since = is_still.then_some(self.time);
        self.stop
            .observe(still_since, time, f64::INFINITY, SHORTEST_STOP);

        if sample.behind() >= self.line.peak {
            let gap = (time - self.line.start).min(MAX_GAP);
            self.longest_gap = self.longest_gap.max(gap);
            self.line = Line::new(time, sample);
        } else {
            self.line.add(time, time - self.time, sample);
        }
        self.time = time;
        self.applied = sample.applied;
        self.backlog = sample.behind();
    }

    /// When the backlog is gone; `None` unless it clearly shrinks.
    ///
    /// The interval allows for the error of the slope, and for a follower that becomes faster or
    /// slower as in a [drain](super::drain).
    pub(crate) fn catch_up(&self) -> Option<Crossing> {
        let applied = self.line.rates()?.applied_per_second;
        let rate = -self.line.regression.slope();
        let has_lasted = self.time - self.line.start >= MIN_LENGTH.max(MIN_GAPS * self.longest_gap);
        let is_level = self.time - self.line.lowest_at >= MAX_PLATEAU;
        if !has_lasted || is_level || rate <= MIN_SHARE * applied || self.stop.is_stopped {
            return None;
        }

        let error = INTERVAL_HALF_WIDTH * self.line.regression.slope_error(0.0);
        let fastest = rate + error + (FASTER - 1.0) * applied;
        let slowest = rate - error - (1.0 - SLOWER) * applied;
        let time_at = |rate| duration(to_f64(self.backlog) / rate);
        Some(Crossing::In {
            earliest: time_at(fastest),
            likely: time_at(rate),
            latest: (slowest > 0.0).then(|| time_at(slowest)),
        })
    }
}

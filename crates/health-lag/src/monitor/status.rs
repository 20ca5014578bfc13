//! A snapshot of a follower's status.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::alert::level::{Condition, Conditions, Level};
use crate::alert::stops::StopState;
use crate::convert::{optional_seconds, seconds};
use crate::measure::guarantee::{Evidence, Guarantee};
use crate::measure::sample::{Lag, Sample};
use crate::monitor::tracker::FollowerTracker;
use crate::policy::LagPolicy;
use crate::predict::forecast::{Crossing, Forecast, Trend};
use crate::predict::history::History;

/// A snapshot of a follower: its lag, its problems, and where the lag is heading.
///
/// Get one from [`Follower::status`](crate::Follower::status) or
/// [`LagMonitor::statuses`](crate::LagMonitor::statuses). It serializes all times as seconds, under
/// keys that end in `seconds`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct FollowerStatus {
    /// The name of the follower.
    pub follower: Arc<str>,
    /// The name of the leader; `None` if the follower was registered without one.
    pub leader: Option<Arc<str>>,
    /// The severity of the lag, as far as it is known; see [`is_proven`](Self::is_proven).
    pub level: Level,
    /// The problems of the follower other than its lag.
    pub conditions: Conditions,
    /// The time since the level or a condition last changed.
    #[serde(serialize_with = "seconds", rename = "lasted_seconds")]
    pub lasted: Duration,
    /// The lag at the last sample; `None` before the first sample, and while the follower is ahead
    /// of its leader. While the status is [stale](Self::is_stale), this is the last known lag.
    pub lag: Option<Lag>,
    /// The proven upper bound of the lag now, which includes the age of the last sample; `None` if
    /// there is no proof. [`followers_within`](crate::LagMonitor::followers_within) and the
    /// throttle compare it with their limit.
    ///
    /// It is also `None` if the source proves only that the follower has confirmed the log, as for
    /// a PostgreSQL slot without its subscriber. The throttle still works for such a follower.
    #[serde(serialize_with = "optional_seconds", rename = "lag_at_most_seconds")]
    pub lag_at_most: Option<Duration>,
    /// The predicted lag, 60 s ahead by default; `None` if the lag is not known. While a backlog
    /// [drains](crate::prediction#after-a-bulk-write), the lag may peak above this value before it
    /// falls.
    pub predicted: Option<Forecast>,
    /// The evidence on which the lag is based; `None` before the first sample.
    pub evidence: Option<Evidence>,
    /// Whether the server reports that the follower has stopped receiving or applying the log.
    pub stopped: bool,
    /// The number of positions or entries that are not applied yet.
    pub behind: Option<u64>,
    /// The larger of `behind` and the log that the leader retains for the follower.
    pub backlog: Option<u64>,
    /// The highest backlog limit that the follower has reached, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backlog_limit: Option<u64>,
    /// The number of positions that the follower has not received yet, if the source reports it.
    pub not_received: Option<u64>,
    /// The number of positions that the leader writes per second; `None` before the second sample,
    /// and if only a lag is pushed.
    pub leader_per_second: Option<f64>,
    /// The number of positions that the follower applies per second; `None` in the same cases as
    /// `leader_per_second`.
    pub applied_per_second: Option<f64>,
    /// The growth of the lag in seconds per second. It is negative if the lag shrinks, 0 unless the
    /// samples clearly show a change, and `None` if the lag is unknown. After a bulk write it is
    /// about 1, even while the backlog shrinks. [Far beyond](crate::prediction#far-behind) the
    /// critical limit, it is a mean over minutes.
    pub growth: Option<f64>,
    /// The time for which the follower has been behind without progress; `None` if it is not
    /// behind.
    #[serde(serialize_with = "optional_seconds", rename = "no_progress_seconds")]
    pub no_progress: Option<Duration>,
    /// The age of the last sample.
    #[serde(
        serialize_with = "optional_seconds",
        rename = "last_sample_age_seconds"
    )]
    pub last_sample_age: Option<Duration>,
    /// The time since the last sample or, before the first one, since the registration.
    #[serde(serialize_with = "seconds", rename = "silence_seconds")]
    pub silence: Duration,
    /// The error that the source has reported since the last sample, cut to 256 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_error: Option<Arc<str>>,
    /// A cause of lag that the source knows, such as paused replay, cut to 256 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remark: Option<Arc<str>>,
    /// The warning limit of this follower.
    #[serde(serialize_with = "seconds", rename = "warning_seconds")]
    pub warning: Duration,
    /// The critical limit of this follower.
    #[serde(serialize_with = "seconds", rename = "critical_seconds")]
    pub critical: Duration,
    /// The time until the lag reaches the critical limit, at the current rate.
    ///
    /// While a backlog [drains](crate::prediction#after-a-bulk-write), the calculation allows for a
    /// follower that becomes 20 % slower. So in a close case this field announces a breach,
    /// although the [predicted](Self::predicted) lag, which assumes the current rate, never reaches
    /// the limit.
    pub breach: Crossing,
    /// Whether the lag has reached the warning limit, and is predicted to reach the critical limit
    /// within the [horizon](crate::LagOptions::horizon). It is `false` while the
    /// [`level`](Self::level) is critical.
    pub breach_predicted: bool,
    /// The time until the follower has caught up, at the current rate. While a backlog
    /// [drains](crate::prediction#after-a-bulk-write), this is known even if the lag still grows.
    ///
    /// [Far beyond](crate::prediction#far-behind) the critical limit, the rate is a mean over
    /// minutes. The time then holds steady through the leader's checkpoints, but follows a lasting
    /// change later.
    ///
    /// A [new monitor](crate::prediction#in-a-new-monitor) knows this time even while the lag is
    /// only a lower bound.
    pub catch_up: Crossing,
    /// The number of samples.
    pub samples: u64,
    /// The proven upper bound of the age of the log that is not confirmed.
    #[serde(skip)]
    pub(crate) log_lag_at_most: Option<Duration>,
    /// What the last sample proves; nothing before the first one.
    #[serde(skip)]
    pub(crate) guarantee: Guarantee,
    #[serde(skip)]
    pub(crate) critical_backlog: Option<u64>,
    #[serde(skip)]
    pub(crate) is_stuck: bool,
    /// Whether the prediction is based on a backlog that drains.
    #[serde(skip)]
    pub(crate) is_draining: bool,
    /// Whether the breach lies ahead only if the follower slows down during that drain.
    #[serde(skip)]
    pub(crate) is_breach_conditional: bool,
    /// Whether the follower may be arbitrarily far behind, and is not delayed on purpose.
    #[serde(skip)]
    pub(crate) blocks_first_pass: bool,
    #[serde(skip)]
    pub(crate) stop: StopState,
    #[serde(skip)]
    pub(crate) history: History,
    /// When the status was taken, and how far back its history reaches.
    #[serde(skip)]
    pub(crate) at: Duration,
    #[serde(skip)]
    pub(crate) retention: Duration,
}

impl FollowerStatus {
    pub(crate) fn new(
        follower: &Arc<str>,
        leader: Option<&Arc<str>>,
        tracker: &FollowerTracker,
        now: Duration,
        policy: &LagPolicy,
    ) -> Self {
        let state = tracker.state.state();
        let last = tracker.last;
        let sample = last.as_ref().map(|last| &last.sample);
        let rates = tracker.rates();
        let backlog = sample.map(Sample::backlog);
        let critical_backlog =
            policy.critical_backlog(sample.and_then(|sample| sample.max_retained));
        let backlog_limit = [critical_backlog, policy.warning_backlog]
            .into_iter()
            .flatten()
            .find(|limit| backlog >= Some(*limit));

        let mut status = Self {
            follower: Arc::clone(follower),
            leader: leader.cloned(),
            level: state.level,
            conditions: state.conditions,
            lasted: now.saturating_sub(tracker.state.since()),
            lag: tracker.lag(),
            lag_at_most: None,
            predicted: tracker.trend().map(|trend| trend.forecast(policy.horizon)),
            evidence: last.map(|last| last.evidence),
            stopped: sample.is_some_and(|sample| sample.stopped),
            backlog,
            backlog_limit,
            behind: sample.map(Sample::behind),
            not_received: sample.and_then(Sample::not_received),
            leader_per_second: rates.map(|rates| rates.leader_per_second),
            applied_per_second: rates.map(|rates| rates.applied_per_second),
            growth: tracker.trend().map(Trend::growth),
            no_progress: tracker
                .state
                .no_progress()
                .map(|since| now.saturating_sub(since)),
            last_sample_age: last.map(|last| now.saturating_sub(last.at)),
            silence: now.saturating_sub(tracker.state.last_sample()),
            source_error: tracker.source_error.clone(),
            remark: tracker.remark.clone(),
            warning: policy.warning,
            critical: policy.critical,
            breach: tracker.breach(),
            breach_predicted: tracker.is_breach_predicted(),
            catch_up: tracker.catch_up(),
            samples: tracker.samples,
            log_lag_at_most: None,
            guarantee: sample.map_or(Guarantee::Nothing, |sample| sample.guarantee),
            critical_backlog,
            is_stuck: tracker.state.is_stuck,
            is_draining: tracker.is_draining(),
            is_breach_conditional: tracker.trend().is_some_and(Trend::is_breach_conditional),
            blocks_first_pass: last.is_some_and(|last| last.is_incomplete)
                && policy.delay.is_zero(),
            stop: tracker.state.stop,
            history: tracker.history.clone(),
            at: now,
            retention: policy.retention,
        };

        let proof = last.and_then(|last| last.at_most);
        if let Some(bound) = proof.filter(|_| status.is_proven()) {
            let bound = bound.max(status.lag_duration().unwrap_or_default());
            let at_most = |possible_lag: Duration| {
                let bound = bound.max(possible_lag).saturating_add(status.silence);
                (bound < Duration::MAX).then_some(bound)
            };
            status.log_lag_at_most = status.guarantee.for_throttle().ok().and_then(at_most);
            status.lag_at_most = status.guarantee.for_routing().ok().and_then(at_most);
        }
        status
    }

    /// Returns the recent lags as `(age, lag)`, the oldest first. Use it to draw a chart.
    ///
    /// The points reach back as far as the [retention](crate::LagOptions::retention). Samples are
    /// dropped evenly so that at most 80 points remain. The points are not serialized.
    pub fn history(&self) -> impl Iterator<Item = (Duration, Duration)> {
        let points = self.history.iter();
        points
            .map(|(at, lag)| (self.at.saturating_sub(at), lag))
            .filter(|(age, _)| *age <= self.retention)
    }

    /// Returns whether the lag is proven, rather than a lower bound or out of date.
    ///
    /// A proof requires a recent sample with the leader's position, no error since, and a follower
    /// that has not stopped. To route reads, use [`lag_at_most`](Self::lag_at_most), which also
    /// counts the age of that sample.
    pub fn is_proven(&self) -> bool {
        matches!(self.lag, Some(Lag::Exact(_) | Lag::Estimated(_)))
            && !self.is_stale()
            && !self.stopped
    }

    /// Returns whether the last sample is out of date, because the source has failed since or
    /// samples are missing. The lag and the prediction are then the last known ones. Use it to mark
    /// them in a report.
    pub fn is_stale(&self) -> bool {
        self.has(Condition::NoData) || self.source_error.is_some()
    }

    /// Returns the lag or its lower bound, for display. The result is `None` whenever
    /// [`lag`](Self::lag) is.
    pub fn lag_duration(&self) -> Option<Duration> {
        self.lag.map(Lag::duration)
    }

    pub(crate) fn has(&self, condition: Condition) -> bool {
        self.conditions.contains(condition)
    }
}

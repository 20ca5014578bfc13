//! Decides when the failures of a server's check are confirmed.
//!
//! Failed runs start 2.5 s apart, so the third starts after 5 s, and a shorter outage does not make
//! the check unhealthy. If the server hangs, the first run alone takes those 5 s. Waiting for two
//! more timeouts would keep sending requests to a node that cannot serve them. So one shorter run
//! follows at once, and counts as both remaining failures if it hangs too.
//!
//! A run that times out while the server keeps responding has not hung. It counts as one failure,
//! unless it was the shorter run, and the next run gets the whole timeout.

use std::time::Duration;

use crate::model::hysteresis::Hysteresis;
use crate::model::moment::Moment;
use crate::model::spec::Spec;
use crate::model::status::{Probe, Status};

/// The time between the starts of two failed runs, unless the check sets its own.
const STEP: Duration = Duration::from_millis(2_500);

/// A check gives up a twentieth of its timeout early, to report what it waited for.
pub const REPORT_TIME_DIVISOR: u32 = 20;

/// A run that has returned its result.
#[derive(Clone, Copy, Debug)]
pub(super) struct EndedRun {
    pub(super) began: Moment,
    pub(super) ended: Moment,
    /// For how long the run had made no progress when it timed out, if the check knows that.
    pub(super) silence: Option<Duration>,
}

impl EndedRun {
    fn latency(self) -> Duration {
        self.ended.since(self.began)
    }

    /// Whether the run has used up its time, and made no progress in the second half of it. Checks
    /// end shortly before their timeout, and the run after a hang has three fifths of it.
    fn has_hung(self, spec: &Spec) -> bool {
        let latency = self.latency();
        latency >= spec.timeout / 2 && self.silence.is_none_or(|silence| silence >= latency / 2)
    }
}

/// The runs that have failed in a row, while the check is not unhealthy yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FailureStreak {
    /// Unlike the count of the thresholds, this one leaves out the degraded results before them.
    failures: u32,
    /// When the server began to fail, as far as the first of them shows.
    since: Option<Moment>,
    /// Whether the next run follows one that hung.
    follows_hang: bool,
    /// How long the last run before them took.
    usual_latency: Duration,
}

impl FailureStreak {
    /// Returns how long the next run may take.
    ///
    /// After a hang, the default leaves 3 s, in which even a slow login gets a first response.
    /// A server that was slow before, or a busy pool, gets more.
    pub(super) fn timeout(self, spec: &Spec) -> Duration {
        if !self.follows_hang {
            return spec.timeout;
        }
        let shortest = spec.timeout / 5 * 3;
        let usual = self.usual_latency.saturating_mul(4);
        usual.clamp(shortest, spec.timeout)
    }

    /// Whether `run` was a shorter one, and timed out while the server kept responding. It then
    /// does not count as a failure.
    pub(super) fn has_cut_short(self, spec: &Spec, run: EndedRun) -> bool {
        let has_timed_out = run.silence.is_some() && run.latency() >= spec.timeout / 2;
        self.timeout(spec) < spec.timeout && has_timed_out && !run.has_hung(spec)
    }

    /// Whether a failed `run` reaches the threshold.
    ///
    /// A hung run can reach it early: once the failures have lasted as long as the required number
    /// of quick runs would take. The first failure never reaches it.
    pub(super) fn is_confirmed_by(self, spec: &Spec, run: EndedRun) -> bool {
        let (Some(since), Some(step)) = (self.since, step(spec)) else {
            return false;
        };
        let steps = spec.thresholds.down.saturating_sub(1);
        let has_lasted = run.ended.since(since) >= step.saturating_mul(steps);
        self.failures >= steps || (has_lasted && run.has_hung(spec))
    }

    /// Records a run. If it has to be confirmed, returns when the next one starts.
    pub(super) fn record(
        &mut self,
        spec: &Spec,
        hysteresis: Hysteresis,
        run: EndedRun,
    ) -> Option<Moment> {
        let Some(step) = step(spec).filter(|_| hysteresis.has_unconfirmed_failure()) else {
            let has_passed = hysteresis.status() != Some(Status::Unhealthy);
            *self = Self::default();
            if has_passed {
                self.usual_latency = run.latency();
            }
            return None;
        };

        if !self.has_cut_short(spec, run) {
            self.failures = self.failures.saturating_add(1);
        }
        let since = self
            .since
            .unwrap_or_else(|| self.start_of_outage(spec, run));
        let due = since.after(step.saturating_mul(self.failures));
        self.since = Some(since);
        self.follows_hang = due <= run.ended && run.has_hung(spec);
        Some(due.max(run.ended))
    }

    /// When the outage began that has failed a first run. An error may have ended the usual wait
    /// for a busy pool, and then that wait is no part of the outage.
    fn start_of_outage(self, spec: &Spec, run: EndedRun) -> Moment {
        let report_time = spec.timeout / REPORT_TIME_DIVISOR;
        let has_timed_out = run.latency() >= spec.timeout.saturating_sub(report_time);
        if has_timed_out {
            run.began
        } else {
            run.began.after(self.usual_latency).min(run.ended)
        }
    }
}

/// The time between two failed runs; `None` if these rules do not apply. A check that counts for
/// liveness gets its time to recover before a restart.
fn step(spec: &Spec) -> Option<Duration> {
    if !spec.checks_server || spec.probes.contains(Probe::Live) {
        return None;
    }
    match spec.confirm_interval {
        Some(step) => (step < spec.interval).then_some(step),
        None => Some(STEP.min(spec.interval.saturating_add(spec.interval / 4))),
    }
}

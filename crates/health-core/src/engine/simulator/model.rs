//! The expected state of a check, derived from what a schedule has done to it. It reads nothing
//! from the engine.

use std::time::Duration;

use crate::engine::Key;
use crate::model::moment::Moment;
use crate::model::spec::Spec;
use crate::model::status::{CheckStatus, Impact, Probe, Status};

/// A heartbeat that is missed by more than this is attributed to a suspension of the process.
const SUSPENSION: Duration = Duration::from_millis(250);

/// The expected state of a check or reporter.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct CheckModel {
    pub(super) key: Key,
    pub(super) reporter: bool,
    pub(super) spec: Spec,
    pub(super) enabled: bool,
    pub(super) is_kept_ready: bool,
    /// Whether it, or a check that it has replaced, was ever healthy or degraded.
    pub(super) has_passed: bool,
    /// Whether it has replaced a check that was passing, and was not disabled since.
    pub(super) replaces_passing: bool,
    /// All results since it was registered.
    pub(super) results: Vec<Status>,
    /// The status after the thresholds; `None` before the first result.
    status: Option<Status>,
    /// The latest results, if they are all better or all worse than `status`.
    streak: Vec<Status>,
    /// The status of a reporter that has announced its end.
    ending: Option<CheckStatus>,
    evidence: Evidence,
    /// When the evidence ends, unless a result or a heartbeat arrives.
    deadline: Moment,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    NotDue,
    Missing,
    Fresh,
    MissedHeartbeat,
}

impl CheckModel {
    pub(super) fn new(key: Key, reporter: bool, spec: Spec) -> Self {
        Self {
            key,
            reporter,
            enabled: spec.enabled,
            spec,
            is_kept_ready: false,
            has_passed: false,
            replaces_passing: false,
            results: Vec::new(),
            status: None,
            streak: Vec::new(),
            ending: None,
            evidence: Evidence::NotDue,
            deadline: Moment::NEVER,
        }
    }

    /// Whether it counts for probes and groups.
    pub(super) fn counts(&self, now: Moment) -> bool {
        self.enabled && (self.evidence != Evidence::NotDue || self.deadline <= now)
    }

    /// The status with which it counts; `None` is unknown.
    pub(super) fn status(&self, now: Moment) -> Option<Status> {
        match self.evidence {
            Evidence::Fresh if now < self.deadline => self.status,
            Evidence::MissedHeartbeat => Some(Status::Unhealthy),
            _ => None,
        }
    }

    /// The status that reports show.
    pub(super) fn shown_status(&self, now: Moment) -> CheckStatus {
        match self.status(now) {
            _ if !self.enabled => CheckStatus::Unknown,
            None if self.reporter && self.status.is_none() => CheckStatus::Starting,
            status => self.ending.unwrap_or(status.into()),
        }
    }

    pub(super) fn is_failing(&self, now: Moment) -> bool {
        self.counts(now) && matches!(self.status(now), None | Some(Status::Unhealthy))
    }

    /// Whether readiness must fail whatever the other checks report.
    pub(super) fn is_awaited(&self) -> bool {
        self.has_yet_to_pass() && (self.is_for_startup() || self.status.is_none())
    }

    pub(super) fn is_for_startup(&self) -> bool {
        self.spec.probes.contains(Probe::Startup)
    }

    fn has_yet_to_pass(&self) -> bool {
        let is_required = self.spec.impact == Impact::Critical || self.is_for_startup();
        self.enabled && is_required && !self.has_passed
    }

    /// The mean of the results in the history, to six decimals. For a reporter only its `current`
    /// status counts.
    pub(super) fn score(&self, current: Status) -> f64 {
        let millionths = |status: &Status| match status {
            Status::Healthy => 1_000_000,
            Status::Degraded => 500_000,
            Status::Unhealthy => 0,
        };
        if self.reporter {
            return f64::from(millionths(&current)) / 1e6;
        }
        let history = self.results.iter().rev().take(self.spec.history);
        let count = u32::try_from(history.len()).unwrap().max(1);
        f64::from(history.map(millionths).sum::<u32>() / count) / 1e6
    }

    /// Begins the wait for the first result.
    pub(super) fn expect_result(&mut self, may_have_grace: bool, now: Moment) {
        if !self.enabled || self.status.is_some() {
            return;
        }
        if !may_have_grace || self.has_yet_to_pass() {
            self.evidence = Evidence::Missing;
        }
        self.deadline = now.after(self.spec.initial_delay + self.spec.jitter + self.spec.timeout);
    }

    pub(super) fn set_enabled(&mut self, enabled: bool, now: Moment) {
        self.enabled = enabled;
        self.replaces_passing = false;
        // A report that never expires stays valid, because no later one may come.
        let is_permanent = self.evidence == Evidence::Fresh && self.deadline == Moment::NEVER;
        if is_permanent || (self.reporter && !enabled) {
            return;
        }
        if self.reporter && matches!(self.status, Some(Status::Degraded | Status::Unhealthy)) {
            self.renew(now);
        } else {
            self.status = None;
            self.evidence = Evidence::NotDue;
            self.deadline = Moment::NEVER;
        }
    }

    /// Ends the evidence if its deadline has passed.
    pub(super) fn expire(&mut self, now: Moment) {
        if !self.enabled || now < self.deadline {
            return;
        }
        let was_suspended = now.since(self.deadline) > SUSPENSION;
        self.evidence = Evidence::Missing;
        self.deadline = Moment::NEVER;
        match self.spec.max_age.filter(|_| self.reporter) {
            Some(heartbeat) if was_suspended => self.deadline = now.after(heartbeat),
            Some(_) => self.evidence = Evidence::MissedHeartbeat,
            None => {}
        }
    }

    pub(super) fn record(&mut self, result: Status, ending: Option<CheckStatus>, now: Moment) {
        self.results.push(result);
        self.has_passed |= result != Status::Unhealthy;
        self.ending = ending;
        // Thresholds apply only while the status is known.
        match self.status.filter(|_| self.evidence == Evidence::Fresh) {
            Some(status) if status != result => self.extend_streak(status, result),
            _ => {
                self.status = Some(result);
                self.streak.clear();
            }
        }
        self.renew(now);
    }

    /// Adds a result that disagrees with `status`. A streak that reaches the threshold changes the
    /// status.
    fn extend_streak(&mut self, status: Status, result: Status) {
        let is_worse = result > status;
        self.streak.retain(|other| (*other > status) == is_worse);
        self.streak.push(result);
        let (needed, nearest) = if is_worse {
            (self.spec.thresholds.down, self.streak.iter().min())
        } else {
            (self.spec.thresholds.up, self.streak.iter().max())
        };
        if self.streak.len() >= needed as usize {
            self.status = nearest.copied();
            self.streak.clear();
            if self.status != Some(result) {
                self.streak.push(result);
            }
        }
    }

    pub(super) fn beat(&mut self, now: Moment) {
        match self.status {
            _ if !self.enabled => {}
            Some(_) => self.renew(now),
            None => self.record(Status::Healthy, None, now),
        }
    }

    fn renew(&mut self, now: Moment) {
        let max_age = match self.spec.max_age {
            _ if self.ending.is_some() => Duration::MAX,
            None if self.reporter => Duration::MAX,
            None => self.spec.interval * 3 + self.spec.timeout + self.spec.jitter,
            Some(max_age) => max_age,
        };
        self.evidence = Evidence::Fresh;
        self.deadline = now.after(max_age);
    }
}

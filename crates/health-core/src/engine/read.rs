//! Reads verdicts, reports, checks, histories and the timeline.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::model::aggregation::mean_score;
use crate::model::history::{History, HistoryEntry};
use crate::model::moment::Now;
use crate::model::overview::{Overview, ProbeFailure};
use crate::model::readiness::ReadinessOverride;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Lifecycle, Probe};
use crate::model::timeline::Timeline;
use crate::verdict::{Verdict, Verdicts};

use super::Engine;
use super::judge::{Excluded, causes, group_override, inputs, judge, members};

impl Engine {
    pub(crate) fn verdicts(&self) -> &Arc<Verdicts> {
        &self.verdicts
    }

    /// Whether `probe` passes if the `excluded` checks count as healthy.
    pub(crate) fn passes_without(&self, probe: Probe, excluded: &Excluded, now: Now) -> bool {
        judge(&self.checks, &self.node, probe, excluded, now.mono).passing
    }

    /// The verdict of a group; `None` if there is none of that name. If the group fails, it is
    /// judged again with the `excluded` checks as healthy.
    pub(crate) fn group_verdict_without(
        &self,
        name: &str,
        excluded: &Excluded,
        now: Now,
    ) -> Option<Verdict> {
        let entry = self
            .groups
            .iter()
            .find(|entry| &*entry.group.name == name)?;
        if let Some(verdict) = group_override(&self.checks, &self.node, now.mono) {
            return Some(verdict);
        }
        // Excluding all members leaves an empty group, which must not fail a group that passes.
        if entry.verdict.passing {
            return Some(entry.verdict.clone());
        }
        let (status, message) = entry.members(&self.checks).judge(excluded);
        Some(Verdict::from_status(status, message))
    }

    /// The report on the node; the same `Arc` as long as nothing changes.
    pub(crate) fn node_report(&mut self, now: Now) -> Arc<Report> {
        if let Some(report) = &self.report {
            return Arc::clone(report);
        }
        self.last_revision += 1;
        let checks: Vec<_> = self
            .checks
            .iter()
            .map(|entry| Arc::clone(&entry.state))
            .collect();
        let verdict = self.verdicts.probe(Probe::Health);
        let counted = inputs(members(&self.checks, Probe::Health), &Excluded::new());
        let report = Arc::new(Report {
            revision: self.last_revision,
            status: verdict.status,
            message: Arc::clone(&verdict.message),
            lifecycle: self.node.lifecycle,
            readiness_override: self.readiness_override(),
            at: now.wall,
            uptime: Duration::from_nanos(now.mono.0),
            start_time: self.start_time,
            last_update: last_update(&checks).unwrap_or(self.start_time),
            version: Arc::clone(&self.identity.version),
            node_id: Arc::clone(&self.identity.node_id),
            score: mean_score(&counted),
            checks,
        });
        self.report = Some(Arc::clone(&report));
        report
    }

    fn readiness_override(&self) -> Option<ReadinessOverride> {
        if self.node.lifecycle >= Lifecycle::Stopping {
            return Some(ReadinessOverride::Stopping);
        }
        if let Some(reason) = self.node.overriding(Some(Probe::Ready)) {
            return Some(reason);
        }
        if !self.verdicts.probe(Probe::Ready).passing {
            return None;
        }
        let mut failing = self.checks.iter().filter(|check| check.is_failing());
        let reason = failing.find_map(|check| check.state.kept_ready)?;
        Some(ReadinessOverride::KeptReady(reason))
    }

    /// The report on a group, derived from the report on the node; `None` if there is none of that
    /// name.
    pub(crate) fn group_report(&mut self, name: &str, now: Now) -> Option<Arc<Report>> {
        let node = self.node_report(now);
        let verdict = self.verdicts.groups.get(name)?;
        let mut groups = self.groups.iter_mut();
        let entry = groups.find(|entry| &*entry.group.name == name)?;
        if let Some(report) = &entry.report
            && report.revision == node.revision
        {
            return Some(Arc::clone(report));
        }

        let mut report = Report::clone(&node);
        report
            .checks
            .retain(|check| entry.group.members.contains(&check.spec));
        report.status = verdict.status;
        report.message = Arc::clone(&verdict.message);
        report.last_update = last_update(&report.checks).unwrap_or(report.start_time);
        report.score = entry.members(&self.checks).score();
        Some(Arc::clone(entry.report.insert(Arc::new(report))))
    }

    pub(crate) fn check(&self, name: &str) -> Option<Arc<CheckState>> {
        let entry = self.entry(name)?;
        Some(Arc::clone(&entry.state))
    }

    pub(crate) fn timeline(&self) -> Timeline {
        self.changes.timeline.clone()
    }

    pub(crate) fn overview(&mut self, now: Now) -> Overview {
        Overview {
            report: self.node_report(now),
            since: self.status_since,
            readiness: self.failure(Probe::Ready, self.changes.not_ready_since),
            liveness: self.failure(Probe::Live, self.changes.not_live_since),
            maintenance_end: self.maintenance_end(),
            timeline: self.timeline(),
        }
    }

    fn failure(&self, probe: Probe, since: Option<SystemTime>) -> Option<ProbeFailure> {
        let since = since?;
        let checks = causes(&self.checks, &self.node, probe).into_iter();
        Some(ProbeFailure {
            since,
            message: Arc::clone(&self.verdicts.probe(probe).message),
            checks: checks.map(|check| Arc::clone(&check.state)).collect(),
        })
    }

    pub(crate) fn maintenance_end(&self) -> Option<SystemTime> {
        self.node.maintenance_end()
    }

    pub(crate) fn history(&self, name: &str) -> Option<History> {
        Some(self.entry(name)?.history.clone())
    }

    /// The last `count` results of a check, oldest first.
    pub(crate) fn last_runs(&self, name: &str, count: usize) -> Option<Vec<HistoryEntry>> {
        let entries = &self.entry(name)?.history.entries;
        let first = entries.len().saturating_sub(count);
        Some(entries.range(first..).cloned().collect())
    }
}

fn last_update(checks: &[Arc<CheckState>]) -> Option<SystemTime> {
    checks.iter().filter_map(|check| check.at).max()
}

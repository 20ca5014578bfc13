//! Reads verdicts, reports, checks, histories and the timeline.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::model::aggregation::mean_score;
use crate::model::change::Timeline;
use crate::model::history::History;
use crate::model::moment::Now;
use crate::model::readiness::ReadinessOverride;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Lifecycle, Probe};
use crate::verdict::{Verdict, Verdicts};

use super::Engine;
use super::entry::Entry;
use super::groups::GroupEntry;
use super::judge::{Excluded, Scope, inputs, judge};

impl Engine {
    pub(crate) fn verdicts(&self) -> &Arc<Verdicts> {
        &self.verdicts
    }

    /// Whether `probe` passes if the `excluded` checks count as healthy.
    pub(crate) fn passes_without(&self, probe: Probe, excluded: &Excluded, now: Now) -> bool {
        self.verdict_without(Scope::Probe(probe), excluded, now)
            .passing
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
        let scope = Scope::Group(&entry.group);
        // Excluding all members leaves an empty group, which must not fail a group that passes.
        let verdict = self.verdict_without(scope, &Excluded::new(), now);
        if verdict.passing {
            return Some(verdict);
        }
        Some(self.verdict_without(scope, excluded, now))
    }

    fn verdict_without(&self, scope: Scope<'_>, excluded: &Excluded, now: Now) -> Verdict {
        judge(&self.checks, &self.node, scope, excluded, now.mono)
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
            score: score(&self.checks, Scope::Probe(Probe::Health)),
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
        let GroupEntry { group, report, .. } = groups.find(|entry| &*entry.group.name == name)?;
        report.take_if(|report| report.revision != node.revision);
        let report = report.get_or_insert_with(|| {
            let mut report = Report::clone(&node);
            report
                .checks
                .retain(|check| group.members.contains(&check.spec));
            report.status = verdict.status;
            report.message = Arc::clone(&verdict.message);
            report.last_update = last_update(&report.checks).unwrap_or(report.start_time);
            report.score = score(&self.checks, Scope::Group(group));
            Arc::new(report)
        });
        Some(Arc::clone(report))
    }

    pub(crate) fn check(&self, name: &str) -> Option<Arc<CheckState>> {
        let entry = self.entry(name)?;
        Some(Arc::clone(&entry.state))
    }

    pub(crate) fn timeline(&self) -> Timeline {
        Timeline {
            changes: self.changes.timeline.iter().cloned().collect(),
            since: self.status_since,
        }
    }

    pub(crate) fn history(&self, name: &str) -> Option<History> {
        Some(self.entry(name)?.history.clone())
    }
}

fn last_update(checks: &[Arc<CheckState>]) -> Option<SystemTime> {
    checks.iter().filter_map(|check| check.at).max()
}

fn score(checks: &[Entry], scope: Scope<'_>) -> f64 {
    mean_score(&inputs(checks, scope, &Excluded::new()))
}

//! Reads reports, checks and histories, and makes the verdicts that probes read.

use std::sync::Arc;
use std::time::Duration;

use crate::model::history::History;
use crate::model::moment::Now;
use crate::model::readiness::ReadinessOverride;
use crate::model::report::Report;
use crate::model::state::CheckState;
use crate::model::status::{Lifecycle, NodeStatus, Probe, Status};
use crate::verdict::{ScopeVerdict, Verdicts};

use super::Engine;
use super::scope::{Scope, ScopeKind};

impl Engine {
    /// The verdicts, if one of them has changed since the last call.
    pub(crate) fn changed_verdicts(&mut self) -> Option<Verdicts> {
        std::mem::take(&mut self.verdicts_changed).then(|| self.verdicts())
    }

    pub(crate) fn verdicts(&self) -> Verdicts {
        let probes = [Probe::Health, Probe::Ready, Probe::Live, Probe::Startup].map(|probe| {
            let scope = self.scopes.get(probe as usize);
            let mut verdict = scope.map_or_else(ScopeVerdict::default, |it| it.verdict.clone());
            if matches!(probe, Probe::Health | Probe::Ready) {
                let expires = &mut verdict.expiries.critical;
                *expires = self.critical_groups_expire().min(*expires);
            }
            verdict
        });
        let groups = self.scopes.iter().filter_map(|scope| match &scope.kind {
            ScopeKind::Probe(_) => None,
            ScopeKind::Group { name, .. } => Some((Arc::clone(name), scope.verdict.clone())),
        });
        Verdicts {
            lifecycle: self.node.lifecycle,
            probes,
            groups: groups.collect(),
        }
    }

    /// The report on the node; the same `Arc` as long as nothing changes.
    pub(crate) fn node_report(&mut self, now: Now) -> Arc<Report> {
        if let Some(report) = &self.report {
            return Arc::clone(report);
        }
        self.revision += 1;
        let entries = self.names.values();
        let entries = entries.filter_map(|key| self.entries.get(key));
        let checks: Vec<_> = entries.map(|entry| Arc::clone(&entry.state)).collect();
        let mut report = Report {
            revision: self.revision,
            status: NodeStatus::Unhealthy,
            message: Arc::default(),
            lifecycle: self.node.lifecycle,
            readiness_override: self.readiness_override(&checks),
            at: now.wall,
            uptime: Duration::from_nanos(now.mono.0),
            start_time: self.start_time,
            last_update: self.start_time,
            version: Arc::clone(&self.identity.version),
            node_id: Arc::clone(&self.identity.node_id),
            checks,
            score: 1.0,
        };
        if let Some(scope) = self.scopes.get(Probe::Health as usize) {
            summarize(&mut report, scope);
        }
        let report = Arc::new(report);
        self.report = Some(Arc::clone(&report));
        report
    }

    fn readiness_override(&self, checks: &[Arc<CheckState>]) -> Option<ReadinessOverride> {
        if self.node.lifecycle >= Lifecycle::Stopping {
            return Some(ReadinessOverride::Stopping);
        }
        self.node.overriding(Some(Probe::Ready)).or_else(|| {
            let (_, is_ready) = self
                .scopes
                .get(Probe::Ready as usize)?
                .verdict
                .answers
                .fresh;
            let mut failing = checks.iter().filter(|check| {
                check.counted && matches!(check.effective, None | Some(Status::Unhealthy))
            });
            let reason = failing.find_map(|check| check.kept_ready)?;
            is_ready.then_some(ReadinessOverride::KeptReady(reason))
        })
    }

    /// The report on a group, derived from the report on the node; `None` if there is none of that
    /// name.
    pub(crate) fn group_report(&mut self, name: &str, now: Now) -> Option<Arc<Report>> {
        let node = self.node_report(now);
        let index = self.group_index(name)?;
        let scope = self.scopes.get_mut(index)?;
        if let Some(report) = scope
            .report
            .as_ref()
            .filter(|it| it.revision == node.revision)
        {
            return Some(Arc::clone(report));
        }
        let ScopeKind::Group { members, .. } = &scope.kind else {
            return None;
        };
        let mut report = Report::clone(&node);
        report.checks.retain(|check| members.contains(&check.spec));
        summarize(&mut report, scope);
        let report = Arc::new(report);
        scope.report = Some(Arc::clone(&report));
        Some(report)
    }

    pub(crate) fn check(&self, name: &str) -> Option<Arc<CheckState>> {
        let entry = self.entry(name)?;
        Some(Arc::clone(&entry.state))
    }

    pub(crate) fn history(&self, name: &str) -> Option<History> {
        Some(self.entry(name)?.history.clone())
    }
}

/// Fills in the fields of a report that depend on its checks.
fn summarize(report: &mut Report, scope: &Scope) {
    let (status, _) = scope.verdict.answers.fresh;
    report.status = status;
    report.message = Arc::clone(&scope.verdict.message);
    report.score = scope.tallies.score();
    let latest = report.checks.iter().filter_map(|check| check.at).max();
    report.last_update = latest.unwrap_or(report.start_time);
}

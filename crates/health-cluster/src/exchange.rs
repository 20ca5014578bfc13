//! Exchanges the health of the members, and applies the budgets of this one.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use health_core::model::{Budget, Cause, KeptReady};
use health_core::{CheckState, EventKind, Health, Subscription, integration};
use tokio::time::{sleep, timeout};

use crate::budget::{Decision, PublishedFailures, Snapshot};
use crate::cluster::Inner;
use crate::member::{fails, is_critical};

/// Exchanges the health of the members once per interval, and soon after this node has changed.
pub(crate) async fn run(cluster: &Weak<Inner>, mut events: Subscription) {
    let Some(interval) = cluster.upgrade().map(|inner| inner.membership.interval) else {
        return;
    };
    let mut budgets = Budgets::new(interval);
    while let Some(inner) = cluster.upgrade() {
        let snapshot = inner.exchange();
        drop(inner);
        let snapshot = snapshot.await;
        let Some(inner) = cluster.upgrade() else {
            return;
        };
        let is_undecided = snapshot.is_some_and(|snapshot| {
            inner.membership.observe_incidents(&snapshot.members);
            budgets.apply(&inner.health, &snapshot)
        });
        drop(inner);
        sleep(interval / 4).await;
        if !is_undecided {
            let is_change = |kind: &EventKind| matches!(kind, EventKind::Probe { .. });
            let _ = timeout(interval * 3 / 4, next_matching(&mut events, is_change)).await;
        }
    }
}

/// Keeps the node ready for each check with a budget. This is set while the check still passes, so
/// that a failure cannot make the node unready before the budget is evaluated.
pub(crate) async fn keep_ready(cluster: &Weak<Inner>, mut events: Subscription) {
    while let Some(inner) = cluster.upgrade() {
        for (check, _) in checks(&inner.health) {
            let is_undecided = check.kept_ready == Some(KeptReady::Undecided);
            if !is_undecided && check.cause != Cause::Pending && !fails(&check) {
                integration::keep_ready(&inner.health, check.name(), Some(KeptReady::Undecided));
            }
        }
        drop(inner);
        let is_check = |kind: &EventKind| {
            matches!(
                kind,
                EventKind::Transition { .. } | EventKind::Registered { .. }
            )
        };
        if next_matching(&mut events, is_check).await.is_none() {
            return;
        }
    }
}

/// Stops applying budgets: each critical failure makes the node unready again.
pub(crate) fn clear_keep_ready(health: &Health) {
    for check in &health.report().checks {
        integration::keep_ready(health, check.name(), None);
    }
}

/// Waits for an event of this kind, or for lost events; `None` if the node is gone.
pub(crate) async fn next_matching(
    events: &mut Subscription,
    is_wanted: impl Fn(&EventKind) -> bool,
) -> Option<()> {
    loop {
        let event = events.next().await?;
        if is_wanted(&event.kind) || matches!(event.kind, EventKind::Missed { .. }) {
            return Some(());
        }
    }
}

/// The checks that are critical for readiness and have a budget.
fn checks(health: &Health) -> Vec<(CheckState, Budget)> {
    let report = health.report();
    let checks = report.checks.iter();
    let checks = checks.filter(|check| check.enabled && is_critical(check));
    let checks = checks.filter_map(|check| Some((CheckState::clone(check), check.spec.budget?)));
    checks.collect()
}

/// Applies the budgets of the checks of this node.
struct Budgets {
    failures: PublishedFailures,
    /// The checks that fail elsewhere, and were run here because of that.
    failing_elsewhere: BTreeSet<String>,
}

impl Budgets {
    fn new(interval: Duration) -> Self {
        Self {
            // Within an interval the others see the failure and run the same check, and then they publish it.
            failures: PublishedFailures::new(interval * 3 / 2),
            failing_elsewhere: BTreeSet::new(),
        }
    }

    /// Returns whether a decision is still pending.
    fn apply(&mut self, health: &Health, snapshot: &Snapshot) -> bool {
        let mut is_undecided = false;
        for (check, budget) in checks(health) {
            let name = check.name();
            if !fails(&check) {
                self.failures.end(name);
                self.run_if_failing_elsewhere(health, name, snapshot);
                continue;
            }
            let has_passed = check.last_success.is_some();
            let decision = self.failures.decide(name, has_passed, budget, snapshot);
            let kept_ready = match decision {
                Decision::Wait => {
                    is_undecided = true;
                    continue;
                }
                // The node logs that readiness fails.
                Decision::BecomeUnready => None,
                Decision::StayReady(reason) => Some(reason),
            };
            let is_new = check
                .kept_ready
                .is_none_or(|reason| reason == KeptReady::Undecided);
            if let Some(reason) = kept_ready.as_ref().filter(|_| is_new) {
                tracing::warn!(check = name, "the check fails, but this member {reason}");
            }
            integration::keep_ready(health, name, kept_ready);
        }
        is_undecided
    }

    /// Runs a check that fails on another member, so that a shared outage is detected soon.
    fn run_if_failing_elsewhere(&mut self, health: &Health, check: &str, snapshot: &Snapshot) {
        let fails = snapshot
            .members
            .iter()
            .any(|member| member.is_present() && member.critical.iter().any(|name| name == check));
        if !fails {
            self.failing_elsewhere.remove(check);
        } else if self.failing_elsewhere.insert(check.to_owned()) {
            let (health, check) = (health.clone(), check.to_owned());
            let node = health.clone();
            node.spawn(async move {
                // A reporter cannot be run.
                let _ = health.run_now(&check).await;
            });
        }
    }
}

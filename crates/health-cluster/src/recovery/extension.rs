//! Shows the recovery actions on the page and in the metrics.

use std::collections::BTreeMap;
use std::sync::Mutex;

use health_core::extension::{Extension, Field, Metric, Row, Section};
use health_core::integration::lock;

/// The actions of this member, by check.
#[derive(Default)]
pub(super) struct RecoveryExtension(pub(super) Mutex<BTreeMap<String, ActionState>>);

#[derive(Default)]
pub(super) struct ActionState {
    /// The share of the running members on which the check fails.
    pub(super) failing: f64,
    pub(super) runs: u32,
    /// The time, the symptom and the result of the latest run.
    pub(super) latest: String,
}

impl Extension for RecoveryExtension {
    fn metrics(&self) -> Vec<Metric> {
        let actions = lock(&self.0);
        let failing = actions
            .iter()
            .map(|(check, action)| ([check], action.failing));
        let runs = actions
            .iter()
            .map(|(check, action)| ([check], action.runs.into()));
        vec![
            Metric::gauge(
                "health_cluster_failing_ratio",
                "The share of the running members on which a check fails.",
            )
            .series(["check"], failing),
            Metric::counter(
                "health_cluster_recoveries_total",
                "Recovery actions that this member has run.",
            )
            .series(["check"], runs),
        ]
    }

    fn section(&self) -> Option<Section> {
        let actions = lock(&self.0);
        let rows = actions.iter().map(|(check, action)| {
            Row::new(check)
                .message(&action.latest)
                .field("runs", Field::Number(action.runs.into()))
        });
        Some(Section::new("Recovery", rows))
    }
}

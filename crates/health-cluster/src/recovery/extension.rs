//! Shows the recovery actions on the page and in the metrics.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::SystemTime;

use health_core::extension::{Extension, Field, Metric, Row, Section};
use health_core::integration::util::lock;

/// The actions of this member, by check.
#[derive(Default)]
pub(super) struct RecoveryExtension(pub(super) Mutex<BTreeMap<String, ActionState>>);

#[derive(Default)]
pub(super) struct ActionState {
    /// The share of the running members on which the check fails.
    pub(super) failing: f64,
    pub(super) runs: u32,
    /// The symptom and the result of the latest run.
    pub(super) latest: String,
    pub(super) latest_at: Option<SystemTime>,
}

impl ActionState {
    fn row(&self, check: &str) -> Row {
        let row = Row::new(check)
            .message(&self.latest)
            .field("runs", Field::Number(self.runs.into()));
        match self.latest_at {
            Some(at) => row.field("latest", Field::Time(at)),
            None => row,
        }
    }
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

    fn sections(&self) -> Vec<Section> {
        let actions = lock(&self.0);
        let rows = actions.iter().map(|(check, action)| action.row(check));
        vec![Section::new("Recovery", rows)]
    }
}

//! Condenses the measurements of all members into values that rarely change. Pure.
//!
//! The leader's summary has the aggregates instead of the measurements, so traffic does not change the summary.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::incidents::digest::{Divergence, compare};
use crate::membership::member::Heartbeat;

/// Smaller differences of latency are noise.
pub(crate) const LATENCY_NOISE: Duration = Duration::from_millis(5);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Aggregates {
    /// The latency that a majority of the members achieves. `None` unless a majority is well: ready, with enough
    /// requests, and with few errors.
    pub(crate) usual_latency: Option<Duration>,
    pub(crate) divergence: Option<Divergence>,
}

impl Aggregates {
    /// Updates the aggregates from the heartbeats of the `live` members, in a cluster of `size`.
    pub(crate) fn update(&mut self, live: &[&Heartbeat], size: usize) {
        let ready = live.iter().filter(|it| it.member.ready);
        let mut latencies: Vec<_> = ready.filter_map(|it| it.latency).collect();
        latencies.sort_unstable();
        self.usual_latency = latencies.get(size / 2).map(|new| {
            let is_close = |old: &Duration| old.abs_diff(*new) <= (*old / 4).max(LATENCY_NOISE);
            self.usual_latency.filter(is_close).unwrap_or(*new)
        });

        let digests: Vec<_> = live
            .iter()
            .map(|it| (&*it.member.id, &it.digests))
            .collect();
        self.divergence = compare(&digests).map(|new| {
            self.divergence
                .take()
                .filter(|old| old.members == new.members)
                .unwrap_or(new)
        });
    }
}

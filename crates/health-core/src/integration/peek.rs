//! Reads a node without counting as a client that has asked for its readiness or health.
//!
//! The methods of [`Health`] that reveal a shutdown record that they were called, because their
//! caller may route traffic by the result. Our own observers, such as the metrics and a cluster's
//! heartbeat, route nothing, so they use these functions instead.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::{Health, Probe, Report, Subscription, Verdict};

/// Like [`Health::verdict`].
pub fn verdict(health: &Health, probe: Probe) -> Verdict {
    health.shared().current_verdicts().probe(probe).clone()
}

/// Like [`Health::report`].
pub fn report(health: &Health) -> Arc<Report> {
    health.shared().report()
}

/// Like [`Health::subscribe`].
pub fn subscribe(health: &Health) -> Subscription {
    Subscription::new(health.shared())
}

/// Records that a client has asked for a verdict that fails during a shutdown.
pub fn record_asked(health: &Health) {
    // Only the first probe writes, so that the others do not contend for the cache line.
    if !was_asked(health) {
        health.shared().was_asked.store(true, Ordering::Relaxed);
    }
}

/// Whether any client has asked for the node's readiness or health.
pub fn was_asked(health: &Health) -> bool {
    health.shared().was_asked.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Group;
    use crate::integration::endpoints::liveness_group_counts;

    #[test]
    fn only_a_read_that_reveals_a_shutdown_counts_as_asking() {
        type Read = fn(&Health);
        let reads: [(&str, Read, bool); 13] = [
            ("ready", |node| _ = node.verdict(Probe::Ready), true),
            ("health", |node| _ = node.verdict(Probe::Health), true),
            ("report", |node| _ = node.report(), true),
            ("events", |node| _ = node.subscribe(), true),
            ("group", |node| _ = node.group_verdict("shop"), true),
            ("group report", |node| _ = node.group_report("shop"), true),
            ("no group", |node| _ = node.group_verdict("other"), false),
            ("live", |node| _ = node.verdict(Probe::Live), false),
            ("live group", |node| _ = liveness_group_counts(node), false),
            ("startup", |node| _ = node.verdict(Probe::Startup), false),
            ("our verdict", |node| _ = verdict(node, Probe::Ready), false),
            ("our report", |node| _ = report(node), false),
            ("our events", |node| _ = subscribe(node), false),
        ];
        for (name, read, expected) in reads {
            let health = Health::new();
            let group = Group::listed("shop", ["db"]);
            health.register_group(group).unwrap();

            read(&health);
            assert_eq!(was_asked(&health), expected, "{name}");
        }
    }
}

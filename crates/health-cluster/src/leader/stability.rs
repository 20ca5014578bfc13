//! Detects leadership that keeps changing. Pure.

use std::collections::VecDeque;
use std::time::Duration;

use health_core::integration::util::HumanDuration;

/// Problems are reported for this many leases.
const WINDOW_LEASES: u32 = 20;
/// This many changes of the leader within the window are a problem.
const MAX_CHANGES: usize = 5;
/// While there is a problem, a member audits one of its terms in this time.
const AUDIT_INTERVAL: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(crate) struct Stability {
    window: Duration,
    /// The highest epoch that was seen.
    pub(crate) epoch: u64,
    /// When the latest epochs began.
    changes: VecDeque<Duration>,
    /// When a term was last audited during a problem.
    audited: Option<Duration>,
}

impl Stability {
    pub(crate) fn new(lease: Duration) -> Self {
        Self {
            window: lease * WINDOW_LEASES,
            ..Self::default()
        }
    }

    pub(crate) fn observe_epoch(&mut self, epoch: u64, now: Duration) {
        if epoch > self.epoch && std::mem::replace(&mut self.epoch, epoch) != 0 {
            self.changes.push_front(now);
            self.changes.truncate(MAX_CHANGES);
        }
    }

    /// Whether a new term of this member enters the audit log. Constant changes would push out all
    /// other entries.
    pub(crate) fn should_audit(&mut self, now: Duration) -> bool {
        if self.problem(now).is_none() {
            return true;
        }
        let is_due = self.audited.is_none_or(|at| now >= at + AUDIT_INTERVAL);
        if is_due {
            self.audited = Some(now);
        }
        is_due
    }

    pub(crate) fn problem(&self, now: Duration) -> Option<String> {
        let oldest = *self.changes.get(MAX_CHANGES - 1)?;
        let window = self.window;
        if now >= oldest + window {
            return None;
        }
        Some(format!(
            "the leader changed {MAX_CHANGES} times within {}",
            HumanDuration(window)
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_changes_are_audited_once_in_ten_minutes() {
        let mut stability = Stability::new(Duration::from_secs(1));
        let audited = (1..1_000).filter(|&epoch| {
            let now = Duration::from_secs(epoch);
            stability.observe_epoch(epoch, now);
            stability.should_audit(now)
        });
        assert_eq!(audited.collect::<Vec<_>>(), [1, 2, 3, 4, 5, 6, 606]);
    }

    #[test]
    fn repeated_changes_are_reported_for_twenty_leases() {
        let secs = Duration::from_secs;
        for (epochs, at, expected) in [(5, 10, false), (6, 10, true), (6, 22, false)] {
            let mut stability = Stability::new(secs(1));
            // An epoch that is seen again is no change.
            for epoch in (1..=epochs).flat_map(|epoch| [epoch; 2]) {
                stability.observe_epoch(epoch, secs(epoch));
            }
            assert_eq!(
                stability.problem(secs(at)).is_some(),
                expected,
                "{stability:?} at {at}"
            );
        }
    }
}

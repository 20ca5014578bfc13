//! Coalesces repeated refusals, so that a viewer cannot flood the audit log.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(10 * 60);

/// For each operator and command: the number of refusals, and when one was last recorded.
#[derive(Default)]
pub(super) struct Refusals(BTreeMap<(String, &'static str), (u64, Instant)>);

impl Refusals {
    /// Counts a refusal, and returns the total if it is to be recorded: the 1st, 10th, 100th and so on, and
    /// otherwise one per window.
    pub(super) fn count(
        &mut self,
        operator: &str,
        command: &'static str,
        now: Instant,
    ) -> Option<u64> {
        let (total, recorded) = self
            .0
            .entry((operator.to_owned(), command))
            .or_insert((0, now));
        *total += 1;
        (10_u64.pow(total.ilog10()) == *total || now >= *recorded + WINDOW).then(|| {
            *recorded = now;
            *total
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_refusals_are_coalesced() {
        let (mut refusals, now) = (Refusals::default(), crate::clock::now());
        let recorded: Vec<_> = (0..500)
            .filter_map(|_| refusals.count("ann", "x", now))
            .collect();
        assert_eq!(recorded, [1, 10, 100]);
        assert_eq!(refusals.count("bob", "x", now), Some(1));
        assert_eq!(refusals.count("ann", "x", now + WINDOW), Some(501));
    }
}

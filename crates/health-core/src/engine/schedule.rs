//! Decides when a check starts next.
//!
//! Checks with the same interval share a few slots, so that the process wakes rarely. There are at
//! least five, so that the checks do not all start at once.

use std::time::Duration;

use crate::model::moment::{Moment, nanos};

/// The first 500 checks of a node share five slots for each interval, later ones fifty.
const FIRST_SLOTS: u64 = 5;
const MORE_SLOTS: u64 = 50;
const MORE_SLOTS_FROM: u64 = 500;

const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// The offset of the node's `index`-th check within an interval.
fn offset(index: u64, interval: u64) -> u64 {
    let slots = if index < MORE_SLOTS_FROM {
        FIRST_SLOTS
    } else {
        MORE_SLOTS
    };
    interval / slots * (index % slots)
}

/// The next slot of the `index`-th check after `now`. Slots that were missed during a long run
/// are skipped.
pub(crate) fn next_slot(index: u64, interval: Duration, now: Moment) -> Moment {
    let interval = nanos(interval).max(1);
    let offset = offset(index, interval);
    let periods = match now.0.checked_sub(offset) {
        Some(past) => past / interval + 1,
        None => 0,
    };
    Moment(periods.saturating_mul(interval).saturating_add(offset))
}

/// The pause before a check is retried, if its status has been unhealthy for `runs` runs: 1 s, doubling up to a
/// minute. `None` if the check runs as scheduled, because it is not unhealthy or the pause has reached its interval.
pub(crate) fn backoff(runs: u32, interval: Duration) -> Option<Duration> {
    let pause = Duration::from_secs(2_u64.saturating_pow(runs.checked_sub(1)?)).min(MAX_BACKOFF);
    (pause < interval).then_some(pause)
}

/// A pseudorandom delay in `0..max`, different for each run.
pub(crate) fn jitter(seed: u64, run: u64, max: Duration) -> Duration {
    let mut random = fastrand::Rng::with_seed(seed.rotate_left(32) ^ run);
    Duration::from_nanos(random.u64(..nanos(max).max(1)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_start_is_the_next_slot_after_now() {
        let second = Duration::from_secs(1);
        for (index, now_ms, expected_ms) in [
            (0, 0, 1000),
            (0, 999, 1000),
            (0, 1000, 2000),
            (1, 0, 200),
            (4, 900, 1800),
            (5, 100, 1000),
        ] {
            let start = next_slot(index, second, Moment(now_ms * 1_000_000));
            assert_eq!(
                start.0,
                expected_ms * 1_000_000,
                "index {index} at {now_ms} ms"
            );
        }
        assert!(next_slot(0, Duration::MAX, Moment(5)) > Moment(5));
        assert!(next_slot(3, Duration::from_nanos(1), Moment(5)) > Moment(5));
    }

    #[test]
    fn slots_are_few_and_balanced() {
        let interval = Duration::from_secs(10);
        let spread = |n: u64| {
            let mut slots = BTreeMap::new();
            for index in 0..n {
                *slots
                    .entry(next_slot(index, interval, Moment(0)))
                    .or_insert(0) += 1;
            }
            slots
        };
        assert_eq!(spread(100).values().copied().collect::<Vec<_>>(), [20; 5]);
        assert!(
            spread(10_000).values().all(|count| *count <= 290),
            "{:?}",
            spread(10_000)
        );
    }

    #[test]
    fn the_backoff_doubles_up_to_the_interval_or_a_minute() {
        for (runs, interval, expected) in [
            (0, 3_600, None),
            (1, 3_600, Some(1)),
            (6, 3_600, Some(32)),
            (7, 3_600, Some(60)),
            (u32::MAX, 3_600, Some(60)),
            (3, 5, Some(4)),
            (4, 5, None),
            (1, 1, None),
        ] {
            let pause = backoff(runs, Duration::from_secs(interval));
            let expected = expected.map(Duration::from_secs);
            assert_eq!(pause, expected, "{runs} runs, every {interval} s");
        }
    }

    #[test]
    fn jitter_is_bounded_and_varies() {
        let bound = Duration::from_millis(100);
        let drawn: Vec<_> = (0..100).map(|run| jitter(7, run, bound)).collect();
        assert!(drawn.iter().all(|d| *d < bound));
        assert!(
            drawn
                .iter()
                .collect::<std::collections::BTreeSet<_>>()
                .len()
                > 90
        );
        assert_eq!(jitter(7, 1, Duration::ZERO), Duration::ZERO);
    }
}
